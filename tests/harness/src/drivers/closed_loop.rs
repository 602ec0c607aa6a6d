//! The call `bench` of the Rust driver: a closed loop through the client, or through the generated stub alone.

use std::time::{Duration, Instant};

use driftkv_client::v1::kv_client::KvClient;
use driftkv_client::v1::{GetRequest, Intent, PutRequest};
use driftkv_client::{Bucket, Bytes, Cluster, Error, KvError};
use driftkv_proto::error::from_status;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tonic::transport::{Channel, Endpoint};

#[derive(Clone, Deserialize)]
pub(super) struct Loop {
    bucket: String,
    via: String,
    kind: String,
    key_count: u64,
    value: String,
    callers: u64,
    duration_ms: u64,
}

#[derive(Clone)]
enum Via {
    Client(Bucket),
    Stub(KvClient<Channel>),
}

pub(super) async fn run(plan: Loop, cluster: &Cluster, address: &str) -> Result<Value, Error> {
    let via = match plan.via.as_str() {
        "client" => Via::Client(cluster.bucket(&plan.bucket)),
        _ => Via::Stub(KvClient::new(Endpoint::new(format!("http://{address}")).expect("an address").connect_lazy())),
    };
    let began = Instant::now();
    let callers: JoinSet<_> = (0..plan.callers).map(|index| keep_calling(plan.clone(), via.clone(), index)).collect();
    let requests = callers.join_all().await.into_iter().sum::<Result<u64, Error>>()?;
    Ok(json!({"requests": requests, "elapsed_ms": began.elapsed().as_secs_f64() * 1e3}))
}

async fn keep_calling(plan: Loop, mut via: Via, index: u64) -> Result<u64, Error> {
    let end = Instant::now() + Duration::from_millis(plan.duration_ms);
    let value = (plan.kind == "put").then(|| Bytes::from(plan.value));
    let mut requests = 0;
    while Instant::now() < end {
        let key = format!("k{}", (index * plan.key_count / plan.callers + requests) % plan.key_count);
        match (&mut via, value.clone()) {
            (Via::Client(bucket), Some(value)) => bucket.put(key, value).await?,
            (Via::Client(bucket), None) => drop(bucket.get(key).await?),
            (Via::Stub(stub), value) => call_stub(stub, plan.bucket.clone(), key.into(), value).await?,
        }
        requests += 1;
    }
    Ok(requests)
}

async fn call_stub(
    stub: &mut KvClient<Channel>,
    bucket: String,
    key: Bytes,
    value: Option<Bytes>,
) -> Result<(), KvError> {
    let (is_put, intent) = (value.is_some(), Intent::OverwriteAll.into());
    let outcome = match value {
        Some(value) => stub.put(PutRequest { bucket, key, value, intent, ..PutRequest::default() }).await.map(drop),
        None => stub.get(GetRequest { bucket, key, ..GetRequest::default() }).await.map(drop),
    };
    outcome.map_err(|status| from_status(&status, is_put))
}
