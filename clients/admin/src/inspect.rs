//! What each node holds of one key: its values with their dots, its version vector, its tombstones and its hints.
//! `driftkv inspect -o json` prints an [`Inspection`], and the dashboard draws the same one.
//!
//! Invariants: asking repairs nothing and changes nothing. A node that does not answer is shown as such, and is
//! never taken for one that holds nothing. [`Inspection::new`] is pure.
//! Not here: the names of writers and the form of one state (`inspect/held.rs`), messages for people (`cli`).

mod held;
#[cfg(test)]
mod tests;

use std::time::Duration;

use driftkv_proto::v1::{HeldState, InspectReply, InspectRequest, Layout, Member};
use serde::Serialize;
use tonic::{Code, Status};

use crate::ring::{self, Place};
use crate::{AdminEndpoint, Error, RecordKind, ask};
use held::Writers;
pub use held::{Dot, Held, Write, Writer};

/// A member, with its reply or why there is none.
pub type Reply = (Member, Result<InspectReply, Error>);

/// One key at all nodes that have to do with it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Inspection {
    /// The key and its bucket.
    #[serde(flatten)]
    pub key: driftkv_json::Key,
    /// Whether this is the map of the key, and not its value.
    pub is_map: bool,
    /// Whether this is the key of the Redis API, which is apart from both.
    pub is_redis: bool,
    /// Its position on the ring, in 32 hexadecimal digits.
    pub position: String,
    /// The partition that holds it.
    pub partition: u32,
    /// How many partitions the ring has.
    pub partitions: u32,
    /// Whether the primaries hold the same.
    pub agreement: Agreement,
    /// The primaries, the nodes to or from which the partition moves, the first N fallbacks, and then any other
    /// node that holds something of the key.
    pub replicas: Vec<Replica>,
    /// The names of further nodes that were asked in vain. They may hold hints.
    pub unheard: Vec<String>,
    /// The writers that the dots name.
    pub writers: Vec<Writer>,
}

/// Whether the primaries of a key hold the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Agreement {
    /// All have answered. They hold the same, and no other node has shown a write that they lack.
    Agree,
    /// They hold different states, or they lack a write that another node has shown.
    Differ,
    /// Some have not shown what they hold. The others agree.
    Unknown,
}

/// What one node holds of the key.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Replica {
    /// The node's name.
    pub node: String,
    /// Its zone, which may be empty.
    pub zone: String,
    /// What it has to do with the key.
    pub role: Role,
    /// Whether it has shown what it holds.
    pub outcome: Outcome,
    /// Why it has not, in a sentence.
    pub problem: Option<String>,
    /// Its own copy. `None`: it has none, or has not answered.
    pub record: Option<Held>,
    /// What it keeps for primaries that it could not reach.
    pub hints: Vec<Hint>,
    /// Whether this is a primary that lacks writes, or that holds another state than the first one which lacks none.
    pub differs: bool,
    /// Of a primary: for each writer, the newest write that another node has shown and that it does not know.
    pub lacks: Vec<Dot>,
}

/// What a node has to do with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Role {
    /// It owns the key.
    Primary,
    /// The partition moves to it.
    Joining,
    /// The partition moves away from it, and its successor has the copy already.
    Leaving,
    /// It stands in while a primary is away.
    Fallback,
    /// It is none of these under the layout of today.
    Other,
}

/// What came of asking a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ReplicaOutcome"))]
pub enum Outcome {
    /// It has shown what it holds.
    Answered,
    /// It is down, paused, not ready or out of reach.
    Silent,
    /// It runs a release that cannot show this.
    Old,
    /// It does not allow faults, so it shows no values on its admin port.
    Forbidden,
    /// It refuses our credentials, or the request.
    Refused,
}

/// What a node keeps for a primary that it could not reach.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Hint {
    /// The name of that primary.
    pub target: String,
    /// What it will get.
    pub state: Held,
}

/// Asks `members` at the same time. `nodes` are the admin ports that can be reached, by the names of the members.
/// Once one has answered, the others have `grace` left.
pub async fn ask_members(
    members: &[Member],
    nodes: &[AdminEndpoint],
    request: &InspectRequest,
    grace: Duration,
) -> Vec<Reply> {
    let port = |member: &Member| {
        let named = nodes.iter().find(|node| node.name == member.name);
        // A node that has not reported its name is known by its address only.
        let port = named.or_else(|| nodes.iter().find(|node| node.address == member.admin_address))?;
        Some(AdminEndpoint { name: member.name.clone(), ..port.clone() })
    };
    let (ports, request): (Vec<_>, _) = (members.iter().filter_map(port).collect(), request.clone());
    let question = move |mut client: ask::AdminClient| {
        let request = request.clone();
        async move { client.inspect(request).await }
    };
    let answers = ask::ask_soon(&ports, grace, question).await;
    let reply = |member: &Member| match answers.iter().find(|(node, _)| node.name == member.name) {
        Some((_, answer)) => answer.clone(),
        None => Err(Error::OutOfReach { node: member.name.clone() }),
    };
    members.iter().map(|member| (member.clone(), reply(member))).collect()
}

/// The members that an inspection always shows, in its order. Anyone who asks often can ask only these and the
/// members that have hints, instead of all.
pub fn concerned(layout: &Layout, request: &InspectRequest) -> Vec<Member> {
    roles(layout, &place(layout, request)).into_iter().map(|(member, _)| member).collect()
}

