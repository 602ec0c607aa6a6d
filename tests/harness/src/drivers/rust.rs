//! The driver of the Rust client. A program that uses drivers becomes this one when it gets [`ARGUMENT`].

mod watches;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use driftkv_client::v1::{ErrorCode, ReadMode};
use driftkv_client::{
    Bucket, Bytes, Cluster, ConnectOptions, Error, MapContent, MapEntry, MapUpdate, NameRange, Page, Ttl,
};
use futures_util::TryStreamExt;
use serde::Deserialize;
use serde_json::{Value, json};

use super::closed_loop;
use watches::Watches;

/// The first argument of the driver.
pub const ARGUMENT: &str = "--rust-driver";

/// The fields of all calls but `bench`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Call {
    op: String,
    addresses: Vec<String>,
    credentials: Option<String>,
    zone: Option<String>,
    routing: Option<bool>,
    bucket: String,
    r: u32,
    w: u32,
    mode: Option<String>,
    timeout_ms: Option<u64>,
    traceparent: Option<String>,
    ttl_ms: Value,
    key: String,
    value: Option<String>,
    merge: bool,
    prefix: String,
    keys: Vec<String>,
    pairs: Vec<(String, String)>,
    name: String,
    names: Vec<String>,
    amount: i64,
    put: BTreeMap<String, String>,
    add: BTreeMap<String, i64>,
    remove: Vec<String>,
    from: String,
    to: String,
    reverse: bool,
    limit: u32,
    page_token: String,
    id: String,
    kind: String,
    wait_ms: u64,
    latest: bool,
}

/// Answers the lines of the standard input until it ends. Needs a runtime with threads of its own.
pub async fn serve() {
    let (mut connected, mut line): (Option<(Cluster, Vec<String>)>, _) = (None, String::new());
    let mut watches = Watches::default();
    while std::io::stdin().read_line(&mut line).expect("a line") > 0 {
        let call: Call = serde_json::from_str(&line).expect("a call");
        let reply = match (call.op.as_str(), &connected) {
            ("connect", _) => answer(connect(&call).map(|cluster| {
                connected = Some((cluster, call.addresses));
                Value::Null
            })),
            ("bench", Some((cluster, addresses))) => {
                answer(closed_loop::run(serde_json::from_str(&line).expect("a loop"), cluster, &addresses[0]).await)
            }
            ("ping", Some((cluster, _))) => answer(tokio::spawn(ping(cluster.clone(), call)).await.expect("no panic")),
            ("watch", Some((cluster, _))) => watches.start(&handle(cluster, &call), &call),
            ("watch_next", _) => watches.next(&call).await,
            ("watch_cancel", _) => watches.cancel(&call).await,
            // Spawning proves that applications can move these futures between threads.
            (_, Some((cluster, _))) => {
                answer(tokio::spawn(perform(handle(cluster, &call), call)).await.expect("no panic"))
            }
            (op, None) => panic!("`{op}` came before `connect`"),
        };
        println!("{reply}");
        line.clear();
    }
}

fn connect(call: &Call) -> Result<Cluster, Error> {
    let mut options = ConnectOptions::default().with_addresses(&call.addresses);
    options = call.credentials.iter().fold(options, ConnectOptions::with_credentials);
    options = call.zone.iter().fold(options, ConnectOptions::with_zone);
    options = call.routing.into_iter().fold(options, ConnectOptions::with_routing);
    call.timeout_ms.map(Duration::from_millis).into_iter().fold(options, ConnectOptions::with_timeout).connect()
}

async fn ping(cluster: Cluster, call: Call) -> Result<Value, Error> {
    let cluster = match call.timeout_ms {
        Some(timeout_ms) => cluster.with_timeout(Duration::from_millis(timeout_ms)),
        None => cluster,
    };
    Ok(cluster.ping().await?.into())
}

