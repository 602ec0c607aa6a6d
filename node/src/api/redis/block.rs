//! `MULTI`, `EXEC` and `WATCH`. A block becomes one transaction for each of its keys.
//!
//! Invariant: a block runs no command if one of them was refused, or the `WATCH` before it. Redis refuses no `WATCH`,
//! so applications do not look at its reply.

use std::time::Instant;

use bytes::Bytes;
use driftkv_core::config::Mode;
use driftkv_core::redis::{Allowance, Call, Combine, Frame};

use super::batch::Batch;
use super::pubsub::runs_after_writes;
use super::server_commands::ServerCommand;
use super::session::Session;

/// The commands since `MULTI`.
#[derive(Debug, Default)]
pub(super) struct Block {
    commands: Vec<Vec<Bytes>>,
    bytes: usize,
    is_spoilt: bool,
}

/// What `WATCH` has left for the next block.
#[derive(Debug, Default)]
pub(super) struct Watch {
    key: Option<Watched>,
    /// The first `WATCH` that has failed, as its first key and its error.
    refusal: Option<(Option<Bytes>, Frame)>,
}

/// The one key that `WATCH` has named, and the version that it had.
#[derive(Debug)]
struct Watched {
    database: u32,
    key: Bytes,
    version: u128,
    /// Since when it is watched, if it was missing then.
    missing_since: Option<Instant>,
}

impl Block {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn spoil(&mut self) {
        *self = Block { is_spoilt: true, ..Block::default() };
    }

    /// Keeps a checked command. `command` is `None` for one that works on keys.
    pub(super) fn queue(
        &mut self,
        command: Option<&ServerCommand>,
        words: Vec<Bytes>,
        bytes_max: usize,
    ) -> Result<Frame, Frame> {
        self.bytes += words.iter().map(|word| size_of_val(word) + word.len()).sum::<usize>();
        let why = match command.filter(|command| !command.is_allowed_in_block()) {
            Some(command) => format!(
                "Command '{}' not allowed inside a transaction, which is a limit of driftkv",
                command.name.to_lowercase()
            ),
            None if self.bytes > bytes_max => {
                format!("the transaction is beyond the limit of driftkv, which is {bytes_max} bytes")
            }
            None => {
                self.commands.extend((!self.is_spoilt).then_some(words));
                return Ok(Frame::Status("QUEUED".into()));
            }
        };
        self.spoil();
        Err(Frame::error(why))
    }
}

impl Session {
    /// Whether a `WATCH` or a `MULTI` waits for its `EXEC`. A refused `WATCH` does too, because a new connection
    /// would run its block unguarded.
    pub(super) fn is_in_transaction(&self) -> bool {
        self.block.is_some() || self.watch.key.is_some() || self.watch.refusal.is_some()
    }

    pub(super) fn begin_block(&mut self) -> Result<Frame, Frame> {
        self.block = Some(Block::default());
        Ok(Frame::OK)
    }

    pub(super) fn discard_block(&mut self) -> Result<Frame, Frame> {
        self.block.take().ok_or_else(|| Frame::error("DISCARD without MULTI"))?;
        self.watch = Watch::default();
        Ok(Frame::OK)
    }

    /// `EXEC`. The commands without a key run first, and a block that fails takes back the one change that they make
    /// to a connection. Those of pub/sub run last, and only if the block has not failed.
    pub(super) async fn execute_block(&mut self, has_arguments: bool) -> Result<Frame, Frame> {
        if has_arguments {
            (self.block, self.watch) = Default::default();
            return Err(abort("of: wrong number of arguments for 'exec' command"));
        }
        let name = self.name.clone();
        let reply = self.run_block().await;
        if !matches!(reply, Ok(Frame::Array(_))) {
            self.name = name;
        }
        reply
    }

