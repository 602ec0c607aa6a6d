//! Turns the notes of the clients into the history of registers with compare-and-set.
//! An `INCR` that replied n swaps n - 1 for n. One without a reply can only have made a number that
//! no other `INCR` returned. The earliest of them gets the smallest such number, and so on. That
//! choice allows an order if any choice does, because these operations have no end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use driftkv_judge::judges::account::{CheckedHistory, Key, NEVER, NIL, Names, OpKind, Operation, Seen};

use super::clients::{Effect, Note};

pub fn of(notes: &[Note]) -> CheckedHistory {
    let mut notes: Vec<&Note> = notes.iter().collect();
    notes.sort_by_key(|note| note.start);
    let count = |note: &&Note| if let Effect::Increment(count) = note.effect { count } else { None };
    let returned: BTreeSet<i64> = notes.iter().filter_map(count).collect();
    let mut unreturned = (1..).filter(|count| !returned.contains(count));
    let (mut names, mut keys) = (Names::default(), BTreeMap::<&str, Vec<Operation>>::new());
    let mut value = |text: &Option<String>| text.as_ref().map_or(NIL, |text| names.value(text));
    let nanos = |time: Duration| time.as_nanos() as i64;
    for (source, note) in (0..).zip(notes) {
        let did = match &note.effect {
            Effect::Read(seen) => OpKind::Read(Seen::One(value(seen))),
            Effect::Swap { from, to } => OpKind::Swap { from: value(from), to: value(to) },
            Effect::NotCreated => OpKind::Differs(NIL),
            // The key may have been created and deleted since the `WATCH`, so an abort proves nothing.
            Effect::Aborted => continue,
            Effect::Increment(count) => {
                let count = count.or_else(|| unreturned.next()).unwrap();
                let before = (count != 1).then(|| (count - 1).to_string());
                OpKind::Swap { from: value(&before), to: value(&Some(count.to_string())) }
            }
        };
        let (start, end) = (nanos(note.start), note.end.map_or(NEVER, nanos));
        keys.entry(note.key).or_default().push(Operation { process: note.client, source, start, end, did });
    }
    let key = |(name, operations): (&str, _)| Key { name: name.to_owned(), operations, ..Key::default() };
    CheckedHistory { keys: keys.into_iter().map(key).collect(), names }
}
