//! The decisions about security, without an API server. `tests/e2e/tests/control_plane/security.rs` has their
//! order.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use driftkv_proto::v1::{AnonymousCaller, SecurityStatus, StatusReply};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::decision::{self, Decision, Stored};
use super::secrets::{filled, hushed, text};
use super::seen::Seen;
use super::{Outcome, stored_files, verdict};
use crate::controller::error::Error;
use crate::controller::kind::Kind;
use crate::controller::nodes::Trust;
use crate::controller::observe::{Found, Observed, PodView};
use crate::controller::reason::Reason;
use crate::controller::resources::{Defaults, build};
use crate::controller::token;
use crate::crd::{KVCluster, KVClusterStatus, Phase};
use crate::credentials::{ClusterCredentials, Uses};
use crate::spec::SecurityMode;

const NOW: u64 = 1_800_000_000;
const DAY: u64 = 86_400;

fn cluster(security: Value) -> KVCluster {
    let metadata = json!({"name": "demo", "namespace": "db", "uid": "u-1", "generation": 4});
    let spec = json!({"replicas": 3, "security": security});
    serde_json::from_value(
        json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": metadata, "spec": spec}),
    )
    .unwrap()
}

/// A cluster whose three nodes use its first credentials.
struct World {
    cluster: KVCluster,
    credentials: ClusterCredentials,
    observed: Observed,
    admin: Secret,
}

impl World {
    fn new(security: Value) -> World {
        let cluster = cluster(security);
        let Ok(Decision::Follow(credentials)) = decision::next(&cluster, &Stored::Absent, Some(&Seen::default()), NOW)
        else {
            panic!()
        };
        let securing = decision::securing(&credentials, &Seen::default());
        let admin =
            filled(&cluster, "demo-admin", None, &[("token", "one".to_owned()), ("accepted", "one".to_owned())].into());
        let admin = token::follow(admin.unwrap(), Some(&securing));
        let mut observed = Observed::default();
        let set = build(&cluster, &Defaults::new("driftkv:1")).unwrap().pop().unwrap();
        observed.objects.push(Found {
            kind: Kind::StatefulSet,
            name: set.name,
            uid: "set".to_owned(),
            resource_version: "1".to_owned(),
            is_labelled: true,
            owner: Some("u-1".to_owned()),
            is_deleting: false,
            body: set.body,
        });
        for ordinal in 0..3 {
            let (name, is_required) = (format!("demo-{ordinal}"), credentials.mode() == SecurityMode::Required);
            let security = Some(SecurityStatus {
                is_required,
                folder_hash: credentials.folder_hash(),
                ..SecurityStatus::default()
            });
            observed.nodes.insert(ordinal, StatusReply { name: name.clone(), security, ..StatusReply::default() });
            observed
                .pods
                .insert(ordinal, PodView { ordinal, name, is_running: true, has_folder: true, ..PodView::default() });
        }
        World { cluster, credentials: *credentials, observed, admin }
    }

    fn seen(&self) -> Seen<'_> {
        Seen::of(&self.cluster, &self.observed)
    }

    fn stored(&self) -> Stored {
        Stored::Credentials(Box::new(self.credentials.clone()))
    }

    fn next(&self, seen: Option<&Seen<'_>>, now: u64) -> ClusterCredentials {
        match decision::next(&self.cluster, &self.stored(), seen, now).unwrap() {
            Decision::Follow(credentials) | Decision::Renew(credentials) => *credentials,
            other => panic!("{other:?}"),
        }
    }

    fn said(&mut self, ordinal: u32) -> &mut SecurityStatus {
        self.observed.nodes.get_mut(&ordinal).unwrap().security.as_mut().unwrap()
    }

    fn stop(&mut self, ordinal: u32) {
        self.observed.nodes.remove(&ordinal);
        self.observed.pods.get_mut(&ordinal).unwrap().is_running = false;
    }

    fn verdict(&self) -> String {
        let verdict = verdict::judge(&self.cluster, &self.credentials, Some(&self.seen()), Some(&self.admin), NOW);
        format!("{}/{}: {}", verdict.value, verdict.reason, verdict.message)
    }
}

#[test]
fn a_silent_node_is_awaited_and_a_stopped_one_is_not() {
    let mut world = World::new(json!({}));
    assert!(world.verdict().starts_with("True/Closed"));
    world.stop(0);
    world.observed.nodes.remove(&1);
    world.observed.nodes.remove(&2);
    world.observed.pods.remove(&2);
    let uses: Vec<Uses> = world.seen().reports.into_iter().map(|report| report.uses).collect();
    assert_eq!(uses, [Uses::Stopped, Uses::Unknown, Uses::Stopped]);
    let said = world.verdict();
    assert!(said.starts_with("False/AwaitingNodes") && said.contains("Waiting for demo-1."), "{said}");
}

