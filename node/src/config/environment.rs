//! Finds variables of the environment that look like settings of the node but are not.
//! Invariant: a variable that is nearly a setting is refused, and the error names that setting.
//! Other variables with our prefix are ignored, because the command has its own, and Kubernetes
//! sets some for every Service whose name begins like ours.

use std::mem;

use clap::Arg;

const PREFIX: &str = "DRIFTKV_";

/// The flag without its variable if that is empty. Compose files and templates leave such variables
/// where nothing is set.
pub fn without_empty_variable(flag: Arg) -> Arg {
    let is_empty = flag.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    if is_empty { flag.env(None::<&'static str>) } else { flag }
}

/// Whether Kubernetes sets a variable of this name for a Service, such as `DRIFTKV_SERVICE_HOST`,
/// `DRIFTKV_LOG_PORT` or `DRIFTKV_PORT_7400_TCP`. No setting has such a name.
fn is_of_a_service(name: &str) -> bool {
    name.ends_with("_PORT") || name.contains("_PORT_") || name.contains("_SERVICE_")
}

/// One sentence for each of `names` that nearly equals one of the `known` variables.
pub fn misspelt(names: impl Iterator<Item = String>, known: &[String]) -> Vec<String> {
    let report = |name: String| {
        let is_strange = !known.contains(&name) && !is_of_a_service(&name);
        let end = name.strip_prefix(PREFIX).filter(|_| is_strange)?.to_owned();
        let ends = known.iter().filter_map(|known| known.strip_prefix(PREFIX));
        let (distance, nearest) = ends.map(|known| (distance(&end, known), known)).min()?;
        let is_near = distance <= (nearest.len() / 3).clamp(1, 3);
        is_near.then(|| format!("{name} is no setting; do you mean {PREFIX}{nearest}?"))
    };
    names.filter_map(report).collect()
}

/// How many letters must be added, removed or changed to make `b` out of `a` (Levenshtein).
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.bytes().enumerate() {
        let (mut diagonal, mut left) = (i, i + 1);
        for (slot, y) in row.iter_mut().skip(1).zip(b.bytes()) {
            let above = *slot;
            left = (diagonal + usize::from(x != y)).min(above + 1).min(left + 1);
            diagonal = mem::replace(slot, left);
        }
    }
    row.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{distance, misspelt};

    #[test]
    fn the_distance_counts_letters() {
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("kitten", "sitting"), 3);
        assert_eq!(distance("same", "same"), 0);
    }

    #[test]
    fn near_misses_are_reported_and_other_variables_are_left_alone() {
        let known =
            ["DRIFTKV_READ_QUORUM", "DRIFTKV_ZONE", "DRIFTKV_PARTITIONS", "DRIFTKV_LOG_LEVEL", "DRIFTKV_LOG_FORMAT"]
                .map(str::to_owned);
        let report = |name: &str| misspelt([name.to_owned()].into_iter(), &known);
        assert_eq!(
            report("DRIFTKV_READ_QOURUM"),
            ["DRIFTKV_READ_QOURUM is no setting; do you mean DRIFTKV_READ_QUORUM?"]
        );
        assert_eq!(report("DRIFTKV_ZONES").len(), 1);
        assert_eq!(report("DRIFTKV_LOGLEVEL").len(), 1);
        for other in [
            "DRIFTKV_ZONE",
            "DRIFTKV_ENDPOINTS",
            "DRIFTKV_SERVICE_HOST",
            "DRIFTKV_PORT",
            "DRIFTKV_PORT_7400_TCP",
            "DRIFTKV_LOG_PORT",
            "HOME",
        ] {
            assert!(report(other).is_empty(), "{other}");
        }
    }
}
