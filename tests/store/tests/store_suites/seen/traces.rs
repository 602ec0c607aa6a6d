//! One trace follows a put from its client through the coordinator to the replicas.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use driftkv_harness::cluster::{Cluster, Shape, eventually, free_address};
use driftkv_harness::http::{Http, VERSIONS};
use driftkv_harness::resp::Connection;
use driftkv_proto::client::{GetOptions, MapUpdate, PutOptions, Session};

use super::collector::{Collector, Span};

const INTERNAL: i32 = 1;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;

/// A new trace id, a new span id, and both as a client sends them.
fn caller() -> (String, String, String) {
    let (trace, span) = (format!("{:032x}", rand::random::<u128>()), format!("{:016x}", rand::random::<u64>()));
    let traceparent = format!("00-{trace}-{span}-01");
    (trace, span, traceparent)
}

fn shape(nodes: usize, collector: &str, sample: &str) -> Shape {
    Shape::of(nodes).with("--otlp-endpoint", &format!("http://{collector}")).with("--otlp-sample", sample)
}

/// The only span called `name` under `parent`.
fn only<'a>(spans: &'a [Span], parent: &str, name: &str) -> &'a Span {
    let found = children(spans, parent, name);
    assert_eq!(found.len(), 1, "{name} under {parent} in {spans:#?}");
    found[0]
}

fn children<'a>(spans: &'a [Span], parent: &str, name: &str) -> Vec<&'a Span> {
    spans.iter().filter(|span| span.parent == parent && span.name == name).collect()
}

/// How far the clocks of two processes on this machine may seem to differ.
const APART_NS: u64 = 20_000_000;

/// Waits until `replicas` nodes have reported a `replicate` in this trace. Returns all its spans.
async fn whole(collector: &Collector, trace: &str, replicas: usize) -> Vec<Span> {
    eventually(&format!("trace {trace} is complete"), async || {
        let spans = collector.spans(trace);
        let told = |name: &str| spans.iter().filter(|span| span.name == name).count();
        let is_told = told("replicate") == replicas && told("ask replicate") == replicas && told("put") == 1;
        // The coordinator's own sync may be the last to arrive.
        let wrote = |node: &str| spans.iter().any(|span| span.name.ends_with("replicate") && span.node == node);
        let syncs = spans.iter().filter(|span| span.name == "sync" && wrote(&span.node)).count();
        (is_told && syncs == replicas + 1).then_some(spans)
    })
    .await
}

/// Checks what a coordinator reported below `span`, and what each replica reported below that.
fn check_put(spans: &[Span], span: &Span, replicas: usize) {
    for part in ["queue", "store", "sync"] {
        let part = only(spans, &span.id, part);
        assert!(part.kind == INTERNAL && part.node == span.node && part.start >= span.start, "{part:?}");
    }
    let asked = children(spans, &span.id, "ask replicate");
    let mut nodes = BTreeSet::from([span.node.clone()]);
    for ask in &asked {
        assert!(ask.kind == CLIENT && ask.node == span.node && !ask.is_error, "{ask:?}");
        let replica = only(spans, &ask.id, "replicate");
        assert!(replica.kind == SERVER && Some(&replica.node) == ask.peer.as_ref(), "{replica:?} of {ask:?}");
        let is_within = replica.start + APART_NS >= ask.start && replica.end <= ask.end + APART_NS;
        assert!(is_within && replica.end >= replica.start, "{replica:?} of {ask:?}");
        for part in ["queue", "store", "sync"] {
            assert_eq!(only(spans, &replica.id, part).node, replica.node);
        }
        nodes.insert(replica.node.clone());
    }
    assert_eq!((asked.len(), nodes.len()), (replicas, replicas + 1), "each replica must be another node: {nodes:?}");
}

#[tokio::test]
async fn a_put_over_http_goes_on_with_the_trace_of_its_caller() {
    let (collector, address) = Collector::start().await;
    let cluster = Cluster::start(shape(3, &address.to_string(), "0")).await;
    cluster.all_reach_each_other().await;
    for version in VERSIONS {
        let ((trace, span, traceparent), mut http) = (caller(), Http::open(cluster.nodes[0].client, version).await);
        http.send("PUT /v1/buckets/b/keys/k", &[("traceparent", &traceparent)], "v").await.is(204);
        let put = async || children(&collector.spans(&trace), &span, "put").first().map(|put| put.kind);
        assert_eq!(eventually("the put is reported below its caller", put).await, SERVER);
    }
}

