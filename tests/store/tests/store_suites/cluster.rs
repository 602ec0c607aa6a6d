//! Proves that real nodes keep their promises to clients through crashes, restarts, stops and
//! injected faults.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=cluster`.

use std::time::Duration;

use bytes::Bytes;
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::workload::{Progress, Workload};
use driftkv_proto::client::{Client, GetOptions, PutOptions, Session, admin};
use driftkv_proto::v1::{
    ApplyFaultsRequest, ClearFaultsRequest, EditLayoutRequest, ErrorCode, Intent, MemberEdit, ReadMode,
};

driftkv_harness::in_both_modes! {
    create_only_and_overwrite_all_do_what_they_say(3),
    writes_and_reads_go_on_while_two_of_five_nodes_are_killed_and_come_back(5),
    a_stopped_cluster_finds_its_data_again(3),
    a_retry_after_a_restart_does_not_bring_a_deleted_value_back(3),
    a_node_that_stops_in_order_fails_no_acknowledged_write_and_says_what_it_refuses(3),
    a_session_carries_many_requests_at_once(3),
    dropped_messages_cost_time_and_nothing_else(3),
    a_disk_that_was_rolled_back_refuses_to_serve(3),
}

fn options(context: &Bytes) -> PutOptions {
    PutOptions { context: context.clone(), ..PutOptions::default() }
}

async fn values(client: &Client, key: &str) -> Vec<Bytes> {
    values_by(client, key, GetOptions::default()).await
}

async fn values_by(client: &Client, key: &str, options: GetOptions) -> Vec<Bytes> {
    let reply = client.get("b", key.to_owned(), options).await.unwrap();
    reply.siblings.into_iter().map(|sibling| sibling.value).collect()
}

/// Puts `key` again and again, each time with the context of the previous put.
/// Returns the last acknowledged value.
async fn write_on(client: Client, key: String, progress: Progress) -> u64 {
    let (mut context, mut n) = (Bytes::new(), 0);
    while progress.is_running() {
        n += 1;
        let put = client.put("b", key.clone(), n.to_string(), options(&context)).await;
        context = put.unwrap_or_else(|error| panic!("put {n} of {key}: {error}")).context;
        if context.is_empty() {
            let read = client.get("b", key.clone(), GetOptions::default()).await;
            context = read.unwrap_or_else(|error| panic!("get after put {n} of {key}: {error}")).context;
        }
    }
    n
}

#[tokio::test]
async fn a_put_is_read_through_every_node_with_its_context() {
    let cluster = Cluster::start(Shape::of(3)).await;
    let put = cluster.client(0).put("b", "k", "one", PutOptions::default()).await.unwrap();
    assert!(put.achieved.unwrap().strict);
    for node in 0..3 {
        assert_eq!(values(&cluster.client_of(node), "k").await, ["one"]);
    }
    let client = cluster.client_of(1);
    let covered = client.put("b", "k", "two", options(&put.context)).await.unwrap();
    assert_eq!((covered.siblings, values(&client, "k").await), (1, vec![Bytes::from("two")]));
    let beside = client.put("b", "k", "three", PutOptions::default()).await.unwrap();
    assert_eq!(beside.siblings, 2);
    assert!(beside.context.is_empty(), "a context must not cover what its client has not seen");
    let read = client.get("b", "k", GetOptions { mode: ReadMode::Monotonic, ..GetOptions::default() }).await.unwrap();
    assert_eq!(read.siblings.len(), 2);
    client.delete("b", "k", options(&read.context)).await.unwrap();
    assert!(values(&client, "k").await.is_empty());
}

async fn create_only_and_overwrite_all_do_what_they_say(shape: Shape) {
    let cluster = Cluster::start(shape).await;
    let client = cluster.client(0);
    let intent = |intent| PutOptions { intent, ..PutOptions::default() };
    client.put("b", "k", "one", intent(Intent::CreateOnly)).await.unwrap();
    let refused = client.put("b", "k", "two", intent(Intent::CreateOnly)).await.unwrap_err();
    assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::AlreadyExists, false));
    let beside = client.put("b", "k", "three", intent(Intent::AddSibling)).await.map_err(|error| error.code);
    let is_refused = cluster.newest().mode == ReadMode::Linearizable;
    assert_eq!(beside.err(), is_refused.then_some(ErrorCode::InvalidArgument), "a leader has no siblings");
    client.put("b", "k", "four", intent(Intent::OverwriteAll)).await.unwrap();
    assert_eq!(values_by(&client, "k", cluster.newest()).await, ["four"]);
}

