//! What a connection has chosen and may do, and where each of its commands goes.
//!
//! Invariants: before a caller of a secured node has shown a token, only `AUTH`, `HELLO`, `RESET` and `QUIT` are
//! answered, and requests must be small. A command that its database does not allow has no effect, and is counted.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use driftkv_core::redis::{Allowance, Call, Combine, Command, Database, Frame, Script, Step, integer, memory_usage};

use super::block::{Block, Watch};
use super::parser::Limits;
use super::pubsub::Subscriber;
use super::server_commands::ServerCommand;
use super::store::{CALL, Store};
use super::writer::Protocol;
use super::{RedisApi, lua, pops};
use crate::connections::ConnectInfo;
use crate::security::{AuthContext, PortKind};

/// The size of a request before `AUTH`, and the words of one afterwards.
const STRANGER_LIMITS: Limits = Limits { words: 10, bytes: 16 << 10 };
const WORDS_MAX: usize = 1 << 17;

/// The state of one connection.
pub(super) struct Session {
    pub(super) api: Arc<RedisApi>,
    info: ConnectInfo,
    /// `None` until the caller of a secured node is let in.
    pub(super) pass: Option<AuthContext>,
    pub(super) id: u64,
    pub(super) name: Option<Bytes>,
    pub(super) protocol: Protocol,
    /// It may be one that is not declared.
    pub(super) database: u32,
    pub(super) block: Option<Block>,
    pub(super) watch: Watch,
    pub(super) subscriber: Subscriber,
    /// What follows the reply to the last command. One that subscribes has a reply for each of its names.
    pub(super) further_replies: Vec<Frame>,
    pub(super) has_quit: bool,
    /// Whether the open block has refused a change of the connection. The client may believe in that change, so the
    /// connection ends with the block, and the client sets up a new one as it believes.
    ends_with_block: bool,
}

impl Session {
    pub(super) fn new(api: Arc<RedisApi>, info: ConnectInfo) -> Session {
        let (id, pass) = (api.last_client_id.fetch_add(1, Ordering::Relaxed) + 1, api.identity.security.is_none());
        let (pass, protocol, watch) = (pass.then(AuthContext::default), Protocol::Resp2, Watch::default());
        let subscriber = Subscriber::new(&api.pubsub, id, info.client.clone());
        Session {
            api,
            info,
            pass,
            id,
            name: None,
            protocol,
            database: 0,
            block: None,
            watch,
            subscriber,
            further_replies: Vec::new(),
            has_quit: false,
            ends_with_block: false,
        }
    }

    /// `RESET`. The connection is like a new one afterwards, but keeps its id.
    pub(super) fn reset(&mut self) -> Frame {
        self.subscriber.clear();
        self.pass = self.api.identity.security.is_none().then(AuthContext::default);
        (self.name, self.database, self.block, self.watch, self.ends_with_block) = Default::default();
        self.protocol = Protocol::Resp2;
        Frame::Status("RESET".into())
    }

    /// Whether the caller has yet to show the token that this node requires.
    pub(super) fn is_stranger(&self) -> bool {
        self.pass.is_none() && self.api.identity.security.as_ref().is_some_and(|it| it.is_required())
    }

    /// How large the next request may be.
    pub(super) fn limits(&self) -> Limits {
        if self.is_stranger() {
            STRANGER_LIMITS
        } else {
            Limits { words: WORDS_MAX, bytes: self.api.kv.request_bytes_max() }
        }
    }

    /// The size of the open block.
    pub(super) fn held_bytes(&self) -> usize {
        self.block.as_ref().map_or(0, Block::bytes)
    }

    pub(super) fn overlaps_keys(&self) -> bool {
        self.selected().is_ok_and(|database| self.api.allows(database, Allowance::ManyKeys))
    }

