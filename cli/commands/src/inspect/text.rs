//! An inspection for people: one paragraph for each node, a verdict, and the meaning of the words that were used.
//! Invariant: names and values reach the terminal only through `style`, which escapes them.

use driftkv_admin::RecordKind;
use driftkv_admin::inspect::{Agreement, Dot, Held, Inspection, Outcome, Replica, Role, Write};
use driftkv_json::{RedisTypeName, encoding};
use serde_json::Value;

use crate::key::Key;
use crate::style::{self, Paint, count, one_line};
use crate::{layout, program};

/// The width of the column that says what a line shows.
const LABEL: usize = "tombstone".len();
const COLUMNS: usize = 100;
/// What the kinds of writes mean that do not explain themselves.
const KINDS: [(&str, &str); 10] = [
    ("tombstone", "A tombstone is what a delete leaves, so that an older value cannot return."),
    ("tally", "A tally is all that one writer has added to a counter, and the counter is the sum of its tallies."),
    ("baseline", "A baseline is the part of a tally that a remove has seen, and no longer counts."),
    ("fraction", "A fraction is a tally of decimal places, which INCRBYFLOAT adds beside the whole part."),
    ("removed", "Removed is the part of a fraction that a remove has seen, and no longer counts."),
    ("doubt", "A doubt is what a retry has added, while its first attempt may exist elsewhere."),
    ("receipt", "A receipt marks an update that left nothing else."),
    ("map", "A leader writes a whole map or Redis key under one dot."),
    ("field", "Of several writes of one field, the latest wins."),
    (
        "expiry",
        "An expiry entry says how long the key shows, and the newest one counts. An older one may mark an earlier end.",
    ),
];

/// The whole text.
pub fn text(paint: Paint, key: &Key, seen: &Inspection) -> String {
    let kind = RecordKind::of(seen.is_map, seen.is_redis);
    let name = key.record_name(kind);
    let mut out = format!("{} is in partition {} of {}\n", paint.bold(&name), seen.partition, seen.partitions);
    for replica in &seen.replicas {
        out += &format!("\n{}", paragraph(paint, replica));
    }
    let wrapped = |sentences: Vec<String>| style::wrap(&sentences.join(" "), COLUMNS, 0);
    out += &format!("\n{}", wrapped(verdict(seen)));
    if states(seen).next().is_some() {
        return out + &paint.dim(wrapped(legend(seen)).trim_end()) + "\n";
    }
    out += "For another bucket, add --bucket.\n";
    let kinds =
        [(RecordKind::Redis, "Redis key"), (RecordKind::Value, "value"), (RecordKind::Map, "counter, set or map")];
    for (other, noun) in kinds.into_iter().filter(|(other, _)| *other != kind) {
        let command = program::command(&format!("inspect {}{}", key.words(), other.flag()));
        out += &format!("A {noun} of this name would be in another place:\n  {command}\n");
    }
    out
}

fn paragraph(paint: Paint, replica: &Replica) -> String {
    let role = match replica.role {
        Role::Primary => "primary",
        Role::Joining => "the partition moves here",
        Role::Leaving => "the partition moves away",
        Role::Fallback => "fallback",
        Role::Other => "no owner",
    };
    let remark = match (replica.differs, replica.lacks.as_slice()) {
        (false, _) => String::new(),
        (true, []) => format!("  {}", paint.yellow("differs")),
        (true, lacks) => format!("  {}", paint.yellow(&format!("differs: it lacks {}", dots(lacks)))),
    };
    let mut out = format!("{}  {role}{remark}\n", paint.bold(&one_line(&replica.node)));
    if replica.outcome != Outcome::Answered {
        return out + &format!("  {}\n", paint.red(&why_unknown(replica)));
    }
    out += &replica.record.as_ref().map(|record| state(record, 2)).unwrap_or_default();
    for hint in &replica.hints {
        out +=
            &format!("  {}\n{}", paint.yellow(&format!("hint for {}", one_line(&hint.target))), state(&hint.state, 4));
    }
    if replica.record.is_none() && replica.hints.is_empty() { out + "  holds nothing\n" } else { out }
}

fn why_unknown(replica: &Replica) -> String {
    let problem = replica.problem.as_deref().unwrap_or_default();
    // The sentence begins with the node's name, which the heading has already.
    let why = one_line(problem.strip_prefix(&replica.node).unwrap_or(problem).trim_start_matches([':', ' ']));
    match replica.outcome {
        Outcome::Old => "unknown: it runs an older release, which cannot show this".to_owned(),
        Outcome::Forbidden => "unknown: it shows this only with allowFaults".to_owned(),
        Outcome::Answered | Outcome::Silent | Outcome::Refused => format!("unknown: {why}"),
    }
}

