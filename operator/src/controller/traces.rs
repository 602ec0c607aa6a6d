//! Sends traces to an OpenTelemetry collector: one span for each pass, with a child for each phase.
//! Invariant: no pass waits for the collector. Spans are sent after the pass, and dropped if the
//! collector does not take them.

use std::time::{Duration, SystemTime};

use driftkv_user_io::otel::resource::attributes;
use driftkv_user_io::otel::{self, Collector, Protocol};
use opentelemetry::trace::{Span, SpanBuilder, Status, TraceContextExt, Tracer, TracerProvider};
use opentelemetry::{Context, KeyValue};
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;

use super::error::Error;

/// How long the collector may take to accept a batch.
const EXPORT_MAX: Duration = Duration::from_secs(5);

/// The phases of one pass, with their times.
#[derive(Clone, Debug, Default)]
pub struct Phases(Vec<(&'static str, SystemTime, SystemTime)>);

impl Phases {
    /// Runs `phase` and records its time.
    pub async fn time<T>(&mut self, name: &'static str, phase: impl Future<Output = T>) -> T {
        let began = SystemTime::now();
        let outcome = phase.await;
        self.0.push((name, began, SystemTime::now()));
        outcome
    }
}

/// The connection to the collector, if there is one.
#[derive(Clone, Debug, Default)]
pub struct Traces {
    provider: Option<SdkTracerProvider>,
}

impl Traces {
    /// Sends traces to the collector at `endpoint`, such as `http://host:4317`. Without it, a
    /// variable that OpenTelemetry defines for all programs may name a collector. Needs a tokio
    /// runtime.
    ///
    /// If the collector cannot be used, the log says so, and no traces are sent.
    pub fn start(endpoint: Option<&str>) -> Traces {
        let configured = otel::read(endpoint, &[], |name| std::env::var(name).ok());
        configured.ignored.iter().for_each(|what| tracing::warn!("{what}"));
        let Some(Collector { endpoint, protocol }) = configured.collector else { return Traces::default() };
        if protocol == Protocol::Http {
            tracing::warn!(%endpoint, "no traces are sent there, because the operator sends them over gRPC only");
            return Traces::default();
        }
        Traces::to(&endpoint).unwrap_or_else(|error| {
            tracing::warn!(%endpoint, %error, "no traces are sent");
            Traces::default()
        })
    }

    fn to(endpoint: &str) -> Result<Traces, ExporterBuildError> {
        let exporter = SpanExporter::builder().with_tonic().with_endpoint(endpoint).with_timeout(EXPORT_MAX).build()?;
        let theirs = attributes(|name| std::env::var(name).ok());
        let resource = Resource::builder_empty()
            .with_service_name("driftkv-operator")
            .with_attributes(theirs.into_iter().map(|(name, value)| KeyValue::new(name, value)))
            .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
            .build();
        let provider = SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build();
        Ok(Traces { provider: Some(provider) })
    }

    /// Records a pass over the KVCluster `name` that started at `began` and has just ended.
    pub fn record_pass(&self, namespace: &str, name: &str, began: SystemTime, phases: &Phases, error: Option<&Error>) {
        let Some(provider) = &self.provider else { return };
        let tracer = provider.tracer("driftkv-operator");
        let about = [("k8s.namespace.name", namespace), ("driftkv.cluster", name)];
        let attributes = about.map(|(key, value)| KeyValue::new(key, value.to_owned()));
        let builder = SpanBuilder::from_name("reconcile").with_start_time(began).with_attributes(attributes);
        let mut span = tracer.build_with_context(builder, &Context::new());
        if let Some(error) = error {
            span.set_attribute(KeyValue::new("error.type", error.label()));
            span.set_status(Status::error(error.to_string()));
        }
        let context = Context::new().with_span(span);
        for (name, began, ended) in &phases.0 {
            let builder = SpanBuilder::from_name(*name).with_start_time(*began);
            tracer.build_with_context(builder, &context).end_with_timestamp(*ended);
        }
        context.span().end();
    }

    /// Sends the remaining spans. Blocks until the collector has answered.
    pub fn end(&self) {
        if let Some(Err(error)) = self.provider.as_ref().map(SdkTracerProvider::shutdown) {
            tracing::warn!(%error, "the last spans did not reach the collector");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::{Arc, Mutex};
    use std::time::SystemTime;

    use opentelemetry::trace::Status;
    use opentelemetry_sdk::error::OTelSdkResult;
    use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};

    use super::{Error, Phases, Traces};

    #[derive(Clone, Debug, Default)]
    struct Kept(Arc<Mutex<Vec<SpanData>>>);

    impl SpanExporter for Kept {
        async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
            self.0.lock().unwrap().extend(batch);
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_pass_is_one_trace_with_its_phases_in_it_and_its_error() {
        let kept = Kept::default();
        let provider = SdkTracerProvider::builder().with_simple_exporter(kept.clone()).build();
        let traces = Traces { provider: Some(provider) };
        let (began, mut phases) = (SystemTime::now(), Phases::default());
        assert_eq!(phases.time("observe", async { 7 }).await, 7);
        phases.time("apply", async {}).await;
        traces.record_pass("db", "demo", began, &phases, Some(&Error::Deadline { what: "list pods".to_owned() }));
        let spans = kept.0.lock().unwrap();
        let names: Vec<&str> = spans.iter().map(|span| span.name.as_ref()).collect();
        assert_eq!(names, ["observe", "apply", "reconcile"]);
        let root = spans.last().unwrap();
        assert!(matches!(&root.status, Status::Error { description } if description.contains("list pods")));
        assert!(
            root.attributes.iter().any(|pair| pair.key.as_str() == "driftkv.cluster" && pair.value.as_str() == "demo")
        );
        for child in spans.iter().take(2) {
            assert_eq!(child.parent_span_id, root.span_context.span_id());
            assert_eq!(child.span_context.trace_id(), root.span_context.trace_id());
            assert!(child.start_time >= began && child.end_time <= root.end_time);
        }
    }
}
