//! The steps that one request takes on one key. A command, a `MULTI` block and a script are all transactions.
//! One that writes travels in a put, so forwards need nothing new.
//!
//! `1 (u8) | grows (u8) | is ordered (u8) | is watched (u8) | version (u128, if watched) | count (u32) | steps`
//!
//! As in Redis, a step that fails does not undo the others. Invariant: a transaction that meets one of our own limits
//! writes nothing.

use bytes::{BufMut, Bytes, BytesMut};

use super::apply::apply;
use super::commands::MEMORY_USAGE;
use super::draft::{Draft, state_bytes};
use super::generation::dot_hash;
use super::horizon::{is_evicted, without_evicted};
use super::{
    Allowance, Command, Frame, Interpreter, Interrupt, Invocation, Outcome, Plain, Script, Snapshot, Type, Value, View,
    put_bytes,
};

use crate::base::codec::{Malformed, Reader};
use crate::base::config::Limits;
use crate::base::feature::Feature;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Dot, State};
use crate::data::map::Author;
use crate::data::map::whole::LEADER;

/// The most steps of one transaction.
pub const STEPS_MAX: usize = 1_024;
/// The most scripts among them.
pub const SCRIPTS_MAX: usize = 16;
/// How much larger than a key the replies of a transaction may be, and that of a script.
const REPLY_BYTES_MORE: usize = 8 << 20;
const SCRIPT_REPLY_BYTES_MORE: usize = 1 << 20;
/// How large the replies may be in any case, because a large key is larger than a value.
const REPLY_BYTES_MAX: usize = 32 << 20;
const VERSION: u8 = 1;
/// In the place of the flag `grows`, this marks a read of a large key. No release without those gets one.
const ONLY_READS: u8 = 2;

/// The steps for one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// In their order.
    pub steps: Vec<Step>,
    /// The version that the key must still have ([`Snapshot::version`]).
    pub watched: Option<u128>,
}

/// A [`Transaction`] as a put carries it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedTransaction(pub(crate) Bytes);

/// One step, which has one reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A command, with the words that follow its key.
    Command(&'static Command, Vec<Bytes>),
    /// A script.
    Script(Script),
    /// Gives the key a whole value from an export or from another key, and replies whether it did.
    Restore {
        /// `None` deletes it.
        value: Option<Value>,
        /// Otherwise a key that exists stays as it is.
        overwrites: bool,
    },
    /// Adds a further part of a value from an export, if the key has so many members. It replies whether it did.
    Extend(Value, u32),
}

/// Where a transaction runs.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) key: &'a Bytes,
    pub(crate) user: &'a Bytes,
    pub(crate) limits: Limits,
    /// That of its bucket.
    pub(crate) horizon: u64,
    /// Whether the key has the limits of a large one.
    pub(crate) may_be_large: bool,
    pub(crate) interpreter: Option<Interpreter>,
    /// Says who holds the key without having a feature; `None` if all have it.
    pub(crate) holder_without: &'a dyn Fn(Feature) -> Option<String>,
}

/// A transaction that has run.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) replies: Vec<Frame>,
    /// `None` if it has changed nothing.
    pub(crate) state: Option<State>,
    /// Whether the key is new, or has more bytes or more names.
    pub(crate) has_grown: bool,
    /// Whether it has written a field or a count.
    pub(crate) adds_items: bool,
    /// Whether it has run a pop on a key that exists.
    pub(crate) has_popped: bool,
    /// Whether it has deleted all that the key had.
    pub(crate) has_cleared: bool,
    /// Whether the key is a collection, and whether it has passed the limits of a key that cannot be large.
    pub(crate) is_collection: bool,
    pub(crate) must_be_large: bool,
}

impl Step {
    /// Whether it can change its key.
    pub fn is_write(&self) -> bool {
        !matches!(self, Step::Command(command, _) if !command.is_write())
    }

    /// What its database must allow.
    pub fn needs(&self) -> Option<Allowance> {
        match self {
            Step::Command(command, words) => command.needs_for(words),
            Step::Script(_) => Some(Allowance::Scripts),
            Step::Restore { .. } | Step::Extend(..) => None,
        }
    }

    /// Whether it is a write with a small reply. Adjacent ones of a pipeline can share a transaction.
    pub fn is_brief(&self) -> bool {
        matches!(self, Step::Command(command, words) if !command.returns_value(words))
    }

