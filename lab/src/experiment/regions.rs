//! Experiments on two regions. `cluster.twoRegions` runs the cluster twice, as `eu` and `us`, and shares its buckets.
//! This file says which settings are possible there, and which region injects each fault.
//! Invariant: every fault of an accepted experiment is injected in at least one region.
//! Not here: starting the regions (the command does that) and watching them (`perform/regions.rs`).

use std::time::Duration;

use driftkv_load::plan::Routing;
use driftkv_proto::faults::{Experiment, Fault, Refusal};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::refused::Refused;
use super::schedule;
use super::spec::{Spec, TwoRegionsSpec};

/// The field of `cluster`.
pub const FIELD: &str = "twoRegions";
/// The names of the regions. Their nodes are `eu-0`, `us-0` and so on.
pub const NAMES: [&str; 2] = ["eu", "us"];

/// The faults of a plan that one region injects.
#[derive(Clone, Debug, PartialEq)]
pub struct Part {
    /// The plan for its nodes. It may have no faults.
    pub plan: Experiment,
    /// For each of these faults, its index in the whole plan.
    pub places: Vec<usize>,
}

/// The delay between the regions in each direction. `None` if the cluster has one region.
///
/// Errors: the field cannot be read.
pub fn delay(cluster: &Map<String, Value>) -> Result<Option<Duration>, Refused> {
    let read = |field| TwoRegionsSpec::deserialize(field).map(|spec| spec.delay);
    cluster.get(FIELD).map(read).transpose().map_err(|error| Refused::at(FIELD, format!("{FIELD}: {error}")))
}

/// Whether the experiment runs on two regions.
pub fn has_two(spec: &Spec) -> bool {
    spec.cluster.contains_key(FIELD)
}

/// Whether the node of this name belongs to `region`.
pub fn has_node(region: &str, node: &str) -> bool {
    node.rsplit_once('-').is_some_and(|(name, _)| name == region)
}

/// What `region` injects of `plan`, if it has these `members`. A fault that names no node acts in both regions.
pub fn part(plan: &Experiment, region: &str, members: &[String]) -> Part {
    let here = |fault: &Fault| match fault {
        // Both sides cut, because a node that restarts forgets its faults and would open the link.
        Fault::RegionCut { region: named } if NAMES.contains(&named.as_str()) => {
            NAMES.into_iter().find(|name| *name != region).map(|other| Fault::RegionCut { region: other.to_owned() })
        }
        // One side delays both directions.
        Fault::RegionDelay { region: named, .. } if NAMES.contains(&named.as_str()) => {
            (named != region).then(|| fault.clone())
        }
        Fault::RegionCut { .. } | Fault::RegionDelay { .. } => None,
        _ => {
            let alone = Experiment { faults: vec![fault.clone()], allow_quorum_loss: true, ..plan.clone() };
            alone.quorum_check(members, 0, 0, 0).is_ok().then(|| fault.clone())
        }
    };
    let (places, faults) = plan.faults.iter().enumerate().filter_map(|(place, one)| Some((place, here(one)?))).unzip();
    Part { plan: Experiment { faults, ..plan.clone() }, places }
}

/// Refuses the settings that mean nothing on two regions, and faults of a link that the cluster does not have.
pub(super) fn check(spec: &Spec) -> Result<(), Refused> {
    delay(&spec.cluster).map_err(|refused| refused.within("cluster").prefixed("cluster"))?;
    check_faults(spec)?;
    let has = |field| spec.cluster.get(field).is_some_and(|value| !value.is_null());
    let mode = spec.cluster.get("security").and_then(|security| security.get("mode"));
    let is_secured = has("security") && mode.is_none_or(|mode| mode != "Disabled");
    let one_cluster = "it looks at the replicas of one cluster; `regions.lag` and `regions.catch_up_s` take its place";
    let refusals = [
        (has("kubernetes"), "cluster.kubernetes", "the laboratory starts regions only as processes of this machine"),
        (has("endpoints"), "cluster.endpoints", "the laboratory starts both regions itself"),
        (is_secured, "cluster.security", "the load client has the credentials of one cluster"),
        (schedule::has_leader(spec), "cluster.mode", "a cluster with a leader cannot share buckets"),
        (spec.workload.routing == Routing::Ring, "workload.routing", "each has a ring; use `sticky` or `random`"),
        (spec.measure.convergence.is_some(), "measure.convergence", one_cluster),
        (spec.measure.live_convergence.is_some(), "measure.liveConvergence", one_cluster),
        (spec.measure.visibility.is_some(), "measure.visibility", one_cluster),
    ];
    match refusals.into_iter().find(|(applies, ..)| *applies) {
        _ if !has_two(spec) => Ok(()),
        Some((_, at, why)) => Err(Refused::at(at, format!("{at}: this does not work with two regions: {why}"))),
        None if spec.workload.bucket.is_none() => Err(Refused::at(
            &format!("cluster.{FIELD}"),
            format!("cluster.{FIELD}: the regions share `cluster.buckets`, so name one of these in `workload.bucket`"),
        )),
        None => Ok(()),
    }
}

/// Applies [`Experiment::quorum_check`] to what each region injects.
pub(super) fn quorum_check(plan: &Experiment, members: &[String], [n, r, w]: [usize; 3]) -> Result<(), Refusal> {
    Experiment { allow_quorum_loss: true, ..plan.clone() }.quorum_check(members, n, r, w)?;
    NAMES.into_iter().try_for_each(|region| {
        let members = members_of(region, members);
        part(plan, region, &members).plan.quorum_check(&members, n, r, w)
    })
}

