//! Proves that real nodes lose no write and fail no request while members join, leave and lose their disks,
//! and that copies of their disks can be restored. Quorums are strict, so every read must see every write.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=members`.

pub mod load;
mod ring;

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use driftkv_harness::cluster::{Cluster, NodeProcess, SOON, Shape, eventually};
use driftkv_proto::v1::{
    Duty, EditLayoutRequest, HoldRequest, Member, MemberEdit, RestoreRequest, RestoredMember, StartAnewRequest,
    StatusReply,
};
use load::{Load, listed};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

driftkv_harness::in_both_modes! {
    a_node_that_lost_its_database_is_replaced_under_load(3),
    copies_that_were_taken_apart_under_load_have_all_writes_before_the_hold(3),
}

async fn strict(shape: Shape) -> Cluster {
    let cluster = Cluster::start(shape.with("--sloppy", "false")).await;
    cluster.all_reach_each_other().await;
    cluster
}

fn duties(members: &[Member], duty: Duty) -> EditLayoutRequest {
    let edit = |member: &Member| MemberEdit {
        incarnation: member.incarnation,
        duty: Some(duty.into()),
        ..MemberEdit::default()
    };
    EditLayoutRequest { edits: members.iter().map(edit).collect(), ..EditLayoutRequest::default() }
}

async fn is(node: &NodeProcess, state: &str) -> StatusReply {
    eventually(&format!("{} is {state}", node.name), async || {
        node.status().await.filter(|status| status.state == state)
    })
    .await
}

/// Fails unless each key is on exactly three nodes.
async fn holds_exactly(cluster: &Cluster, keys: &BTreeSet<String>) {
    assert_eq!(&listed(&cluster.client(0)).await, keys);
    assert_eq!(cluster.replicas_identical().await, 3 * keys.len() as u64);
}

#[tokio::test]
async fn a_cluster_grows_shrinks_and_changes_its_mind_under_load() {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = strict(Shape::of(3)).await;
    let load = Load::start(&cluster);
    let first = load.more(2_000).await;
    let before = load.p99(0);
    let new = vec![cluster.start_another().await, cluster.start_another().await];
    cluster.change(EditLayoutRequest { newcomers: new.clone(), ..EditLayoutRequest::default() }).await;
    assert_eq!(cluster.settled().await.members.len(), 5);
    // The limit keeps the nodes from being gone before the change of mind.
    cluster.change(EditLayoutRequest { move_bytes_per_second: Some(16 << 10), ..duties(&new, Duty::Leave) }).await;
    let all = cluster.layout().await.unwrap().slots_left;
    eventually("a partition has moved back", async || cluster.layout().await.filter(|layout| layout.slots_left < all))
        .await;
    cluster.change(EditLayoutRequest { move_bytes_per_second: Some(32 << 20), ..duties(&new, Duty::Own) }).await;
    assert_eq!(cluster.settled().await.members.len(), 5);
    cluster.change(duties(&new, Duty::Leave)).await;
    assert_eq!(cluster.settled().await.members.len(), 3);
    let during = load.p99(first);
    println!(
        "p99 of a put: {before:.1?} before, {during:.1?} during the changes ({:.1} times)",
        during.div_duration_f64(before)
    );

    let refused = cluster.nodes[0]
        .operator()
        .start_anew(StartAnewRequest { incarnation: cluster.nodes[0].member().await.incarnation })
        .await;
    assert!(refused.unwrap_err().message().contains("retired"));
    let incarnation = is(&cluster.nodes[3], "retired").await.incarnation;
    cluster.nodes[3].operator().start_anew(StartAnewRequest { incarnation }).await.unwrap();
    is(&cluster.nodes[3], "empty").await;
    cluster
        .change(EditLayoutRequest { newcomers: vec![cluster.nodes[3].member().await], ..EditLayoutRequest::default() })
        .await;
    assert_eq!(cluster.settled().await.members.len(), 4);
    holds_exactly(&cluster, &load.finish().await).await;
}

