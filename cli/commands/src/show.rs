//! How the results of get, put and delete look: to a person, to a pipe, to a program.
//! Invariant: a pipe gets only the value (get) or only the context (put, delete). Remarks go to
//! stderr.

use driftkv_proto::v1;
use serde_json::{Value, json};

use crate::args::Output;
use crate::error::Failure;
use crate::key::Key;
use crate::leader;
use crate::style::{self, Paint, count};
use crate::{program, token};

/// The longest context that is put into a command to paste. Systems limit the length of a word.
const PASTED_MAX: usize = 4096;

/// Whether stdout gets bare bytes.
pub fn is_raw(output: Output, is_terminal: bool) -> bool {
    output == Output::Text && !is_terminal
}

/// Writes the answer of a get. Without a value it writes nothing, except as JSON or YAML.
pub fn get(key: &Key, output: Output, reply: &v1::GetReply, is_terminal: bool) -> Result<(), Failure> {
    match output {
        Output::Json | Output::Yaml => style::print_value(output, &get_json(key, reply)),
        Output::Text => style::print(get_as_text(key, reply, is_terminal)),
    }
}

/// The answer of a get as a terminal or a pipe gets it.
pub fn get_as_text(key: &Key, reply: &v1::GetReply, is_terminal: bool) -> Vec<u8> {
    match reply.siblings.as_slice() {
        [] => Vec::new(),
        [only] if !is_terminal => only.value.to_vec(),
        siblings => get_text(Paint::stdout(), key, siblings, reply).into_bytes(),
    }
}

/// What to say about a key without a live value.
pub fn not_found(key: &Key, reply: &v1::GetReply) -> String {
    let key = key.short_name();
    if reply.by.is_some() {
        let context = token::of_context(&reply.context);
        return format!(
            "not found: {key} has no value\n  a put with this context succeeds only as long as that is so:\n  context {context}"
        );
    }
    match reply.context.is_empty() {
        true => format!("not found: the replicas that answered know nothing of {key}"),
        false => {
            format!("not found: {key} was deleted or has expired\n  context {}", token::of_context(&reply.context))
        }
    }
}

fn get_text(paint: Paint, key: &Key, siblings: &[v1::Sibling], reply: &v1::GetReply) -> String {
    let achieved = match &reply.by {
        Some(by) => leader::answered(by),
        None => achieved(reply.achieved.unwrap_or_default(), "answered by"),
    };
    if let [only] = siblings {
        let context = token::of_context(&reply.context);
        let remarks = paint.dim(&format!("{}context {context}\n{achieved}", expiry(only, 0)));
        return format!("{}\n{remarks}\n", style::value(&only.value, 0));
    }
    let title = format!("{} siblings: concurrent writes that had not seen each other", siblings.len());
    let mut out = format!("{}\n", paint.yellow(&title));
    for (number, sibling) in (1..).zip(siblings) {
        out += &format!("{number:>4}  {}\n", style::value(&sibling.value, 6));
        out += &expiry(sibling, 6);
    }
    out + &format!("{}\n{}\n", resolve_hint(key, reply), paint.dim(&achieved))
}

/// The line that says when a value expires, if it does.
fn expiry(sibling: &v1::Sibling, indent: usize) -> String {
    match sibling.expires_at_ms {
        0 => String::new(),
        at_ms => format!("{:indent$}expires {}\n", "", crate::layout::time(at_ms)),
    }
}

/// How to replace all siblings by one value.
pub fn resolve_hint(key: &Key, reply: &v1::GetReply) -> String {
    let context = token::of_context(&reply.context);
    let (flag, words) = (program::context_flag(), key.words());
    let put = |context: String| program::command(&format!("put {words} 'THE VALUE' {context}"));
    let commands = match context.len() {
        0..=PASTED_MAX => put(format!("{flag} {context}")),
        _ => {
            let get = program::command(&format!("get {words} -o json"));
            format!("{get} > seen.json\n  {}", put(format!("{flag}-file seen.json")))
        }
    };
    format!("To resolve them, put the merged value:\n  {commands}")
}

