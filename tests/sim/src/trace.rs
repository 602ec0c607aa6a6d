//! Prints a readable line for each event of a run. Nodes appear by index, puts by number, and
//! states by their dots. This costs nothing if nobody wants the trace.
//! Two runs of the same seed give the same lines, byte for byte.

use bytes::Bytes;
use driftkv_core::causality::{Actor, Dot, Part, Patch, Payload, State, Sum};
use driftkv_core::effect::{Failure, Put, ReadMode, Reply, Request, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::layout::{Layout, Slot};
use driftkv_core::map::Slice;
use driftkv_core::map::{Change, Content, Edit, Entry, Update};
use driftkv_core::message::{BatchAnswer, Message, Move, Replicate};
use driftkv_core::redis::{Step, Transaction};
use driftkv_core::time::Time;
use driftkv_core::{decode_forwarded_outcome, decode_forwarded_put};

use crate::world::clusters::context_in;
use crate::world::{index, is_node};

/// The length of the generation with which the name of each item of a Redis key begins.
const GENERATION_BYTES: usize = 17;

/// The lines of a run, if a trace is wanted.
#[derive(Debug, Default)]
pub struct Trace(Option<Vec<String>>);

impl Trace {
    /// A trace that keeps its lines only if `is_wanted`.
    pub fn new(is_wanted: bool) -> Trace {
        Trace(is_wanted.then(Vec::new))
    }

    /// Adds a line. `line` runs only if the trace is wanted.
    pub fn note(&mut self, now: Time, line: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.0 {
            lines.push(format!("{:>6} {}", now.0, line()));
        }
    }

    /// All lines.
    pub fn lines(self) -> Vec<String> {
        self.0.unwrap_or_default()
    }
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The number of a put. What a retried update writes has a prime.
fn put_number(request: RequestId) -> String {
    let number = request.0.min(request.inverted().0) >> 64;
    format!("p{number}{}", if request.0 >> 64 == number { "" } else { "'" })
}

fn value(value: Option<&Bytes>) -> String {
    value.map_or_else(|| "tombstone".to_owned(), text)
}

fn payload(payload: &Payload) -> String {
    let sum = |what: &str, sum: Sum| format!("{what} {} of {}..{}", count(sum.total), dot(sum.start), sum.upto);
    let what = match payload.item().map(|item| item.part) {
        None | Some(Part::Field { .. }) => value(payload.value.as_ref()),
        Some(Part::ActorCount(actor_count)) => sum("tally", actor_count),
        Some(Part::Baseline(seen)) => sum("baseline", seen),
        Some(Part::Provisional { amount, .. }) => format!("doubt {}", count(amount)),
        Some(Part::Receipt) => "receipt".to_owned(),
        Some(Part::Expiry(expiry)) => format!("expiry {} chosen at {:x}", expiry.until_ms.cast_signed(), expiry.time),
        Some(Part::Whole) => payload.value.as_ref().map(state_of).unwrap_or_default(),
    };
    let name = payload.item().map(|item| format!(" {}", item_name(&item.name))).unwrap_or_default();
    let time = payload.time().map(|time| format!(" at {time:?}")).unwrap_or_default();
    let until = payload.expires_ms.map(|at| format!(" until {at}")).unwrap_or_default();
    format!("{}{name}={what}{time}{until}", put_number(payload.request))
}

/// The name that clients know of an item of a Redis key. It follows the generation.
pub fn client_name(name: &[u8]) -> &[u8] {
    name.get(GENERATION_BYTES..).unwrap_or_default()
}

/// Maps have short names here, so a long one begins with a generation. That appears as two bytes of its hash.
fn item_name(name: &Bytes) -> String {
    match name.len() {
        ..GENERATION_BYTES => format!("{:?}", text(name)),
        _ => format!("g{:02x}{:02x}/\"{}\"", name[14], name[15], client_name(name).escape_ascii()),
    }
}

/// The commands of a transaction.
pub fn transaction(transaction: &Transaction) -> String {
    let step = |step: &Step| match step {
        Step::Command(command, words) => words.iter().fold(command.name.to_owned(), |all, it| all + " " + &text(it)),
        other => format!("{other:?}"),
    };
    let watched = transaction.watched.map(|version| format!("WATCH {}", put_number(RequestId(version))));
    watched.into_iter().chain(transaction.steps.iter().map(step)).collect::<Vec<_>>().join("; ")
}

/// What a put writes, followed by its intent or its kind.
fn written(put: &Put) -> String {
    let change = |Change { name, edit }: &Change| match edit {
        Edit::Import { content, .. } => format!("import {:?} {content:?}", text(name)),
        Edit::Put(value) => format!("put {:?} {}", text(name), text(value)),
        Edit::Add(amount) => format!("add {:?} {}", text(name), count(*amount)),
        Edit::Remove => format!("remove {:?}", text(name)),
    };
    match &put.write {
        Write::Value(write) => format!("{} {:?}", value(write.value.as_ref()), write.intent),
        Write::Update(update) => match update.decode().expect("a whole update") {
            Update::Changes(changes) => changes.iter().map(change).collect::<Vec<_>>().join(", ") + " Update",
            Update::Clear => "clear Update".to_owned(),
        },
        Write::Transaction(commands) => transaction(&commands.decode().expect("a whole transaction")) + " Transaction",
        Write::Merge { state, .. } => state_of(state) + " Merge",
    }
}

/// An actor: its node, the boot of its epoch, and the number of its epoch. That of combined counts has no node.
pub fn actor(actor: Actor) -> String {
    if !is_node(actor.incarnation) {
        return format!("c{:04x}", actor.incarnation.0 & 0xffff);
    }
    format!("n{}/{}.{}", index(actor.incarnation), actor.epoch.boot, actor.epoch.number)
}

/// A dot: its actor and counter.
pub fn dot(dot: Dot) -> String {
    format!("{}:{}", actor(dot.actor), dot.counter)
}

/// A state: for each actor the newest event that the state knows, and the values that it shows.
/// Example: `n0/1.2:5 (4 p7=v7)`.
pub fn state(state: &State) -> String {
    let one = |(a, top): (&Actor, &u64)| {
        let own = state.dots().filter(|(dot, _)| dot.actor == *a);
        let shown: Vec<String> = own.map(|(dot, p)| format!("{} {}", dot.counter, payload(p))).collect();
        format!("{}:{top} ({})", actor(*a), shown.join(", "))
    };
    let actors: Vec<String> = state.context().0.iter().map(one).collect();
    format!("[{}]", actors.join(" "))
}

/// The state in a message, or the patch in its place.
pub fn state_of(bytes: &Bytes) -> String {
    match Patch::decode(bytes.clone()) {
        Ok(patch) => format!("a patch to {:x} with {}", patch.hash, state(&patch.news)),
        Err(_) if Slice::is_one(bytes) => "a slice".to_owned(),
        Err(_) => State::decode(bytes.clone()).map_or_else(|e| e.to_string(), |s| state(&s)),
    }
}

fn context(token: &Bytes, key: &Key) -> String {
    let tops = context_in(token, key).unwrap_or_default();
    let tops: Vec<String> = tops.0.iter().map(|(a, top)| format!("{}:{top}", actor(*a))).collect();
    format!("<{}>", tops.join(" "))
}

/// The request of a client.
pub fn request(request: &Request) -> String {
    match request {
        Request::Get(get) => {
            let how = match get.mode {
                ReadMode::Eventual => "eventual",
                ReadMode::Monotonic => "monotonic",
                ReadMode::Linearizable => "linearizable",
            };
            format!("get {} {how} r={}", text(get.key.key()), get.r)
        }
        Request::Put(put) => {
            let again = if put.is_retry { " again" } else { "" };
            let context = context(put.write.context(), &put.key);
            let (number, key, value) = (put_number(put.request), text(put.key.key()), written(put));
            format!("{number}{again}: {key}={value} {context} r={} w={}", put.r, put.w)
        }
    }
}

/// The answer to a client.
pub fn outcome(outcome: &Result<Reply, Failure>) -> String {
    match outcome {
        Ok(Reply::Get { siblings, achieved, .. }) => {
            let shown: Vec<String> = siblings.iter().map(payload).collect();
            format!("[{}] from {}+{}", shown.join(", "), achieved.primaries, achieved.fallbacks)
        }
        Ok(Reply::Put { achieved, was_applied, siblings, .. }) => {
            let again = if *was_applied { ", applied before" } else { "" };
            format!("done by {}+{}, {siblings} siblings{again}", achieved.primaries, achieved.fallbacks)
        }
        Ok(Reply::Map { entries, achieved, was_applied, .. }) => {
            let again = if *was_applied { ", applied before" } else { "" };
            let shown: Vec<String> = entries.iter().map(entry).collect();
            format!("{{{}}} by {}+{}{again}", shown.join(", "), achieved.primaries, achieved.fallbacks)
        }
        Ok(Reply::Redis { outcome, achieved, .. }) => {
            format!("{outcome:?} by {}+{}", achieved.primaries, achieved.fallbacks)
        }
        Err(failure) => format!("{failure}"),
    }
}

fn entry(entry: &Entry) -> String {
    match &entry.content {
        Content::Value(value) => format!("{:?}={}", text(&entry.name), text(value)),
        Content::Count(sum) => format!("{:?}={}", text(&entry.name), count(*sum)),
    }
}

/// A count as the increments that it holds. `#0+#2+#2` has increment 0 once and increment 2 twice.
fn count(sum: i64) -> String {
    let times = |digit: u32| (sum.unsigned_abs() >> (2 * digit) & 3) as usize;
    let parts: Vec<String> = (0..32).flat_map(|digit| vec![format!("#{digit}"); times(digit)]).collect();
    if parts.is_empty() { "0".to_owned() } else { parts.join("+") }
}

/// The rows of a layout. `1>4`: n4 joins in place of n1. `4<1`: n1 leaves. `>4`: n4 replaces a lost node.
pub fn layout(layout: &Layout) -> String {
    let slot = |slot: &Slot| match *slot {
        Slot::Held(reader) => index(reader).to_string(),
        Slot::Joining(reader, joiner) => format!("{}>{}", index(reader), index(joiner.node)),
        Slot::Leaving(reader, leaver) => format!("{}<{}", index(reader), index(leaver)),
        Slot::Filling(joiner) => format!(">{}", index(joiner.node)),
    };
    let rows: Vec<String> = layout.rows().map(|(_, row)| row.iter().map(slot).collect::<Vec<_>>().join(" ")).collect();
    let members: Vec<usize> = layout.members.iter().map(|member| index(member.incarnation)).collect();
    format!("layout {} of {members:?}: {}", layout.version, rows.join(" | "))
}

/// A message between nodes.
pub fn message(message: &Message) -> String {
    match message {
        Message::Replicate(r) => replicate(r),
        Message::Fetch(f) => {
            let request = f.request.map(put_number).unwrap_or_default();
            format!("Fetch {} {} known {:x} {request}", short(f.op), text(f.key.key()), f.known_hash)
        }
        Message::FetchReply(r) => {
            let shown = r.state.as_ref().map_or_else(|| "the same".to_owned(), state_of);
            format!("FetchReply {} {shown} applied {} fallback {}", short(r.op), r.was_applied, r.as_fallback)
        }
        Message::FetchBatch { op, questions } => {
            let keys = questions.iter().filter_map(|question| driftkv_core::id::Key::from_storage_key(&question.place));
            format!("FetchBatch {} {}", short(*op), Vec::from_iter(keys.map(|key| text(key.key()))).join(" "))
        }
        Message::FetchBatchReply { op, answers } => {
            let one = |it: &BatchAnswer| {
                if let BatchAnswer::State(state) = it { state_of(state) } else { format!("{it:x?}") }
            };
            format!("FetchBatchReply {} {}", short(*op), Vec::from_iter(answers.iter().map(one)).join(" "))
        }
        Message::Forward { op, put, .. } => {
            let put = decode_forwarded_put(put.clone()).map(|put| request(&Request::Put(put)));
            format!("Forward {} {}", short(*op), put.unwrap_or_else(|e| e.to_string()))
        }
        Message::ForwardReply { op, outcome: bytes, .. } => {
            let heard = decode_forwarded_outcome(bytes.clone()).map(|heard| outcome(&heard));
            format!("ForwardReply {} {}", short(*op), heard.unwrap_or_else(|e| e.to_string()))
        }
        Message::Accept { version, ballot, .. } => format!("Accept {version} {ballot:?}"),
        Message::Move(Move::CopyGive { op, states, dedup_records, .. }) => {
            let states: Vec<String> = states.iter().map(|(_, state)| state_of(state)).collect();
            format!("CopyGive {} {} and {} deduplication records", short(*op), states.join(" "), dedup_records.len())
        }
        Message::Move(Move::HealGive { op, witness }) => {
            let states: Vec<String> = witness.states.iter().map(|(_, state)| state_of(state)).collect();
            let (is_damaged, has_superseded) = (witness.is_damaged, witness.has_superseded);
            format!("HealGive {} {} damaged {is_damaged} superseded {has_superseded}", short(*op), states.join(" "))
        }
        Message::Move(Move::HealAsk { op, partition, .. }) => format!("HealAsk {} {}", short(*op), partition.0),
        Message::LayoutGive(_) => "LayoutGive".to_owned(),
        Message::TreeBranches { partition, .. } => format!("TreeBranches {}", partition.0),
        Message::TreeLeaves { partition, leaves, .. } => format!("TreeLeaves {} {}", partition.0, leaves.len()),
        Message::TreeKeys { partition, keys, .. } => format!("TreeKeys {} {}", partition.0, keys.len()),
        Message::TreeWant { partition, keys, .. } => format!("TreeWant {} {}", partition.0, keys.len()),
        other => format!("{other:?}"),
    }
}

fn replicate(r: &Replicate) -> String {
    let hint = r.hint_for.map(|owner| format!(" for n{}", index(owner))).unwrap_or_default();
    format!("Replicate {} {:?}{hint} {} {}", short(r.op), r.purpose, text(r.key.key()), state_of(&r.state))
}

/// The number of an operation, without the boot in its upper bits.
fn short(op: u64) -> u64 {
    op & ((1 << 40) - 1)
}
