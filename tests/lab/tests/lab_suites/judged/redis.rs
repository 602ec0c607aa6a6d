//! Under a leader, `SET NX`, `INCR` and `WATCH` are linearizable, also while the leader is killed,
//! paused and cut off. Clients at all nodes race for a few keys, and the judge of registers with
//! compare-and-set reads what they saw.
//!
//! - `clients`: sends the commands, and notes their effects.
//! - `account`: turns the notes into a history.

mod account;
mod clients;

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::command::signal;
use driftkv_judge::Verdict;
use driftkv_judge::judges::Budget;
use driftkv_judge::judges::linearizable::{self, Choice, Model, Report};
use futures_util::future::{join, join_all};
use rustix::process::Signal;

use self::clients::{Clients, Effect, Note};
use super::trial::{clear, inject};

const CLIENTS: u32 = 9;
/// How many commands must be answered in each phase before the next one begins.
const PHASE_NOTES: usize = 150;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    Cut,
}

#[tokio::test]
async fn conditions_counters_and_watches_are_linearizable_while_leaders_fail() {
    let mut cluster = Cluster::start(Shape::led(3).with_redis(&["0,bucket=locks,allow=none"])).await;
    cluster.all_reach_each_other().await;
    let clients = Clients::new([0, 1, 2].map(|node| cluster.redis_address(node)));
    let faults = async {
        for fault in [Fault::Kill, Fault::Pause, Fault::Cut] {
            depose(&mut cluster, &clients, fault).await;
        }
        clients.stop();
    };
    join(join_all((0..CLIENTS).map(|number| clients.work(number))), faults).await;
    let notes = clients.into_notes();
    let report = judge(&notes);
    let unknown = notes.iter().filter(|note| note.end.is_none()).count();
    println!("{} operations, {unknown} of unknown outcome", report.operations);
    assert_eq!(report.verdict, Verdict::Holds, "{:#?}", report.findings);

    // Without races that somebody lost, the verdict would say little.
    assert!(notes.iter().any(|note| note.effect == Effect::NotCreated), "no SET NX has lost");
    assert!(notes.iter().any(|note| note.effect == Effect::Aborted), "no WATCH has aborted a transaction");

    // The judge notices a second winner of each of the three commands.
    let first = |rival: &dyn Fn(&Effect) -> Option<Effect>| {
        let mut known = notes.iter().filter(|note| note.end.is_some());
        known.find_map(|note| Some(Note { effect: rival(&note.effect)?, ..note.clone() })).expect("such a command")
    };
    let swap = |is_creation: bool| {
        first(&|effect| match effect {
            Effect::Swap { from, .. } if from.is_none() == is_creation => {
                Some(Effect::Swap { from: from.clone(), to: Some("rival".to_owned()) })
            }
            _ => None,
        })
    };
    let increment = first(&|effect| matches!(effect, Effect::Increment(_)).then(|| effect.clone()));
    for rival in [swap(true), swap(false), increment] {
        let spoilt = [&notes[..], std::slice::from_ref(&rival)].concat();
        assert_eq!(judge(&spoilt).verdict, Verdict::Violated, "{rival:?}");
    }
}

fn judge(notes: &[Note]) -> Report {
    linearizable::check(&account::of(notes), Model::CasRegister, &Budget::default(), Choice::Fastest)
}

/// Hits the leader, waits until another node serves in its place, and lets the first one return.
async fn depose(cluster: &mut Cluster, clients: &Clients, fault: Fault) {
    progress(clients).await;
    let old = leader(cluster, None).await;
    match fault {
        Fault::Kill => cluster.nodes[old].kill(),
        Fault::Pause => signal(cluster.nodes[old].pid(), Signal::STOP),
        Fault::Cut => {
            let groups = format!("{{kind: partition, groups: [[{}], ['*']]}}", cluster.nodes[old].name);
            inject(cluster, "cut", "5m", &groups).await;
        }
    }
    leader(cluster, Some(old)).await;
    progress(clients).await;
    match fault {
        Fault::Kill => cluster.nodes[old].start(),
        Fault::Pause => signal(cluster.nodes[old].pid(), Signal::CONT),
        Fault::Cut => clear(cluster).await,
    }
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    progress(clients).await;
}

/// Waits until a node other than `not` leads.
async fn leader(cluster: &Cluster, not: Option<usize>) -> usize {
    eventually("a node leads", async || {
        for (index, node) in cluster.nodes.iter().enumerate().filter(|(index, _)| Some(*index) != not) {
            if node.status().await.and_then(|status| status.leadership).is_some_and(|it| it.leads) {
                return Some(index);
            }
        }
        None
    })
    .await
}

async fn progress(clients: &Clients) {
    let goal = clients.answered() + PHASE_NOTES;
    eventually("the clients are served", async || (clients.answered() >= goal).then_some(())).await;
}