/// Writes the answer of a put.
pub fn put(key: &Key, output: Output, reply: &v1::PutReply, is_terminal: bool) -> Result<(), Failure> {
    write(key, output, reply, is_terminal, |paint| put_remarks(paint, key, reply))
}

/// Writes the answer of a delete. `was_missing`: the key had no value just before.
pub fn delete(
    key: &Key,
    output: Output,
    reply: &v1::PutReply,
    was_missing: bool,
    is_terminal: bool,
) -> Result<(), Failure> {
    write(key, output, reply, is_terminal, |paint| match values_left(reply) {
        0 if was_missing => paint.yellow(&format!("nothing to delete: {} had no value", key.short_name())) + "\n",
        0 => stored(reply.achieved, reply.was_applied, "deleted"),
        left => {
            let message = format!("the key still has {} that this delete had not seen", count(left.into(), "value"));
            let delete = program::command(&format!("delete {}", key.words()));
            format!(
                "{}{}\nto delete all: {delete}\n",
                stored(reply.achieved, reply.was_applied, "tombstone"),
                paint.yellow(&message)
            )
        }
    })
}

/// How many values a delete has left. Under a leader it leaves none, whatever an older node counts.
pub fn values_left(reply: &v1::PutReply) -> u32 {
    if reply.by.is_some() { 0 } else { reply.siblings }
}

fn write(
    key: &Key,
    output: Output,
    reply: &v1::PutReply,
    is_terminal: bool,
    remarks: impl Fn(Paint) -> String,
) -> Result<(), Failure> {
    let context = token::of_context(&reply.context);
    match (output, is_terminal) {
        (Output::Json | Output::Yaml, _) => style::print_value(output, &put_json(key, reply)),
        (Output::Text, true) => {
            let paint = Paint::stdout();
            let context =
                if context.is_empty() { String::new() } else { paint.dim(&format!("context {context}")) + "\n" };
            style::print(remarks(paint) + &context)
        }
        (Output::Text, false) => {
            style::note(remarks(Paint::stderr()).trim_end());
            if context.is_empty() { Ok(()) } else { style::print(format!("{context}\n")) }
        }
    }
}

/// Where a write is stored, after the word `done`.
pub fn stored(quorum: Option<v1::Achieved>, was_applied: bool, done: &str) -> String {
    let mut out = format!("{}\n", achieved(quorum.unwrap_or_default(), &format!("{done}: on disk at")));
    if was_applied {
        out += "an earlier attempt with this request id had been applied already; it was not applied twice\n";
    }
    out
}

fn put_remarks(paint: Paint, key: &Key, reply: &v1::PutReply) -> String {
    let mut out = stored(reply.achieved, reply.was_applied, "written");
    if reply.siblings > 1 {
        let message = format!(
            "{} siblings now: a put replaces only what its {} has seen",
            reply.siblings,
            program::context_flag()
        );
        let get = program::command(&format!("get {}", key.words()));
        out += &format!("{}\nto see and resolve them: {get}\n", paint.yellow(&message));
    } else if reply.context.is_empty() {
        out += "no context: there are values that you have not seen, so get before you put again\n";
    }
    out
}

/// `answered by 2 primaries`, and what it means when fallbacks took part.
pub fn achieved(achieved: v1::Achieved, verb: &str) -> String {
    let v1::Achieved { primaries, fallbacks, strict, .. } = achieved;
    let primaries = match primaries {
        1 => "1 primary".to_owned(),
        _ => format!("{primaries} primaries"),
    };
    match (fallbacks, strict) {
        (0, _) => format!("{verb} {primaries}"),
        (_, true) => format!("{verb} {primaries} and {}", count(fallbacks.into(), "fallback")),
        (_, false) => {
            let fallbacks = count(fallbacks.into(), "fallback");
            format!("{verb} {primaries} and {fallbacks}: a sloppy quorum, which may not overlap with a strict one")
        }
    }
}