    /// Whether it must run at the first owner of its key, because its reply depends on what it finds.
    pub fn is_ordered(&self) -> bool {
        match self {
            Step::Command(command, words) => command.is_ordered(words),
            Step::Script(_) | Step::Extend(..) => true,
            Step::Restore { overwrites, .. } => !overwrites,
        }
    }

    /// About how many bytes it has.
    pub fn size(&self) -> usize {
        let sum = |words: &[Bytes]| words.iter().map(|word| size_of_val(word) + word.len()).sum::<usize>();
        size_of::<Step>()
            + match self {
                Step::Command(_, words) => sum(words),
                Step::Script(script) => script.text.len() + sum(&script.arguments),
                Step::Restore { value, .. } => value.as_ref().map_or(0, Value::size),
                Step::Extend(value, _) => value.size(),
            }
    }

    fn may_grow(&self) -> bool {
        match self {
            Step::Command(command, _) => command.may_grow(),
            Step::Script(_) | Step::Extend(..) => true,
            Step::Restore { value, .. } => value.is_some(),
        }
    }

    /// `follows_script`: whether a script of its transaction has run before it.
    fn run(&self, draft: &mut Draft, context: Context, follows_script: bool) -> Frame {
        match self {
            Step::Command(command, words) => command.run(draft, words),
            Step::Script(script) => {
                let key = Some(context.key).filter(|_| script.key_count > 0);
                let Some(interpret) = context.interpreter else { return draft.exceed("this node runs no scripts") };
                let invocation = Invocation { key: context.key, user: context.user, is_first: !follows_script };
                match interpret(script, invocation, &mut |words| call_from_script(draft, context, key, words)) {
                    Ok(reply) if reply.size() <= context.limits.value_bytes_max as usize + SCRIPT_REPLY_BYTES_MORE => {
                        reply
                    }
                    Ok(_) => {
                        draft.exceed("the reply of the script is beyond the limit of driftkv, which is a key and 1 MiB")
                    }
                    Err(interrupt) => {
                        draft.interrupt.get_or_insert(interrupt);
                        Frame::Nil
                    }
                }
            }
            Step::Restore { overwrites: false, .. } if draft.value.is_some() => false.into(),
            Step::Restore { value: None, .. } => {
                draft.clear();
                true.into()
            }
            Step::Restore { value: Some(value), .. } => {
                // Merges can exceed the limits, so what they have made must be allowed to return.
                draft.limits = context.limits.for_imports();
                let fields = value.fields.iter().map(|(name, field)| (name.clone(), field.clone())).collect();
                let restored = draft.replace(value.kind, fields, value.expires_ms);
                draft.limits = context.limits;
                restored.map_or_else(|error| error, |()| true.into())
            }
            Step::Extend(Value { kind, fields, .. }, offset) => {
                if draft.value.as_ref().is_none_or(|had| had.kind != *kind || had.fields.len() != *offset as usize) {
                    return false.into();
                }
                draft.limits = context.limits.for_imports();
                let added =
                    draft.put(*kind, fields.iter().map(|(name, field)| (name.clone(), field.clone())).collect());
                draft.limits = context.limits;
                added.map_or_else(|error| error, |_| true.into())
            }
        }
    }

    fn write(&self, out: &mut BytesMut) {
        let mut put_words = |kind: u8, first: &[u8], number: u32, words: &[Bytes]| {
            out.put_u8(kind);
            put_bytes(out, first);
            out.put_u32(number);
            out.put_u32(words.len() as u32);
            words.iter().for_each(|word| put_bytes(out, word));
        };
        match self {
            Step::Command(command, words) => put_words(0, command.name.as_bytes(), 0, words),
            Step::Script(Script { text, key_count, arguments }) => put_words(1, text, *key_count, arguments),
            Step::Restore { value, overwrites } => {
                out.put_slice(&[2, u8::from(*overwrites)]);
                Value::write(value.as_ref(), out);
            }
            Step::Extend(value, offset) => {
                out.put_u8(3);
                Value::write(Some(value), out);
                out.put_u32(*offset);
            }
        }
    }