    /// The command as steps that can join a batch. Errors: its words, if it needs [`Session::answer`].
    pub(super) fn plan(&mut self, words: Vec<Bytes>) -> Result<Call, Vec<Bytes>> {
        // A pop must get here even as the first command of a caller without a token, because only a plan can wait.
        let is_pop = || words.first().and_then(|name| Command::find(name)).is_some_and(Command::is_pop);
        let is_plain = self.block.is_none() && (self.pass.is_some() || is_pop()) && !self.only_listens();
        let Some((name, rest)) = words.split_first().filter(|_| is_plain) else { return Err(words) };
        let call = if let Some(command) = Command::find(name) {
            self.admit().and_then(|()| self.call(command, words))
        } else if let Some(text) = self.api.scripts.known_text(name, rest) {
            self.admit().and_then(|()| self.script(text, rest))
        } else {
            return Err(words);
        };
        Ok(call.unwrap_or_else(Call::fixed))
    }

    /// Answers any command, after all earlier ones have ended.
    pub(super) async fn answer(&mut self, words: Vec<Bytes>) -> Frame {
        self.ends_with_block |= self.block.is_some() && is_one_of(&words, &["SELECT", "HELLO", "AUTH"]);
        let checked = self.check(&words);
        let reply = match (checked, &mut self.block) {
            (Err(error), block) => {
                block.iter_mut().for_each(Block::spoil);
                self.has_quit |= turns_replies_off(&words);
                Err(error)
            }
            (Ok(command), Some(block)) if command.is_none_or(|command| !command.ends_queueing()) => {
                block.queue(command, words, self.api.kv.request_bytes_max())
            }
            (Ok(Some(command)), _) if command.name == "EXEC" => self.execute_block(words.len() > 1).await,
            (Ok(_), _) => match self.resolve(words).await {
                Ok(call) => Ok(self.run(call).await),
                Err(error) => Err(error),
            },
        };
        self.has_quit |= self.ends_with_block && self.block.is_none();
        reply.unwrap_or_else(|error| error)
    }