#[test]
fn an_old_image_never_looks_secured_whether_it_crashes_or_runs_unsecured() {
    let mut world = World::new(json!({}));
    world.observed.nodes.get_mut(&1).unwrap().security = None;
    assert!(world.verdict().starts_with("False/Closing"));
    (0..3).for_each(|ordinal| world.stop(ordinal));
    assert!(world.verdict().starts_with("False/AwaitingNodes: No node runs"));
}

#[test]
fn a_stateful_set_without_the_folder_keeps_a_cluster_from_being_secured_even_without_pods() {
    let mut world = World::new(json!({"mode": "Optional"}));
    world.cluster = cluster(json!({"mode": "Required"}));
    assert_eq!(world.next(Some(&world.seen()), NOW).mode(), SecurityMode::Required);
    (world.observed.pods, world.observed.nodes) = Default::default();
    world.observed.objects[0].body = json!({"spec": {"replicas": 0}});
    assert_eq!(world.next(Some(&world.seen()), NOW).mode(), SecurityMode::Optional);
}

#[test]
fn a_pass_that_sees_nothing_revokes_and_renews_but_turns_security_neither_on_nor_off() {
    let mut world = World::new(json!({"mode": "Optional"}));
    world.cluster = cluster(json!({"mode": "Required", "users": []}));
    let next = world.next(None, NOW + 90 * DAY);
    assert_eq!((next.mode(), decision::users(&next).len()), (SecurityMode::Optional, 0));
    assert!(next.certificate_ends_at() > world.credentials.certificate_ends_at());
    world.cluster = cluster(Value::Null);
    assert_eq!(world.next(None, NOW).mode(), SecurityMode::Optional);
    assert!(matches!(decision::next(&cluster(json!({})), &Stored::Absent, None, NOW), Ok(Decision::Wait)));
}

#[test]
fn a_spec_that_has_lost_its_security_turns_nothing_off() {
    let mut world = World::new(json!({}));
    world.cluster = cluster(Value::Null);
    assert_eq!(world.next(Some(&world.seen()), NOW), world.credentials);
    assert_eq!(
        decision::refuse_dropped(&world.cluster, &world.credentials).unwrap_err().reason(),
        Reason::SecurityDropped
    );
}

#[test]
fn lost_credentials_are_noticed_by_the_pods_or_by_the_status() {
    let mut world = World::new(json!({"caGeneration": 3}));
    let decision = |world: &World| decision::next(&world.cluster, &Stored::Absent, Some(&world.seen()), NOW).unwrap();
    assert!(matches!(decision(&world), Decision::Gone { ca_generation: 3, .. }));
    world.observed = Observed::default();
    assert!(matches!(decision(&world), Decision::Follow(_)), "a new cluster");
    world.cluster.status = Some(KVClusterStatus { ca_generation: Some(3), ..KVClusterStatus::default() });
    assert!(matches!(decision(&world), Decision::Gone { ca_generation: 3, .. }));
    world.cluster.spec.security.as_mut().unwrap().ca_generation = 4;
    assert!(matches!(decision(&world), Decision::Follow(_)));
}

#[test]
fn credentials_from_before_the_last_ca_are_not_followed() {
    let mut world = World::new(json!({}));
    let old = filled(&world.cluster, "demo-keys", None, &stored_files(&world.credentials)).unwrap();
    world.cluster.status = Some(KVClusterStatus { ca_generation: Some(2), ..KVClusterStatus::default() });
    let mut decision = |asked| {
        world.cluster.spec.security.as_mut().unwrap().ca_generation = asked;
        decision::next(&world.cluster, &Stored::of(&world.cluster, Some(&old)), Some(&world.seen()), NOW).unwrap()
    };
    assert!(matches!(decision(2), Decision::Gone { ca_generation: 2, why } if why.contains("a copy from before")));
    assert!(matches!(decision(3), Decision::Follow(credentials) if credentials.ca_generation() == 3));
}

#[test]
fn credentials_of_others_are_not_used_and_do_not_disturb_an_unsecured_cluster() {
    let world = World::new(json!({}));
    let mut secret = filled(&world.cluster, "demo-keys", None, &stored_files(&world.credentials)).unwrap();
    assert_eq!(Stored::of(&world.cluster, Some(&secret)).credentials(), Some(&world.credentials));
    secret.metadata.owner_references.as_mut().unwrap()[0].uid = "u-0".to_owned();
    let earlier = Stored::of(&world.cluster, Some(&secret));
    secret.metadata.labels = None;
    let foreign = Stored::of(&world.cluster, Some(&secret));
    for (stored, reason) in [(earlier, Reason::WaitingForDeletion), (foreign, Reason::NameTaken)] {
        let next = |cluster: &KVCluster| decision::next(cluster, &stored, Some(&Seen::default()), NOW);
        assert_eq!(next(&world.cluster).unwrap_err().reason(), reason);
        assert!(matches!(next(&cluster(Value::Null)), Ok(Decision::Unsecured)));
    }
}

