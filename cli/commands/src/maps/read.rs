//! `counter get`, `set get` and `map get`: reads a map, and shows the part that was asked for.
//! Invariant: a pipe gets only that part. Remarks go to stderr.

use std::io::IsTerminal;

use driftkv_client::NameRange;
use driftkv_proto::v1::{Entry, MapReply};

use super::part::Part;
use super::{entry, other};
use crate::args::{GetArgs, Output};
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::key::Key;
use crate::style::{self, Paint, word};
use crate::{kv, layout, leader, show, token};

/// So many other names are read to say what a map has instead of the wanted one.
const HINT_NAMES: u32 = 100;

/// Runs the command.
pub async fn run(args: &GetArgs, part: &Part, range: &NameRange, endpoints: &Endpoints) -> Result<(), Failure> {
    let (key, output) = (Key::of(&args.key)?, args.key.output);
    let (client, options) = kv::reader(args, endpoints)?;
    let read = async |range: &NameRange| {
        let reply = client.get_map_range(&key.bucket, key.bytes.clone(), range, options.clone()).await;
        reply.map_err(|error| super::failure(&error))
    };
    let mut reply = match part {
        Part::Name(name) => read(&range.clone().start(name).end([&name[..], &[0]].concat())).await?,
        _ => read(range).await?,
    };
    let (chosen, rest): (Vec<Entry>, Vec<Entry>) = reply.entries.drain(..).partition(|entry| part.has(entry));
    reply.entries = chosen;
    match output {
        Output::Json | Output::Yaml => {
            let mut fields = driftkv_json::fields(&driftkv_json::MapRead::new(key.for_programs(), &reply));
            if matches!(part, Part::Counter) {
                fields.insert("count".to_owned(), reply.count("").into());
            }
            style::print_value(output, &fields.into())?;
        }
        Output::Text => style::print(as_text(part, &reply, std::io::stdout().is_terminal())?)?,
    }
    if !reply.next.is_empty() {
        if matches!(output, Output::Text) {
            style::note(&format!("more follow: --page-token {}", token::of_context(&reply.next)));
        }
        return Ok(());
    }
    if reply.entries.is_empty() && !range.is_whole() {
        return Err(Failure::new(Exit::NotFound, format!("not found: {} in this range", part.absent(&key))));
    }
    if reply.entries.is_empty() {
        let is_narrow = matches!(part, Part::Name(_));
        let rest = if is_narrow { read(&NameRange::new().limit(HINT_NAMES)).await?.entries } else { rest };
        let hint = other::instead_of_entries(&endpoints.connect()?, &key, &rest, "get", &options).await;
        return Err(Failure::new(Exit::NotFound, format!("not found: {}", part.absent(&key))).hint(hint));
    }
    Ok(())
}

/// The entries of `reply`, which all belong to `part`, as a terminal or a pipe gets them.
pub fn as_text(part: &Part, reply: &MapReply, is_terminal: bool) -> Result<Vec<u8>, Failure> {
    match reply.entries.as_slice() {
        [] => Ok(Vec::new()),
        _ if is_terminal => Ok(for_people(Paint::stdout(), part, reply).into_bytes()),
        entries => for_pipe(part, entries),
    }
}

fn for_pipe(part: &Part, entries: &[Entry]) -> Result<Vec<u8>, Failure> {
    let lines: String = match (part, entries) {
        (Part::Counter | Part::Name(_), [only]) => match entry::value(only) {
            Some(value) => return Ok(value.to_vec()),
            None => content(only, word) + "\n",
        },
        (Part::Counter | Part::Name(_), _) => {
            return Err(Failure::conflict("the name has a field and a counter, but a pipe takes only one of them")
                .hint("-o json prints both."));
        }
        (Part::Members, _) => entries.iter().map(|member| word(&member.name) + "\n").collect(),
        (Part::Elements, _) => entries.iter().map(|element| content(element, word) + "\n").collect(),
        (Part::Scores, _) => entries.iter().map(|it| format!("{}\t{}\n", word(&it.name), content(it, word))).collect(),
        (Part::All, _) => {
            let line = |it: &Entry| format!("{}\t{}\t{}\n", word(&it.name), entry::kind(it), content(it, word));
            entries.iter().map(line).collect()
        }
    };
    Ok(lines.into())
}

