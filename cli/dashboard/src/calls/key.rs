//! One key: where it lives, what the nodes hold of it, and how a command line names it.

use std::time::Duration;

use bytes::Bytes;
use driftkv_admin::inspect::{self, Inspection, Reply};
use driftkv_admin::{AdminClient, AdminEndpoint, Error, RecordKind, ask_through, ring};
use driftkv_json::encoding;
use driftkv_proto::BUCKET_DEFAULT;
use driftkv_proto::v1::{InspectRequest, Member};
use driftkv_user_io::shell::quoted;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::bytes;
use crate::Line;
use crate::api::{Inspected, Placement, Problem, Subject};
use crate::picture::{ClusterView, Poll, WatchedNode};
use crate::watch::{ANSWER_MAX, Watcher};

/// How much later than the first node the others may answer.
const GRACE: Duration = Duration::from_millis(700);

#[derive(Debug)]
pub struct Key {
    pub bucket: String,
    pub key: Bytes,
    pub kind: RecordKind,
}

impl Key {
    pub fn new(Subject { bucket, key, key_base64, is_map, is_redis }: Subject) -> Result<Key, Problem> {
        let key = bytes("key", key, key_base64)?.filter(|key| !key.is_empty());
        let key = key.ok_or_else(|| Problem::invalid("A key needs at least one byte."))?;
        let kind = RecordKind::of(is_map, is_redis);
        Ok(Key { bucket: if bucket.is_empty() { BUCKET_DEFAULT.to_owned() } else { bucket }, key, kind })
    }

    pub fn place(&self, picture: &ClusterView) -> Option<ring::Place> {
        Some(ring::place_at(picture.layout.as_ref()?, self.kind.position(&self.bucket, &self.key)))
    }

    /// The key as an operand, and the flags that go with it.
    pub fn words(&self) -> (String, String) {
        let (operand, mut flags) = operand(&self.key, " --key-base64");
        if self.bucket != BUCKET_DEFAULT {
            flags += &format!(" --bucket={}", quoted(&self.bucket));
        }
        (operand, flags)
    }
}

/// A key or a name for a shell. It is in base64, with this `flag`, if it could not be an operand otherwise.
pub fn operand(bytes: &[u8], flag: &str) -> (String, String) {
    match bytes.contains(&0) || bytes.starts_with(b"-") {
        true => (quoted(encoding::of_bytes(bytes)), flag.to_owned()),
        false => (quoted(bytes), String::new()),
    }
}

pub fn place(picture: &ClusterView, subject: Subject) -> Result<Placement, Problem> {
    let place = Key::new(subject)?.place(picture).ok_or_else(Problem::no_layout)?;
    let names = |members: Vec<Member>| members.into_iter().map(|member| member.name).collect();
    Ok(Placement {
        position: (place.position >> 76) as f64 / (1_u64 << 52) as f64,
        partition: place.partition,
        owners: names(place.primaries),
        fallbacks: names(place.fallbacks),
    })
}

/// Asks the owners, the nearest fallbacks, and every member that keeps hints.
pub async fn inspect(watcher: &Watcher, picture: ClusterView, subject: Subject) -> Result<Inspected, Problem> {
    let (key, layout) = (Key::new(subject)?, picture.layout.as_ref().ok_or_else(Problem::no_layout)?);
    let (operand, flags) = key.words();
    let words = format!("inspect {operand}{flags}{}", key.kind.flag());
    let command = watcher.cluster.command(Line::Cluster(&words));
    if picture.allows_faults() == Some(false) {
        super::check_faults_are_allowed(&picture).map_err(|problem| problem.of_command(&command))?;
    }
    let (is_map, is_redis) = (key.kind == RecordKind::Map, key.kind == RecordKind::Redis);
    let request = InspectRequest { bucket: key.bucket, key: key.key, is_map, is_redis };
    let concerned = inspect::concerned(layout, &request);
    let may_hold = |node: &WatchedNode| node.answer().is_none_or(|status| status.hints.iter().any(|it| it.hints > 0));
    let is_asked = |member: &&Member| concerned.contains(member) || picture.node(&member.name).is_some_and(may_hold);
    let replies = ask(&picture, layout.members.iter().filter(is_asked).collect(), &request).await;
    Ok(Inspected { command, inspection: Inspection::new(layout, &request, &replies) })
}

/// Asks all at the same time, except those that are known to be silent.
async fn ask(picture: &ClusterView, members: Vec<&Member>, request: &InspectRequest) -> Vec<Reply> {
    let (mut replies, mut tasks) = (Vec::new(), JoinSet::new());
    for (index, member) in members.into_iter().enumerate() {
        let name = member.name.clone();
        let failure = match picture.node(&name) {
            Some(WatchedNode { poll: Poll::Failed(error), .. }) => error.clone(),
            Some(WatchedNode { admin: Some(client), endpoint: Some(endpoint), .. }) => {
                let node = AdminEndpoint { name: name.clone(), ..endpoint.admin.clone() };
                let (client, request) = (client.clone(), request.clone());
                let question = |mut client: AdminClient| async move { client.inspect(request).await };
                tasks.spawn(async move { (index, ask_through(client, &node, ANSWER_MAX, question).await) });
                Error::Late { node: name, address: endpoint.admin.address.clone() }
            }
            _ => Error::OutOfReach { node: name },
        };
        replies.push((member.clone(), Err(failure)));
    }
    let mut until = Instant::now() + ANSWER_MAX + GRACE;
    while let Ok(Some(Ok((index, answer)))) = timeout_at(until, tasks.join_next()).await {
        if answer.is_ok() {
            until = until.min(Instant::now() + GRACE);
        }
        if let Some((_, reply)) = replies.get_mut(index) {
            *reply = answer;
        }
    }
    replies
}
