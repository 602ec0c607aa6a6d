//! Redis and HTTP clients of the Service. Like real ones, they keep a connection after an error reply, and open a
//! new one only when the node has closed the old one. They need the network of the suite's own cluster.

use std::net::SocketAddr;
use std::time::Duration;

use driftkv_harness::http::{Http, VERSIONS, Version};
use driftkv_harness::resp::Connection;
use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;

use crate::kube::{items, look};
use crate::site::TestCluster;

/// With so many of each kind, it is all but certain that each of three nodes has some.
const CLIENTS: usize = 12;
const ANSWER_MAX: Duration = Duration::from_secs(8);

enum Client {
    Redis(Option<Connection>),
    Http(Version, Option<Http>),
}

pub struct ServiceClients {
    runtime: Runtime,
    host: String,
    clients: Vec<Client>,
}

impl ServiceClients {
    pub fn new(site: &TestCluster) -> ServiceClients {
        let service = look(&format!("/api/v1/namespaces/{}/services/{}", site.namespace, site.cluster)).unwrap();
        let kinds = |_| VERSIONS.map(|version| Client::Http(version, None)).into_iter().chain([Client::Redis(None)]);
        let host = service["spec"]["clusterIP"].as_str().unwrap().to_owned();
        ServiceClients { runtime: Runtime::new().unwrap(), host, clients: (0..CLIENTS).flat_map(kinds).collect() }
    }

    /// Has each client write once. Errors: what the first that failed has seen.
    pub fn write(&mut self) -> Result<(), String> {
        let host = &self.host;
        let writes = self.clients.iter_mut().enumerate().map(|(key, client)| async move {
            let outcome = tokio::time::timeout(ANSWER_MAX, client.write(host, key)).await;
            outcome.unwrap_or_else(|_| Err("no answer".to_owned()))
        });
        self.runtime.block_on(join_all(writes)).into_iter().collect()
    }
}

impl Client {
    async fn write(&mut self, host: &str, key: usize) -> Result<(), String> {
        let reply = match self {
            Client::Redis(kept) => set(kept, &format!("{host}:6379"), key).await?,
            Client::Http(version, kept) => put(kept, *version, format!("{host}:7400").parse().unwrap(), key).await?,
        };
        if reply == "OK" || reply.starts_with('2') { Ok(()) } else { Err(reply) }
    }
}

async fn set(kept: &mut Option<Connection>, address: &str, key: usize) -> Result<String, String> {
    let mut connection = match kept.take() {
        Some(connection) => connection,
        None => Connection::try_open(address).await.map_err(|error| format!("Redis: {error}"))?,
    };
    let reply =
        connection.try_call(&["SET", &key.to_string(), "1"]).await.map_err(|error| format!("Redis: {error}"))?;
    *kept = Some(connection);
    Ok(reply.to_string())
}

async fn put(kept: &mut Option<Http>, version: Version, address: SocketAddr, key: usize) -> Result<String, String> {
    let mut connection = match kept.take() {
        Some(connection) => connection,
        None => Http::over(Box::new(TcpStream::connect(address).await.map_err(|it| it.to_string())?), version).await,
    };
    let answer = connection.try_send(&format!("PUT /v1/buckets/web/keys/{key}"), &[], "1").await;
    let answer = answer.map_err(|error| format!("{version:?}: {error}"))?;
    *kept = Some(connection).filter(|_| answer.header("connection") != Some("close"));
    Ok(format!("{} {:?}", answer.status, answer.body))
}

/// The names of the pods to which the Service leads.
pub fn endpoints(site: &TestCluster) -> Vec<String> {
    let query = format!("endpointslices?labelSelector=kubernetes.io/service-name%3D{}", site.cluster);
    let slices = items(&format!("/apis/discovery.k8s.io/v1/namespaces/{}/{query}", site.namespace));
    let all = slices.iter().flat_map(|slice| slice["endpoints"].as_array().into_iter().flatten());
    let ready = all.filter(|endpoint| endpoint["conditions"]["ready"] == true);
    let mut names: Vec<String> = ready.map(|it| it["targetRef"]["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}