#[test]
fn the_operator_falls_back_only_while_nodes_may_lack_tls() {
    let (optional, required) = (World::new(json!({"mode": "Optional"})), World::new(json!({})));
    let shared = |may_fall_back| Some(Trust { ca: "shared".to_owned(), may_fall_back });
    let falls_back = |world: &World, shared| decision::trust(&world.stored(), shared).unwrap().may_fall_back;
    assert_eq!([None, shared(true), shared(false)].map(|shared| falls_back(&optional, shared)), [true, true, false]);
    assert!(!falls_back(&required, None) && !falls_back(&required, token::trust(&required.admin)));
    assert_eq!(decision::trust(&Stored::Absent, shared(false)), shared(false), "keys that are gone");
    assert_eq!(decision::trust(&Stored::Absent, None), None);
}

#[test]
fn the_admin_token_is_rotated_once_after_securing_is_confirmed() {
    let mut world = World::new(json!({"mode": "Optional"}));
    world.cluster = cluster(json!({}));
    world.credentials = world.next(Some(&world.seen()), NOW);
    let follow = |world: &World| {
        token::follow(world.admin.clone(), Some(&decision::securing(&world.credentials, &world.seen())))
    };
    assert_eq!(follow(&world), world.admin, "nodes still accept clear text");
    for ordinal in 0..3 {
        let folder_hash = world.credentials.folder_hash();
        *world.said(ordinal) = SecurityStatus { is_required: true, folder_hash, ..SecurityStatus::default() };
    }
    world.admin = follow(&world);
    assert_eq!((token::tokens(&world.admin).all().len(), text(&world.admin, "token")), (2, Some("one")));
    assert_eq!(follow(&world), world.admin);
    assert!(world.verdict().starts_with("False/RotatingAdminToken"));
}

#[test]
fn the_condition_names_a_problem_and_recent_callers_without_a_token() {
    let mut world = World::new(json!({"mode": "Optional"}));
    let caller =
        |address: &str, ago| AnonymousCaller { address: address.to_owned(), last_seen_ms: (NOW - ago) * 1_000 };
    world.said(0).anonymous = vec![caller("10.0.0.9", 5), caller("10.0.0.7", DAY)];
    world.said(1).anonymous = vec![caller("10.0.0.9", 50), caller("10.0.0.8", 1)];
    let said = world.verdict();
    assert!(said.starts_with("False/TokensOptional") && said.contains("minutes, 10.0.0.8, 10.0.0.9 called"), "{said}");
    world.said(2).problem = "external.crt is damaged".to_owned();
    assert!(world.verdict().starts_with("False/FolderProblem: demo-2 does not use all of its folder: external.crt"));
}

#[test]
fn a_quota_waits_for_nodes_that_can_read_it_and_holds_up_no_revocation() {
    let mut world = World::new(json!({}));
    world.cluster = cluster(json!({"users": [{"name": "shop", "maxKeys": 5}]}));
    world.cluster.status = Some(KVClusterStatus { layout_version: 1, ..KVClusterStatus::default() });
    let users = |world: &World, seen: Option<&Seen<'_>>| {
        world.next(seen, NOW).users().into_iter().map(|user| (user.name, user.max_keys)).collect::<Vec<_>>()
    };
    let shop = |max_keys| [("shop".to_owned(), max_keys)];
    assert_eq!([users(&world, None), users(&world, Some(&Seen::default()))], [shop(None), shop(None)]);
    assert_eq!(users(&world, Some(&world.seen())), shop(Some(5)));
    world.credentials = world.next(Some(&world.seen()), NOW);
    assert_eq!(users(&world, None), shop(Some(5)), "silence lifts no quota");
    world.observed.nodes.get_mut(&1).unwrap().version = "0.3.0".to_owned();
    assert_eq!(users(&world, Some(&world.seen())), shop(None));
    assert!(world.verdict().contains("The quotas of users wait"));
    world.observed.nodes.get_mut(&1).unwrap().version = "0.1.0".to_owned();
    assert_eq!(users(&world, Some(&world.seen())), shop(None));
}

