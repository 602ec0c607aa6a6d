//! Tests the steps with nodes whose folders come late, in any order.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::time::Duration;

use driftkv_proto::security::folder::{ACCESS, CA, CERTIFICATE, Files, TOKEN};
use driftkv_proto::security::tls::{self, NODE_NAME};
use driftkv_proto::security::token_hash;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::{ClusterCredentials, DAY_SECONDS, Report, Uses};
use crate::spec::SecurityMode::{Disabled, Optional, Required};
use crate::spec::SecuritySpec;

const NOW: u64 = 1_800_000_000;

fn accepts(ca: &str, node: &Files, now: u64) -> bool {
    let chain = node.get(CERTIFICATE).unwrap().as_bytes();
    let chain: Vec<_> = CertificateDer::pem_slice_iter(chain).map(Result::unwrap).collect();
    let verifier = WebPkiServerVerifier::builder_with_provider(tls::roots(ca).unwrap(), tls::provider());
    let (name, now) = (NODE_NAME.try_into().unwrap(), UnixTime::since_unix_epoch(Duration::from_secs(now)));
    verifier.build().unwrap().verify_server_cert(&chain[0], &chain[1..], &name, &[], now).is_ok()
}

fn report(has_folder: bool, uses: Uses) -> [Report; 1] {
    [Report { name: "n0".to_owned(), has_folder, uses }]
}

fn confirming(credentials: &ClusterCredentials) -> [Report; 1] {
    report(true, Uses::Folder(credentials.folder_hash()))
}

fn next(last: &ClusterCredentials, spec: &SecuritySpec, now: u64, reports: &[Report]) -> ClusterCredentials {
    ClusterCredentials::next(Some(&ClusterCredentials::from_text(&last.to_text()).unwrap()), spec, &[], now, reports)
        .unwrap()
}

fn first(spec: &SecuritySpec) -> ClusterCredentials {
    ClusterCredentials::next(None, spec, &[], NOW, &[]).unwrap()
}

fn token(credentials: &ClusterCredentials) -> Option<String> {
    Some(credentials.user_files("demo", 7400).get("app")?.get(TOKEN)?.to_owned())
}

#[test]
fn with_late_folders_in_any_order_all_nodes_accept_each_other_and_the_user() {
    let mut replaced = 0;
    for seed in 0..12 {
        let (mut random, mut spec, mut now) = (StdRng::seed_from_u64(seed), SecuritySpec::default(), NOW);
        let mut steps = vec![first(&spec)];
        // Each node goes through the steps at its own pace, and reports one that it has had.
        let (mut used, mut reported) = ([0; 3], [0; 3]);
        for _ in 0..80 {
            let node = random.random_range(0..3);
            match random.random_range(0..12) {
                0 => spec.ca_generation += 1,
                1 if spec.users[0].tokens.len() < 4 => spec.users[0].tokens.push(steps.len() as u32 + 1),
                2 if now < NOW + 300 * DAY_SECONDS => now += 31 * DAY_SECONDS,
                3..7 => used[node] = random.random_range(used[node]..steps.len()).max(steps.len().saturating_sub(3)),
                7..9 => (used[node], reported[node]) = (steps.len() - 1, steps.len() - 1),
                _ => reported[node] = used[node],
            }
            let reports: Vec<Report> = reported.iter().flat_map(|step| confirming(&steps[*step])).collect();
            let credentials = next(steps.last().unwrap(), &spec, now, &reports);
            let folders = used.map(|step| steps[step].node_files());
            for folder in &folders {
                let cas = folders.iter().map(|other| other.get(CA).unwrap().to_owned()).chain([credentials.ca_pem()]);
                assert!(cas.into_iter().all(|ca| accepts(&ca, folder, now)), "seed {seed}");
                assert!(
                    folder.get(ACCESS).unwrap().contains(&token_hash(token(&credentials).unwrap().as_bytes())),
                    "seed {seed}"
                );
            }
            if steps.last() != Some(&credentials) {
                replaced += usize::from(steps.last().unwrap().is_replacing_ca() && !credentials.is_replacing_ca());
                steps.push(credentials);
            }
        }
    }
    assert!(replaced > 12, "only {replaced} replacements have ended");
}