    /// All that can be refused before a command runs. Returns it, unless it is one for keys.
    fn check(&mut self, words: &[Bytes]) -> Result<Option<&'static ServerCommand>, Frame> {
        let (name, rest) = words.split_first().ok_or_else(Frame::syntax_error)?;
        if let Some(command) = Command::find(name) {
            self.admit()?;
            self.check_listening(command.name)?;
            return self.call(command, words.to_vec()).map(|_| None);
        }
        let command = ServerCommand::find(name).ok_or_else(|| unknown_command(name))?;
        // A faulty `EXEC` must still end its block.
        if command.name != "EXEC" {
            command.check(rest)?;
        }
        if !matches!(command.name, "AUTH" | "HELLO" | "RESET" | "QUIT") {
            self.admit()?;
        }
        self.check_listening(command.name)?;
        self.check_pubsub(command.name, rest)?;
        command.needs.map_or(Ok(()), |allowance| self.require(allowance, command.name))?;
        if command.name.starts_with("EVAL") && key_count(rest).is_ok() {
            self.key_of_script(rest)?;
        }
        // A limit must be met here, or the other commands of a block would run without this one.
        if let ("EVAL", [text, ..]) | ("SCRIPT", [_, text]) = (command.name, rest) {
            lua::check_limits(text).map_err(Frame::error)?;
        }
        if let ("MEMORY", [_, key, ..]) = (command.name, rest) {
            self.selected().and_then(|_| self.check_key(key))?;
        }
        if command.needs == Some(Allowance::Scripts) {
            self.store()?.check_write()?;
        }
        Ok(Some(command))
    }

    /// Turns a checked command into steps. One without a key is answered here.
    pub(super) async fn resolve(&mut self, words: Vec<Bytes>) -> Result<Call, Frame> {
        let (name, rest) = words.split_first().ok_or_else(Frame::syntax_error)?;
        if let Some(command) = Command::find(name) {
            return self.call(command, words);
        }
        let command = ServerCommand::find(name).ok_or_else(|| unknown_command(name))?;
        if matches!(command.name, "EVAL" | "EVALSHA") {
            if command.name == "EVAL" || rest.first().is_some_and(|name| name.len() == 40) {
                key_count(rest)?;
            }
            let text = self.api.scripts.text(&self.api.identity, command.name, rest).await?;
            return self.script(text, rest);
        }
        if let ("MEMORY", [_, words @ ..]) = (command.name, rest) {
            return memory_usage(words.to_vec());
        }
        self.run_server_command(command.name, rest).await.map(Call::fixed)
    }

    async fn run(&self, call: Call) -> Frame {
        let mut batch = super::batch::Batch::default();
        batch.add(call);
        batch.run(self.store().ok()).await.0.pop().unwrap_or(Frame::Nil)
    }

    /// `words` begin with the name of the command.
    fn call(&self, command: &'static Command, mut words: Vec<Bytes>) -> Result<Call, Frame> {
        words.remove(0);
        let call = command.call(words)?;
        self.selected()?;
        pops::check_keys(&call, self.block.is_some())?;
        call.steps.iter().try_for_each(|(key, _)| self.check_key(key))?;
        if let Some((key, step)) = call.steps.first() {
            step.needs().map_or(Ok(()), |allowance| self.require(allowance, command.name))?;
            if command.name == "MSET" && call.steps.iter().any(|(other, _)| other != key) {
                self.require(Allowance::ManyKeys, "MSET of several keys")?;
            }
        }
        Ok(call)
    }

    /// The engine would refuse it too, but only after the other keys of its command have been written.
    pub(super) fn check_key(&self, key: &[u8]) -> Result<(), Frame> {
        let (bytes, most) = (key.len(), self.api.kv.cluster.limits.key_bytes_max as usize);
        let why = || {
            format!("a key of {bytes} bytes is beyond the limit of driftkv, which is 1 to {most} (limits.keyBytesMax)")
        };
        if (1..=most).contains(&bytes) { Ok(()) } else { Err(Frame::error(why())) }
    }

    /// `words` follow the name of `EVAL` or `EVALSHA`.
    fn script(&self, text: Bytes, words: &[Bytes]) -> Result<Call, Frame> {
        self.require(Allowance::Scripts, "a script")?;
        let count = key_count(words)?;
        let script =
            Script { text, key_count: count as u32, arguments: words.get(2 + count..).unwrap_or_default().to_vec() };
        Ok(Call { steps: vec![(self.key_of_script(words)?, Step::Script(script))], combine: Combine::First })
    }

    /// A script without keys runs on one that it cannot reach, so rights and budgets are the same for all.
    fn key_of_script(&self, words: &[Bytes]) -> Result<Bytes, Frame> {
        match words.get(2..2 + key_count(words)?).unwrap_or_default() {
            [] => Ok(Bytes::from_static(b"\0")),
            [key, others @ ..] if others.iter().all(|other| other == key) => self.check_key(key).map(|()| key.clone()),
            _ => Err(Frame::error("a script of several keys is beyond the limit of driftkv, which is one key")),
        }
    }

    /// Refuses `what` unless the selected database allows it.
    pub(super) fn require(&self, allowance: Allowance, what: &str) -> Result<(), Frame> {
        self.require_of(self.selected()?, allowance, what)
    }

    /// Libraries swallow such errors, so they also show in the log, the metrics and the status.
    pub(super) fn require_of(&self, database: &Database, allowance: Allowance, what: &str) -> Result<(), Frame> {
        if self.api.allows(database, allowance) {
            return Ok(());
        }
        let number = database.number;
        let why = format!(
            "{what} needs the allowance {allowance}; add it to `allow` of database {number} in spec.redis.databases"
        );
        self.api.kv.handle.metrics().redis().refused(number, allowance);
        Err(Frame::error(why))
    }

    pub(super) fn selected(&self) -> Result<&Database, Frame> {
        self.api.databases.get(self.database).ok_or_else(|| self.no_database())
    }

    pub(super) fn no_database(&self) -> Frame {
        let numbers: Vec<String> = self.api.databases.iter().map(|database| database.number.to_string()).collect();
        Frame::error(format_args!("DB index is out of range; spec.redis.databases declares {}", numbers.join(", ")))
    }

    pub(super) fn store(&self) -> Result<Store<'_>, Frame> {
        self.store_of(self.selected()?)
    }

    pub(super) fn store_of<'a>(&'a self, database: &'a Database) -> Result<Store<'a>, Frame> {
        let pass = self.pass.as_ref().ok_or_else(|| no_auth("no token was shown"))?;
        Ok(Store {
            api: &self.api,
            database,
            pass,
            client: &self.info.client,
            has_timed_out: false.into(),
            reply_bytes: 0.into(),
            messages: Default::default(),
        })
    }

    /// Judges the caller by the rules of this moment. One without a token gets in if the cluster does not require any.
    pub(super) fn admit(&mut self) -> Result<(), Frame> {
        match &mut self.pass {
            Some(pass) => pass.renew(CALL).map_err(|refusal| no_auth(&refusal.message)),
            None => self.identify(None, None, no_auth),
        }
    }

    /// `AUTH`. The connection keeps its user if this fails.
    pub(super) fn authenticate(&mut self, name: Option<&Bytes>, token: &Bytes) -> Result<(), Frame> {
        let named = name.filter(|name| *name != "default");
        let wrong = |why: &str| Frame::Error(format!("WRONGPASS {why}").into());
        match (&self.api.identity.security, name, named) {
            (Some(_), ..) => self.identify(named, Some(token), wrong),
            // Some clients go on without their password if the error has these words of Redis.
            (None, None, _) => Err(Frame::error(
                "AUTH called without any password configured for the default user: this cluster is not secured, so leave it out",
            )),
            (None, _, Some(_)) => Err(wrong("this cluster is not secured, so it has no users; leave the name out")),
            (None, _, None) => Ok(()),
        }
    }

    /// `refuse` makes the error for wrong credentials. Lack of room has another, because clients may try again then.
    fn identify(
        &mut self,
        name: Option<&Bytes>,
        token: Option<&Bytes>,
        refuse: fn(&str) -> Frame,
    ) -> Result<(), Frame> {
        let Some(security) = &self.api.identity.security else { return Ok(()) };
        let (remote, token) = (Arc::clone(&self.info.remote), token.map(|token| token.trim_ascii()));
        let pass = AuthContext::new(security, remote, PortKind::Client, CALL, token).map_err(|refusal| {
            match (token, self.info.remote.has_tls) {
                (None, true) => refuse("send the file `token` of a user's credentials as the password"),
                _ => refuse(&refusal.message),
            }
        })?;
        if name.is_some_and(|name| name != pass.user().as_bytes()) {
            return Err(refuse("the token is that of another user; give its own name, or none"));
        }
        if let Err(why) = self.info.seat(&pass) {
            // Otherwise a later command could find room, and run without the `SELECT` or `MULTI` that was refused.
            self.has_quit = true;
            return Err(Frame::error(format_args!("max number of clients reached: {why}")));
        }
        self.pass = Some(pass);
        Ok(())
    }
}

