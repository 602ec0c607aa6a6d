use driftkv_proto::v1::{DiskStatus, HintStatus, Mode, RegionBlocker, StoreStatus};

use super::{ClusterView, HEAL, Level, of};
use crate::picture::Poll;
use crate::picture::scene::Scene;

const CUT: &str = "{for: 9s, allowQuorumLoss: true, faults: [{kind: partition, groups: [[n0, n1], [\"*\"]]}]}";
const PAUSE: &str = "{for: 9s, faults: [{kind: pause, node: n1, down: 9s}]}";

/// Checks the sentence of the next second, and returns its command.
#[track_caller]
fn says(scene: &mut Scene, level: Level, text: &str) -> String {
    let sentence = of(&scene.next(), 0);
    assert_eq!((sentence.level, sentence.text.as_str()), (level, text));
    assert_eq!(sentence.advice.is_none(), level == Level::Ok, "all trouble comes with advice");
    sentence.command.unwrap_or_default()
}

fn hints(name: &str, hints: u64) -> Vec<HintStatus> {
    vec![HintStatus { name: name.to_owned(), hints, ..HintStatus::default() }]
}

#[test]
fn all_is_well_only_once_every_member_has_answered() {
    let mut scene = Scene::new(5, 8);
    says(&mut scene, Level::Ok, "All is well: 5 nodes serve and reach each other.");
    let mut picture = scene.next();
    picture.nodes[3].poll = Poll::Awaited;
    assert_eq!(of(&picture, 0).level, Level::Busy);
    assert_eq!(of(&ClusterView::default(), 0).level, Level::Busy);
    scene.statuses.pop();
    says(&mut scene, Level::Warning, "n4 does not answer, but every key still has a quorum.");
}

#[test]
fn waiting_keys_a_wrong_clock_and_a_refused_member_are_named() {
    let mut scene = Scene::new(3, 8);
    let us = RegionBlocker { name: "us".to_owned(), keys: 25, for_ms: 60_000, ..RegionBlocker::default() };
    scene.statuses.iter_mut().for_each(|it| it.reaping.get_or_insert_default().regions.push(us.clone()));
    says(&mut scene, Level::Warning, "75 copies of deleted or expired keys wait for the region us.");
    scene.statuses[0].survey.get_or_insert_default().clock_offsets_ms.insert("n2".to_owned(), -3_599_998);
    says(&mut scene, Level::Warning, "The clock of n2 is 60 minutes behind that of n0.");
    scene.statuses[0].survey.get_or_insert_default().refused.push("n1".to_owned());
    says(&mut scene, Level::Critical, "n1 runs an older release that would destroy data.");
}

#[test]
fn all_is_well_only_if_the_other_regions_are_current() {
    let mut scene = Scene::new(3, 8);
    scene.link("us", |_| {});
    says(&mut scene, Level::Ok, "All is well: 3 nodes serve and reach each other, and the region us is current.");
    scene.link("us", |link| link.sending.get_or_insert_default().lag_ms = 60_000);
    says(&mut scene, Level::Warning, "The exchange with the region us is behind.");
    scene.link("us", |link| link.is_refused = true);
    says(&mut scene, Level::Critical, "Nothing is exchanged with the region us.");
    scene.link("us", |link| {
        link.is_reachable = false;
        link.sending.get_or_insert_default().keys_pending = 7;
    });
    let text = "The region us does not answer, and 7 keys wait for it.";
    assert_eq!(says(&mut scene, Level::Warning, text), "region status");
    scene.plans = vec!["{for: 9s, faults: [{kind: region-cut, region: us}]}"];
    assert_eq!(says(&mut scene, Level::Warning, text), HEAL);
}

#[test]
fn damage_is_reported_until_it_has_healed_and_is_more_severe_if_it_cannot() {
    let mut scene = Scene::new(3, 8);
    let store =
        |keys_damaged, keys_lost| Some(StoreStatus { keys_damaged, keys_lost, damage_found: 2, ..Default::default() });
    scene.statuses[1].store = store(2, 0);
    assert_eq!(says(&mut scene, Level::Warning, "n1 has damaged keys."), "damage");
    scene.statuses[1].store = store(2, 1);
    assert_eq!(says(&mut scene, Level::Critical, "n1 has damaged keys that cannot heal."), "damage");
    scene.statuses[1].store = store(0, 0);
    says(&mut scene, Level::Ok, "All is well: 3 nodes serve and reach each other.");
}

