//! What is ordered and reported about other regions.

use driftkv_proto::v1::{
    EditLayoutRequest, Region, RegionDeclaration, RegionProgress, RegionReport, RegionStatus, SharedBucket,
};

use super::*;
use crate::controller::drains::Drains;
use crate::controller::plan::{Request, SHARED, lacks_per_region};
use crate::crd::snapshot::inherited;

const ID: [u8; 16] = [9; 16];
const ID_TEXT: &str = "09090909090909090909090909090909";

fn declare(world: &mut World, entry: Value) {
    let mut us = json!({"name": "us", "address": "kv.us:7400"});
    us.as_object_mut().unwrap().extend(entry.as_object().unwrap().clone());
    let spec =
        json!({"replicas": 3, "region": "eu", "regions": [us], "buckets": [{"name": "carts", "regions": ["us"]}]});
    world.cluster.spec = serde_json::from_value(spec).unwrap();
}

/// A cluster that shares `carts` with `us`, which is current.
fn linked() -> World {
    let mut world = World::serving();
    declare(&mut world, json!({}));
    let (name, address, cluster_id) = ("us".to_owned(), "kv.us:7400".to_owned(), ID.to_vec().into());
    let us = Region { name, address, cluster_id };
    let names = || vec![us.name.clone()];
    let carts = SharedBucket { name: "carts".to_owned(), regions: names(), linked: names(), committed: names() };
    for (ordinal, node) in &mut world.observed.nodes {
        let empty = |node: String| Some(RegionProgress { node, members: 3, ..RegionProgress::default() });
        node.regions = vec![RegionStatus {
            name: us.name.clone(),
            address: us.address.clone(),
            cluster_id: us.cluster_id.clone(),
            is_linked: true,
            is_reachable: true,
            sending: empty(node.name.clone()),
            receiving: vec![RegionReport { progress: empty(format!("there-{ordinal}")), age_ms: 100 }],
            ..RegionStatus::default()
        }];
    }
    layout(&mut world).regions =
        Some(RegionDeclaration { name: "eu".to_owned(), regions: vec![us], buckets: vec![carts] });
    world
}

fn layout(world: &mut World) -> &mut Layout {
    world.observed.layout.as_mut().unwrap()
}

fn views(world: &mut World) -> impl Iterator<Item = &mut RegionStatus> {
    world.observed.nodes.values_mut().flat_map(|node| &mut node.regions)
}

fn backlog(world: &mut World, keys_pending: u64, lag_ms: u64) {
    for sending in views(world).filter_map(|view| view.sending.as_mut()) {
        (sending.keys_pending, sending.lag_ms, sending.oldest_ms) = (keys_pending, lag_ms, lag_ms);
    }
}

fn cut(world: &mut World, silent_ms: u64) {
    for view in views(world) {
        (view.is_reachable, view.silent_ms, view.receiving) = (false, silent_ms, Vec::new());
        view.problem = format!("no answer for {silent_ms} ms");
    }
}

fn ordered(plan: &Plan) -> Option<&EditLayoutRequest> {
    match &plan.regions.as_ref()?.request.as_ref()?.1 {
        Request::Edit(request) => Some(request),
        other => panic!("{other:?}"),
    }
}

/// The plan of a pass at this second, which looks at the drains first.
fn pass(world: &mut World, drains: &Drains, second: i64) -> Plan {
    let at = Timestamp::from_second(second).unwrap();
    views(world).for_each(|view| view.clock_ms = second.unsigned_abs() * 1_000);
    world.observed.give_ups = drains.look(&world.cluster, &world.observed, at, at);
    world.plan()
}

#[test]
fn a_cluster_without_other_regions_orders_and_reports_nothing() {
    let mut world = World::serving();
    let before = world.plan();
    assert!(before.status.conditions.iter().all(|it| it.type_ != SHARED) && before.regions.is_none());
    world.cluster.spec.region = Some("eu".to_owned());
    assert_eq!(world.plan(), before);
}

