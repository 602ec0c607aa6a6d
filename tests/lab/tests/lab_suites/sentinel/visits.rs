//! What the users of one side do. Each kind of request leaves ten times a second, whether or not
//! the store keeps up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use driftkv_harness::cluster::eventually;
use driftkv_load::resp::Reply;
use futures_util::future::join_all;

use super::END;
use super::client::Client;
use super::network::Side;

pub const PER_SECOND: u64 = 10;
/// How many hits of both sides the rate limit admits in a second.
pub const LIMIT: i64 = 5;
/// A session is used again this many visits after its logout. That is twice the time limit of the
/// logout, so the two never race.
const RETURN_AFTER: u64 = 2 * PER_SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Writes a new session.
    Login,
    /// Deletes a session from before the run.
    Logout,
    /// Reads a session that the other side has logged out, and saves it if it is still there.
    Return,
    /// Increments the count of this second, which both sides share.
    Hit,
}

/// One request with its outcome.
#[derive(Clone, Debug)]
pub struct Request {
    pub side: Side,
    pub kind: Kind,
    pub key: String,
    /// The second of the run in which it was due.
    pub second: u64,
    pub took: Duration,
    /// The reply to its first command. `None` if that failed.
    pub reply: Option<Reply>,
}

/// Writes the sessions that the run logs out.
pub async fn prepare(client: &Client) {
    for side in Side::BOTH {
        for number in 0..END * PER_SECOND {
            eventually("a session is written", async || save(client, &old_session(side, number)).await).await;
        }
    }
}

/// Sends all requests of one side, each at its time.
pub async fn send_all(client: &Client, side: Side, began: Instant) -> Vec<Request> {
    let kinds = [Kind::Login, Kind::Logout, Kind::Return, Kind::Hit];
    let all = (0..END * PER_SECOND).flat_map(|number| kinds.map(|kind| (kind, number)));
    let all = all.filter(|(kind, number)| *kind != Kind::Return || *number >= RETURN_AFTER);
    join_all(all.map(async |(kind, number)| {
        // The kinds are spread over the time between two visits, so that they do not wait for each other.
        let due = began + Duration::from_secs(4 * number + kind as u64) / (4 * PER_SECOND as u32);
        tokio::time::sleep_until(due.into()).await;
        send(client, side, kind, number).await
    }))
    .await
}

async fn send(client: &Client, side: Side, kind: Kind, number: u64) -> Request {
    let (second, sent) = (number / PER_SECOND, Instant::now());
    let key = match kind {
        Kind::Login => format!("session:new:{}:{number}", side.name()),
        Kind::Logout => old_session(side, number),
        Kind::Return => old_session(side.other(), number - RETURN_AFTER),
        Kind::Hit => format!("hits:{second}"),
    };
    let reply = match kind {
        Kind::Login => save(client, &key).await,
        Kind::Logout => client.call(&["DEL", &key]).await,
        Kind::Return => client.call(&["GET", &key]).await,
        Kind::Hit => client.call(&["INCR", &key]).await,
    };
    let took = sent.elapsed();
    if kind == Kind::Return && matches!(reply, Some(Reply::Text(_))) {
        save(client, &key).await;
    }
    Request { side, kind, key, second, took, reply }
}

/// The values of those keys of `requests` that exist.
pub async fn read_all(client: &Client, requests: &[Request]) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for key in requests.iter().map(|request| &request.key).collect::<BTreeSet<_>>() {
        let reply = eventually("a key is read", async || client.call(&["GET", key]).await).await;
        values.extend(reply.text().map(|value| (key.clone(), value.to_owned())));
    }
    values
}

fn old_session(side: Side, number: u64) -> String {
    format!("session:old:{}:{number}", side.name())
}

async fn save(client: &Client, key: &str) -> Option<Reply> {
    client.call(&["SET", key, "a user", "EX", "3600"]).await
}