fn get_json(key: &Key, reply: &v1::GetReply) -> Value {
    json!(driftkv_json::Read::new(key.for_programs(), reply))
}

fn put_json(key: &Key, reply: &v1::PutReply) -> Value {
    json!(driftkv_json::Written::new(key.for_programs(), reply))
}

#[cfg(test)]
mod tests {
    use super::{PASTED_MAX, achieved, get_json, get_text, not_found, put_remarks, resolve_hint};
    use crate::key::Key;
    use crate::style::Paint;
    use bytes::Bytes;
    use driftkv_proto::v1::{Achieved, GetReply, PutReply, Sibling};
    use serde_json::json;

    fn key() -> Key {
        Key { bucket: "b".to_owned(), bytes: Bytes::from_static(b"c 1") }
    }

    fn reply(values: &[&'static [u8]]) -> GetReply {
        let sibling = |value: &&'static [u8]| Sibling { value: Bytes::from_static(value), ..Sibling::default() };
        GetReply {
            siblings: values.iter().map(sibling).collect(),
            context: Bytes::from_static(b"\x01\x02\x03"),
            achieved: Some(Achieved { primaries: 1, fallbacks: 1, strict: false, ..Default::default() }),
            ..GetReply::default()
        }
    }

    #[test]
    fn siblings_are_numbered_and_the_command_that_resolves_them_is_there() {
        let reply = reply(&[b"bread\nmilk", b"\xff"]);
        let text = get_text(Paint::off(), &key(), &reply.siblings, &reply);
        assert!(text.starts_with("2 siblings"), "{text}");
        assert!(text.contains("   1  bread\n      milk\n   2  ff  (1 byte, not text)\n"), "{text}");
        assert!(text.contains("driftkv put -b b 'c 1' 'THE VALUE' --context AQID\n"), "{text}");
        assert!(text.contains("1 primary and 1 fallback: a sloppy quorum"), "{text}");
    }

    #[test]
    fn a_context_that_is_too_long_for_a_command_line_goes_through_a_file() {
        let hint = resolve_hint(&key(), &GetReply { context: vec![1; PASTED_MAX].into(), ..GetReply::default() });
        let commands: Vec<&str> = hint.lines().skip(1).collect();
        let expected = [
            "  driftkv get -b b 'c 1' -o json > seen.json",
            "  driftkv put -b b 'c 1' 'THE VALUE' --context-file seen.json",
        ];
        assert_eq!(commands, expected);
    }

    #[test]
    fn never_written_and_deleted_are_told_apart() {
        assert!(not_found(&key(), &reply(&[])).contains("was deleted or has expired\n  context AQID"));
        assert!(not_found(&key(), &GetReply::default()).contains("know nothing of"));
    }

    #[test]
    fn json_keeps_bytes_that_are_not_text() {
        let json = get_json(&key(), &reply(&[b"a", b"\xff"]));
        assert_eq!(json.pointer("/siblings/0/value"), Some(&json!("a")));
        assert_eq!(json.pointer("/siblings/1/valueBase64"), Some(&json!("/w==")));
        assert_eq!(json.pointer("/context"), Some(&json!("AQID")));
        let absent = get_json(&key(), &GetReply::default());
        assert_eq!(absent.pointer("/context"), Some(&json!("empty")), "a script can hand it to the next put");
    }

    #[test]
    fn a_put_beside_unseen_siblings_says_what_to_do() {
        let remarks =
            put_remarks(Paint::off(), &key(), &PutReply { siblings: 3, was_applied: true, ..PutReply::default() });
        for part in ["3 siblings now", "driftkv get -b b 'c 1'\n", "not applied twice"] {
            assert!(remarks.contains(part), "{remarks}");
        }
        let strict = Achieved { primaries: 2, fallbacks: 0, strict: true, ..Default::default() };
        assert_eq!(achieved(strict, "answered by"), "answered by 2 primaries");
    }
}