    fn read(r: &mut Reader) -> Result<Step, Malformed> {
        let kind = r.u8()?;
        if kind == 2 {
            return Ok(Step::Restore { overwrites: r.flag()?, value: Value::read(r)? });
        } else if kind == 3 {
            return Ok(Step::Extend(Value::read(r)?.ok_or(Malformed("a part without members"))?, r.u32()?));
        }
        let (first, key_count) = (r.bytes()?, r.u32()?);
        let words = (0..r.count(4)?).map(|_| r.bytes()).collect::<Result<_, _>>()?;
        match (kind, Command::find(&first).or((first == MEMORY_USAGE.name).then_some(&MEMORY_USAGE))) {
            (0, Some(command)) => Ok(Step::Command(command, words)),
            (1, _) => Ok(Step::Script(Script { text: first, key_count, arguments: words })),
            _ => Err(Malformed("unknown step")),
        }
    }
}

/// A script can decide anything, so it needs no allowance for the commands that it calls.
fn call_from_script(draft: &mut Draft, context: Context, key: Option<&Bytes>, mut words: Vec<Bytes>) -> Frame {
    let name = if words.is_empty() { Bytes::new() } else { words.remove(0) };
    let call = match (Command::find(&name), &name.to_ascii_uppercase()[..], words.is_empty()) {
        (Some(command), ..) => match command.why_unavailable(context.holder_without) {
            Some(why) => return draft.exceed(why),
            None => command.call(words),
        },
        (None, b"PING", true) => return Frame::Status("PONG".into()),
        (None, b"PING", false) if words.len() == 1 => return Frame::Bulk(words.remove(0)),
        (None, b"PUBLISH", _) => return publish(draft, context, words),
        (None, b"TIME", true) => {
            let parts = [draft.wall_ms / 1_000, draft.wall_ms % 1_000 * 1_000];
            return Frame::Array(parts.map(|part| Frame::Bulk(part.to_string().into())).into());
        }
        _ => {
            let name = String::from_utf8_lossy(name.get(..64).unwrap_or(&name));
            return draft
                .exceed(format_args!("unknown command '{name}': a script of driftkv calls only commands for its key"));
        }
    };
    match call {
        Err(Frame::Error(why)) if String::from_utf8_lossy(&why).contains("limit of driftkv") => {
            draft.exceed(String::from_utf8_lossy(&why).trim_start_matches("ERR "))
        }
        Err(error) => error,
        Ok(call) if call.steps.iter().any(|(other, _)| Some(other) != key) => {
            draft.exceed("a script of driftkv reaches only the one key that it declares")
        }
        Ok(call) => {
            // One command can name the key thousands of times, and the script's time is checked only after it.
            let (mut replies, mut bytes) = (Vec::new(), 0);
            for (_, step) in &call.steps {
                if bytes > context.limits.value_bytes_max as usize + SCRIPT_REPLY_BYTES_MORE {
                    return draft
                        .exceed("the reply of a call is beyond the limit of driftkv, which is a key and 1 MiB");
                }
                let Step::Command(command, words) = step else { return Frame::syntax_error() };
                let reply = command.run(draft, words);
                bytes += reply.size();
                replies.push(reply);
            }
            call.combine.reply(replies)
        }
    }
}

/// Keeps a message for the listener, which sends it once the write is acknowledged. So nobody has received it yet.
fn publish(draft: &mut Draft, context: Context, words: Vec<Bytes>) -> Frame {
    if words.len() != 2 {
        return Frame::wrong_arity("PUBLISH");
    }
    if let Some(why) = (context.holder_without)(Feature::ScriptMessages) {
        return draft.exceed(format_args!("PUBLISH in a script is not available yet: {why}"));
    }
    let message = Frame::Push(words.into_iter().map(Frame::Bulk).collect());
    draft.message_bytes += message.size();
    if draft.message_bytes > context.limits.value_bytes_max as usize + SCRIPT_REPLY_BYTES_MORE {
        return draft.exceed("the messages of the script are beyond the limit of driftkv, which is a key and 1 MiB");
    }
    draft.messages.push(message);
    Frame::Integer(0)
}

impl Transaction {
    /// One with a single step.
    pub fn of(step: Step) -> Transaction {
        Transaction { steps: vec![step], watched: None }
    }

    /// Whether it can change its key. Any other one needs only a read.
    pub fn is_write(&self) -> bool {
        self.steps.iter().any(Step::is_write)
    }