fn handle(cluster: &Cluster, call: &Call) -> Bucket {
    let mut bucket = cluster.bucket(&call.bucket).with_r(call.r).with_w(call.w);
    if let Some(mode) = &call.mode {
        let mode = ReadMode::from_str_name(&format!("READ_MODE_{}", mode.to_uppercase()));
        bucket = bucket.with_read_mode(mode.expect("a read mode"));
    }
    if let Some(timeout_ms) = call.timeout_ms {
        bucket = bucket.with_timeout(Duration::from_millis(timeout_ms));
    }
    if let Some(traceparent) = &call.traceparent {
        bucket = bucket.with_traceparent(traceparent);
    }
    match &call.ttl_ms {
        Value::Null => bucket,
        Value::String(_) => bucket.with_ttl(Ttl::Forever),
        number => bucket.with_ttl(Duration::from_millis(number.as_u64().unwrap_or(0))),
    }
}

async fn perform(bucket: Bucket, call: Call) -> Result<Value, Error> {
    let (key, value) = (&call.key, call.value.clone().unwrap_or_default());
    Ok(match call.op.as_str() {
        "get" => maybe_text(bucket.get(key).await?),
        "siblings" => {
            let siblings = bucket.siblings(key).await?.siblings.into_iter();
            let (values, ends): (Vec<_>, Vec<_>) = siblings.map(|it| (text(it.value), it.expires_at_ms)).unzip();
            json!({"values": values, "expires_at_ms": ends})
        }
        "put" => bucket.put(key, value).await?.into(),
        "create" => bucket.create(key, value).await?.into(),
        "delete" => bucket.delete(key).await?.into(),
        "update" => update(&bucket, &call).await?,
        "keys" => bucket.keys(&call.prefix).map_ok(text).try_collect::<Vec<_>>().await?.into(),
        "maps" => bucket.maps(&call.prefix).map_ok(text).try_collect::<Vec<_>>().await?.into(),
        "bucket_clear" => bucket.clear(&call.prefix).await?.into(),
        "items" => object(bucket.items(&call.prefix).try_collect::<Vec<_>>().await?, text),
        "get_many" => bucket.get_many(call.keys).await.into_iter().map(|got| answer(got.map(maybe_text))).collect(),
        "put_many" => bucket.put_many(call.pairs).await.into_iter().map(|put| answer(put.map(Value::from))).collect(),
        "delete_many" => {
            bucket.delete_many(call.keys).await.into_iter().map(|it| answer(it.map(Value::from))).collect()
        }
        "map_add" => bucket.map(key).add(&call.name, call.amount).await?.into(),
        "map_put" => bucket.map(key).put(&call.name, value).await?.into(),
        "map_remove" => bucket.map(key).remove(call.names).await?.into(),
        "map_clear" => bucket.map(key).clear().await?.into(),
        "map_change" => {
            let update = call.put.into_iter().fold(MapUpdate::new(), |update, (name, value)| update.put(name, value));
            let update = call.add.into_iter().fold(update, |update, (name, amount)| update.add(name, amount));
            let update = call.remove.into_iter().fold(update, MapUpdate::remove);
            object(bucket.map(key).change(update).await?.counts, i64::from)
        }
        "map_get" => map_state(bucket.map(key).get().await?),
        "map_expiries" => {
            let (_, expiries) = bucket.map(key).get_with_expiries().await?;
            json!({"fields": object(expiries.fields, time_ms), "counts": object(expiries.counts, time_ms)})
        }
        "counter_add_expiry" => {
            let (count, expiry) = bucket.counter(key).add_with_expiry(call.amount).await?;
            json!({"count": count, "expires_at_ms": time_ms(expiry)})
        }
        "counter_clear" => bucket.counter(key).clear().await?.into(),
        "set_clear" => bucket.set(key).clear().await?.into(),
        "counter_add" => bucket.counter(key).add(call.amount).await?.into(),
        "counter_get" => bucket.counter(key).get().await?.into(),
        "set_add" => bucket.set(key).add(call.names).await?.into(),
        "set_remove" => bucket.set(key).remove(call.names).await?.into(),
        "set_get" => bucket.set(key).get().await?.into_iter().map(text).collect(),
        "map_page" | "map_pages" | "set_page" | "set_pages" => read_range(&bucket, &call).await?,
        other => panic!("there is no call `{other}`"),
    })
}

