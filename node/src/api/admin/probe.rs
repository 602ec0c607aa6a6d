//! Finds out whether this node can dial a peer port, and which node answers there.
//! The handshake is meant for no incarnation. Every release refuses it, and names itself in the refusal.
//! Invariant: a probe says nothing about this node, and changes nothing on either side.

use std::error::Error;
use std::time::Duration;

use driftkv_proto::client::Connector;
use driftkv_proto::v1::{Handshake, PeerFrame, Probed};
use driftkv_proto::{PROTOCOL_VERSION, peer};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long a port may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// Probes all addresses at the same time. The results are in their order.
pub async fn all(addresses: Vec<String>) -> Vec<Probed> {
    let numbered = |(index, address)| async move { (index, one(address).await) };
    let mut results = addresses.into_iter().enumerate().map(numbered).collect::<JoinSet<_>>().join_all().await;
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, probed)| probed).collect()
}

async fn one(address: String) -> Probed {
    let late = |_| Err(format!("no answer in {} s", ANSWER_MAX.as_secs()));
    match timeout(ANSWER_MAX, who_answers(&address)).await.unwrap_or_else(late) {
        Ok(incarnation) => Probed { incarnation, failure: String::new() },
        Err(failure) => Probed { incarnation: 0, failure },
    }
}

async fn who_answers(address: &str) -> Result<u64, String> {
    let mut client = peer::dial(&Connector::default(), address).await.map_err(|error| cause(&*error))?;
    let handshake = Some(Handshake { protocol: PROTOCOL_VERSION, ..Handshake::default() });
    let first = match client.background(tokio_stream::once(PeerFrame { handshake, ..PeerFrame::default() })).await {
        Ok(answers) => answers.into_inner().message().await.ok().flatten(),
        Err(_) => None,
    };
    let theirs = first.and_then(|frame| frame.handshake);
    theirs.map(|theirs| theirs.incarnation).ok_or_else(|| "what listens there is no peer port".to_owned())
}

/// The innermost cause of an error, which is the system's own message.
fn cause(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
}
