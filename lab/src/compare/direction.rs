//! Decides by the name of a metric whether higher or lower values are better.
//! Invariant: a metric that the rule does not know is `Neither`. It may change, but it never
//! becomes better or worse.
//! Not here: which metrics there are (docs/measurements.md).

/// Which values of a metric are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    /// Higher values.
    Higher,
    /// Lower values.
    Lower,
    /// Neither by itself.
    Neither,
}

/// Which values of the metric `name` are better. `Neither` for unknown names.
pub fn better(name: &str) -> Better {
    let parts: Vec<&str> = name.split('.').collect();
    let parts = match parts.as_slice() {
        ["phase", _, rest @ ..] => rest,
        all => all,
    };
    match parts {
        ["availability", "degraded", ..] => Better::Lower,
        ["availability", .., "ratio"] | ["throughput", "ok_per_s"] | ["linearizable", "valid_keys"] => Better::Higher,
        ["convergence", .., "converged", "share"] | ["visibility", "at_0", ..] => Better::Higher,
        // These count opportunities, or which mechanism did the work.
        ["staleness", "reads"] | ["visibility", "samples"] | ["written", ..] => Better::Neither,
        ["leaders", "failovers", ..] | ["maps", "retried", ..] => Better::Neither,
        ["leaders" | "maps" | "regions", ..] => Better::Lower,
        ["convergence", "by", ..] | ["convergence", "live", "by", ..] => Better::Neither,
        ["availability" | "latency" | "service" | "errors" | "staleness" | "values" | "conflicts" | "siblings", ..] => {
            Better::Lower
        }
        [
            "sessions" | "linearizable" | "gamma" | "delta" | "lost" | "late" | "wrong" | "convergence" | "visibility",
            ..,
        ] => Better::Lower,
        _ => Better::Neither,
    }
}

#[cfg(test)]
mod tests {
    use super::{Better, better};
    use crate::metrics::NAMES;

    #[test]
    fn more_answers_and_fresher_reads_are_better_and_so_is_less_waiting() {
        for name in [
            "throughput.ok_per_s",
            "availability.get.ratio",
            "availability.side.minority.ratio",
            "convergence.converged.share",
            "convergence.live.converged.share",
            "visibility.at_0.rate",
            "linearizable.valid_keys",
            "phase.cut.availability.ratio",
        ] {
            assert_eq!(better(name), Better::Higher, "{name}");
        }
        for name in [
            "latency.get.p99_ms",
            "staleness.rate",
            "phase.cut.latency.put.p50_ms",
            "availability.longest_gap_s",
            "availability.degraded.ratio",
            "errors.timeout.count",
            "linearizable.invalid_keys",
            "gamma.max_ms",
            "service.get.p99_ms",
            "wrong.count",
            "visibility.t99_ms",
            "visibility.failed.count",
            "convergence.live.all_s",
        ] {
            assert_eq!(better(name), Better::Lower, "{name}");
        }
        for name in ["convergence.by.hints.share", "convergence.live.by.hints.share", "anything.else", ""] {
            assert_eq!(better(name), Better::Neither, "{name}");
        }
    }

    #[test]
    fn of_every_measurement_a_side_is_chosen_but_of_opportunities_and_of_who_did_what() {
        let neither: Vec<&str> = NAMES.iter().copied().filter(|name| better(name) == Better::Neither).collect();
        let expected = [
            "throughput.offered_per_s",
            "staleness.reads",
            "maps.retried.count",
            "written.{acknowledged,unknown}.count",
            "convergence.by.{hints,read_repair,anti_entropy}.share",
            "convergence.live.by.{hints,read_repair,anti_entropy}.share",
            "visibility.samples",
        ];
        assert_eq!(neither, expected);
    }
}
