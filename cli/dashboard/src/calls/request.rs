//! One request of a client through a chosen node, and the command line that does the same.
//! Invariant: there is exactly one attempt, so the answer shows what this node can do now.

use std::time::Instant;

use bytes::Bytes;
use driftkv_client::{Client, GetOptions, KvError, MapUpdate, PutOptions};
use driftkv_json::{MapRead, Read, RedisRead, Written, encoding};
use driftkv_proto::v1;
use driftkv_user_io::shell::quoted;

use super::bytes;
use super::key::{Key, operand};
use crate::Line;
use crate::api::{Answer, Intent, Op, Participant, Problem, ReadMode, Request, Subject};
use crate::picture::ClusterView;
use crate::watch::Watcher;

/// A page cannot show more than this.
const REPLY_BYTES_MAX: u32 = 8 << 20;

/// A request whose bytes are decoded.
#[derive(Debug)]
struct Order {
    op: Op,
    key: Key,
    value: Bytes,
    name: Bytes,
    amount: i64,
    read: GetOptions,
    write: PutOptions,
    has_context: bool,
}

pub async fn send(watcher: &Watcher, picture: ClusterView, request: Request) -> Result<Answer, Problem> {
    let node =
        picture.node(&request.node).ok_or_else(|| Problem::invalid(format!("There is no node {}.", request.node)))?;
    let order = Order::new(request)?;
    let Some((client, endpoint)) = node.client.as_ref().zip(node.endpoint.as_ref()) else {
        return Err(Problem::new("NO_ANSWER", format!("The client port of {} is out of reach.", node.name)));
    };
    watcher.cluster.check_nodes()?;
    let line = |words: &str| watcher.cluster.command(Line::Request(words, endpoint));
    let command = order.command(&watcher.settings.context_flag, line);
    let began = Instant::now();
    let (answer, nodes) = order.perform(client).await.map_err(|error| {
        let problem = Problem::from(error).of_command(&command);
        // People know the node by its name.
        let text = endpoint.client.as_ref().map(|address| problem.text.replace(address.as_str(), &node.name));
        Problem { text: text.unwrap_or(problem.text), ..problem }
    })?;
    let took_ms = began.elapsed().as_micros() as f64 / 1e3;
    let owners = order.key.place(&picture).map(|place| place.primaries).unwrap_or_default();
    let participant = |incarnation: &u64| {
        let member = picture.layout.iter().flat_map(|it| &it.members).find(|it| it.incarnation == *incarnation);
        Participant {
            name: member.map_or_else(|| format!("{incarnation:016x}"), |member| member.name.clone()),
            is_owner: member.is_some_and(|member| owners.contains(member)),
        }
    };
    Ok(Answer { command, took_ms, nodes: nodes.iter().map(participant).collect(), ..answer })
}

impl Order {
    fn new(request: Request) -> Result<Order, Problem> {
        let Request { op, bucket, key, key_base64, r, w, .. } = request;
        let (is_map, is_redis) = (!matches!(op, Op::Get | Op::Put | Op::Delete | Op::RedisGet), op == Op::RedisGet);
        let value = bytes("value", request.value, request.value_base64)?;
        if value.is_none() && matches!(op, Op::Put | Op::MapPut) {
            return Err(Problem::invalid("A put needs a value."));
        }
        let context = request.context.filter(|word| !word.is_empty() && matches!(op, Op::Put | Op::Delete));
        let context = context.map(|word| encoding::to_context(&word)).transpose();
        let context = context.map_err(|_| Problem::invalid("This is not the context of a get."))?;
        let intent = match (op, request.intent) {
            (Op::Put, Some(Intent::AddSibling)) => v1::Intent::AddSibling,
            (Op::Put, Some(Intent::CreateOnly)) => v1::Intent::CreateOnly,
            (Op::Put, Some(Intent::OverwriteAll)) => v1::Intent::OverwriteAll,
            (Op::Delete, _) if context.is_none() => v1::Intent::OverwriteAll,
            _ => v1::Intent::WithContext,
        };
        let mode = match request.mode {
            Some(ReadMode::Eventual) | None => v1::ReadMode::Eventual,
            Some(ReadMode::Monotonic) => v1::ReadMode::Monotonic,
            Some(ReadMode::Linearizable) => v1::ReadMode::Linearizable,
        };
        let (r, w, has_context) = (r.unwrap_or(0), w.unwrap_or(0), context.is_some());
        Ok(Order {
            op,
            key: Key::new(Subject { bucket, key, key_base64, is_map, is_redis })?,
            value: value.unwrap_or_default(),
            name: bytes("name", request.name, request.name_base64)?.unwrap_or_default(),
            amount: request.amount.unwrap_or(1),
            read: GetOptions { mode, r, timeout: None },
            write: PutOptions { context: context.unwrap_or_default(), intent, r, w, ..PutOptions::default() },
            has_context,
        })
    }