    /// Whether a plain `SET` follows a read. The two do what `GETSET` does.
    pub fn replaces_what_it_reads(&self) -> bool {
        let mut from_first_read = self.steps.iter().skip_while(|step| step.is_write());
        from_first_read.any(|step| step.is_write() && !step.is_ordered())
    }

    /// Whether nothing but its scripts can add bytes. Only running it then shows whether it needs space.
    pub(crate) fn grows_only_by_scripts(&self) -> bool {
        self.steps.iter().all(|step| matches!(step, Step::Script(_)) || !step.may_grow())
    }

    /// Its form in a put.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(32 + self.steps.iter().map(Step::size).sum::<usize>());
        // A read beside a write shows what that write replaces, as a condition does.
        let is_ordered = self.watched.is_some() || self.steps.iter().any(|step| step.is_ordered() || !step.is_write());
        let grows = self.steps.iter().any(Step::may_grow);
        out.put_slice(&[VERSION, grows.into(), is_ordered.into(), self.watched.is_some().into()]);
        self.watched.into_iter().for_each(|version| out.put_u128(version));
        out.put_u32(self.steps.len() as u32);
        self.steps.iter().for_each(|step| step.write(&mut out));
        out.freeze()
    }

    /// Reads an encoding. The words share the buffer.
    pub fn decode(bytes: Bytes) -> Result<Transaction, Malformed> {
        let mut r = Reader::new(bytes);
        if r.u8()? != VERSION {
            return Err(Malformed("unknown version of a transaction"));
        }
        let (grows, _is_ordered, is_watched) = (r.u8()?, r.flag()?, r.flag()?);
        let watched = is_watched.then(|| r.u128()).transpose()?;
        let steps: Vec<Step> = (0..r.count(1)?).map(|_| Step::read(&mut r)).collect::<Result<_, _>>()?;
        r.end()?;
        let transaction = Transaction { steps, watched };
        if grows > ONLY_READS || (grows == ONLY_READS && transaction.is_write()) {
            return Err(Malformed("a read that writes"));
        }
        if transaction.is_within_limits() { Ok(transaction) } else { Err(Malformed("too many steps")) }
    }

    /// Whether it has at most [`STEPS_MAX`] steps and [`SCRIPTS_MAX`] scripts.
    pub fn is_within_limits(&self) -> bool {
        let scripts = self.steps.iter().filter(|step| matches!(step, Step::Script(_)));
        self.steps.len() <= STEPS_MAX && scripts.count() <= SCRIPTS_MAX
    }

    /// Answers a transaction that only reads. Its random choices follow from `seed`.
    pub fn read(&self, key: &Bytes, snapshot: Snapshot, limits: Limits, seed: u64) -> Result<Outcome, Interrupt> {
        if self.watched.is_some_and(|version| version != snapshot.version) {
            return Ok(Outcome::Aborted);
        }
        let mut draft = Draft::new(snapshot.value, snapshot.wall_ms, limits, false);
        draft.seed = seed;
        self.run(
            &mut draft,
            Context {
                key,
                user: &Bytes::new(),
                limits,
                horizon: 0,
                may_be_large: false,
                interpreter: None,
                holder_without: &|_| None,
            },
        )
        .map(Outcome::Ran)
    }

    /// Runs it on `before`. The expiry of its `author` is the default of the database.
    pub(crate) fn write(&self, before: &State, author: Author, context: Context) -> Result<Ran, Interrupt> {
        let shown = without_evicted(before, context.horizon);
        let plain = Plain::of(&shown).and_then(|plain| plain.view(author.wall_ms));
        let mut view = plain.unwrap_or_else(|| View::of(&shown, author.wall_ms));
        if !planted(Bug::BirthIgnoresHorizon) {
            view.time = view.time.max(context.horizon);
        }
        let (draft, ran) = self.draft(view.value.as_ref(), (before.top(author.actor), 0), author, context)?;
        // `WATCH` must notice a key that has come and gone.
        let is_noticed = draft.has_written && author.actor == LEADER;
        let is_joint = draft.has_rivals && (context.holder_without)(Feature::JointExpiry).is_none();
        let state = apply(before, &view, &draft, author, is_joint).or_else(|| is_noticed.then(|| before.clone()));
        // The delete of an evicted key needs no tombstone, and the sweep that would drop that may have passed.
        let was_evicted = is_evicted(before, context.horizon) && !planted(Bug::EvictedKeyGetsTombstone);
        Ok(Ran { state: state.filter(|after| !(was_evicted && is_evicted(after, context.horizon))), ..ran })
    }

    /// Runs its steps on `value`. `top` is the counter of the author's last dot, and `size` that of a large state in
    /// which all shows, or else 0. The result has no state yet.
    pub(super) fn draft(
        &self,
        value: Option<&Value>,
        (top, size): (u64, usize),
        author: Author,
        context: Context,
    ) -> Result<(Draft, Ran), Interrupt> {
        let mut draft = Draft::new(value.cloned(), author.wall_ms, context.limits, author.actor != LEADER);
        (draft.default_expires_ms, draft.may_be_large) = (author.expires_ms, context.may_be_large);
        let usual = value.filter(|_| context.may_be_large).map(|it| state_bytes((it.fields.len(), it.size())));
        draft.extra_bytes = usual.map_or(0, |usual| size.saturating_sub(usual));
        draft.tag = dot_hash(Dot { actor: author.actor, counter: top + 1 });
        draft.seed = (author.request.0 ^ (author.request.0 >> 64)) as u64;
        let mut replies = self.run(&mut draft, context)?;
        replies.append(&mut draft.messages);
        let has_more = |measure: fn(&Value) -> usize| draft.value.as_ref().map(measure) > value.map(measure);
        let (collection, limits) = (draft.value.as_ref().filter(|value| value.kind != Type::String), context.limits);
        let is_beyond =
            |it: &Value| it.fields.len() > limits.names_max as usize || it.size() > limits.value_bytes_max as usize;
        let has_grown = has_more(Value::size) || has_more(|value| value.fields.len());
        let ran = Ran {
            replies,
            state: None,
            has_grown,
            adds_items: draft.edits.adds_items(),
            has_popped: draft.has_popped,
            has_cleared: draft.edits.is_cleared,
            is_collection: collection.is_some(),
            must_be_large: has_grown && collection.is_some_and(is_beyond),
        };
        Ok((draft, ran))
    }

    fn run(&self, draft: &mut Draft, context: Context) -> Result<Vec<Frame>, Interrupt> {
        let (mut bytes, bytes_max) =
            (0, REPLY_BYTES_MAX.max(context.limits.value_bytes_max as usize + REPLY_BYTES_MORE));
        let mut follows_script = false;
        let run = |step: &Step| {
            let reply = step.run(draft, context, follows_script);
            follows_script |= matches!(step, Step::Script(_));
            bytes += reply.size();
            if bytes > bytes_max {
                draft.exceed(format_args!(
                    "the replies for one key are beyond the limit of driftkv, which is {bytes_max} bytes; read it in pages \
                     with HSCAN, SSCAN, ZSCAN or LRANGE"
                ));
            }
            draft.interrupt.take().map_or(Ok(reply), Err)
        };
        self.steps.iter().map(run).collect()
    }
}

