//! The commands that do not work on single keys: their table, and those about the connection and the server.
//!
//! A node calls itself a standalone master of Redis 7.2, because clients choose their commands by that.
//! Invariant: nothing is answered with `OK` that promises what never comes, such as `CONFIG SET` or `CLIENT TRACKING`.

use bytes::Bytes;
use driftkv_core::redis::{Allowance, COMMANDS, Command, Frame, Pattern, integer};

use super::block::Watch;
use super::session::{Session, quoted};
use super::writer::Protocol;
use crate::config::unix_ms;

pub(super) const REDIS_VERSION: &str = "7.2.0";
/// The longest name of a connection.
const NAME_BYTES_MAX: usize = 1_024;

/// One such command.
#[derive(Debug)]
pub struct ServerCommand {
    /// In capitals.
    pub name: &'static str,
    /// As for the commands of core.
    pub arity: i32,
    /// What its database must allow.
    pub needs: Option<Allowance>,
    /// Its subcommands, or how it differs from that of Redis.
    pub note: &'static str,
}

const fn command(name: &'static str, arity: i32, needs: Option<Allowance>, note: &'static str) -> ServerCommand {
    ServerCommand { name, arity, needs, note }
}

/// All of them.
pub static SERVER_COMMANDS: &[ServerCommand] = &[
    command("EVAL", -3, Some(Allowance::Scripts), "at most one key"),
    command("EVALSHA", -3, Some(Allowance::Scripts), "at most one key"),
    command("SCRIPT", -2, Some(Allowance::Scripts), "LOAD, EXISTS and FLUSH"),
    command("MULTI", 1, None, "several keys need ManyKeys"),
    command("EXEC", 1, None, ""),
    command("DISCARD", 1, None, ""),
    command("WATCH", -2, None, "one key, and only with a leader; if it fails, so does EXEC"),
    command("UNWATCH", 1, None, ""),
    command("SCAN", -2, None, "a page may have more keys than COUNT"),
    command("KEYS", 2, None, "fails beyond 100,000 keys"),
    command("DBSIZE", 1, None, "lists all keys"),
    command("RENAME", 3, Some(Allowance::ManyKeys), "writes the target, and then deletes the source"),
    command("FLUSHDB", -1, Some(Allowance::ManyKeys), "lists and deletes"),
    command("FLUSHALL", -1, Some(Allowance::ManyKeys), "all databases must allow it"),
    command("PUBLISH", 3, None, "reaches only the selected database, and no other region"),
    command("SUBSCRIBE", -2, None, "to channels of the selected database"),
    command("PSUBSCRIBE", -2, None, "to channels of the selected database"),
    command("UNSUBSCRIBE", -1, None, ""),
    command("PUNSUBSCRIBE", -1, None, ""),
    command("SPUBLISH", 3, None, "goes to all nodes, like PUBLISH"),
    command("SSUBSCRIBE", -2, None, "to shard channels of the selected database"),
    command("SUNSUBSCRIBE", -1, None, ""),
    command("PUBSUB", -2, None, "CHANNELS, NUMSUB, NUMPAT, SHARDCHANNELS and SHARDNUMSUB, for all nodes"),
    command("RESET", 1, None, ""),
    command("PING", -1, None, ""),
    command("ECHO", 2, None, ""),
    command("HELLO", -1, None, ""),
    command("AUTH", -2, None, "the password is a token"),
    command("SELECT", 2, None, "after a number that is not declared, commands for keys fail"),
    command("QUIT", -1, None, ""),
    command("TIME", 1, None, ""),
    command("INFO", -1, None, "the keys are an estimate, and the other figures are those of one node"),
    command("READONLY", 1, None, "changes nothing"),
    command("READWRITE", 1, None, "changes nothing"),
    command("CLIENT", -2, None, "ID, SETNAME, GETNAME and SETINFO"),
    command("COMMAND", -1, None, "COUNT, INFO and LIST; DOCS is empty"),
    command("CONFIG", -2, None, "GET"),
    command("MEMORY", -2, None, "USAGE, an estimate for one copy"),
    command("FUNCTION", -2, None, "FLUSH, which finds none"),
];