pub(super) fn is_one_of(words: &[Bytes], names: &[&str]) -> bool {
    words.first().is_some_and(|word| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes())))
}

/// Such a client does not wait for the refusal, and would take each later reply for that of another command.
fn turns_replies_off(words: &[Bytes]) -> bool {
    let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    matches!(words, [name, what, mode] if is(name, "CLIENT") && is(what, "REPLY") && (is(mode, "OFF") || is(mode, "SKIP")))
}

fn no_auth(why: &str) -> Frame {
    Frame::Error(format!("NOAUTH Authentication required: {why}").into())
}

/// The beginning of a word, for an error.
pub(super) fn quoted(word: &[u8]) -> String {
    format!("'{}'", String::from_utf8_lossy(word.get(..64).unwrap_or(word)))
}

fn unknown_command(name: &[u8]) -> Frame {
    Frame::error(format_args!(
        "unknown command {}: driftkv has strings, counters, hashes, sets, lists and sorted sets",
        quoted(name)
    ))
}

/// How many keys a script declares. `words` follow the name of its command.
fn key_count(words: &[Bytes]) -> Result<usize, Frame> {
    let count = words.get(1).and_then(|word| integer(word));
    let count = count.ok_or_else(|| Frame::error("value is not an integer or out of range"))?;
    let count = usize::try_from(count).map_err(|_| Frame::error("Number of keys can't be negative"))?;
    if count + 2 <= words.len() {
        Ok(count)
    } else {
        Err(Frame::error("Number of keys can't be greater than number of args"))
    }
}
