//! What each metric is called in plain words, for the pages that people read.
//! Invariant: every name in `names` has words of its own, and they contain no part of a name that
//! needs the manual. The words begin in lower case, and do not say the unit.

/// The names without a varying part.
const PLAIN: [(&str, &str); 52] = [
    ("throughput.ok_per_s", "operations answered"),
    ("throughput.offered_per_s", "operations offered"),
    ("service.ended.max_ms", "longest time until a request was answered, refused or given up"),
    ("availability.ratio", "requests answered in time"),
    ("availability.longest_gap_s", "longest stretch with less than 99 % answered"),
    ("availability.time_to_first_success_ms", "time from the first fault to the next answer"),
    ("availability.recovery_s", "time to recover from the last fault"),
    ("availability.degraded.ratio", "answers for which other nodes stood in for the owners"),
    ("errors.fast_reject.count", "requests that a node refused"),
    ("errors.timeout.count", "requests without an answer in time"),
    ("errors.connection.count", "requests without a connection"),
    ("errors.not_sent.count", "requests that were never sent"),
    ("staleness.rate", "stale reads"),
    ("staleness.causal.rate", "stale reads, judged by what each write had seen"),
    ("staleness.reads", "reads that could have been stale"),
    ("staleness.stale", "number of stale reads"),
    ("values.phantom", "reads of a value that nobody wrote"),
    ("values.future", "reads of a value that was written only later"),
    ("values.revived", "reads of a value that had been replaced and came back"),
    ("values.conflicts", "number of reads with siblings"),
    ("conflicts.rate", "reads with siblings"),
    ("siblings.false", "reads with a sibling that another one had replaced"),
    ("gamma.positive.share", "writes that fit into no single order with the others"),
    ("delta.max_ms", "how much earlier reads must have begun to be in order (delta)"),
    ("leaders.failovers.count", "changes of the leader"),
    ("leaders.lost.count", "acknowledged writes that a newer leader lacked"),
    ("leaders.late.count", "writes that an older leader took while a newer one led"),
    ("leaders.harmed.count", "writes that were lost or misplaced between two leaders"),
    ("leaders.stale_reads.count", "stale reads from an older leader"),
    ("leaders.together.max_s", "longest time with two leaders"),
    ("maps.retried.count", "increments that were retried"),
    ("maps.twice.count", "increments that some read counted twice"),
    ("maps.twice.reads", "reads that counted an increment twice"),
    ("maps.final.back.count", "removed items that were back at the end"),
    ("maps.final.twice.count", "increments that still counted twice at the end"),
    ("written.acknowledged.count", "acknowledged writes"),
    ("written.unknown.count", "writes with an unknown outcome"),
    ("lost.count", "acknowledged writes that were lost"),
    ("lost.rate", "share of the acknowledged writes that were lost"),
    ("late.count", "writes that were missing at first and appeared later"),
    ("late.max_ms", "longest wait for a missing write"),
    ("wrong.count", "values that must not be there at the end"),
    ("convergence.converged.share", "partitions whose copies agree in the end"),
    ("convergence.live.converged.share", "keys whose copies caught up under load"),
    ("regions.backlog.max", "most keys that one region had yet to send"),
    ("regions.catch_up_s", "time for the regions to catch up after their last cut"),
    ("regions.differing.count", "keys in which the regions differ at the end"),
    ("visibility.at_0.rate", "fresh reads right after a write"),
    ("visibility.samples", "probes of freshness"),
    ("visibility.failed.count", "probes of freshness that failed"),
    ("visibility.wars.rmse", "error of the prediction (WARS)"),
    ("visibility.wars.poisson.rmse", "error of the prediction (WARS), if all traffic is random"),
];

/// The metric `name` in words. A name that no metric has is returned as it is.
pub fn label(name: &str) -> String {
    let plain = PLAIN.iter().find(|(known, _)| *known == name).map(|(_, words)| (*words).to_owned());
    let parts: Vec<&str> = name.split('.').collect();
    plain.or_else(|| of_requests(&parts)).or_else(|| of_consistency(&parts)).unwrap_or_else(|| name.to_owned())
}