#[test]
fn for_twelve_years_a_cluster_renews_itself_and_the_first_ca_works_until_it_ends() {
    let spec = SecuritySpec::default();
    let mut credentials = first(&spec);
    let (first_ca, first_node) = (credentials.ca_pem(), credentials.node_files());
    for day in (0..12 * 365).step_by(30) {
        let now = NOW + day * DAY_SECONDS;
        credentials = next(&credentials, &spec, now, &confirming(&credentials));
        assert!(credentials.certificate_ends_at() >= now + 275 * DAY_SECONDS, "day {day}");
        assert!(accepts(&credentials.ca_pem(), &credentials.node_files(), now), "day {day}");
        assert_eq!(accepts(&first_ca, &credentials.node_files(), now), day <= 3_650, "day {day}");
    }
    assert!(!accepts(&credentials.ca_pem(), &first_node, NOW), "the first CA has left");
}

#[test]
fn a_serving_cluster_is_secured_only_when_no_node_lacks_the_folder() {
    let (spec, unsecured) = (SecuritySpec::default(), report(false, Uses::Folder(String::new())));
    let credentials = ClusterCredentials::next(None, &spec, &[], NOW, &unsecured).unwrap();
    assert_eq!((credentials.mode(), token(&credentials)), (Optional, None));
    assert_eq!(next(&credentials, &spec, NOW, &unsecured), credentials);
    let credentials = next(&credentials, &spec, NOW, &confirming(&credentials));
    assert_eq!((credentials.mode(), credentials.closed_at()), (Required, Some(NOW)));
    assert_eq!(next(&credentials, &spec, NOW, &unsecured).mode(), Required, "it never goes back by itself");
    assert!(token(&next(&credentials, &spec, NOW, &confirming(&credentials))).is_some());
}

#[test]
fn nodes_keep_their_folder_until_each_has_run_under_optional() {
    let unsecured = SecuritySpec { mode: Disabled, ..SecuritySpec::default() };
    let secured = first(&SecuritySpec::default());
    let credentials = next(&secured, &unsecured, NOW, &confirming(&secured));
    for reports in [&confirming(&secured)[..], &report(true, Uses::Stopped), &report(true, Uses::Unknown), &[]] {
        assert_eq!(next(&credentials, &unsecured, NOW, reports).mode(), Optional);
    }
    assert_eq!(next(&credentials, &unsecured, NOW, &confirming(&credentials)).mode(), Disabled);
}

#[test]
fn revoking_and_renewing_wait_for_nobody() {
    let (mut spec, silent) = (SecuritySpec::default(), report(true, Uses::Unknown));
    let credentials = first(&spec);
    spec.users[0].tokens = vec![2];
    let revoked = next(&credentials, &spec, NOW + 400 * DAY_SECONDS, &silent);
    assert!(!revoked.node_files().get(ACCESS).unwrap().contains(&token_hash(token(&credentials).unwrap().as_bytes())));
    assert!(
        token(&revoked).is_some() && accepts(&credentials.ca_pem(), &revoked.node_files(), NOW + 400 * DAY_SECONDS)
    );
    spec.users[0].tokens = vec![1];
    assert_ne!(
        token(&next(&revoked, &spec, NOW, &silent)),
        token(&credentials),
        "a number that returns has a new token"
    );
}

#[test]
fn neither_debug_nor_an_error_shows_a_secret() {
    let credentials = first(&SecuritySpec::default());
    let token = token(&credentials).unwrap();
    let damaged = ClusterCredentials::from_text(
        &credentials.to_text().replace("\"given\": 1", &format!("\"given\": \"{token}\"")),
    );
    let shown = format!(
        "{credentials:?} {:?} {:?} {}",
        credentials.node_files(),
        credentials.user_files("demo", 1),
        damaged.unwrap_err()
    );
    assert!(!shown.contains(&token) && !shown.contains("PRIVATE"), "{shown}");
}