    async fn run_block(&mut self) -> Result<Frame, Frame> {
        let block = self.block.take().ok_or_else(|| Frame::error("EXEC without MULTI"))?;
        let (watch, mut calls, mut bytes) = (std::mem::take(&mut self.watch), Vec::new(), 0);
        if block.is_spoilt {
            return Err(abort("of previous errors"));
        }
        if let Some((_, Frame::Error(error))) = watch.refusal {
            return Err(abort(&format!("its WATCH has failed: {}", reason(&error))));
        }
        let mut waiting = Vec::new();
        for words in block.commands {
            if runs_after_writes(&words) {
                waiting.push((calls.len(), words));
                calls.push(Call::fixed(Frame::Nil));
                continue;
            }
            let call = self.resolve(words).await.unwrap_or_else(Call::fixed);
            bytes += call.steps.iter().map(|(_, step)| step.size()).sum::<usize>();
            bytes += if let Combine::Fixed(reply) = &call.combine { reply.size() } else { 0 };
            if bytes > 4 * self.api.kv.request_bytes_max() {
                return Err(abort("its scripts and replies are beyond the limit of driftkv"));
            }
            calls.push(call);
        }
        let mut batch = Batch::of_block(calls);
        if let Some(Watched { database, key, version, missing_since }) = watch.key {
            // A key that has come and gone may have been reaped by now, and would look untouched.
            if missing_since.is_some_and(|since| since.elapsed() >= self.api.reap_after) {
                return Ok(Frame::NilArray);
            }
            batch.watch(key, version);
            if database != self.database || batch.key_count() > 1 {
                return Err(abort("it has another key than the watched one, which is beyond the limit of driftkv"));
            }
        }
        for (is_needed, allowance, what) in [
            (batch.key_count() > 1, Allowance::ManyKeys, "a transaction of several keys"),
            (batch.replaces_what_it_reads(), Allowance::Conditions, "a transaction that reads a key and then sets it"),
        ] {
            if is_needed && let Err(Frame::Error(why)) = self.require(allowance, what) {
                return Err(abort(&reason(&why)));
            }
        }
        Ok(match batch.run_block(self.store().ok()).await {
            Frame::Array(replies) if !waiting.is_empty() => self.finish_block(replies, waiting).await,
            reply => reply,
        })
    }

    pub(super) async fn watch(&mut self, keys: &[Bytes]) -> Result<Frame, Frame> {
        let outcome = self.watch_key(keys).await;
        if let Err(error) = &outcome {
            self.watch.refusal.get_or_insert_with(|| (keys.first().cloned(), error.clone()));
        }
        outcome
    }

    async fn watch_key(&mut self, keys: &[Bytes]) -> Result<Frame, Frame> {
        if self.api.kv.cluster.mode == Mode::Leaderless {
            return Err(Frame::error("WATCH needs a cluster with a leader (spec.mode: Leader), and this one has none"));
        }
        for key in keys {
            self.check_key(key)?;
            let is_same = |watched: &Watched| (watched.database, &watched.key) == (self.database, key);
            if keys.first() != Some(key) || !self.watch.key.as_ref().is_none_or(is_same) {
                return Err(Frame::error("WATCH of several keys is beyond the limit of driftkv, which is one key"));
            }
        }
        if let Some(key) = keys.first().filter(|_| self.watch.key.is_none()) {
            let (began, read) = (Instant::now(), self.store()?.read(key).await?);
            let (version, missing_since) = (read.version, read.value.is_none().then_some(began));
            self.watch.key = Some(Watched { database: self.database, key: key.clone(), version, missing_since });
            // A client that has seen a refusal begins anew without `UNWATCH`.
            self.watch.refusal.take_if(|(refused, _)| refused.as_ref() == Some(key));
        }
        Ok(Frame::OK)
    }
}

/// An error without the word `ERR`.
fn reason(error: &[u8]) -> String {
    String::from_utf8_lossy(error.strip_prefix(b"ERR ").unwrap_or(error)).into_owned()
}

fn abort(why: &str) -> Frame {
    Frame::Error(format!("EXECABORT Transaction discarded because {why}").into())
}