/// The subcommands, each with its arity.
const SUBCOMMANDS: [(&str, &str, i32); 19] = [
    ("CLIENT", "ID", 2),
    ("CLIENT", "GETNAME", 2),
    ("CLIENT", "SETNAME", 3),
    ("CLIENT", "SETINFO", 4),
    ("COMMAND", "COUNT", 2),
    ("COMMAND", "DOCS", -2),
    ("COMMAND", "INFO", -2),
    ("COMMAND", "LIST", 2),
    ("CONFIG", "GET", -3),
    ("FUNCTION", "FLUSH", -2),
    ("MEMORY", "USAGE", -3),
    ("PUBSUB", "CHANNELS", -2),
    ("PUBSUB", "NUMPAT", 2),
    ("PUBSUB", "NUMSUB", -2),
    ("PUBSUB", "SHARDCHANNELS", -2),
    ("PUBSUB", "SHARDNUMSUB", -2),
    ("SCRIPT", "LOAD", 3),
    ("SCRIPT", "EXISTS", -3),
    ("SCRIPT", "FLUSH", -2),
];

/// What `CONFIG GET` knows.
const SETTINGS: [(&str, &str); 4] =
    [("appendfsync", "always"), ("appendonly", "yes"), ("notify-keyspace-events", ""), ("save", "")];

impl ServerCommand {
    pub(super) fn find(name: &[u8]) -> Option<&'static ServerCommand> {
        SERVER_COMMANDS.iter().find(|command| command.name.as_bytes().eq_ignore_ascii_case(name))
    }

    /// Refuses too few or too many words after the name, a subcommand that is not known, and one beyond our limits.
    pub(super) fn check(&self, words: &[Bytes]) -> Result<(), Frame> {
        if let ("COMMAND", [subcommand, _, more @ ..]) = (self.name, words)
            && (subcommand.eq_ignore_ascii_case(b"LIST") || more.len() >= 256)
        {
            return Err(Frame::error("COMMAND with a filter or more than 256 names is beyond the limit of driftkv"));
        }
        let mut own = SUBCOMMANDS.iter().filter(|(name, ..)| *name == self.name).peekable();
        let arity = match words.first().filter(|_| own.peek().is_some()) {
            Some(word) => own
                .find(|(_, known, _)| word.eq_ignore_ascii_case(known.as_bytes()))
                .map(|(.., arity)| *arity)
                .ok_or_else(|| {
                    Frame::error(format_args!(
                        "unknown subcommand {}: driftkv has {} {}",
                        quoted(word),
                        self.name,
                        self.note
                    ))
                })?,
            None => self.arity,
        };
        if Command::fits(arity, words.len()) { Ok(()) } else { Err(Frame::wrong_arity(self.name)) }
    }

    /// Whether it runs at once, also inside a block.
    pub(super) fn ends_queueing(&self) -> bool {
        matches!(self.name, "EXEC" | "DISCARD" | "RESET" | "QUIT")
    }

    /// Whether a block may have it. It then runs before or after the commands for keys, so it must not depend on
    /// them, or they on it.
    pub fn is_allowed_in_block(&self) -> bool {
        !matches!(
            self.name,
            "SCAN"
                | "KEYS"
                | "DBSIZE"
                | "RENAME"
                | "FLUSHDB"
                | "FLUSHALL"
                | "HELLO"
                | "AUTH"
                | "SELECT"
                | "MULTI"
                | "WATCH"
        )
    }
}

impl Session {
    /// `words` follow the name, and their number fits its arity.
    pub(super) async fn run_server_command(&mut self, name: &str, words: &[Bytes]) -> Result<Frame, Frame> {
        match (name, words) {
            ("PING", [] | [_]) if self.only_listens() => {
                Ok(Frame::Array(vec![text("pong"), Frame::Bulk(words.first().cloned().unwrap_or_default())]))
            }
            ("PING", []) => Ok(Frame::Status("PONG".into())),
            ("PING" | "ECHO", [word]) => Ok(Frame::Bulk(word.clone())),
            ("HELLO", _) => self.hello(words),
            ("AUTH", [token]) => self.authenticate(None, token).map(|()| Frame::OK),
            ("AUTH", [name, token]) => self.authenticate(Some(name), token).map(|()| Frame::OK),
            ("SELECT", [number]) => self.select(number),
            ("QUIT", _) => {
                self.has_quit = true;
                Ok(Frame::OK)
            }
            ("RESET", _) => Ok(self.reset()),
            _ if name.ends_with("SUBSCRIBE") || matches!(name, "PUBLISH" | "SPUBLISH" | "PUBSUB") => {
                self.run_pubsub(name, words).await
            }
            ("TIME", _) => {
                let now_ms = unix_ms();
                Ok(Frame::Array(vec![text(now_ms / 1_000), text(now_ms % 1_000 * 1_000)]))
            }
            ("INFO", _) => Ok(self.info(words).await),
            ("READONLY" | "READWRITE", _) => Ok(Frame::OK),
            ("MULTI", _) => self.begin_block(),
            ("DISCARD", _) => self.discard_block(),
            ("WATCH", _) => self.watch(words).await,
            ("UNWATCH", _) => {
                self.watch = Watch::default();
                Ok(Frame::OK)
            }
            ("SCAN", [cursor, options @ ..]) => self.store()?.scan(cursor, options).await,
            ("KEYS", [pattern]) => self.store()?.keys(pattern).await,
            ("DBSIZE", _) => self.store()?.count().await,
            ("RENAME", [source, target]) => {
                self.check_key(source).and_then(|()| self.check_key(target))?;
                self.store()?.rename(source, target).await
            }
            ("FLUSHDB" | "FLUSHALL", _) => self.flush(name, words).await,
            ("COMMAND", []) => Ok(Frame::Array(descriptions().map(|(_, description)| description).collect())),
            ("CLIENT" | "COMMAND" | "CONFIG" | "FUNCTION" | "SCRIPT", [subcommand, words @ ..]) => {
                self.run_subcommand(name, &subcommand.to_ascii_uppercase(), words).await
            }
            _ => Err(Frame::wrong_arity(name)),
        }
    }

