//! The race of `put` and `get`. driftkv gets the ordinary calls of its Rust client, and etcd the unary calls that its
//! clients make. Further rows have sessions, on which a put carries the context of the last one. etcd has no such thing.

use std::sync::Arc;

use super::driftkv::{Calls, Driftkv};
use super::etcd::Etcd;
use super::laps::{Lap, Until};
use super::plan::{Measured, Plan, messages_of, warm_cache};
use super::store::Store;
use crate::bench::runs::Kind;

const ORDINARY: [(&str, Kind, u64); 5] = [
    ("put, 64 callers", Kind::Puts, 64),
    ("get, 64 callers", Kind::Gets, 64),
    ("put and get, 64 callers", Kind::Half, 64),
    ("put, one in flight", Kind::Puts, 1),
    ("get, one in flight", Kind::Gets, 1),
];
const SESSIONS: [(&str, Kind, u64); 2] = [("put, sessions", Kind::Puts, 64), ("get, sessions", Kind::Gets, 64)];

/// Prints each row as soon as it is known.
pub async fn calls(plan: &Plan) -> Result<(), String> {
    for (calls, rows) in [(Calls::Ordinary, &ORDINARY[..]), (Calls::Sessions, &SESSIONS[..])] {
        let rows = Vec::from_iter(rows.iter().filter(|(title, ..)| plan.has_row(title)));
        if rows.is_empty() {
            continue;
        }
        let (mut builds, mut etcd) = (Vec::new(), None);
        for shape in plan.shapes() {
            builds.push(filled(plan, Driftkv::start(plan.course.keys, shape, calls).await).await?);
        }
        if calls == Calls::Ordinary && plan.has_peer("etcd") {
            match Etcd::start().await {
                Ok(started) => etcd = Some(filled(plan, started).await?),
                Err(why) => println!("without etcd: {why}"),
            }
        }
        println!("\n{}", builds[0].settings());
        etcd.iter().for_each(|etcd| println!("{}", etcd.settings()));
        for &(title, kind, in_flight) in rows {
            let measure = async |side: usize| {
                let (course, until) = (plan.course, plan.rounds.until());
                if let Some(etcd) = etcd.as_ref().filter(|_| side == builds.len()) {
                    warm_cache([etcd.processes.home()]);
                    return measured(plan, course.lap(etcd, kind, in_flight, until).await, 0.0);
                }
                warm_cache(builds[side].cluster.nodes.iter().map(|node| node.data.as_path()));
                let before = messages_of(&builds[side].cluster).await;
                let lap = course.lap(&builds[side], kind, in_flight, until).await;
                measured(plan, lap, messages_of(&builds[side].cluster).await - before)
            };
            plan.print_row(title, etcd.as_ref().map(|_| "etcd").as_slice(), measure).await;
        }
    }
    Ok(())
}

async fn filled<S: Store>(plan: &Plan, store: S) -> Result<Arc<S>, String> {
    let store = Arc::new(store);
    let Lap { why, errors, .. } = plan.course.lap(&store, Kind::Puts, 256, Until::Filled).await;
    why.map_or(Ok(store), |why| Err(format!("{errors} of {} first puts failed: {why}", plan.course.keys)))
}

fn measured(plan: &Plan, lap: Lap, messages: f64) -> Measured {
    lap.why.iter().for_each(|why| println!("{} requests of the next row failed: {why}", lap.errors));
    let messages_per_op = messages / (lap.ops_per_s * plan.rounds.time.as_secs_f64());
    Measured { ops_per_s: lap.ops_per_s, cpu_us_per_op: lap.nodes_cpu_us_per_op, messages_per_op }
}