/// The lines of a record or a hint.
fn state(held: &Held, indent: usize) -> String {
    let line = |label: &str, rest: &str| {
        format!("{}\n", format!("{:indent$}{:LABEL$}  {rest}", "", one_line(label)).trim_end())
    };
    let dot = |write: &Write| one_line(&write.dot.to_string());
    let width = held.writes.iter().map(|write| dot(write).chars().count()).max().unwrap_or(0);
    let start = indent + LABEL + 2;
    let mut out = String::new();
    for write in &held.writes {
        out += &line(&write.kind, &format!("{:width$}  {}", dot(write), content(write, start + width + 2)));
    }
    out += &line("vector", &dots(&held.vector));
    out.extend(held.redis_type.map(|name| line("type", name.word())));
    for (index, entry) in held.entries.iter().enumerate() {
        let shown = shown_entry(&driftkv_json::fields(entry).into(), held.redis_type, start);
        out += &line(if index == 0 { "reads as" } else { "" }, &shown);
    }
    if held.is_cut { out + &line("", "… there is more than a node shows") } else { out }
}

/// What a write has written, and why a read may not show it.
fn content(write: &Write, indent: usize) -> String {
    let name = bytes(write.name.as_deref(), write.name_base64.as_deref()).filter(|name| !name.is_empty());
    let value = bytes(write.value.as_deref(), write.value_base64.as_deref()).map(|value| match write.is_cut {
        true => format!("{}…  ({} in all)", beginning(&value, indent), style::bytes(write.value_bytes.unwrap_or(0))),
        false => style::value(&value, indent),
    });
    let value = value.map(|value| if name.is_some() { format!("= {value}") } else { value });
    let amount = write.amount.map(|amount| format!("{amount:+}"));
    let expiry = write
        .expires_at_ms
        .map(|at_ms| format!(" ({} {})", if write.is_expired { "expired" } else { "expires" }, layout::time(at_ms)));
    let expiry = expiry.or((write.kind == "expiry").then(|| " (never expires)".to_owned()));
    let hidden = write.is_hidden.then(|| " (hidden: a later write wins)".to_owned());
    let parts = [name.map(|name| style::word(&name)), value, amount, expiry, hidden];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// The first bytes of a value. Unlike `style::value`, this does not say how many they are.
fn beginning(bytes: &[u8], indent: usize) -> String {
    match std::str::from_utf8(bytes) {
        Ok(_) => style::value(bytes, indent),
        Err(_) => style::hex(bytes.get(..64).unwrap_or(bytes)),
    }
}

fn shown_entry(entry: &Value, redis_type: Option<RedisTypeName>, indent: usize) -> String {
    let text = |field: &str| entry.get(field).and_then(Value::as_str);
    let content = match bytes(text("value"), text("valueBase64")) {
        Some(value) => style::value(&value, indent),
        None => entry.get("count").map(Value::to_string).unwrap_or_default(),
    };
    match bytes(text("name"), text("nameBase64")).filter(|name| !name.is_empty()) {
        Some(name) if redis_type == Some(RedisTypeName::Set) => style::word(&name),
        Some(name) => format!("{} = {content}", style::word(&name)),
        None => content,
    }
}

fn bytes(text: Option<&str>, base64: Option<&str>) -> Option<Vec<u8>> {
    text.map(Vec::from).or_else(|| encoding::to_bytes(base64?).ok().map(Vec::from))
}

fn dots(dots: &[Dot]) -> String {
    one_line(&dots.iter().map(Dot::to_string).collect::<Vec<_>>().join(", "))
}

/// All records and hints.
fn states(seen: &Inspection) -> impl Iterator<Item = &Held> {
    seen.replicas.iter().flat_map(|replica| replica.record.iter().chain(replica.hints.iter().map(|hint| &hint.state)))
}

/// Whether the primaries agree, and what follows from what they hold.
fn verdict(seen: &Inspection) -> Vec<String> {
    let is_sibling = |write: &&Write| write.kind == "value" && !write.is_hidden && !write.is_expired;
    let siblings = states(seen).map(|held| held.writes.iter().filter(is_sibling).count()).max();
    let first = match (seen.agreement, siblings) {
        (Agreement::Agree, None) => "No node that answered holds anything of this key.",
        (Agreement::Agree, Some(_)) => "The primaries agree.",
        (Agreement::Differ, _) => {
            "The primaries differ, or lack a write. Hints, reads and anti-entropy repair that once the nodes reach \
             each other."
        }
        (Agreement::Unknown, _) => "It is unknown whether the primaries agree, because not all have shown their copy.",
    };
    let mut sentences = vec![first.to_owned()];
    if let Some(siblings @ 2..) = siblings {
        sentences.push(format!("There are {siblings} siblings, because none of these writes had seen the others."));
    }
    if !seen.unheard.is_empty() {
        let (nodes, names) = (count(seen.unheard.len() as u64, "further node"), one_line(&seen.unheard.join(", ")));
        sentences.push(format!("{nodes} showed nothing, and may hold hints: {names}."));
    }
    sentences
}

/// Explains the words that the text has used.
fn legend(seen: &Inspection) -> Vec<String> {
    let mut sentences = Vec::new();
    if let Some(Dot { writer, counter }) = states(seen).flat_map(|held| &held.vector).next() {
        let writer = one_line(writer);
        sentences.push(format!(
            "The dot {writer}:{counter} names write number {counter} of the writer {writer} to this key. The vector \
             has the newest known dot of each writer. A write that it covers and that is not listed was replaced."
        ));
    }
    if let Some(writer) = seen.writers.iter().find(|writer| writer.name != writer.node) {
        let (name, node) = (one_line(&writer.name), one_line(&writer.node));
        sentences.push(format!("{name} is {node} in a later epoch: a node counts anew after a restart or a gap."));
    }
    if seen.replicas.iter().any(|replica| !replica.hints.is_empty()) {
        sentences.push("A hint waits until the primary that it is for can be reached.".to_owned());
    }
    let is_used = |kind: &str| states(seen).flat_map(|held| &held.writes).any(|write| write.kind == kind);
    sentences.extend(KINDS.iter().filter(|(kind, _)| is_used(kind)).map(|(_, meaning)| (*meaning).to_owned()));
    sentences
}

#[cfg(test)]
mod tests {
    use driftkv_admin::Error;
    use driftkv_proto::v1::{Dot, HeldHint, HeldState, HeldWrite, InspectReply, InspectRequest, Layout, Member};
    use tonic::Status;

    use super::{Inspection, Key, Paint, text};

    fn held(incarnation: u64, kind: &str, value: &'static [u8]) -> HeldState {
        let dot = Dot { incarnation, epoch_boot: 1, epoch_number: 1, counter: 1, term: 0 };
        let (kind, value_bytes) = (kind.to_owned(), value.len() as u64);
        let write = HeldWrite { dot: Some(dot), kind, value: value.into(), value_bytes, ..HeldWrite::default() };
        HeldState { hash: incarnation, vector: vec![dot], writes: vec![write], ..HeldState::default() }
    }

    #[test]
    fn each_node_has_a_paragraph_that_cannot_command_the_terminal() {
        let member = |i: u64| Member { incarnation: i, name: format!("n{i}"), ..Member::default() };
        let members: Vec<Member> = (1..=4).map(member).collect();
        let layout = Layout { partitions: 1, replication_factor: 2, owners: vec![0, 1], members, ..Layout::default() };
        let hint = HeldHint { target: 2, state: Some(held(3, "tombstone", b"")) };
        let replies = [
            Ok(InspectReply { record: Some(held(1, "value", b"a\x1b[2J\nb")), ..InspectReply::default() }),
            Err(Error::Call { node: "n2".to_owned(), status: Status::unimplemented("") }),
            Ok(InspectReply { hints: vec![hint], ..InspectReply::default() }),
            Ok(InspectReply::default()),
        ];
        let replies: Vec<_> = layout.members.iter().cloned().zip(replies).collect();
        let seen = Inspection::new(&layout, &InspectRequest::default(), &replies);
        let shown = text(Paint::off(), &Key { bucket: "b".to_owned(), bytes: "k\x07".into() }, &seen);
        let expected = "\
key \"k\\u{7}\" of bucket \"b\" is in partition 0 of 1

n1  primary  differs: it lacks n3:1
  value      n1:1  a\\u{1b}[2J
                   b
  vector     n1:1

n2  primary
  unknown: it runs an older release, which cannot show this

n3  fallback
  hint for n2
    tombstone  n3:1
    vector     n3:1

n4  fallback
  holds nothing

The primaries differ";
        assert!(shown.starts_with(expected), "{shown}");
        assert!(shown.contains("A tombstone is") && !shown.contains("A tally"), "{shown}");
    }
}