    /// The answer with only the reply in it, and the incarnations of the nodes that took part.
    async fn perform(&self, client: &Client) -> Result<(Answer, Vec<u64>), KvError> {
        let (bucket, key, name) = (self.key.bucket.as_str(), self.key.key.clone(), self.name.clone());
        let (value, read, write) = (self.value.clone(), self.read.clone(), self.write.clone());
        let shown = || driftkv_json::Key::new(bucket, &self.key.key);
        let of_get = |it: v1::GetReply| (Answer { read: Some(Read::new(shown(), &it)), ..Answer::default() }, it.nodes);
        let of_put =
            |it: v1::PutReply| (Answer { written: Some(Written::new(shown(), &it)), ..Answer::default() }, it.nodes);
        let of_map =
            |it: v1::MapReply| (Answer { map: Some(MapRead::new(shown(), &it)), ..Answer::default() }, it.nodes);
        let of_redis =
            |it: v1::MapReply| (Answer { redis: Some(RedisRead::new(shown(), &it)), ..Answer::default() }, it.nodes);
        let update = match self.op {
            Op::Get => return client.limited(REPLY_BYTES_MAX).get(bucket, key, read).await.map(of_get),
            Op::Put => return client.put(bucket, key, value, write).await.map(of_put),
            Op::Delete => return client.delete(bucket, key, write).await.map(of_put),
            Op::MapGet => return client.limited(REPLY_BYTES_MAX).get_map(bucket, key, read).await.map(of_map),
            Op::RedisGet => return client.limited(REPLY_BYTES_MAX).get_redis(bucket, key, read).await.map(of_redis),
            Op::MapPut => MapUpdate::new().put(name, value),
            Op::MapAdd => MapUpdate::new().add(name, self.amount),
            Op::MapRemove => MapUpdate::new().remove(name),
            Op::MapDelete => MapUpdate::clear(),
        };
        client.update_map(bucket, key, update, write).await.map(of_map)
    }

    /// The command line. `line` adds the program and the node to the words of a command.
    fn command(&self, context_flag: &str, line: impl Fn(&str) -> String) -> String {
        let ((key, key_flags), (name, name_flag)) = (self.key.words(), operand(&self.name, " --name-base64"));
        // An operand cannot have a zero byte, and one with a hyphen in front would be taken for a flag.
        let is_piped = self.value.contains(&0) || self.value.starts_with(b"-");
        let (value, amount) = (if is_piped { "-".to_owned() } else { quoted(&self.value) }, self.amount);
        let words = match self.op {
            Op::Get => format!("get {key}"),
            Op::Put => format!("put {key} {value}"),
            Op::Delete => format!("delete {key}"),
            Op::MapGet => format!("map get {key}"),
            Op::MapPut => format!("map put {key} {name} {value}{name_flag}"),
            Op::MapAdd if self.name.is_empty() => format!("counter add {key} {amount}"),
            Op::MapAdd => format!("map add {key} {name} {amount}{name_flag}"),
            Op::MapRemove => format!("map remove {key} {name}{name_flag}"),
            Op::MapDelete => format!("map delete {key}"),
            Op::RedisGet => format!("redis get {key}"),
        };
        let command = line(&(words + &key_flags + &self.flags(context_flag)));
        match is_piped && matches!(self.op, Op::Put | Op::MapPut) {
            true => format!("echo {} | base64 -d | {command}", encoding::of_bytes(&self.value)),
            false => command,
        }
    }

    fn flags(&self, context_flag: &str) -> String {
        let is_read = matches!(self.op, Op::Get | Op::MapGet | Op::RedisGet);
        let word = |name: &str, prefix| name.trim_start_matches(prefix).to_lowercase().replace('_', "-");
        let (PutOptions { r, w, intent, context, .. }, mode) = (&self.write, self.read.mode);
        let flags = [
            (*r > 0).then(|| format!(" -r {r}")),
            (*w > 0 && !is_read).then(|| format!(" -w {w}")),
            (is_read && mode != v1::ReadMode::Eventual)
                .then(|| format!(" --mode {}", word(mode.as_str_name(), "READ_MODE_"))),
            (self.op == Op::Put && *intent != v1::Intent::WithContext)
                .then(|| format!(" --intent {}", word(intent.as_str_name(), "INTENT_"))),
            self.has_context.then(|| format!(" {context_flag}={}", encoding::of_read_context(context))),
        ];
        flags.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Order, Problem};

    fn command(mut request: Value) -> Result<String, Problem> {
        request["node"] = "n0".into();
        Ok(Order::new(serde_json::from_value(request).unwrap())?.command("--context", |words| format!("kv {words}")))
    }

    #[test]
    fn each_request_has_its_command_whatever_its_bytes_are() {
        let cases = [
            (
                json!({"op": "get", "key": "a b", "r": 1, "w": 3, "mode": "monotonic"}),
                "kv get 'a b' -r 1 --mode monotonic",
            ),
            (json!({"op": "put", "key": "k", "value": "$x", "context": "AQI"}), "kv put k '$x' --context=AQI"),
            (
                json!({"op": "put", "key": "k", "value": "", "intent": "create-only"}),
                "kv put k '' --intent create-only",
            ),
            (
                json!({"op": "delete", "bucket": "b", "key": "-k", "w": 3}),
                "kv delete LWs= --key-base64 --bucket=b -w 3",
            ),
            (
                json!({"op": "put", "keyBase64": "/w==", "valueBase64": "AAE="}),
                r"echo AAE= | base64 -d | kv put $'\377' -",
            ),
            (json!({"op": "redisGet", "bucket": "b", "key": "k", "w": 3}), "kv redis get k --bucket=b"),
            (json!({"op": "mapAdd", "key": "k", "amount": -2}), "kv counter add k -2"),
            (
                json!({"op": "mapPut", "key": "k", "nameBase64": "AA==", "value": "v"}),
                "kv map put k AA== v --name-base64",
            ),
        ];
        for (request, line) in cases {
            assert_eq!(command(request).unwrap(), line);
        }
    }

    #[test]
    fn a_request_that_is_incomplete_or_ambiguous_is_refused() {
        for request in [
            json!({"op": "get"}),
            json!({"op": "get", "key": "k", "keyBase64": "aw=="}),
            json!({"op": "get", "keyBase64": "!"}),
            json!({"op": "put", "key": "k"}),
            json!({"op": "delete", "key": "k", "context": "!"}),
        ] {
            assert_eq!(command(request).unwrap_err().code, "INVALID_ARGUMENT");
        }
    }
}