fn members_of(region: &str, members: &[String]) -> Vec<String> {
    members.iter().filter(|node| has_node(region, node)).cloned().collect()
}

fn check_faults(spec: &Spec) -> Result<(), Refused> {
    let members = schedule::members(spec).unwrap_or_default();
    // Nodes that run already may have regions of their own.
    let is_ours = !spec.cluster.contains_key("endpoints") && !spec.cluster.contains_key("kubernetes");
    for window in schedule::windows(spec, spec.seed, "0")? {
        let (plan, phase) = (&window.experiment, &window.phase);
        let parts = NAMES.map(|region| part(plan, region, &members_of(region, &members)));
        // A name that no region has is refused by the check of the quorums, which lists the members.
        let has_members =
            Experiment { allow_quorum_loss: true, ..plan.clone() }.quorum_check(&members, 0, 0, 0).is_ok();
        for (place, fault) in plan.faults.iter().enumerate() {
            let is_injected = parts.iter().any(|part| part.places.contains(&place));
            let why = match (fault.region(), has_two(spec)) {
                (Some(_), false) if is_ours => format!("kind {} needs `cluster.{FIELD}`", fault.kind()),
                (Some(name), true) if !is_injected => {
                    format!("no such region: {name}; the regions are {}", NAMES.join(" and "))
                }
                (None, true) if !is_injected && has_members => {
                    "a fault names nodes of both regions; use `region-cut` or `region-delay` between them".to_owned()
                }
                _ => continue,
            };
            let index = spec.phases.iter().position(|one| one.name == *phase).unwrap_or_default();
            return Err(Refused::at(&format!("phases.{index}.faults.{place}"), format!("phase `{phase}`: {why}")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_judge::run_verdict::Property;
    use serde_json::json;

    use super::{Experiment, Fault, NAMES, Spec, Value, part, schedule};
    use crate::experiment::grid::set;
    use crate::experiment::refused::settings;

    fn spec(path: &str, value: Value) -> Spec {
        let mut file = json!({
            "name": "x", "question": "?", "workload": {"bucket": "b"}, "phases": [{"name": "a", "for": "5s"}],
            "cluster": {"replicas": 3, "buckets": [{"name": "b"}], "twoRegions": {"delay": "80ms"}},
        });
        set(&mut file, path, value).unwrap();
        settings(&file).unwrap()
    }

    #[test]
    fn each_region_injects_the_faults_of_its_nodes_and_both_cut_their_link() {
        let text = "{for: 1s, faults: [{kind: crash, node: us-0}, {kind: region-cut, region: us}, \
                    {kind: region-delay, region: us, mean: 9ms}, {kind: slow-disk, node: \"*\", mean: 1ms}]}";
        let plan = Experiment::parse(text).unwrap();
        let [eu, us] = NAMES.map(|region| part(&plan, region, &[format!("{region}-0")]));
        assert_eq!((eu.places, us.places), (vec![1, 2, 3], vec![0, 1, 3]));
        assert_eq!(us.plan.faults.iter().filter_map(Fault::region).collect::<Vec<_>>(), ["eu"]);
    }

    #[test]
    fn a_quorum_is_counted_in_each_region() {
        let crashes = |nodes: [&str; 2]| {
            let faults = json!(nodes.map(|node| json!({"kind": "crash", "node": node})));
            schedule::check(&spec("phases.0.faults", faults)).map_err(|refused| refused.why)
        };
        assert_eq!(crashes(["eu-0", "us-0"]), Ok(()));
        assert!(crashes(["us-1", "us-0"]).unwrap_err().contains("disturbs 2 nodes"));
        assert!(crashes(["us-1", "lab-0"]).unwrap_err().contains("no such node: lab-0; the members are eu-0"));
    }

    #[test]
    fn what_two_regions_cannot_do_is_refused_with_the_reason() {
        let cut = |region| json!([{"kind": "region-cut", "region": region}]);
        for (path, value, why) in [
            ("cluster.twoRegions", json!({"dealy": "1s"}), "unknown field `dealy`"),
            ("cluster.kubernetes", json!({}), "only as processes of this machine"),
            ("cluster.security.mode", json!("Required"), "credentials of one cluster"),
            ("workload.bucket", Value::Null, "name one of these in `workload.bucket`"),
            ("measure.convergence.deadline", json!("1s"), "replicas of one cluster"),
            ("phases.0.faults", cut("asia"), "no such region: asia"),
            ("phases.0.faults", json!([{"kind": "partition", "groups": [["eu-0"], ["us-0"]]}]), "both regions"),
        ] {
            let refused = schedule::check(&spec(path, value)).unwrap_err();
            assert!(refused.why.contains(why), "{refused}");
        }
        let mut alone = spec("phases.0.faults", cut("us"));
        alone.cluster.remove("twoRegions");
        assert!(schedule::check(&alone).unwrap_err().why.contains("needs `cluster.twoRegions`"));
    }

    #[test]
    fn two_regions_promise_no_fresh_reads() {
        let mut counters = spec("workload.mix", json!("get=1,count=1"));
        assert_eq!(schedule::promised(&counters), Some(vec![Property::Written]));
        counters.measure.lost_writes = Some(std::time::Duration::from_secs(1));
        assert_eq!(schedule::promised(&counters), Some(vec![Property::Written, Property::Once]));
    }
}