#[test]
fn silence_is_the_more_severe_the_more_owners_it_takes() {
    let mut scene = Scene::new(5, 10);
    scene.silent = vec![1];
    scene.statuses[3].hints = hints("n1", 3);
    says(&mut scene, Level::Warning, "n1 does not answer, and 3 hints wait for it.");
    scene.silent = vec![1, 2];
    says(&mut scene, Level::Critical, "n1 and n2 do not answer, so too few owners are left for 4 of 10 partitions.");
    scene.silent = (0..5).collect();
    assert_eq!(says(&mut scene, Level::Critical, "No node answers."), "status");
}

#[test]
fn healing_is_advised_only_where_a_fault_explains_the_trouble() {
    let (mut scene, cut) = (Scene::new(5, 8), "n0 and n1 are cut off from the other nodes.");
    scene.cut(&["n0", "n1"]);
    assert_eq!(says(&mut scene, Level::Warning, cut), "status");
    scene.plans = vec![CUT];
    assert_eq!(says(&mut scene, Level::Warning, cut), HEAL);
    scene.cut(&[]);
    scene.plans = vec![PAUSE];
    assert_eq!(says(&mut scene, Level::Warning, "A fault is active: a pause of n1."), HEAL);
    scene.silent = vec![1];
    assert_eq!(says(&mut scene, Level::Warning, "n1 does not answer, but every key still has a quorum."), HEAL);
    scene.silent = vec![2];
    assert_eq!(says(&mut scene, Level::Warning, "n2 does not answer, but every key still has a quorum."), "status");
}

#[test]
fn one_broken_link_is_no_cut() {
    let mut scene = Scene::new(5, 8);
    scene.statuses[3].peers[0].is_reachable = false;
    says(&mut scene, Level::Warning, "n0 and n3 do not reach each other.");
}

#[test]
fn a_node_that_has_lost_its_data_is_to_be_replaced() {
    let mut scene = Scene::new(5, 8);
    (scene.statuses[2].state, scene.statuses[2].incarnation) = ("empty".to_owned(), 7);
    let command = says(&mut scene, Level::Warning, "n2 does not serve, but every key still has a quorum.");
    assert_eq!(command, "layout replace n2");
}

#[test]
fn a_node_that_has_left_by_plan_is_no_trouble() {
    let mut scene = Scene::new(5, 8);
    scene.layout = Scene::new(4, 8).layout;
    scene.statuses[4].state = "retired".to_owned();
    scene.cut(&["n4"]);
    says(&mut scene, Level::Ok, "All is well: 4 nodes serve and reach each other.");
    scene.silent = vec![4];
    says(&mut scene, Level::Ok, "All is well: 4 nodes serve and reach each other.");
}

#[test]
fn a_node_that_joins_is_no_trouble_unless_partitions_depend_on_it() {
    let mut scene = Scene::new(4, 8);
    scene.statuses[3].state = "fencing".to_owned();
    says(&mut scene, Level::Warning, "n3 does not serve, but every key still has a quorum.");
    scene.layout.owners = Scene::new(3, 8).layout.owners;
    says(&mut scene, Level::Busy, "n3 is joining the cluster.");
}

#[test]
fn leaders_are_counted() {
    let mut scene = Scene::new(3, 8);
    scene.lead(Mode::Leader, &[1], 2);
    says(&mut scene, Level::Ok, "All is well: 3 nodes serve and reach each other, and n1 leads.");
    scene.lead(Mode::Leader, &[], 2);
    says(&mut scene, Level::Critical, "No node leads, so writes wait or fail.");
    scene.lead(Mode::UnsafeLeader, &[0, 2], 2);
    says(&mut scene, Level::Critical, "n0 and n2 lead at the same time, so writes will be lost.");
}

#[test]
fn work_that_needs_no_help_yields_to_trouble() {
    let mut scene = Scene::new(50, 64);
    assert_eq!(of(&scene.next(), 2).text, "Replicas differ in 2 of 64 partitions.");
    scene.statuses[0].hints = hints("n9", 1);
    says(&mut scene, Level::Busy, "1 hint waits for n9.");
    scene.layout.slots_left = 12;
    says(&mut scene, Level::Busy, "Partitions are moving, with 12 copies to go.");
    for status in &mut scene.statuses[8..20] {
        status.disk = Some(DiskStatus { is_full: true, ..DiskStatus::default() });
    }
    says(&mut scene, Level::Critical, "n8, n9, n10 and 9 more refuse puts for want of disk space.");
}