async fn writes_and_reads_go_on_while_two_of_five_nodes_are_killed_and_come_back(shape: Shape) {
    let mut cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    let writers = Workload::start(8, |n, progress| write_on(cluster.client(n), format!("k{n}"), progress));
    for pair in [[0, 1], [2, 4]] {
        pair.iter().for_each(|node| cluster.nodes[*node].kill());
        // Both quorums can still be reached, so reads and writes go on.
        let client = cluster.client(3);
        for n in 0..20 {
            client.put("b", format!("during-{pair:?}-{n}"), "x", PutOptions::default()).await.unwrap();
            assert_eq!(values_by(&client, &format!("during-{pair:?}-{n}"), cluster.newest()).await, ["x"]);
        }
        pair.iter().for_each(|node| cluster.nodes[*node].start());
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    let last = writers.finish().await;
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
    for (n, last) in last.iter().enumerate() {
        let values = values_by(&cluster.client(3), &format!("k{n}"), cluster.newest()).await;
        assert!(values.contains(&Bytes::from(last.to_string())), "{last} was acknowledged, but k{n} holds {values:?}");
    }
}

async fn a_stopped_cluster_finds_its_data_again(shape: Shape) {
    let mut cluster = Cluster::start(shape).await;
    let client = cluster.client(0);
    for n in 0..50 {
        client.put("b", format!("k{n}"), format!("v{n}"), PutOptions::default()).await.unwrap();
    }
    for node in &mut cluster.nodes {
        assert!(node.stop().success(), "{}", node.log());
    }
    cluster.nodes.iter_mut().for_each(|node| node.start());
    cluster.all_serve().await;
    let client = cluster.client(2);
    for n in 0..50 {
        assert_eq!(values_by(&client, &format!("k{n}"), cluster.newest()).await, [format!("v{n}")]);
    }
    assert_eq!(cluster.nodes[0].status().await.unwrap().boot, 2);
}

async fn a_retry_after_a_restart_does_not_bring_a_deleted_value_back(shape: Shape) {
    let mut cluster = Cluster::start(shape).await;
    let client = cluster.client(0);
    let once = PutOptions { request_id: Some(Bytes::from(vec![7; 16])), ..PutOptions::default() };
    let put = client.put("b", "k", "old", once.clone()).await.unwrap();
    client.delete("b", "k", options(&put.context)).await.unwrap();
    for node in 0..3 {
        cluster.nodes[node].kill();
        cluster.nodes[node].start();
        cluster.all_serve().await;
    }
    let client = cluster.client(1);
    let again = PutOptions { is_retry: true, ..once };
    let reply = client.put("b", "k", "old", again.clone()).await.unwrap();
    assert!(reply.was_applied);
    let session = Session::connect(&cluster.nodes[2].client.to_string(), 1).await.unwrap();
    for refused in [client.put("b", "k", "new", again.clone()).await, session.put("b", "k", "new", again).await] {
        let refused = refused.unwrap_err();
        assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::RequestIdReused, false));
    }
    assert!(values_by(&client, "k", cluster.newest()).await.is_empty());
}

