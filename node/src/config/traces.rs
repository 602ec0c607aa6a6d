//! Decides where traces go and how many requests start one.
//! Our own settings win over the variables that OpenTelemetry defines for all programs
//! (`driftkv_user_io::otel`).

use driftkv_user_io::otel::{self, Collector};

use super::ratio::Ratio;

/// The share of requests that start a trace, unless something else is set.
const SAMPLE_DEFAULT: Ratio = Ratio(10_000);
/// Nodes send spans by their own rules, and know no other propagator than W3C Trace Context.
const UNUSED: [&str; 5] = [
    "OTEL_BSP_EXPORT_TIMEOUT",
    "OTEL_BSP_MAX_EXPORT_BATCH_SIZE",
    "OTEL_BSP_MAX_QUEUE_SIZE",
    "OTEL_BSP_SCHEDULE_DELAY",
    "OTEL_PROPAGATORS",
];

/// Where traces go, and which requests start one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Traces {
    /// Who gets the traces. With `None`, none are recorded.
    pub collector: Option<Collector>,
    /// How many of a million requests that come without a trace start one.
    pub sample: u32,
    /// A sentence for each thing in the environment that is ignored.
    pub ignored: Vec<String>,
}

impl Traces {
    /// Decides by our own settings, and by the environment, in which `value` looks up a variable.
    pub fn decide(endpoint: Option<&str>, sample: Option<Ratio>, value: impl Fn(&str) -> Option<String>) -> Traces {
        let otel::Traces { collector, share, ignored } = otel::read(endpoint, &UNUSED, value);
        let sample = sample.or(share.map(Ratio::nearest)).unwrap_or(SAMPLE_DEFAULT);
        Traces { collector, sample: sample.0, ignored }
    }
}

#[cfg(test)]
mod tests {
    use super::{Ratio, Traces};

    #[test]
    fn our_own_share_wins_over_the_sampler_for_all_programs() {
        let sampler = |name: &str| match name {
            "OTEL_TRACES_SAMPLER" => Some("parentbased_traceidratio".to_owned()),
            "OTEL_TRACES_SAMPLER_ARG" => Some("0.25".to_owned()),
            _ => None,
        };
        let decide = |sample| Traces::decide(Some("http://mine:4317"), sample, sampler).sample;
        assert_eq!((decide(None), decide(Some(Ratio(7)))), (250_000, 7));
        assert_eq!(Traces::decide(Some("http://mine:4317"), None, |_| None).sample, 10_000);
    }
}