#[test]
fn a_declaration_changes_no_object_and_is_ordered_once_after_the_rollout() {
    let mut world = World::serving();
    declare(&mut world, json!({"secret": "demo-from-us"}));
    let plan = world.plan();
    let request = ordered(&plan).unwrap();
    let declared = request.regions.as_ref().unwrap();
    assert_eq!((request.expected_version, &*declared.name, &*declared.buckets[0].regions[0]), (1, "eu", "us"));
    assert!(plan.apply.is_empty() && plan.replace.is_none());
    assert_eq!([said(&plan, SHARED), said(&plan, "Ready")], ["False/ChangingRegions", "True/QuorumServing"]);
    world.pod(2).revision = "r0".to_owned();
    assert!(ordered(&world.plan()).is_none() && message(&world.plan(), SHARED).contains("waits for the rollout"));
    world.pod(2).revision = "r1".to_owned();
    world.cluster.metadata.annotations = Some([("driftkv.io/paused".to_owned(), "true".to_owned())].into());
    assert_eq!((world.plan().regions, said(&world.plan(), SHARED).as_str()), (None, "False/Paused"));
    let plan = linked().plan();
    assert_eq!((&plan.regions, said(&plan, SHARED).as_str()), (&None, "True/RegionsCurrent"));
    assert_eq!(plan.status.regions[0].cluster_id.as_deref(), Some(ID_TEXT));
}

#[test]
fn an_old_manifest_ends_nothing_but_withdraws_a_region_that_never_answered() {
    let mut world = linked();
    world.remember();
    world.cluster.spec = World::serving().cluster.spec;
    let plan = world.plan();
    assert!(plan.regions.is_none() && message(&plan, SHARED).contains("lacks its entry"));
    assert_eq!(plan.status.regions[0].buckets, ["carts"]);
    layout(&mut world).regions.as_mut().unwrap().regions[0].cluster_id.clear();
    let alone = RegionDeclaration { name: "eu".to_owned(), ..RegionDeclaration::default() };
    assert_eq!(ordered(&world.plan()).unwrap().regions, Some(alone));
}

#[test]
fn a_bucket_that_is_not_linked_yet_is_reported_and_can_be_withdrawn() {
    let mut world = linked();
    let wages = SharedBucket { name: "wages".to_owned(), regions: vec!["us".to_owned()], ..SharedBucket::default() };
    layout(&mut world).regions.as_mut().unwrap().buckets.push(wages);
    assert_eq!(ordered(&world.plan()).unwrap().regions.as_ref().unwrap().buckets.len(), 1);
    world.cluster.spec.buckets.push(serde_json::from_value(json!({"name": "wages", "regions": ["us"]})).unwrap());
    let plan = world.plan();
    assert_eq!((&plan.regions, said(&plan, SHARED).as_str()), (&None, "False/RegionLinking"));
}

#[test]
fn a_rollout_holds_back_a_new_bucket_but_no_withdrawal() {
    let mut world = linked();
    world.pod(2).revision = "r0".to_owned();
    world.cluster.spec.buckets.push(serde_json::from_value(json!({"name": "new", "regions": ["us"]})).unwrap());
    assert!(ordered(&world.plan()).is_none() && message(&world.plan(), SHARED).contains("waits for the rollout"));
    let locks = SharedBucket { name: "locks".to_owned(), regions: vec!["us".to_owned()], ..SharedBucket::default() };
    layout(&mut world).regions.as_mut().unwrap().buckets.push(locks);
    let plan = world.plan();
    let buckets = &ordered(&plan).unwrap().regions.as_ref().unwrap().buckets;
    assert_eq!(buckets.iter().map(|bucket| &bucket.name).collect::<Vec<_>>(), ["carts"]);
}

