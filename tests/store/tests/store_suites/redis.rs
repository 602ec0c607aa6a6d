//! The Redis API on real nodes. `make test-clients` runs real applications against it, and compares it with Valkey.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=redis`.

mod collections;
pub mod large;
mod order;
mod protocol;
pub mod pubsub;
mod races;
mod refusals;
mod rename;
mod reports;
mod stop;
mod storage;

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::resp::Connection;

/// Database 0 allows everything, and database 1 nothing.
const DATABASES: [&str; 2] = ["0,bucket=all,allow=Counters+Conditions+Scripts+ManyKeys", "1,bucket=plain,allow=none"];

async fn start(shape: Shape) -> Cluster {
    let cluster = Cluster::start(shape.with_redis(&DATABASES)).await;
    cluster.all_reach_each_other().await;
    cluster
}

pub async fn connect(cluster: &Cluster, node: usize) -> Connection {
    Connection::open(&cluster.redis_address(node)).await
}

/// The reply to a line of words.
async fn ask(connection: &mut Connection, line: &str) -> String {
    connection.call(&Vec::from_iter(line.split(' '))).await.to_string()
}

/// Sends each line, and compares its reply. A reply that is expected to end with `*` may go on.
pub async fn expect(connection: &mut Connection, lines: &[(&str, &str)]) {
    for (line, wanted) in lines {
        let reply = ask(connection, line).await;
        let fits = wanted.strip_suffix('*').map_or(reply == *wanted, |beginning| reply.starts_with(beginning));
        assert!(fits, "{line}: {reply}");
    }
}