#[tokio::test]
async fn one_trace_follows_a_put_from_its_client_through_the_coordinator_to_each_replica() {
    let (collector, address) = Collector::start().await;
    // The get at the end must have a span at each replica too.
    let shape = shape(3, &address.to_string(), "0").with_variable("DRIFTKV_GETS_ASK_ALL", "true");
    let cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    let (trace, span, traceparent) = caller();
    let client = cluster.client_of(0).traced(&traceparent).unwrap();
    client.put("b", "k", "value", PutOptions::default()).await.unwrap();
    let spans = whole(&collector, &trace, 2).await;
    let put = only(&spans, &span, "put");
    assert!(put.kind == SERVER && put.node == "n0", "{put:?}");
    check_put(&spans, put, 2);

    let (trace, span, traceparent) = caller();
    let session = Session::connect(&cluster.nodes[1].client.to_string(), 4).await.unwrap().traced(&traceparent);
    session.put("b", "k", "another", PutOptions::default()).await.unwrap();
    let spans = whole(&collector, &trace, 2).await;
    let put = only(&spans, &span, "put");
    assert_eq!(put.node, "n1");
    check_put(&spans, put, 2);

    // Order: two gets that must not be traced come first, so that their spans would be here before
    // those of the get that we wait for.
    let before = collector.count();
    cluster.client_of(0).get("b", "k", GetOptions::default()).await.unwrap();
    let unrecorded = cluster.client_of(0).traced(&traceparent.replace("-01", "-00")).unwrap();
    unrecorded.get("b", "k", GetOptions::default()).await.unwrap();
    let (trace, _, traceparent) = caller();
    let get = cluster.client_of(0).traced(&traceparent).unwrap();
    get.get("b", "k", GetOptions::default()).await.unwrap();
    eventually("the get is reported", async || {
        let spans = collector.spans(&trace);
        let told = |name: &str| spans.iter().filter(|span| span.name == name).count();
        (told("get") == 1 && told("fetch") == 2 && told("ask fetch") == 2).then_some(())
    })
    .await;
    assert_eq!(
        collector.count(),
        before + collector.spans(&trace).len(),
        "a get was reported that had no trace, or one that is not recorded"
    );
}

#[tokio::test]
async fn the_calls_for_maps_have_spans_of_their_own() {
    let (collector, address) = Collector::start().await;
    let cluster = Cluster::start(shape(3, &address.to_string(), "0")).await;
    cluster.all_reach_each_other().await;
    let (trace, span, traceparent) = caller();
    let client = cluster.client_of(0).traced(&traceparent).unwrap();
    client.update_map("b", "k", MapUpdate::new().add("", 1), PutOptions::default()).await.unwrap();
    client.get_map("b", "k", GetOptions::default()).await.unwrap();
    for (call, question) in [("update", "ask fetch"), ("update", "ask replicate"), ("get_map", "ask fetch")] {
        eventually(&format!("{call} has {question}"), async || {
            let spans = collector.spans(&trace);
            children(&spans, &children(&spans, &span, call).pop()?.id, question).pop().map(drop)
        })
        .await;
    }
}

#[tokio::test]
async fn sampled_redis_commands_have_spans_of_their_own() {
    let (collector, address) = Collector::start().await;
    let cluster = Cluster::start(shape(3, &address.to_string(), "100%").with_redis(&["0,bucket=b,allow=none"])).await;
    cluster.all_reach_each_other().await;
    let mut connection = Connection::open(&cluster.redis_address(0)).await;
    connection.call(&["SET", "k", "v"]).await;
    connection.call(&["GET", "k"]).await;
    for (call, question) in [("redis_write", "ask replicate"), ("redis_read", "ask fetch")] {
        eventually(&format!("{call} has {question}"), async || {
            let spans = Vec::from_iter(collector.traces().iter().flat_map(|trace| collector.spans(trace)));
            let mut calls = spans.iter().filter(|span| span.name == call);
            calls.find_map(|span| children(&spans, &span.id, question).pop().map(drop))
        })
        .await;
    }
}

/// The nodes record every request whose client does not say anything about traces.
#[tokio::test]
async fn what_its_client_does_not_record_is_recorded_nowhere() {
    let (collector, address) = Collector::start().await;
    let cluster = Cluster::start(shape(4, &address.to_string(), "100%")).await;
    cluster.all_reach_each_other().await;
    let traceparent = caller().2.replace("-01", "-00");
    let client = cluster.client_of(0).traced(&traceparent).unwrap();
    let session = Session::connect(&cluster.nodes[1].client.to_string(), 4).await.unwrap().traced(&traceparent);
    for n in 0..20 {
        client.put("b", format!("k{n}"), "value", PutOptions::default()).await.unwrap();
        session.put("b", format!("k{n}"), "another", PutOptions::default()).await.unwrap();
        session.get("b", format!("k{n}"), GetOptions::default()).await.unwrap();
    }
    // Order: each node sends its spans in order. Those of the requests above would be here before
    // its span of a recorded put.
    let mut recorded = BTreeSet::new();
    for node in 0..4 {
        let (trace, _, traceparent) = caller();
        let client = cluster.client_of(node).traced(&traceparent).unwrap();
        client.put("b", "k", "value", PutOptions::default()).await.unwrap();
        whole(&collector, &trace, 2).await;
        recorded.insert(trace);
    }
    assert_eq!(collector.traces(), recorded);
}