impl Inspection {
    /// Compares the `replies` to `request`. A member that is [`concerned`] and has no reply counts as silent.
    pub fn new(layout: &Layout, request: &InspectRequest, replies: &[Reply]) -> Inspection {
        let replies = &Vec::from_iter(replies.iter().map(|reply| checked(request, reply)));
        let place = place(layout, request);
        let mut roles = roles(layout, &place);
        let mut unheard = Vec::new();
        for (member, reply) in replies {
            match reply {
                _ if roles.iter().any(|(shown, _)| shown.incarnation == member.incarnation) => {}
                Ok(reply) if states(reply).next().is_none() => {}
                Ok(_) if place.fallbacks.contains(member) => roles.push((member.clone(), Role::Fallback)),
                Ok(_) => roles.push((member.clone(), Role::Other)),
                Err(_) => unheard.push(member.name.clone()),
            }
        }
        let writers = Writers::new(layout, replies.iter().flat_map(|(_, reply)| reply).flat_map(states));
        let replica = |(member, role): &(Member, Role)| {
            let reply = replies.iter().find(|(asked, _)| asked.incarnation == member.incarnation);
            let unasked = Err(Error::OutOfReach { node: member.name.clone() });
            Replica::new(member, *role, reply.map_or(&unasked, |(_, reply)| reply), &writers)
        };
        let mut replicas: Vec<Replica> = roles.iter().map(replica).collect();
        let agreement = compare(&mut replicas);
        let bucket = if request.bucket.is_empty() { driftkv_proto::BUCKET_DEFAULT } else { &request.bucket };
        Inspection {
            key: driftkv_json::Key::new(bucket, &request.key),
            is_map: request.is_map,
            is_redis: request.is_redis,
            position: format!("{:032x}", place.position),
            partition: place.partition,
            partitions: layout.partitions,
            agreement,
            replicas,
            unheard,
            writers: writers.listed(),
        }
    }
}

impl Replica {
    fn new(member: &Member, role: Role, reply: &Result<InspectReply, Error>, writers: &Writers) -> Replica {
        let shown = reply.as_ref().ok();
        let record = shown.and_then(|reply| reply.record.as_ref());
        let hints = shown.into_iter().flat_map(|reply| &reply.hints).filter_map(|hint| {
            Some(Hint { target: writers.node(hint.target), state: Held::new(hint.state.as_ref()?, writers) })
        });
        Replica {
            node: member.name.clone(),
            zone: member.zone.clone(),
            role,
            outcome: reply.as_ref().map_or_else(Outcome::of, |_| Outcome::Answered),
            problem: reply.as_ref().err().map(Error::to_string),
            record: record.map(|state| Held::new(state, writers)),
            hints: hints.collect(),
            differs: false,
            lacks: if role == Role::Primary && shown.is_some() { writers.unknown_to(record) } else { Vec::new() },
        }
    }

    fn hash(&self) -> Option<String> {
        self.record.as_ref().map(|record| record.hash.clone())
    }
}

impl Outcome {
    /// What it means that a node has failed in this way.
    pub fn of(error: &Error) -> Outcome {
        let Error::Call { status, .. } = error else { return Outcome::Silent };
        match status.code() {
            Code::Unimplemented => Outcome::Old,
            Code::FailedPrecondition if status.message().contains("--allow-faults") => Outcome::Forbidden,
            Code::Unauthenticated | Code::PermissionDenied | Code::InvalidArgument => Outcome::Refused,
            _ => Outcome::Silent,
        }
    }
}

fn place(layout: &Layout, request: &InspectRequest) -> Place {
    ring::place_at(layout, RecordKind::of(request.is_map, request.is_redis).position(&request.bucket, &request.key))
}

/// A node of a release without the Redis API shows the value of the key instead, which must not pass for a Redis key.
fn checked(request: &InspectRequest, (member, reply): &Reply) -> Reply {
    let mut writes = reply.iter().flat_map(states).flat_map(|state| &state.writes);
    if request.is_redis && writes.any(|write| write.kind == "value") {
        return (member.clone(), Err(Error::Call { node: member.name.clone(), status: Status::unimplemented("") }));
    }
    (member.clone(), reply.clone())
}

fn roles(layout: &Layout, place: &Place) -> Vec<(Member, Role)> {
    let slots = layout.moves.iter().filter(|slot| slot.partition == place.partition);
    let movers = slots.flat_map(|slot| [(slot.to, Role::Joining), (slot.from, Role::Leaving)]);
    let movers = movers.filter_map(|(incarnation, role)| {
        let member = layout.members.iter().find(|member| member.incarnation == incarnation)?;
        (!place.primaries.contains(member)).then_some((member, role))
    });
    let primaries = place.primaries.iter().map(|member| (member, Role::Primary));
    let fallbacks = place.fallbacks.iter().take(place.primaries.len()).map(|member| (member, Role::Fallback));
    primaries.chain(movers).chain(fallbacks).map(|(member, role)| (member.clone(), role)).collect()
}

/// The record and the hints in a reply.
fn states(reply: &InspectReply) -> impl Iterator<Item = &HeldState> {
    reply.record.iter().chain(reply.hints.iter().filter_map(|hint| hint.state.as_ref()))
}

/// Marks the primaries that differ. A majority says nothing here, because the newest write may be at one node only.
fn compare(replicas: &mut [Replica]) -> Agreement {
    let (mut heard, unheard): (Vec<_>, Vec<_>) = replicas
        .iter_mut()
        .filter(|replica| replica.role == Role::Primary)
        .partition(|replica| replica.outcome == Outcome::Answered);
    let newest = heard.iter().find(|replica| replica.lacks.is_empty()).map(|replica| replica.hash());
    for replica in &mut heard {
        replica.differs = Some(replica.hash()) != newest;
    }
    match (heard.iter().any(|replica| replica.differs), unheard.is_empty()) {
        (true, _) => Agreement::Differ,
        (false, true) => Agreement::Agree,
        (false, false) => Agreement::Unknown,
    }
}