    async fn run_subcommand(&mut self, name: &str, subcommand: &[u8], words: &[Bytes]) -> Result<Frame, Frame> {
        let (scripts, identity) = (&self.api.scripts, &self.api.identity);
        match (name, subcommand, words) {
            ("CLIENT", b"ID", []) => Ok(Frame::Integer(self.id.cast_signed())),
            ("CLIENT", b"GETNAME", []) => Ok(Frame::bulk(self.name.as_ref())),
            ("CLIENT", b"SETNAME", [name]) => {
                self.name = connection_name(name)?;
                Ok(Frame::OK)
            }
            ("CLIENT", b"SETINFO", [what, value])
                if matches!(&what.to_ascii_uppercase()[..], b"LIB-NAME" | b"LIB-VER") =>
            {
                connection_name(value).map(|_| Frame::OK)
            }
            ("COMMAND", b"COUNT", []) => Ok(Frame::count(descriptions().count())),
            ("COMMAND", b"DOCS", _) => Ok(Frame::Map(Vec::new())),
            ("COMMAND", b"LIST", []) => {
                Ok(Frame::Array(descriptions().map(|(name, _)| text(name.to_lowercase())).collect()))
            }
            ("COMMAND", b"INFO", names) => {
                let all: Vec<_> = descriptions().collect();
                let find = |name: &Bytes| all.iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
                Ok(Frame::Array(match names {
                    [] => all.into_iter().map(|(_, description)| description).collect(),
                    _ => names.iter().map(|name| find(name).map_or(Frame::Nil, |(_, it)| it.clone())).collect(),
                }))
            }
            ("CONFIG", b"GET", [_, ..]) => self.settings(words).await,
            ("FUNCTION", b"FLUSH", _) => check_flush_mode(words).map(|()| Frame::OK),
            ("SCRIPT", b"LOAD", [text]) => scripts.load(text).await,
            ("SCRIPT", b"EXISTS", [_, ..]) => scripts.exist(identity, words).await,
            ("SCRIPT", b"FLUSH", _) => {
                check_flush_mode(words)?;
                scripts.forget_everywhere(identity).await;
                Ok(Frame::OK)
            }
            _ => Err(Frame::syntax_error()),
        }
    }

    /// Nothing changes unless all of it is accepted.
    fn hello(&mut self, words: &[Bytes]) -> Result<Frame, Frame> {
        let (protocol, mut options) = match words.split_first().map(|(version, rest)| (integer(version), rest)) {
            None => (self.protocol, words),
            Some((Some(2), rest)) => (Protocol::Resp2, rest),
            Some((Some(3), rest)) => (Protocol::Resp3, rest),
            Some((Some(_), _)) => return Err(Frame::Error("NOPROTO unsupported protocol version".into())),
            Some((None, _)) => return Err(Frame::error("Protocol version is not an integer or out of range")),
        };
        let (mut credentials, mut name) = (None, self.name.clone());
        while let Some((option, rest)) = options.split_first() {
            match (&option.to_ascii_uppercase()[..], rest) {
                (b"AUTH", [user, token, rest @ ..]) => (credentials, options) = (Some((user, token)), rest),
                (b"SETNAME", [new, rest @ ..]) => (name, options) = (connection_name(new)?, rest),
                _ => return Err(Frame::error("Syntax error in the options of HELLO")),
            }
        }
        match credentials {
            Some((user, token)) => self.authenticate(Some(user), token)?,
            None => self.admit()?,
        }
        (self.protocol, self.name) = (protocol, name);
        let fields = [
            ("server", text("redis")),
            ("version", text(REDIS_VERSION)),
            ("proto", Frame::Integer(protocol as i64)),
            ("id", Frame::Integer(self.id.cast_signed())),
            ("mode", text("standalone")),
            ("role", text("master")),
            ("modules", Frame::Array(Vec::new())),
        ];
        Ok(Frame::Map(fields.into_iter().flat_map(|(name, value)| [text(name), value]).collect()))
    }