async fn a_node_that_lost_its_database_is_replaced_under_load(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = strict(shape).await;
    // If there is a leader, it is the one that is lost.
    cluster.nodes.swap(0, 2);
    let (load, old) = (Load::start(&cluster), cluster.nodes[2].member().await);
    load.more(500).await;
    let node = &mut cluster.nodes[2];
    node.kill();
    fs::remove_dir_all(node.data.join("log")).unwrap();
    node.start();
    assert!(!node.ended(SOON).success() && node.log().contains("--start-anew"));
    node.start_with(&["--start-anew"]);
    let new = node.member().await;
    assert!(node.data.join("aside-1/incarnation").exists());
    load.more(100).await;
    cluster
        .change(EditLayoutRequest {
            lost: vec![old.incarnation],
            newcomers: vec![new.clone()],
            ..EditLayoutRequest::default()
        })
        .await;
    cluster.settled().await;
    let keys = load.finish().await;
    cluster.hints_drained().await;
    holds_exactly(&cluster, &keys).await;
    cluster.nodes[2].stop();
    cluster.nodes[2].start();
    assert_eq!(is(&cluster.nodes[2], "serving").await.incarnation, new.incarnation, "the flag leaves good data alone");
}

#[tokio::test]
async fn a_node_that_returns_after_it_was_declared_lost_retires() {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = strict(Shape::of(4)).await;
    let (load, lost) = (Load::start(&cluster), vec![cluster.nodes[3].member().await.incarnation]);
    load.more(200).await;
    cluster.nodes[3].kill();
    cluster.change(EditLayoutRequest { lost, ..EditLayoutRequest::default() }).await;
    cluster.settled().await;
    cluster.nodes[3].start();
    is(&cluster.nodes[3], "retired").await;
    holds_exactly(&cluster, &load.finish().await).await;
}

/// Copies the directory of a node as it is at one moment, as the snapshot of a volume does.
pub fn snapshot(node: &NodeProcess) {
    let pid = Pid::from_raw(node.pid().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
    let copied = Command::new("cp").arg("-R").arg(&node.data).arg(node.data.with_extension("copy")).status();
    kill_process(pid, Signal::CONT).unwrap();
    assert!(copied.unwrap().success());
}

/// Puts the snapshots in the place of the three directories, and makes a cluster of them.
pub async fn restore_copies(cluster: &mut Cluster) {
    let mut members = Vec::new();
    for node in &mut cluster.nodes {
        node.kill();
        fs::remove_dir_all(&node.data).unwrap();
        fs::rename(node.data.with_extension("copy"), &node.data).unwrap();
        // An earlier attempt under another name came to nothing.
        fs::write(node.data.join("restoring"), "00000000000000ab first\n").unwrap();
        node.start_with(&["--restore", "second"]);
        let StatusReply { restored_from, hold, layout_version, .. } = is(node, "restoring").await;
        members.push(RestoredMember {
            age: None,
            member: Some(node.member().await),
            restored_from,
            hold: hold.unwrap().id,
            layout_version,
        });
    }
    let newest = (0..3).max_by_key(|node| members[*node].layout_version).unwrap();
    cluster.nodes[newest].operator().restore(RestoreRequest { members, accept_loss: false }).await.unwrap();
    cluster.all_serve().await;
}

async fn copies_that_were_taken_apart_under_load_have_all_writes_before_the_hold(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = strict(shape).await;
    let load = Load::start(&cluster);
    load.more(300).await;
    let promised = load.keys();
    for node in &cluster.nodes {
        node.operator().hold(HoldRequest { id: 7, for_ms: 600_000 }).await.unwrap();
    }
    for node in &cluster.nodes {
        snapshot(node);
        load.more(500).await;
    }
    let written = load.finish().await;
    restore_copies(&mut cluster).await;
    let found = listed(&cluster.client(0)).await;
    assert!(found.is_superset(&promised) && found.is_subset(&written) && found.len() < written.len());
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    is(&cluster.nodes[0], "serving").await;
    cluster.client_of(0).put("b", "after", "v", Default::default()).await.unwrap();
}