fn for_people(paint: Paint, part: &Part, reply: &MapReply) -> String {
    let shown = |bytes: &[u8]| style::value(bytes, 0);
    let name = |entry: &Entry| if entry.name.is_empty() { shown(b"") } else { word(&entry.name) };
    let expiry = |entry: &Entry| layout::time(entry.expires_at_ms);
    let out = match (part, reply.entries.as_slice()) {
        (Part::Counter | Part::Name(_), [only]) => format!("{}\n{}", content(only, shown), expires(paint, only)),
        (Part::Members, all) => {
            let rows: Vec<_> = all.iter().map(|it| vec![name(it), expiry(it)]).collect();
            style::table(paint, &["MEMBER", "EXPIRES"], &rows)
        }
        (Part::Elements, all @ [first, ..]) => {
            let rows: Vec<_> =
                all.iter().enumerate().map(|(at, it)| vec![at.to_string(), content(it, shown)]).collect();
            style::table(paint, &["INDEX", "ELEMENT"], &rows) + &expires(paint, first)
        }
        (Part::Scores, all @ [first, ..]) => {
            let rows: Vec<_> = all.iter().map(|it| vec![content(it, word), name(it)]).collect();
            style::table(paint, &["SCORE", "MEMBER"], &rows) + &expires(paint, first)
        }
        (_, all) => {
            let row = |it: &Entry| vec![name(it), entry::kind(it).to_owned(), expiry(it), content(it, shown)];
            style::table(paint, &["NAME", "KIND", "EXPIRES", "CONTENT"], &all.iter().map(row).collect::<Vec<_>>())
        }
    };
    let by = match &reply.by {
        Some(by) => leader::answered(by),
        None => show::achieved(reply.achieved.unwrap_or_default(), "answered by"),
    };
    format!("{out}{}\n", paint.dim(&by))
}

/// The line that says when an entry expires, if it does.
pub fn expires(paint: Paint, entry: &Entry) -> String {
    match entry.expires_at_ms {
        0 => String::new(),
        at_ms => paint.dim(&format!("expires {}", layout::time(at_ms))) + "\n",
    }
}

fn content(entry: &Entry, shown: impl Fn(&[u8]) -> String) -> String {
    entry::value(entry).map_or_else(|| entry::count(entry).unwrap_or(0).to_string(), |value| shown(value))
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::entry::What;
    use driftkv_proto::v1::{Achieved, Entry, MapReply};

    use super::{Paint, Part, for_people};

    #[test]
    fn a_terminal_gets_a_table_that_cannot_command_it() {
        let entries = vec![
            Entry { name: "".into(), what: Some(What::Count(-3)), expires_at_ms: 1_893_456_000_000 },
            Entry { name: "a\x1b".into(), what: Some(What::Value("x\ny".into())), expires_at_ms: 0 },
        ];
        let achieved = Some(Achieved { primaries: 2, ..Achieved::default() });
        let mut reply = MapReply { entries, achieved, ..MapReply::default() };
        let table = "\
NAME      KIND     EXPIRES               CONTENT
(empty)   counter  2030-01-01T00:00:00Z  -3
$'a\\033'  field                          x\\ny
answered by 2 primaries
";
        assert_eq!(for_people(Paint::off(), &Part::All, &reply), table);
        reply.entries.pop();
        let counter = "-3\nexpires 2030-01-01T00:00:00Z\nanswered by 2 primaries\n";
        assert_eq!(for_people(Paint::off(), &Part::Counter, &reply), counter);
    }
}
