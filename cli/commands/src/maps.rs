//! `counter`, `set` and `map`: each command is one read or one update of a map.
//! Invariant: an update whose outcome is not known prints its request id, because only a repetition with that id
//! takes effect once.
//!
//! Reading order:
//! - `read` and `update`: the two requests, and how their results look
//! - `redis`: `redis get`, which reads a Redis key with the call for maps
//! - `entry`: one field or counter as text and as JSON
//! - `other`: what to say if a key has another kind of record than the one that was asked for

pub mod entry;
pub mod other;
pub(crate) mod part;
pub(crate) mod read;
mod redis;
mod update;

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};

use bytes::Bytes;
use driftkv_client::{KvError, MapUpdate, NameRange};
use driftkv_proto::v1::ErrorCode;
use tonic::Code;

use crate::args::maps::{
    CounterCommand, Increment, MapCommand, MapsCommand, Name, Names, RangeArgs, RedisCommand, SetCommand,
};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::{style, token, value};
use part::Part;
use update::{Edit, Purpose};

/// Runs the command.
pub async fn run<C: clap::Args>(command: &MapsCommand<C>, endpoints: &Endpoints) -> Result<(), Failure> {
    use MapsCommand::{Counter, Map, Redis, Set};
    let (args, edit) = match command {
        Counter(CounterCommand::Get { read, .. }) => {
            return read::run(read, &Part::Counter, &NameRange::new(), endpoints).await;
        }
        Set(SetCommand::Get { read, range, .. }) => {
            return read::run(read, &Part::Members, &range.names()?, endpoints).await;
        }
        Map(MapCommand::Get { read, name, name_base64, range, .. }) => {
            let name = name.as_ref().map(|name| to_name(name, *name_base64)).transpose()?;
            return read::run(read, &name.map_or(Part::All, Part::Name), &range.names()?, endpoints).await;
        }
        Redis(RedisCommand::Get { read, .. }) => return redis::get(read, endpoints).await,
        Counter(CounterCommand::Add { update, increment, .. }) => (update, add(Bytes::new(), increment)),
        Map(MapCommand::Add { update, name, increment, .. }) => (update, add(name.bytes()?, increment)),
        Set(SetCommand::Add { update, members, life, .. }) => {
            let changes = members.bytes()?.into_iter().fold(MapUpdate::new(), |all, name| all.put(name, Bytes::new()));
            (update, Edit { changes, ttl: life.ttl, purpose: Purpose::Other("added") })
        }
        Map(MapCommand::Put { update, name, value, file, life, .. }) => {
            let changes = MapUpdate::new().put(name.bytes()?, value::read(value.as_deref(), file.as_deref())?);
            (update, Edit { changes, ttl: life.ttl, purpose: Purpose::Other("written") })
        }
        Set(SetCommand::Remove { update, members: names, .. }) | Map(MapCommand::Remove { update, names, .. }) => {
            let changes = names.bytes()?.into_iter().fold(MapUpdate::new(), MapUpdate::remove);
            (update, Edit { changes, ttl: None, purpose: Purpose::Other("removed") })
        }
        Counter(CounterCommand::Delete { update, .. }) => {
            let changes = MapUpdate::new().remove(Bytes::new());
            (update, Edit { changes, ttl: None, purpose: Purpose::Delete(Part::Counter) })
        }
        Set(SetCommand::Delete { update, .. }) | Map(MapCommand::Delete { update, .. }) => {
            (update, Edit { changes: MapUpdate::clear(), ttl: None, purpose: Purpose::Delete(Part::All) })
        }
    };
    update::run(args, edit, endpoints).await
}

/// The failure of a request about a map.
pub fn failure(error: &KvError) -> Failure {
    match (error.code, error.grpc) {
        // The client says that the nodes need an upgrade. The advice for a node that is starting would mislead.
        (_, Code::Unimplemented) => Failure::kv(error).hint(""),
        (ErrorCode::RequestIdReused, _) => {
            Failure::kv(error).hint("A --request-id is for repeating one update. Leave it out to make another.")
        }
        _ => Failure::kv(error),
    }
}

fn add(name: Bytes, Increment { amount, life }: &Increment) -> Edit {
    Edit { changes: MapUpdate::new().add(name.clone(), *amount), ttl: life.ttl, purpose: Purpose::Count(name) }
}

impl Name {
    fn bytes(&self) -> Result<Bytes, Failure> {
        to_name(&self.name, self.name_base64)
    }
}

impl Names {
    /// Each name once, as an update needs them.
    fn bytes(&self) -> Result<BTreeSet<Bytes>, Failure> {
        self.names.iter().map(|name| to_name(name, self.name_base64)).collect()
    }
}

impl RangeArgs {
    fn names(&self) -> Result<NameRange, Failure> {
        let range = NameRange::new()
            .start(self.bound("--from", self.from.as_ref())?)
            .end(self.bound("--to", self.to.as_ref())?)
            .prefix(self.bound("--prefix", self.prefix.as_ref())?)
            .limit(self.limit.unwrap_or(0));
        let range = if self.reverse { range.reverse() } else { range };
        let page_token = token::to_bytes(self.page_token.as_deref().unwrap_or_default())
            .map_err(|_| Failure::usage("--page-token: this is not the token that a page has printed"))?;
        Ok(range.resume(page_token))
    }

    fn bound(&self, flag: &str, word: Option<&OsString>) -> Result<Bytes, Failure> {
        let Some(word) = word else { return Ok(Bytes::new()) };
        to_name(word, self.bounds_base64).map_err(|_| {
            Failure::usage(format!("--bounds-base64: the value of {flag} is not base64"))
                .hint("Write it like `nameBase64` in the output of `-o json`.")
        })
    }
}

fn to_name(word: &OsStr, is_base64: bool) -> Result<Bytes, Failure> {
    if !is_base64 {
        return Ok(Bytes::copy_from_slice(word.as_encoded_bytes()));
    }
    token::to_bytes(&word.to_string_lossy()).map_err(|error| {
        Failure::usage(format!(
            "--name-base64: the name {} is not base64: {error}",
            style::name(word.as_encoded_bytes())
        ))
        .hint("Write it like `nameBase64` in the output of `-o json`.")
    })
}