fn of_requests(parts: &[&str]) -> Option<String> {
    Some(match parts {
        ["phase", phase, inner @ ..] => format!("{}, in the phase “{phase}”", label(&inner.join("."))),
        ["latency", op, which] => spread(&format!("response time of {}", operations(op)), which),
        ["service", op, which] => spread(&format!("service time of {}", operations(op)), which),
        ["availability", "side", side @ .., "ratio"] => {
            format!("requests answered in time by {} while cut off", side.join(".").replace('_', ", "))
        }
        ["availability", op, "ratio"] => format!("{} answered in time", operations(op)),
        ["regions", "lag", which] => spread("lag between the regions", which),
        ["leaders", "failover", which] => spread("wait for a new leader", which),
        ["leaders", "told_age", which] => spread("age that followers state in their answers", which),
        _ => return None,
    })
}

fn of_consistency(parts: &[&str]) -> Option<String> {
    Some(match parts {
        ["staleness", "phase", phase, "rate"] => format!("stale reads, in the phase “{phase}”"),
        ["staleness", "age", which] => spread("age of stale reads", which),
        ["staleness", "versions", which] => spread("versions that stale reads were behind", which),
        ["siblings", "max"] => "most siblings in one answer".to_owned(),
        ["siblings", which] => spread("siblings in one answer", which),
        ["gamma", which] => spread("distance from a single order of operations (gamma)", which),
        ["maps", "twice", which] => spread("time for which reads counted an increment twice", which),
        ["sessions", guarantee, what] => {
            let what = match *what {
                "violations" => "breaches",
                "per_million" => "rate of breaches",
                _ => "age of the oldest write missed in breaches",
            };
            format!("{what} of “{}”", guarantee.replace('_', " "))
        }
        ["linearizable", "lenient", keys] => {
            format!("{}, if a read need only show the newest value", of_consistency(&["linearizable", keys])?)
        }
        ["linearizable", "valid_keys"] => "keys that are linearizable".to_owned(),
        ["linearizable", "invalid_keys"] => "keys that are not linearizable".to_owned(),
        ["linearizable", "unknown_keys"] => "keys that may or may not be linearizable".to_owned(),
        ["convergence", live @ .., "by", protocol, "share"] => {
            let protocol = if *protocol == "anti_entropy" { "anti-entropy" } else { protocol };
            format!("repairs by {}{}", protocol.replace('_', " "), if live.is_empty() { "" } else { " under load" })
        }
        ["convergence", "live", which] => format!("time until {} keys have caught up under load", portion(which)),
        ["convergence", which] => format!("time until the copies of {} partitions agree", portion(which)),
        ["visibility", "wars", "independent", "rmse"] => {
            "error of the prediction (WARS), if messages are independent".to_owned()
        }
        ["visibility", which] => format!("time after a write until {} reads show it", portion(which)),
        _ => return None,
    })
}

fn operations(op: &str) -> &'static str {
    match op {
        "get" => "reads",
        "put" => "writes",
        "delete" => "deletes",
        "rmw" => "read-modify-writes",
        "count" => "increments",
        "add" => "additions",
        "remove" => "removals",
        _ => "all operations",
    }
}

/// Names one point of a distribution, such as `p999_ms`.
fn spread(what: &str, which: &str) -> String {
    match percent(which).as_deref() {
        None => format!("{what}, at worst"),
        Some("50") => format!("{what}, median"),
        Some(percent) => format!("{what}, {percent}th percentile"),
    }
}

fn portion(which: &str) -> String {
    percent(which).map_or_else(|| "all".to_owned(), |percent| format!("{percent} % of the"))
}

/// Turns `p999_ms` into `99.9`. `None` if there are no digits.
fn percent(which: &str) -> Option<String> {
    let digits: String = which.chars().filter(char::is_ascii_digit).collect();
    let (whole, part) = digits.split_at_checked(2)?;
    Some(if part.is_empty() { whole.to_owned() } else { format!("{whole}.{part}") })
}