#[test]
fn the_status_changes_only_with_the_magnitude_of_lag_and_backlog() {
    let mut world = linked();
    world.remember();
    backlog(&mut world, 250, 900);
    assert_eq!(Some(world.plan().status), world.cluster.status);
    cut(&mut world, 20_000);
    backlog(&mut world, 2_000, 20_000);
    world.remember();
    let plan = world.plan();
    assert_eq!((plan.status.regions[0].lag_seconds, plan.status.regions[0].pending_keys), (Some(10), Some(1_000)));
    assert_eq!(said(&plan, SHARED), "False/RegionUnreachable");
    cut(&mut world, 95_000);
    backlog(&mut world, 9_000, 95_000);
    assert_eq!(Some(world.plan().status), world.cluster.status);
    backlog(&mut world, 12_000, 120_000);
    assert!(message(&world.plan(), SHARED).contains("at least 100 s, with at least 10000 pending keys"));
}

#[test]
fn a_region_that_answers_keeps_its_address_and_goes_when_both_backlogs_have_drained() {
    let (mut world, drains) = (linked(), Drains::default());
    declare(&mut world, json!({"gone": ID_TEXT, "address": "successor:7400"}));
    backlog(&mut world, 5, 60_000);
    for second in [0, 10] {
        let plan = pass(&mut world, &drains, second);
        assert!(ordered(&plan).is_none() && message(&plan, SHARED).contains("when both backlogs have drained"));
    }
    backlog(&mut world, 0, 0);
    world.node(1).regions[0].receiving[0].progress.as_mut().unwrap().keys_pending = 1;
    assert!(ordered(&pass(&mut world, &drains, 20)).is_none());
    world.node(1).regions[0].receiving[0].progress.as_mut().unwrap().keys_pending = 0;
    assert!(ordered(&pass(&mut world, &Drains::default(), 30)).is_none(), "a new operator begins again");
    for second in [30, 40, 50] {
        assert!(ordered(&pass(&mut world, &drains, second)).is_none(), "its nodes must report four times");
    }
    let plan = pass(&mut world, &drains, 60);
    let request = ordered(&plan).unwrap();
    assert_eq!((&*request.regions_gone[0], &request.regions), (&ID[..], &None));
}

#[test]
fn a_lost_region_goes_even_in_a_rollout_but_not_in_an_experiment() {
    let (mut world, drains) = (linked(), Drains::default());
    declare(&mut world, json!({"gone": ID_TEXT}));
    cut(&mut world, 60_000);
    backlog(&mut world, 5, 60_000);
    world.pod(2).revision = "r0".to_owned();
    world.observed.nodes.remove(&0);
    assert!(ordered(&pass(&mut world, &drains, 0)).is_none(), "that node runs, and may get its calls");
    for ordinal in [1, 2] {
        world.peer(ordinal, 0).is_connected = false;
    }
    assert_eq!(ordered(&pass(&mut world, &drains, 5)).unwrap().regions_gone.len(), 1);
    world.experiment(ChaosPhase::Active, ChaosState::Injected);
    let plan = pass(&mut world, &drains, 6);
    assert!(ordered(&plan).is_none() && message(&plan, SHARED).contains("ten minutes"));
    world.cluster.status = None;
    assert!(ordered(&pass(&mut world, &drains, 7)).is_none(), "the link needs a moment after the experiment");
    assert!(ordered(&pass(&mut world, &drains, 606)).is_some());
}

#[test]
fn a_drain_outlasts_a_break_a_pass_without_a_layout_and_a_new_operator() {
    let (mut world, drains) = (linked(), Drains::default());
    declare(&mut world, json!({"gone": ID_TEXT}));
    backlog(&mut world, 5, 60_000);
    [0, 10].into_iter().for_each(|second| drop(pass(&mut world, &drains, second)));
    cut(&mut world, 6_000);
    let layout = world.observed.layout.take();
    pass(&mut world, &drains, 15);
    world.observed.layout = layout;
    assert!(ordered(&pass(&mut world, &drains, 16)).is_none());
    world.remember();
    let (successor, layout) = (Drains::default(), world.observed.layout.take());
    pass(&mut world, &successor, 19);
    world.remember();
    world.observed.layout = layout;
    assert!(ordered(&pass(&mut world, &successor, 20)).is_none());
    assert!(ordered(&pass(&mut world, &successor, 620)).is_some());
}

