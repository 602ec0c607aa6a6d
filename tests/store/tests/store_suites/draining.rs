//! A node that is sick or leaving tells balancers so, and sends its Redis and HTTP clients away, while others serve.

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::http::{Http, Version};
use driftkv_harness::page;
use driftkv_proto::v1::{Duty, EditLayoutRequest, Health, MemberEdit};
use futures_util::future::join_all;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::faults::inject;
use crate::redis::connect;

const DATABASES: [&str; 1] = ["0,bucket=redis,allow=Conditions"];
const PUT: &str = "PUT /v1/buckets/web/keys/k";
const KUBELET: &str = "kube-probe/1.34";

async fn first_node_tells(cluster: &Cluster, agent: &str, expected: ServingStatus) {
    let endpoint = Endpoint::new(format!("http://{}", cluster.nodes[0].client)).unwrap().user_agent(agent).unwrap();
    eventually(&format!("{agent} is told {expected:?}"), async || {
        let request = HealthCheckRequest { service: "driftkv.v1.Kv".to_owned() };
        let answer = HealthClient::new(endpoint.connect_lazy()).check(request).await.ok()?;
        (answer.get_ref().status() == expected).then_some(())
    })
    .await;
}

async fn readiness_becomes(cluster: &Cluster, expected: &[u16]) {
    eventually(&format!("/readyz says {expected:?}"), async || {
        let pages = join_all(cluster.nodes.iter().map(|node| page::get(node.metrics, "/readyz"))).await;
        pages.iter().flatten().map(|(status, _)| status).eq(expected).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_cut_off_node_drains_only_while_others_serve() {
    let cluster = Cluster::start(Shape::of(3).with_redis(&DATABASES)).await;
    let (mut redis, mut http) =
        (connect(&cluster, 0).await, Http::open(cluster.nodes[0].client, Version::HTTP_2).await);
    http.send(PUT, &[], "v").await;
    inject(&cluster, "one", "10m", r#"{kind: partition, groups: [[n0], ["*"]]}"#).await;
    readiness_becomes(&cluster, &[503, 200, 200]).await;
    eventually("the Redis connection is closed", async || redis.try_call(&["PING"]).await.err()).await;
    eventually("the HTTP connection is closed", async || http.try_send("GET /", &[], "").await.err()).await;
    assert_eq!(connect(&cluster, 0).await.call(&["PING"]).await.to_string(), "PONG");
    assert_eq!(page::get(cluster.nodes[0].metrics, "/livez").await.unwrap().0, 200);

    inject(&cluster, "all", "10m", "{kind: partition, groups: [[n1], [n2]]}").await;
    eventually("all are cut off", async || cluster.nodes[1].status().await.filter(|it| it.health() == Health::CutOff))
        .await;
    readiness_becomes(&cluster, &[200; 3]).await;
}

#[tokio::test]
async fn a_full_node_drains_but_serves_and_returns_when_it_is_needed() {
    let mut cluster = Cluster::start(Shape::of(3)).await;
    cluster.nodes[0].stop();
    cluster.nodes[0].start_with(&["--disk-bytes-reserved", "1000000000000000"]);
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    first_node_tells(&cluster, KUBELET, ServingStatus::NotServing).await;
    first_node_tells(&cluster, "a-client", ServingStatus::Serving).await;
    readiness_becomes(&cluster, &[200; 3]).await;
    let answer = Http::open(cluster.nodes[0].client, Version::HTTP_11).await.send(PUT, &[], "v").await;
    assert_eq!((answer.status / 100, answer.header("connection")), (2, None), "{answer:?}");
    cluster.nodes[2].stop();
    first_node_tells(&cluster, KUBELET, ServingStatus::Serving).await;
}

#[tokio::test]
async fn a_leaving_node_serves_for_its_drain_delay_and_can_be_called_back() {
    let cluster = Cluster::start(Shape::of(4).with_redis(&DATABASES).with("--drain-delay", "1h")).await;
    let incarnation = cluster.nodes[3].member().await.incarnation;
    for (duty, status) in [(Duty::Leave, 503), (Duty::Own, 200)] {
        let edits = vec![MemberEdit { incarnation, duty: Some(duty.into()), ..MemberEdit::default() }];
        cluster.change(EditLayoutRequest { edits, ..EditLayoutRequest::default() }).await;
        readiness_becomes(&cluster, &[200, 200, 200, status]).await;
        assert_eq!(connect(&cluster, 3).await.call(&["SET", "k", "v"]).await.to_string(), "OK");
        let answer = Http::open(cluster.nodes[3].client, Version::HTTP_11).await.send(PUT, &[], "v").await;
        assert_eq!(answer.header("connection"), (duty == Duty::Leave).then_some("close"), "{answer:?}");
    }
}
