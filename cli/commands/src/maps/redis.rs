//! `redis get`: shows a key of the Redis API like the part of a map that resembles its type.

use std::io::IsTerminal;

use bytes::Bytes;
use driftkv_admin::RecordKind;
use driftkv_proto::v1::RedisType;

use super::part::Part;
use super::read;
use crate::args::{GetArgs, Output};
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::key::Key;
use crate::{kv, style};

/// Runs the command.
pub async fn get(args: &GetArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let key = Key::of(&args.key)?;
    let (client, options) = kv::reader(args, endpoints)?;
    let reply = client.get_redis(&key.bucket, key.bytes.clone(), options).await;
    let reply = reply.map_err(|error| super::failure(&error))?;
    let part = match reply.redis_type() {
        RedisType::String => Part::Name(Bytes::new()),
        RedisType::Set => Part::Members,
        RedisType::List => Part::Elements,
        RedisType::SortedSet => Part::Scores,
        RedisType::Hash | RedisType::Unspecified => Part::All,
    };
    match args.key.output {
        Output::Text => style::print(read::as_text(&part, &reply, std::io::stdout().is_terminal())?)?,
        output => {
            style::print_value(output, &serde_json::json!(driftkv_json::RedisRead::new(key.for_programs(), &reply)))?;
        }
    }
    if reply.entries.is_empty() {
        return Err(Failure::new(Exit::NotFound, format!("not found: {}", key.record_name(RecordKind::Redis)))
            .hint("--bucket must name the bucket that spec.redis.databases gives its database."));
    }
    Ok(())
}
