//! Sends finished spans to the collector in batches, from a task of its own.
//! Invariants: the queue is limited, and nobody waits for it. Every span that does not reach the
//! collector is counted. This happens if the queue is full, if a batch fails, or if the time is up
//! when the node stops. The log reports the number from time to time and at the end.
//! Not here: the content of spans (`spans`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use driftkv_user_io::otel::resource::attributes;
use driftkv_user_io::otel::{Collector, Protocol};
use opentelemetry::KeyValue;
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::FLUSH_MAX;

/// How many spans may wait for the collector.
const QUEUE_MAX: usize = 8_192;
/// How many spans one message to the collector may have.
const BATCH_MAX: usize = 512;
/// How long a batch waits for more spans after its first one.
const BATCH_WAIT: Duration = Duration::from_millis(250);
/// How long the collector may take for a batch.
const EXPORT_MAX: Duration = Duration::from_secs(5);

/// How long the last spans may take after the last exporter is gone. This is less than the node
/// waits (`FLUSH_MAX`), so that the log can still report what was left.
const END_MAX: Duration = FLUSH_MAX.saturating_sub(Duration::from_millis(200));
/// How often the log may report dropped spans.
const SAY_EVERY: Duration = Duration::from_secs(10);

/// The way to the collector. Clones share it, and it closes with the last one.
#[derive(Clone, Debug)]
pub struct Exporter {
    queue: mpsc::Sender<SpanData>,
    dropped: Arc<AtomicU64>,
    /// Closes with the last clone.
    _life: watch::Sender<()>,
}

/// The other end of an [`Exporter`].
pub struct ExportTask {
    queue: mpsc::Receiver<SpanData>,
    life: watch::Receiver<()>,
    exporter: SpanExporter,
    endpoint: String,
    dropped: Arc<AtomicU64>,
    /// Spans that were taken from the queue and are not exported yet.
    batch: Vec<SpanData>,
    /// How many spans are in the message that is being sent.
    sending: u64,
    /// Why the last batch failed.
    failure: Option<String>,
    /// How many dropped spans the log has reported. `say_at` is when it may report more.
    said: u64,
    say_at: Instant,
}

impl Exporter {
    /// Exports to the collector `to`, as the node `name`. It connects for the first span, and again
    /// after a loss. It needs a tokio runtime.
    ///
    /// Errors: the endpoint is not an address.
    pub fn new(to: &Collector, name: &str) -> Result<(Exporter, ExportTask), ExporterBuildError> {
        let mut exporter = exporter(to)?;
        exporter.set_resource(&resource(name));
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        let (life, alive) = watch::channel(());
        let dropped = Arc::<AtomicU64>::default();
        let task = ExportTask {
            queue: waiting,
            life: alive,
            exporter,
            endpoint: to.endpoint.clone(),
            dropped: Arc::clone(&dropped),
            batch: Vec::new(),
            sending: 0,
            failure: None,
            said: 0,
            say_at: Instant::now(),
        };
        Ok((Exporter { queue, dropped, _life: life }, task))
    }

    /// How many spans have not reached the collector so far.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// The same counter, to be read after the exporter is gone.
    #[cfg(test)]
    pub(super) fn dropped_later(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.dropped)
    }

    /// How many spans wait for the collector.
    #[cfg(test)]
    pub(super) fn queued(&self) -> usize {
        QUEUE_MAX - self.queue.capacity()
    }

    /// Hands over a finished span, or drops it if too many wait.
    pub fn send(&self, span: SpanData) {
        if self.queue.try_send(span).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn exporter(to: &Collector) -> Result<SpanExporter, ExporterBuildError> {
    let (builder, endpoint) = (SpanExporter::builder(), to.endpoint.as_str());
    match to.protocol {
        Protocol::Grpc => builder.with_tonic().with_endpoint(endpoint).with_timeout(EXPORT_MAX).build(),
        Protocol::Http => {
            let builder = builder.with_http().with_protocol(opentelemetry_otlp::Protocol::HttpBinary);
            builder.with_endpoint(endpoint).with_timeout(EXPORT_MAX).build()
        }
    }
}

/// What all spans say about the node `name`. The environment may name the service otherwise and add
/// attributes, as OpenTelemetry specifies.
fn resource(name: &str) -> Resource {
    let theirs = attributes(|name| std::env::var(name).ok());
    Resource::builder_empty()
        .with_service_name("driftkv-node")
        .with_attributes(theirs.into_iter().map(|(name, value)| KeyValue::new(name, value)))
        .with_attributes([
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
            KeyValue::new("service.instance.id", name.to_owned()),
        ])
        .build()
}

impl ExportTask {
    /// Exports until the last [`Exporter`] is gone and its spans are sent, or until the time for
    /// that is up.
    pub async fn run(mut self) {
        let mut life = self.life.clone();
        let end = async move {
            while life.changed().await.is_ok() {}
            sleep(END_MAX).await;
        };
        tokio::select! {
            () = self.export_all() => {}
            () = end => {}
        }
        let mut left = self.sending + self.batch.len() as u64;
        while self.queue.try_recv().is_ok() {
            left += 1;
        }
        self.dropped.fetch_add(left, Ordering::Relaxed);
        self.say();
    }

    async fn export_all(&mut self) {
        loop {
            self.say_in_time();
            let is_reported = self.said == self.dropped.load(Ordering::Relaxed);
            let first = tokio::select! {
                first = self.queue.recv() => first,
                () = sleep_until(self.say_at), if !is_reported => continue,
            };
            let Some(first) = first else { return };
            self.batch.push(first);
            let until = Instant::now() + BATCH_WAIT;
            while self.batch.len() < BATCH_MAX
                && let Ok(Some(span)) = timeout_at(until, self.queue.recv()).await
            {
                self.batch.push(span);
            }
            self.export().await;
        }
    }

    async fn export(&mut self) {
        let batch = std::mem::take(&mut self.batch);
        self.sending = batch.len() as u64;
        self.failure = match timeout(EXPORT_MAX, self.exporter.export(batch)).await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some(format!("no answer in {} s", EXPORT_MAX.as_secs())),
        };
        let sent = std::mem::take(&mut self.sending);
        if self.failure.is_some() {
            self.dropped.fetch_add(sent, Ordering::Relaxed);
        }
    }

    fn say_in_time(&mut self) {
        if Instant::now() >= self.say_at {
            self.say();
        }
    }

    /// Logs how many spans were dropped, if the number has grown.
    fn say(&mut self) {
        let dropped = self.dropped.load(Ordering::Relaxed);
        if dropped > self.said {
            (self.said, self.say_at) = (dropped, Instant::now() + SAY_EVERY);
            let why = self.failure.as_deref().unwrap_or("the collector does not take them fast enough");
            tracing::warn!(endpoint = %self.endpoint, dropped, %why, "spans do not reach the collector; they are dropped, all else goes on");
        }
    }
}