impl EncodedTransaction {
    /// Errors: another node has sent bytes that are no transaction.
    pub fn decode(&self) -> Result<Transaction, Malformed> {
        Transaction::decode(self.0.clone())
    }

    /// Whether it adds no bytes to its key.
    pub(crate) fn only_removes(&self) -> bool {
        self.0.get(1) != Some(&1)
    }

    /// Whether it is the read of a large key.
    pub fn only_reads(&self) -> bool {
        self.0.get(1) == Some(&ONLY_READS)
    }

    /// The same transaction as such a read, which needs no right to write and no copies.
    pub(crate) fn as_read(&self) -> EncodedTransaction {
        let mut encoded = BytesMut::from(&self.0[..]);
        encoded.iter_mut().skip(1).take(1).for_each(|grows| *grows = ONLY_READS);
        EncodedTransaction(encoded.freeze())
    }

    /// Whether it must run at the first owner of its key.
    pub(crate) fn is_ordered(&self) -> bool {
        self.0.get(2) == Some(&1)
    }

    /// The same transaction, which runs at the first owner whatever its steps are.
    pub(crate) fn ordered(self) -> EncodedTransaction {
        let mut encoded = BytesMut::from(self.0);
        encoded.iter_mut().skip(2).take(1).for_each(|is_ordered| *is_ordered = 1);
        EncodedTransaction(encoded.freeze())
    }
}