#[test]
fn an_old_manifest_does_not_turn_the_nodes_away_from_a_successor() {
    let mut world = linked();
    let predecessor = Region { name: "us".to_owned(), cluster_id: vec![1; 16].into(), ..Region::default() };
    layout(&mut world).regions_gone.push(predecessor);
    declare(&mut world, json!({"address": "old:7400"}));
    let plan = world.plan();
    assert!(plan.regions.is_none() && message(&plan, SHARED).contains(&format!("add `gone: {}`", "01".repeat(16))));
    declare(&mut world, json!({"address": "moved:7400", "gone": "01".repeat(16)}));
    assert_eq!(ordered(&world.plan()).unwrap().regions.as_ref().unwrap().regions[0].address, "moved:7400");
}

#[test]
fn an_id_that_is_gone_or_was_never_known_gives_up_no_successor() {
    let (mut world, drains) = (linked(), Drains::default());
    declare(&mut world, json!({"gone": "01".repeat(16)}));
    let plan = pass(&mut world, &drains, 0);
    assert_eq!((&plan.regions, said(&plan, SHARED).as_str()), (&None, "False/InvalidSpec"));
    let predecessor = Region { name: "us".to_owned(), cluster_id: vec![1; 16].into(), ..Region::default() };
    layout(&mut world).regions_gone.push(predecessor);
    let plan = pass(&mut world, &drains, 1);
    assert_eq!((&plan.regions, said(&plan, SHARED).as_str()), (&None, "True/RegionsCurrent"));
    layout(&mut world).regions.as_mut().unwrap().regions[0].cluster_id.clear();
    cut(&mut world, 60_000);
    assert_eq!(said(&world.plan(), SHARED), "False/RegionGivenUp");
}

#[test]
fn a_database_keeps_needing_per_region_while_its_bucket_is_shared() {
    let mut world = linked();
    world.remember();
    let lacks = |world: &mut World, bucket: &str, allow: &[&str]| {
        let spec = json!({"replicas": 3, "redis": {"databases": [{"number": 0, "bucket": bucket, "allow": allow}]}});
        world.cluster.spec = serde_json::from_value(spec).unwrap();
        lacks_per_region(&world.cluster, &world.observed).is_some()
    };
    for _ in ["with a layout", "while no node answers"] {
        assert!(lacks(&mut world, "carts", &["Counters"]));
        assert!(!lacks(&mut world, "carts", &["Counters", "PerRegion"]) && !lacks(&mut world, "locks", &["Counters"]));
        world.observed.layout = None;
    }
}

#[test]
fn a_restored_cluster_inherits_no_other_region() {
    let spec = inherited(&json!(linked().cluster.spec));
    assert_eq!((spec.get("regions"), &spec["region"]), (None, &json!("eu")));
    assert_eq!(spec["buckets"], json!([{"name": "carts"}]));
}

#[test]
fn a_restored_region_asks_to_be_replaced_and_not_its_partner() {
    let mut world = linked();
    cut(&mut world, 60_000);
    let us = &mut layout(&mut world).regions.as_mut().unwrap().regions[0];
    let gone = Region { cluster_id: std::mem::take(&mut us.cluster_id), ..us.clone() };
    layout(&mut world).regions_gone.push(gone);
    world.cluster.spec.restore_from = Some("monday".to_owned());
    let said = message(&world.plan(), SHARED);
    assert!(
        said.contains("If us ran before that restore and still runs, keep it") && !said.contains("us was given up"),
        "{said}"
    );
}

#[test]
fn an_outdated_ca_and_a_missing_field_secret_are_named() {
    let mut world = linked();
    views(&mut world).next().unwrap().has_outdated_ca = true;
    assert_eq!(said(&world.plan(), SHARED), "True/RegionCaOutdated");
    assert!(message(&world.plan(), SHARED).contains("region secret"));
    cut(&mut world, 60_000);
    world.cluster.spec.security = serde_json::from_value(json!({"mode": "Required"})).unwrap();
    assert!(message(&world.plan(), SHARED).starts_with("The entry of us in spec.regions has no field secret."));
}
