//! Proves that real nodes give the operator what it relies on. They read the configuration that it
//! writes, and they report what it must know before it replaces the next pod.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=operator`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

use std::ffi::OsString;

use driftkv_config::cluster::ClusterConfig;
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::http::{Http, VERSIONS};
use driftkv_node::config::{Config, written_bucket};
use driftkv_operator::controller::resources::config_text;
use driftkv_operator::manifest::parse_manifest;

#[test]
fn nodes_take_the_configuration_that_the_operator_writes() {
    let manifest = "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {name: demo}\nspec:\n  replicas: 5\n  \
        partitions: 64\n  readQuorum: 1\n  writeQuorum: 3\n  sloppy: false\n  allowFaults: true\n  getsAskAll: true\n  \
        limits: {siblingsMax: 7, namesMax: 9}\n  \
        buckets: [{name: 'ö\"#:\\', conflicts: LastWriteWins, defaultTtl: never}, {name: 'no', defaultTtl: 1m, readQuorum: 3}]\n";
    let spec = parse_manifest(manifest, "demo.yaml").unwrap().spec;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), config_text(&spec)).unwrap();
    let path = file.path().as_os_str().to_owned();
    let flags = ["driftkv-node", "--name", "demo-0", "--data", "/nowhere", "--config"].map(OsString::from);
    let config = Config::from_args(flags.into_iter().chain([path])).unwrap();
    assert_eq!(config.cluster, ClusterConfig::from(&spec));
    assert!(config.allow_faults && config.gets_ask_all);
    let buckets: Vec<String> = config.buckets.iter().map(written_bucket).collect();
    assert_eq!(buckets, ["no,default-ttl=1m,read-quorum=3", "ö\"#:\\,conflicts=last-write-wins,default-ttl=never"]);
}

#[tokio::test]
async fn every_peer_tells_when_it_has_heard_of_a_nodes_new_boot_and_compared_with_it() {
    let mut cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    for boot in [2, 3] {
        cluster.nodes[1].kill();
        cluster.nodes[1].start();
        cluster.all_serve().await;
        let restarted = cluster.nodes[1].status().await.unwrap();
        assert_eq!(restarted.boot, boot);
        for witness in [0, 2] {
            eventually("a peer knows the node's latest boot", async || {
                let status = cluster.nodes[witness].status().await?;
                let peer = status.peers.into_iter().find(|peer| peer.incarnation == restarted.incarnation)?;
                (peer.is_reachable && peer.rumour == "alive" && peer.boot == boot).then_some(())
            })
            .await;
        }
        eventually("the node has compared its data with every peer", async || {
            let status = cluster.nodes[1].status().await?;
            status.peers.iter().all(|peer| peer.anti_entropy_rounds > 0).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_node_takes_the_names_of_its_services_and_configured_ones() {
    let names = driftkv_operator::controller::names::Names { cluster: "my-kv".into(), namespace: "db".into() };
    let shape = Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1");
    let shape = shape.with("--advertise-client", &names.address("my-kv-0", 7400));
    let cluster = Cluster::launch(shape.with_variable("DRIFTKV_HTTP_HOSTS", "Kv.example.com,*.kv.test"));
    cluster.nodes[0].member().await;
    let own = names.hosts().into_iter().map(|host| host.replace('*', "my-kv-2"));
    let others =
        ["127.0.0.1:1", "[::1]:1", "[::ffff:127.0.0.1]", "kv", "KV.example.com.:443", "a.kv.test", "my-kv-nodes.db"];
    let own: Vec<String> = own.chain(others.map(String::from)).collect();
    for version in VERSIONS {
        let mut http = Http::open(cluster.nodes[0].client, version).await;
        for host in &own {
            assert_eq!(http.send("GET /v1/openapi.json", &[("host", host)], "").await.status, 200, "{host}");
        }
        for host in ["my-kv.db.svc.page.example", "my-kv.other.svc", "kv.test", "a.b.kv.test", "127.0.0.1.page.example"]
        {
            http.send("GET /v1/openapi.json", &[("host", host)], "").await.problem(403, "FOREIGN_HOST");
        }
    }
}
