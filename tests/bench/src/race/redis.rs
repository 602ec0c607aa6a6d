//! The race of the Redis API. `valkey-benchmark` sends the same commands to two builds of driftkv
//! and to Valkey with two replicas, and all take turns.
//! Operations are counted at the servers, because the benchmark takes each `WAITAOF` for one too.
//!
//! - `servers`: starts the stores, and reads their counts.
//! - `benchmark`: runs the load.

mod benchmark;
mod servers;

use self::benchmark::{Benchmark, Command, Traffic};
use self::servers::{Durability, Server};
use super::plan::Plan;

const COMMANDS: [(Command, &str); 4] =
    [(Command::Set, "SET"), (Command::OrderedSet, "SET with Counters"), (Command::Incr, "INCR"), (Command::Get, "GET")];
const VALKEYS: [(Durability, &str); 2] =
    [(Durability::TwoDisks, "Valkey, 2 disks"), (Durability::Defaults, "Valkey, no disk")];

/// Runs the race beside the earlier node, a Valkey that waits for two disks, and one with its defaults.
/// Prints each row as soon as it is known.
pub async fn redis(plan: &Plan) -> Result<(), String> {
    let of =
        |traffic: Traffic| COMMANDS.map(|(command, name)| (format!("{name}, {}", traffic.name()), command, traffic));
    let rows = [Traffic::Plain, Traffic::Pipelined, Traffic::HotKey, Traffic::Single].into_iter().flat_map(of);
    let rows = Vec::from_iter(rows.filter(|(title, ..)| plan.has_row(title)));
    if rows.is_empty() {
        return Ok(());
    }
    let benchmark = Benchmark { programs: servers::programs()?, course: plan.course };
    let (mut servers, mut peers) = (Vec::new(), Vec::new());
    for shape in plan.shapes() {
        servers.push(Server::driftkv(shape).await);
    }
    println!("\nvalkey-benchmark with 64 connections\n{}", servers[0].settings);
    for (durability, name) in VALKEYS.into_iter().filter(|_| plan.has_peer("valkey")) {
        let valkey = Server::valkey(&benchmark.programs, durability).await?;
        println!("{}", valkey.settings);
        servers.push(valkey);
        peers.push(name);
    }
    for server in &servers {
        benchmark.fill(server).await?;
    }
    for (title, command, traffic) in rows {
        let measure = async |side: usize| {
            let measured = benchmark.run(&servers[side], command, traffic, plan.rounds.time).await;
            measured.unwrap_or_else(|why| panic!("{why}"))
        };
        plan.print_row(&title, &peers, measure).await;
    }
    Ok(())
}