async fn read_range(bucket: &Bucket, call: &Call) -> Result<Value, Error> {
    let range = NameRange::new().start(&call.from).end(&call.to).prefix(&call.prefix).limit(call.limit);
    let range = if call.reverse { range.reverse() } else { range };
    let (range, map, set) = (range.resume(&call.page_token), bucket.map(&call.key), bucket.set(&call.key));
    Ok(match call.op.as_str() {
        "map_page" => page(map.page(range).await?, pair),
        "set_page" => page(set.page(range).await?, text),
        "map_pages" => {
            let pages: Vec<Page<MapEntry>> = map.pages(range).try_collect().await?;
            pages.into_iter().map(|it| items(it.items, pair)).collect()
        }
        _ => {
            let pages: Vec<Page<Bytes>> = set.pages(range).try_collect().await?;
            pages.into_iter().map(|it| items(it.items, text)).collect()
        }
    })
}

fn page<T, V: Into<Value>>(page: Page<T>, convert: fn(T) -> V) -> Value {
    let (items, token) = (items(page.items, convert), maybe_text(page.next_page_token));
    json!({"items": items, "next_page_token": token})
}

fn items<T, V: Into<Value>>(items: Vec<T>, convert: fn(T) -> V) -> Value {
    items.into_iter().map(convert).collect()
}

fn pair(entry: MapEntry) -> Value {
    let content = entry.count.map_or(maybe_text(entry.value), Value::from);
    Value::Array(vec![text(entry.name).into(), content])
}

async fn update(bucket: &Bucket, call: &Call) -> Result<Value, Error> {
    let mut seen = Vec::new();
    let change = |old| {
        seen.push(maybe_text(old));
        Ok(call.value.clone().map(Bytes::from))
    };
    let merge = |mut values: Vec<Bytes>| {
        values.sort();
        Ok(Vec::from_iter(values.into_iter().map(text)).join("+").into())
    };
    match call.merge {
        true => bucket.update_merging(&call.key, change, merge).await?,
        false => bucket.update(&call.key, change).await?,
    };
    Ok(seen.into())
}

fn answer(result: Result<Value, Error>) -> Value {
    let error = match result {
        Ok(value) => return json!({"ok": value}),
        Err(error) => error,
    };
    let mut fields = json!({"maybe_applied": error.maybe_applied(), "message": error.to_string()});
    fields["code"] = match error.code() {
        None => "SIBLINGS",
        Some(ErrorCode::Unspecified) => "NO_ANSWER",
        Some(code) => code.as_str_name().trim_start_matches("ERROR_CODE_"),
    }
    .into();
    if let Error::Siblings { values, .. } = error {
        fields["values"] = values.into_iter().map(text).collect();
    }
    json!({"error": fields})
}

fn map_state(content: MapContent) -> Value {
    json!({"fields": object(content.fields, text), "counts": object(content.counts, i64::from)})
}

/// An expiry as on the wire, where 0 is never.
fn time_ms(expiry: Option<SystemTime>) -> u64 {
    expiry.map_or(0, |time| time.duration_since(SystemTime::UNIX_EPOCH).expect("a time after 1970").as_millis() as u64)
}

fn text(bytes: Bytes) -> String {
    String::from_utf8_lossy(&bytes).into_owned()
}

fn maybe_text(bytes: Option<Bytes>) -> Value {
    bytes.map(text).into()
}

fn object<T, V: Into<Value>>(pairs: impl IntoIterator<Item = (Bytes, T)>, convert: fn(T) -> V) -> Value {
    pairs.into_iter().map(|(name, value)| (text(name), convert(value))).collect()
}