    /// Some clients ignore the error. So a number that some Redis could have is chosen all the same, and their commands
    /// fail instead of reaching the keys of another database.
    fn select(&mut self, number: &[u8]) -> Result<Frame, Frame> {
        let number = integer(number).and_then(|number| u32::try_from(number).ok());
        // Valkey refuses such a number too, so its error must not get the code of a limit.
        let refusal =
            || if self.api.has_error_codes { Frame::error("DB index is out of range") } else { self.no_database() };
        self.database = number.ok_or_else(refusal)?;
        self.selected().map(|_| Frame::OK)
    }

    async fn settings(&self, patterns: &[Bytes]) -> Result<Frame, Frame> {
        let (most, policy) = super::info::memory_limit(self.cache().await.as_ref());
        let most = most.to_string();
        let patterns = patterns.iter().map(|pattern| Pattern::new(&pattern.to_ascii_lowercase()));
        let count = self.api.databases.iter().last().map_or(0, |last| last.number + 1).to_string();
        let mut all: Vec<(&str, &str, bool)> = SETTINGS
            .into_iter()
            .chain([("maxmemory", most.as_str()), ("maxmemory-policy", policy), ("databases", count.as_str())])
            .map(|(name, value)| (name, value, false))
            .collect();
        for pattern in patterns.take(256) {
            let pattern = pattern?;
            all.iter_mut().for_each(|(name, _, is_wanted)| *is_wanted |= pattern.matches(name.as_bytes()));
        }
        let wanted = all.into_iter().filter(|(.., is_wanted)| *is_wanted);
        Ok(Frame::Map(wanted.flat_map(|(name, value, _)| [text(name), text(value)]).collect()))
    }

    /// Nothing is deleted unless all databases allow it, and the user may write them.
    async fn flush(&self, name: &str, words: &[Bytes]) -> Result<Frame, Frame> {
        check_flush_mode(words)?;
        let mut stores = Vec::new();
        for database in self.api.databases.iter().filter(|it| name == "FLUSHALL" || it.number == self.database) {
            self.require_of(database, Allowance::ManyKeys, name)?;
            stores.push(self.store_of(database)?);
        }
        stores.iter().try_for_each(|store| store.check_write())?;
        for store in stores {
            store.delete_all().await.map_err(|fault| fault.with_unknown_outcome())?;
        }
        Ok(Frame::OK)
    }
}

fn text(text: impl ToString) -> Frame {
    Frame::Bulk(text.to_string().into())
}

/// Both modes finish before they answer.
fn check_flush_mode(words: &[Bytes]) -> Result<(), Frame> {
    match words {
        [] => Ok(()),
        [mode] if mode.eq_ignore_ascii_case(b"SYNC") || mode.eq_ignore_ascii_case(b"ASYNC") => Ok(()),
        _ => Err(Frame::syntax_error()),
    }
}

/// The empty name removes the last one.
fn connection_name(name: &Bytes) -> Result<Option<Bytes>, Frame> {
    if name.len() > NAME_BYTES_MAX || !name.iter().all(u8::is_ascii_graphic) {
        return Err(Frame::error(format_args!(
            "a name has at most {NAME_BYTES_MAX} letters, digits and signs, without spaces"
        )));
    }
    Ok((!name.is_empty()).then(|| name.clone()))
}

/// Each command's name, with what `COMMAND` says of it.
fn descriptions() -> impl Iterator<Item = (&'static str, Frame)> {
    let describe = |name: &'static str, arity: i32, flag: Option<&'static str>, (last, step): (i64, i64)| {
        let flags = Frame::Set(flag.map(|flag| Frame::Status(flag.into())).into_iter().collect());
        let head = [text(name.to_lowercase()), Frame::Integer(arity.into()), flags];
        let keys = [i64::from(step > 0), last, step].map(Frame::Integer);
        (name, Frame::Array(head.into_iter().chain(keys).chain(vec![Frame::Array(Vec::new()); 4]).collect()))
    };
    let flag = |is_write| Some(if is_write { "write" } else { "readonly" });
    let for_keys = COMMANDS.iter().map(move |it| describe(it.name, it.arity, flag(it.is_write()), it.key_range()));
    for_keys.chain(SERVER_COMMANDS.iter().map(move |it| describe(it.name, it.arity, None, (0, 0))))
}
