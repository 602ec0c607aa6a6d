//! One user floods a secured cluster, while another one works.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use driftkv_client::v1::ListRequest;
use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, NodeProcess, SOON, Shape, eventually, within};
use driftkv_harness::http::{Answer, Http};
use driftkv_harness::page::Page;
use driftkv_operator::spec::SecuritySpec;
use driftkv_proto::security::tls::{self, Tls};
use hyper::Version;
use tokio::task::JoinSet;

use super::{one_node, user};

/// What `docs/limits.md` allows clients to add to a node's memory.
const MEMORY_MIB_MAX: u64 = 2_048;
/// The flood needs processors too, so it rests for a moment after a refusal.
const REST: Duration = Duration::from_millis(200);

/// A user that speaks HTTP, and so repeats nothing by itself.
#[derive(Clone)]
struct Caller {
    tls: Tls,
    token: String,
    address: SocketAddr,
}

impl Caller {
    fn new(keyring: &Keyring, name: &str, node: &NodeProcess) -> Caller {
        let tls = Tls::new(tls::roots(&keyring.current.ca_pem()).unwrap(), None).unwrap();
        Caller { tls, token: format!("Bearer {}", keyring.token(name)), address: node.client }
    }

    async fn connect(&self, version: Version) -> Option<Http> {
        Some(Http::over(self.tls.connect(&self.address.to_string()).await.ok()?, version).await)
    }

    /// Makes a request on a new connection, and returns that with the answer.
    async fn send(&self, line: &str, body: Bytes) -> (Answer, Http) {
        let mut http = self.connect(Version::HTTP_2).await.expect("a connection");
        let answer = http.send(line, &[("authorization", &self.token)], body).await;
        assert!(answer.status != 503 || answer.header("retry-after").is_some(), "{answer:?}");
        (answer, http)
    }

    /// Writes, reads and lists, which must succeed. Returns the number of requests.
    async fn work(&self) -> usize {
        let requests = [("PUT", "/k", 100 << 10, 204), ("GET", "/k", 0, 200), ("GET", "", 0, 200)];
        for (method, path, bytes, status) in requests {
            let line = format!("{method} /v1/buckets/notes/keys{path}");
            let (answer, _) = self.send(&line, vec![7; bytes].into()).await;
            assert_eq!(answer.status, status, "{line}: {answer:?}");
        }
        requests.len()
    }

    /// Repeats a request for ever, and never reads the body of an answer.
    async fn flood(self, mut http: Http, line: String, body: Bytes) {
        let mut unread = Vec::new();
        loop {
            match http.begin(&line, &[("authorization", &self.token)], body.clone()).await {
                Ok(answer) if answer.status().is_success() => {
                    unread.extend(line.ends_with("/large").then_some(answer));
                    continue;
                }
                Ok(_) => {}
                Err(_) => (http, unread) = (self.connect(Version::HTTP_2).await.unwrap_or(http), Vec::new()),
            }
            tokio::time::sleep(REST).await;
        }
    }

    /// Opens connections until one is refused.
    async fn take_all_connections(&self) -> Vec<Http> {
        let mut open = Vec::new();
        while let (Answer { status: 404, .. }, http) = self.send("GET /nothing", Bytes::new()).await {
            open.push(http);
        }
        open
    }
}

fn keyring() -> Keyring {
    let users = vec![user("greedy", &["*"], &["heap"]), user("modest", &[], &["notes"])];
    Keyring::new(SecuritySpec { users, ..SecuritySpec::default() })
}

fn peak_mib(node: &NodeProcess) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10
}

#[tokio::test(flavor = "multi_thread")]
async fn a_modest_user_is_served_and_memory_stays_bounded() {
    let _alone = crate::HEAVY.lock().await;
    let keyring = keyring();
    let cluster = Cluster::start(keyring.secure(Shape::of(3).with("--connections-max", "128"))).await;
    let (large, mut floods) = (Bytes::from(vec![7; 1 << 20]), JoinSet::new());
    let callers = |name| Vec::from_iter(cluster.nodes.iter().map(|node| Caller::new(&keyring, name, node)));
    let (greedy, modest, mut connections) = (callers("greedy"), callers("modest"), Vec::new());
    assert_eq!(greedy[0].send("PUT /v1/buckets/heap/keys/large?w=3", large.clone()).await.0.status, 204);
    for caller in &greedy {
        connections.extend(caller.take_all_connections().await.into_iter().map(|http| (caller.clone(), http)));
    }
    let mut others = Vec::from_iter(connections.into_iter().enumerate());
    for (_, (caller, http)) in others.extract_if(.., |(index, _)| *index % 6 > 1) {
        floods.spawn(caller.flood(http, "GET /v1/buckets/heap/keys/large".to_owned(), Bytes::new()));
    }
    // Uploads would slow the reads down, so they begin when the unread replies have used up their budget.
    let mut served = 0;
    within(4 * SOON, "unread replies have cost connections at all nodes", async || {
        let mut is_full = true;
        for (node, caller) in modest.iter().enumerate() {
            served += caller.work().await;
            let page = Page::fetch(&cluster, node).await;
            is_full &= page.sum("driftkv_client_connections_dropped_total", &["reason=\"memory\""]) > 0.0;
        }
        is_full.then_some(())
    })
    .await;
    for (index, (caller, http)) in others {
        let (line, body) = match index % 6 {
            0 => (format!("PUT /v1/buckets/heap/keys/{index}"), large.clone()),
            _ => ("GET /v1/buckets/heap/keys".to_owned(), Bytes::new()),
        };
        floods.spawn(caller.flood(http, line, body));
    }
    for caller in modest.iter().cycle().take(6) {
        served += caller.work().await;
    }
    let peaks = Vec::from_iter(cluster.nodes.iter().map(peak_mib));
    println!("{served} requests of the modest user succeeded, and the nodes had at most {peaks:?} MiB");
    assert!(peaks.iter().all(|peak| *peak < MEMORY_MIB_MAX));
}

#[tokio::test]
async fn a_removed_user_loses_its_connections_and_each_of_its_wide_pages_was_audited() {
    let mut keyring = keyring();
    let cluster = Cluster::start(keyring.secure(one_node().with("--connections-max", "16"))).await;
    let node = &cluster.nodes[0];
    let client = keyring.connector("greedy").client(vec![node.client.to_string()]).unwrap();
    let page_token = [&[1][..], &[0; 16]].concat().into();
    client.list(ListRequest { all_buckets: true, page_token, ..ListRequest::default() }).await.unwrap();
    let is_audit = |line: &str| ["greedy", "List", "*"].iter().all(|word| line.contains(word));
    eventually("the page is audited", async || node.log().lines().any(is_audit).then_some(())).await;

    let _idle = Caller::new(&keyring, "greedy", node).take_all_connections().await;
    let held = async || node.status().await.unwrap().clients.unwrap().users.into_iter().find(|it| it.user == "greedy");
    assert_eq!(held().await.unwrap().connections, 12);
    keyring.spec.users.remove(0);
    keyring.settle(&cluster).await;
    eventually("its connections are closed", async || held().await.is_none().then_some(())).await;
}
