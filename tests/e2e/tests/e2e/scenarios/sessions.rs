//! Keeps the sessions of a Django site in the Redis API while the pods of its cluster are replaced.
//! Invariant: no request fails, nobody is logged out, and no logout is undone.
//! The site and its visitors are in `tests/e2e/sessions`. They share a pod, so only the cluster can fail a request.

use serde_json::Value;

use super::changes::{rolled, steady_storage};
use crate::kube::{apply, eventually, try_kubectl};
use crate::operator::Operator;
use crate::report::{say, skip};
use crate::secrets;
use crate::site::{PATIENCE, TestCluster, image, next_image};

const POD: &str = include_str!("../../../sessions/pod.yaml");
const SPEC: &str = "security: {mode: Required, users: [{name: website, write: [sessions]}]}
redis:
  databases:
  - {number: 0, bucket: others, allow: []}
  - {number: 1, bucket: sessions, allow: [Conditions]}";
/// So many rounds of each visitor use the connections of all threads of the site.
const ROUNDS: u64 = 20;

pub fn kept_in_a_rollout(_: &Operator) {
    let Ok(site_image) = std::env::var("E2E_IMAGE_SESSIONS") else {
        return skip("E2E_IMAGE_SESSIONS names no image that was built from tests/e2e/sessions/Dockerfile");
    };
    let (site, (storage, is_in_memory)) = (TestCluster::new("sessions"), steady_storage());
    site.apply_with_storage(&image(), &storage, SPEC);
    site.ready(PATIENCE);
    eventually("the user's Secret has a URL", PATIENCE, || match secrets::read(&site, "user-website") {
        secret if secret.contains_key("redis-url") => Ok(()),
        secret => Err(format!("{:?}", secret.keys())),
    });
    apply(&site.namespace, &POD.replace("image: sessions:1", &format!("image: {site_image}")));
    let at_start = rounds_after(&site, &[], is_in_memory);

    let before = site.uids();
    site.apply_with_storage(&next_image(), &storage, SPEC);
    let took = rolled(&site, &before);
    let at_end = rounds_after(&site, &at_start, is_in_memory);
    // A connection to the last pod that was replaced may not have been used since.
    rounds_after(&site, &at_end, is_in_memory);
    let rounds = at_end.iter().sum::<u64>() - at_start.iter().sum::<u64>();
    say(format!("{rounds} visits in a rollout of {:.0} s", took.as_secs_f64()));
    if !is_in_memory {
        skip("there is no StorageClass `memory`, so a failed request may be the fault of the disk");
    }
    site.end();
}

/// Waits until each visitor has made `ROUNDS` more rounds than in `earlier`, and returns the rounds of each.
/// With volumes in memory, the scenario fails if any request has failed so far.
fn rounds_after(site: &TestCluster, earlier: &[u64], is_in_memory: bool) -> Vec<u64> {
    let (rounds, _) = eventually("all visitors get on", PATIENCE, || {
        let line = log(site, "visitors", 1);
        let report: Value = serde_json::from_str(&line).map_err(|_| format!("{line}{}", log(site, "django", 12)))?;
        assert!(!is_in_memory || report["failed"] == 0, "requests failed: {report:#}\n{}", log(site, "django", 150));
        let rounds: Vec<u64> = serde_json::from_value(report["rounds"].clone()).expect("numbers");
        assert!(
            report["failed"].as_u64() <= Some(ROUNDS * rounds.len() as u64),
            "too many requests failed: {report:#}"
        );
        let is_enough = |(visitor, now): (usize, &u64)| *now >= earlier.get(visitor).unwrap_or(&0) + ROUNDS;
        if rounds.iter().enumerate().all(is_enough) { Ok(rounds) } else { Err(line) }
    });
    rounds
}

/// The last lines that a container of the site has printed, or why there are none.
fn log(site: &TestCluster, container: &str, lines: u32) -> String {
    let said = try_kubectl(&["logs", "website", "-n", &site.namespace, "-c", container, &format!("--tail={lines}")]);
    if said.is_ok { said.out } else { said.error }
}