async fn a_node_that_stops_in_order_fails_no_acknowledged_write_and_says_what_it_refuses(shape: Shape) {
    let mut cluster = Cluster::start(shape).await;
    let writers = Workload::start(16, |n, progress| write_on(cluster.client(n), format!("k{n}"), progress));
    for node in 0..3 {
        assert!(cluster.nodes[node].stop().success());
        cluster.nodes[node].start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    for (n, last) in writers.finish().await.into_iter().enumerate() {
        let values = values_by(&cluster.client(0), &format!("k{n}"), cluster.newest()).await;
        assert!(values.contains(&Bytes::from(last.to_string())), "{last} was acknowledged, but k{n} holds {values:?}");
    }
}

async fn a_session_carries_many_requests_at_once(shape: Shape) {
    let cluster = Cluster::start(shape).await;
    let session = Session::connect(&cluster.nodes[0].client.to_string(), 64).await.unwrap();
    let puts = (0..500).map(|n| {
        let session = session.clone();
        tokio::spawn(async move { session.put("b", format!("k{n}"), vec![7u8; 1024], PutOptions::default()).await })
    });
    for put in puts.collect::<Vec<_>>() {
        put.await.unwrap().unwrap();
    }
    let read = session.get("b", "k499", cluster.newest()).await.unwrap();
    assert_eq!(read.siblings[0].value, vec![7u8; 1024]);
    assert_eq!(cluster.replicas_identical().await, 1_500);
}

#[tokio::test]
async fn a_value_of_the_largest_size_and_many_siblings_travel_whole() {
    let cluster = Cluster::start(Shape::of(3).with("--value-bytes-max", "4194304")).await;
    let client = cluster.client(0);
    // Every put moves all siblings so far, which takes longer than the default deadline on a busy
    // machine.
    let timeout = Some(Duration::from_secs(60));
    // Together they are too large for one frame.
    for n in 0..17u8 {
        client.put("b", "k", vec![n; 4 << 20], PutOptions { timeout, ..PutOptions::default() }).await.unwrap();
    }
    let read = cluster.client_of(2).get("b", "k", GetOptions { r: 3, timeout, ..GetOptions::default() }).await.unwrap();
    assert_eq!(read.siblings.len(), 17);
    assert!(read.siblings.iter().all(|sibling| sibling.value.len() == 4 << 20));
    cluster.replicas_identical().await;
}

async fn inject(cluster: &Cluster, text: &str) {
    for node in &cluster.nodes {
        let mut client = admin(&node.admin.to_string()).unwrap();
        client.apply_faults(ApplyFaultsRequest { experiment: text.to_owned(), ..Default::default() }).await.unwrap();
    }
}

async fn clear(cluster: &Cluster) {
    for node in &cluster.nodes {
        let mut client = admin(&node.admin.to_string()).unwrap();
        client.clear_faults(ClearFaultsRequest { id: String::new() }).await.unwrap();
    }
}

#[tokio::test]
async fn two_sides_of_a_cut_diverge_and_reconcile_as_siblings_after_the_heal() {
    let cluster = Cluster::start(Shape::of(5)).await;
    cluster.all_reach_each_other().await;
    let base = cluster.client(0).put("b", "k", "before", PutOptions::default()).await.unwrap();
    inject(
        &cluster,
        "{id: cut, for: 60s, allowQuorumLoss: true, faults: [{kind: partition, groups: [[n0, n1], [n2, n3, n4]]}]}",
    )
    .await;
    let left = cluster.client_of(0).put("b", "k", "left", options(&base.context)).await.unwrap();
    let right = cluster.client_of(4).put("b", "k", "right", options(&base.context)).await.unwrap();
    assert!(left.siblings == 1 && right.siblings == 1);
    assert_eq!(values(&cluster.client_of(1), "k").await, ["left"]);
    assert_eq!(values(&cluster.client_of(3), "k").await, ["right"]);
    clear(&cluster).await;
    let read = eventually("both values are siblings", async || {
        let read = cluster.client(0).get("b", "k", GetOptions { r: 3, ..GetOptions::default() }).await.ok()?;
        (read.siblings.len() == 2).then_some(read)
    })
    .await;
    cluster.client(2).put("b", "k", "merged", options(&read.context)).await.unwrap();
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
    for node in 0..5 {
        assert_eq!(values(&cluster.client_of(node), "k").await, ["merged"]);
    }
}

#[tokio::test]
async fn a_paused_node_is_replaced_by_a_fallback_and_gets_its_hints_when_it_wakes() {
    let cluster = Cluster::start(Shape::of(5)).await;
    cluster.all_reach_each_other().await;
    inject(&cluster, "{id: sleep, for: 60s, faults: [{kind: pause, node: n2, down: 50s}]}").await;
    let client = cluster.client(0);
    for n in 0..60 {
        client.put("b", format!("k{n}"), "x", PutOptions::default()).await.unwrap();
    }
    // Incarnations are random, and so is which nodes stand in. Any single node stands in for none
    // of these keys once in a thousand runs, so this asks all of them.
    eventually("hints are held for the sleeper", async || {
        for node in cluster.nodes.iter().filter(|node| node.name != "n2") {
            if node.status().await.is_some_and(|status| status.hints.iter().any(|hint| hint.name == "n2")) {
                return Some(());
            }
        }
        None
    })
    .await;
    clear(&cluster).await;
    cluster.hints_drained().await;
    assert_eq!(cluster.replicas_identical().await, 180);
}

#[tokio::test]
async fn an_injected_crash_ends_the_process_and_an_experiment_ends_by_itself() {
    let mut cluster = Cluster::start(Shape::of(3)).await;
    inject(&cluster, "{id: bang, for: 1s, faults: [{kind: crash, node: n1, after: 10ms}]}").await;
    assert!(!cluster.nodes[1].ended(SOON).success());
    cluster.nodes[1].start();
    cluster.all_serve().await;
    eventually("the experiment has ended", async || {
        let status = cluster.nodes[0].status().await?;
        status.faults?.experiments.iter().all(|one| one.state != "active").then_some(())
    })
    .await;
}

async fn dropped_messages_cost_time_and_nothing_else(shape: Shape) {
    let cluster = Cluster::start(shape.with("--replica-timeout", "100ms")).await;
    cluster.all_reach_each_other().await;
    inject(
        &cluster,
        "{id: lossy, for: 60s, allowQuorumLoss: true, seed: 7, faults: [{kind: drop, from: '*', to: '*', every: 9}]}",
    )
    .await;
    let client = cluster.client(0);
    for n in 0..40 {
        let timeout = Some(Duration::from_secs(20));
        client.put("b", format!("k{n}"), "x", PutOptions { timeout, ..PutOptions::default() }).await.unwrap();
    }
    let faults = cluster.nodes[0].status().await.unwrap().faults.unwrap();
    assert!(faults.experiments[0].faults[0].dropped > 0, "{faults:?}");
    clear(&cluster).await;
    cluster.hints_drained().await;
    assert_eq!(cluster.replicas_identical().await, 120);
}

async fn a_disk_that_was_rolled_back_refuses_to_serve(shape: Shape) {
    let mut cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    let client = cluster.client(1);
    client.put("b", "k", "old", PutOptions::default()).await.unwrap();
    assert!(cluster.nodes[0].stop().success());
    let backup = tempfile::TempDir::new().unwrap();
    let copy = |from: &std::path::Path, to: &std::path::Path| {
        let done = std::process::Command::new("cp").arg("-a").arg(from).arg(to).status().unwrap();
        assert!(done.success());
    };
    copy(&cluster.nodes[0].data, &backup.path().join("copy"));
    cluster.nodes[0].start();
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    for n in 0..30 {
        client.put("b", format!("k{n}"), "new", PutOptions::default()).await.unwrap();
    }
    assert!(cluster.nodes[0].stop().success());
    std::fs::remove_dir_all(&cluster.nodes[0].data).unwrap();
    copy(&backup.path().join("copy"), &cluster.nodes[0].data.clone());
    cluster.nodes[0].start();
    let status = cluster.nodes[0].ended(SOON);
    assert_eq!(status.code(), Some(3), "{}", cluster.nodes[0].log());
    assert!(cluster.nodes[0].log().contains("rolled back"), "{}", cluster.nodes[0].log());
}

/// The addresses are other names of the same places, so the nodes go on reaching each other.
#[tokio::test]
async fn fifty_changes_of_the_layout_fail_no_request() {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let writers = Workload::start(8, |n, progress| write_on(cluster.client(n), format!("k{n}"), progress));
    let mut operator = admin(&cluster.nodes[0].admin.to_string()).unwrap();
    for version in 1..=50 {
        let node = &cluster.nodes[version as usize % 3];
        let incarnation = node.status().await.unwrap().incarnation;
        let host = if version % 2 == 0 { "127.0.0.1" } else { "localhost" };
        let edit = MemberEdit {
            incarnation,
            zone: Some(format!("zone-{version}")),
            peer_address: Some(format!("{host}:{}", node.announced.port())),
            ..MemberEdit::default()
        };
        let request =
            EditLayoutRequest { expected_version: version, edits: vec![edit], ..EditLayoutRequest::default() };
        let done = operator.edit_layout(request).await.unwrap_or_else(|error| panic!("change {version}: {error}"));
        assert_eq!(done.into_inner().version, version + 1);
    }
    for last in writers.finish().await {
        assert!(last > 0, "a request that fails ends the writer with a panic");
    }
    let incarnation = cluster.nodes[0].status().await.unwrap().incarnation;
    let edit = MemberEdit { incarnation, zone: Some("late".to_owned()), ..MemberEdit::default() };
    let stale = EditLayoutRequest { expected_version: 9, edits: vec![edit], ..EditLayoutRequest::default() };
    assert_eq!(operator.edit_layout(stale).await.unwrap_err().code(), tonic::Code::Aborted);
    cluster.replicas_identical().await;
}

#[tokio::test]
async fn under_a_leader_a_context_is_an_exact_compare_and_set_through_every_node() {
    let cluster = Cluster::start(Shape::led(3)).await;
    let (one, other) = (cluster.client_of(1), cluster.client_of(2));
    let missing = one.get("b", "k", cluster.newest()).await.unwrap();
    assert!(missing.siblings.is_empty() && !missing.context.is_empty());
    let first = other.put("b", "k", "first", options(&missing.context)).await.unwrap();
    let late = one.put("b", "k", "late", options(&missing.context)).await.unwrap_err();
    assert_eq!((late.code, late.maybe_applied), (ErrorCode::Conflict, false));
    one.put("b", "k", "second", options(&first.context)).await.unwrap();
    assert_eq!(other.put("b", "k", "late", options(&first.context)).await.unwrap_err().code, ErrorCode::Conflict);
    assert_eq!(values_by(&other, "k", cluster.newest()).await, ["second"]);
    let missing = one.get("b", "raced", cluster.newest()).await.unwrap();
    let swaps: Vec<_> = (0..20)
        .map(|n| {
            let (client, context) = (cluster.client_of(n % 3), missing.context.clone());
            tokio::spawn(async move { client.put("b", "raced", n.to_string(), options(&context)).await })
        })
        .collect();
    let mut winners = 0;
    for swap in swaps {
        winners += u32::from(swap.await.unwrap().is_ok());
    }
    assert_eq!(winners, 1);
}

#[tokio::test]
async fn followers_say_how_old_their_answers_are_and_refuse_to_give_older_ones() {
    let cluster = Cluster::start(Shape::led(3)).await;
    cluster.client(0).put("b", "k", "v", PutOptions::default()).await.unwrap();
    let follower = cluster.client_of(1);
    let read = eventually("a follower knows how old its data is", async || {
        let read = follower.no_older_than(SOON).get("b", "k", GetOptions::default()).await.ok()?;
        (!read.siblings.is_empty()).then_some(read)
    })
    .await;
    let by = read.by.unwrap();
    assert!(by.node == "n1" && !by.is_leader && by.age_ms.is_some(), "{by:?}");
    inject(&cluster, "{id: cut, for: 60s, faults: [{kind: partition, groups: [[n1], [n0, n2]]}]}").await;
    eventually("the follower is too old", async || {
        let timeout = Some(Duration::from_millis(200));
        let young = follower.no_older_than(Duration::from_secs(1));
        let refused = young.get("b", "k", GetOptions { timeout, ..GetOptions::default() }).await.err()?;
        (refused.code == ErrorCode::TooOld).then_some(())
    })
    .await;
    assert_eq!(values(&follower, "k").await, ["v"], "without a bound it still answers");
}

#[tokio::test]
async fn a_leader_that_is_cut_off_refuses_and_the_others_go_on_under_a_new_one() {
    let cluster = Cluster::start(Shape::led(3)).await;
    cluster.all_reach_each_other().await;
    let before = cluster.client(0).put("b", "k", "before", PutOptions::default()).await.unwrap();
    assert_eq!(before.by.unwrap().node, "n0", "the first node leads at first");
    inject(&cluster, "{id: cut, for: 60s, faults: [{kind: partition, groups: [[n0], [n1, n2]]}]}").await;
    // The request waits for the new leader, and does not fail.
    let after = cluster.client_of(1).put("b", "k", "after", options(&before.context)).await.unwrap();
    assert!(after.by.unwrap().term > 1);
    let old = cluster.client_of(0);
    eventually("the old leader refuses at once", async || {
        // Its own disk may show this value, so it has a key of its own.
        let timeout = Some(Duration::from_secs(1));
        let refused = old.put("b", "lost", "value", PutOptions { timeout, ..PutOptions::default() }).await.err()?;
        (refused.code == ErrorCode::QuorumNotReached && !refused.maybe_applied).then_some(())
    })
    .await;
    assert_eq!(values(&old, "k").await, ["before"], "an eventual read may be old");
    clear(&cluster).await;
    cluster.all_reach_each_other().await;
    assert_eq!(values_by(&old, "k", cluster.newest()).await, ["after"]);
    cluster.replicas_identical().await;
}