#[test]
fn a_first_quota_waits_for_a_silent_pod_only_if_no_other_has_its_image() {
    let mut world = World::new(json!({}));
    world.cluster = cluster(json!({"users": [{"name": "shop", "maxKeys": 5}]}));
    world.cluster.status = Some(KVClusterStatus { layout_version: 1, ..KVClusterStatus::default() });
    let quota = |world: &World| world.next(Some(&world.seen()), NOW).users()[0].max_keys;
    world.stop(2);
    assert_eq!(quota(&world), Some(5));
    world.observed.pods.get_mut(&2).unwrap().image = Some("driftkv:older".to_owned());
    assert_eq!(quota(&world), None);
}

#[test]
fn a_new_cluster_with_an_image_of_its_own_gets_quotas_only_when_its_nodes_answer() {
    let mut world = World::new(json!({"users": [{"name": "shop", "maxKeys": 5}]}));
    let quotas = |world: &World, seen: &Seen<'_>| {
        [Stored::Absent, world.stored()].map(|stored| match decision::next(&world.cluster, &stored, Some(seen), NOW) {
            Ok(Decision::Follow(credentials)) => credentials.users()[0].max_keys,
            other => panic!("{other:?}"),
        })
    };
    assert_eq!(quotas(&world, &Seen::default()), [Some(5); 2]);
    world.cluster.spec.image = Some("driftkv:pinned".to_owned());
    assert_eq!(quotas(&world, &Seen::default()), [None; 2], "kept credentials make no difference");
    world.credentials = world.next(Some(&Seen::default()), NOW);
    assert_eq!(world.next(Some(&world.seen()), NOW).users()[0].max_keys, Some(5));
}

#[test]
fn a_refused_template_degrades_the_cluster_and_hides_nothing_about_its_security() {
    let mut world = World::new(json!({}));
    world.cluster = cluster(json!({"users": []}));
    let verdict = verdict::judge(&world.cluster, &world.credentials, Some(&world.seen()), Some(&world.admin), NOW);
    let refused_template = Some(Error::Declined { reason: Reason::InvalidSpec, why: "no such user".to_owned() });
    let outcome = Outcome { verdict: Some(verdict), refused_template, ..Outcome::default() };
    let mut status = KVClusterStatus::default();
    assert!(outcome.update_status(&world.cluster, &mut status, Timestamp::UNIX_EPOCH).is_none());
    let said = |kind: &str| &status.conditions.iter().find(|it| it.type_ == kind).unwrap().message;
    assert!(said("Secured").contains("still accept token 1 of app") && said("Degraded").contains("no such user"));
}

#[test]
fn only_an_error_that_may_pass_fails_the_pass() {
    let update_status = |cluster: KVCluster, error| {
        let mut status = KVClusterStatus::default();
        let outcome = Outcome { error, ca_generation: Some(1), ..Outcome::default() };
        (outcome.update_status(&cluster, &mut status, Timestamp::UNIX_EPOCH).is_some(), status)
    };
    let (fails, status) = update_status(cluster(json!({})), Some(Error::Deadline { what: "get".to_owned() }));
    assert!(fails && status.conditions[0].status == "Unknown" && status.conditions[0].observed_generation == Some(4));
    let (fails, status) = update_status(cluster(json!({})), Some(Error::NameTaken { what: "Secret".to_owned() }));
    assert!(!fails && status.phase == Phase::Degraded);
    assert_eq!(update_status(cluster(Value::Null), None).1.ca_generation, None, "an older CRD would refuse the field");
}

#[test]
fn an_error_does_not_repeat_what_the_server_says_of_a_secret() {
    for code in [400, 401, 403, 409, 422, 500] {
        let message = r#"admission webhook "x" denied the request: {"token": "s3cret"}"#;
        let answer = kube::Error::Api(kube::core::Status::failure(message, "Reason").with_code(code).boxed());
        let reported = hushed(Error::new("write Secret demo-keys", answer)).to_string();
        assert!(
            reported.contains("demo-keys") && reported.contains("admission webhook") && !reported.contains("s3cret"),
            "{reported}"
        );
    }
}

#[test]
fn a_pod_on_a_dead_machine_does_not_keep_the_old_ca_trusted() {
    let mut world = World::new(json!({"mode": "Required"}));
    world.cluster = cluster(json!({"mode": "Required", "caGeneration": 2}));
    world.observed.nodes.remove(&2);
    for is_late in [false, false, true] {
        world.observed.pods.get_mut(&2).unwrap().is_late = is_late;
        let (stored, seen) =
            (Stored::Credentials(Box::new(world.credentials)), Seen::of(&world.cluster, &world.observed));
        let Ok(Decision::Follow(next)) = decision::next(&world.cluster, &stored, Some(&seen), NOW) else { panic!() };
        assert_eq!(next.is_replacing_ca(), !is_late);
        world
            .observed
            .nodes
            .values_mut()
            .flat_map(|node| &mut node.security)
            .for_each(|it| it.folder_hash = next.folder_hash());
        world.credentials = *next;
    }
}