#[tokio::test]
async fn a_put_at_a_node_that_does_not_own_the_key_is_followed_through_the_forward() {
    let (collector, address) = Collector::start().await;
    let cluster = Cluster::start(shape(4, &address.to_string(), "0")).await;
    cluster.all_reach_each_other().await;
    for n in 0.. {
        assert!(n < 100, "n0 owns all keys");
        let (trace, span, traceparent) = caller();
        let client = cluster.client_of(0).traced(&traceparent).unwrap();
        client.put("b", format!("k{n}"), "value", PutOptions::default()).await.unwrap();
        let spans = whole(&collector, &trace, 2).await;
        let put = only(&spans, &span, "put");
        if children(&spans, &put.id, "ask forward").is_empty() {
            continue;
        }
        let ask = only(&spans, &put.id, "ask forward");
        let forward = only(&spans, &ask.id, "forward");
        assert!(forward.kind == SERVER && Some(&forward.node) == ask.peer.as_ref() && forward.node != "n0");
        check_put(&spans, forward, 2);
        return;
    }
}

#[tokio::test]
async fn a_collector_that_is_not_there_harms_nothing() {
    let cluster = Cluster::start(shape(3, &free_address().to_string(), "100%")).await;
    cluster.all_reach_each_other().await;
    for n in 0..50 {
        cluster.client(n % 3).put("b", format!("k{n}"), "value", PutOptions::default()).await.unwrap();
    }
    let mut nodes = cluster.nodes;
    for node in &mut nodes {
        assert!(node.stop().success(), "{}", node.log());
    }
    let log: String = nodes.iter().map(|node| node.log()).collect();
    assert!(log.contains("spans do not reach the collector"), "{log}");
}

/// The nodes get no flag about traces, only variables that are meant for all programs.
async fn follow_the_platform(protocol: &str, (collector, address): (Collector, SocketAddr)) {
    let shape = Shape::of(3)
        .with_variable("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("http://{address}/"))
        .with_variable("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
        .with_variable("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")
        .with_variable("OTEL_SERVICE_NAME", "shop");
    let cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    let (trace, _, traceparent) = caller();
    let client = cluster.client_of(0).traced(&traceparent).unwrap();
    client.put("b", "k", "value", PutOptions::default()).await.unwrap();
    let spans = whole(&collector, &trace, 2).await;
    assert!(spans.iter().all(|span| span.service == "shop"), "{spans:#?}");
}

#[tokio::test]
async fn nodes_send_traces_as_the_platform_asks_all_programs_to() {
    follow_the_platform("grpc", Collector::start().await).await;
    follow_the_platform("http/protobuf", Collector::start_http().await).await;
}

#[tokio::test]
async fn what_the_platform_asks_and_nodes_cannot_do_is_told_and_stops_none() {
    let shape = Shape::of(3)
        .with_variable("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("https://{}", free_address()))
        .with_variable("OTEL_TRACES_SAMPLER", "xray");
    let cluster = Cluster::start(shape).await;
    for node in &cluster.nodes {
        assert!(node.log().contains("no traces are sent there, because only http://HOST:PORT"), "{}", node.log());
    }
}

#[tokio::test]
async fn a_watch_is_one_span_of_its_callers_trace() {
    let (collector, address) = Collector::start().await;
    let cluster = Cluster::start(shape(3, &address.to_string(), "0")).await;
    let (trace, span, traceparent) = caller();
    let mut http = Http::open(cluster.nodes[0].client, VERSIONS[0]).await;
    http.send("GET /v1/buckets/b/maps/k?wait=1s", &[("traceparent", &traceparent)], "").await.is(200);
    let is_there = |spans: &Vec<Span>| spans.iter().any(|span| span.name == "watch");
    let spans = eventually("the span arrives", async || Some(collector.spans(&trace)).filter(is_there)).await;
    let watch = only(&spans, &span, "watch");
    assert!(watch.kind == SERVER && !watch.is_error, "{watch:?}");
}
