//! Proves that two regions of real nodes keep their promises through cuts, kills and rollouts.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=regions`.
//! Not here: commands and slips (`tests/commands`), and applications (`tests/clients`).

mod busy;
mod storm;

use std::time::Duration;

use driftkv_client::v1::{EditLayoutRequest, ErrorCode};
use driftkv_client::{GetOptions, PutOptions};
use driftkv_harness::cluster::{SOON, Shape, eventually};
use driftkv_harness::http::{Http, Version};
use driftkv_harness::numbered::Keys;
use driftkv_harness::reaping::keys_stored;
use driftkv_harness::regions::trials::{self, SHARED};
use driftkv_harness::regions::{PRIVATE, delivered, start};

fn alone() -> Shape {
    Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")
}

fn patient() -> PutOptions {
    PutOptions { timeout: Some(SOON), ..PutOptions::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_side_of_a_cut_restarts_grows_and_heals_and_then_sends_each_key_about_once() {
    let _alone = crate::HEAVY.lock().await;
    let figures = trials::cut(&Shape::of(3).with("--pending-keys-max", "100"), 300, Duration::ZERO).await;
    assert!(figures.states_per_key < 1.5, "{figures:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_region_fills_although_a_sender_is_killed() {
    let _alone = crate::HEAVY.lock().await;
    let figures = trials::fill(&Shape::of(3), 5_000).await;
    assert!(figures.states_per_key < 1.5, "{figures:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_keys_leave_both_regions_and_wait_for_one_that_is_away_until_it_is_given_up() {
    let (clusters, link) = start(&alone().with("--reap-after", "1s"), SHARED.bucket).await;
    trials::reap(&clusters, 50, SOON).await;
    let (eu, local) = (clusters[0].client(0), Keys::of(PRIVATE, 10));
    SHARED.put(&eu.waiting_for(["us"]), 0, 2).await.unwrap();
    link.set_cut(true);
    SHARED.delete(&eu, 0).await.unwrap();
    // The key that is not shared is deleted later, so its round would have taken the other one too.
    local.put(&eu, 0, 1).await.unwrap();
    local.delete(&eu, 0).await.unwrap();
    let stores = async |count| (keys_stored(&clusters[0]).await? <= count).then_some(());
    eventually("the key that is not shared is reaped", async || stores(1).await).await;
    trials::unreachable(&clusters[0]).await;
    assert_eq!(keys_stored(&clusters[0]).await, Some(1));
    clusters[0]
        .change(EditLayoutRequest { regions_gone: vec![clusters[1].cluster_id.clone()], ..Default::default() })
        .await;
    eventually("the shared key is reaped", async || stores(0).await).await;
    assert!(!link.has_leaked());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_context_of_one_region_replaces_values_in_another_however_large_they_are() {
    let (clusters, link) = start(&alone(), SHARED.bucket).await;
    let (eu, us) = (clusters[0].client(0), clusters[1].client(0));
    let get = || GetOptions { timeout: Some(SOON), ..GetOptions::default() };
    for sibling in 0..6 {
        eu.put(SHARED.bucket, "large", vec![sibling; 1 << 20], patient()).await.unwrap();
    }
    delivered(&clusters).await;
    assert_eq!(us.get(SHARED.bucket, "large", get()).await.unwrap().siblings.len(), 6);
    link.set_cut(true);
    eu.put(SHARED.bucket, "large", "not sent yet", patient()).await.unwrap();
    let context = eu.get(SHARED.bucket, "large", get()).await.unwrap().context;
    us.put(SHARED.bucket, "large", "small", PutOptions { context, ..patient() }).await.unwrap();
    link.set_cut(false);
    delivered(&clusters).await;
    for client in [eu, us] {
        let siblings = client.get(SHARED.bucket, "large", get()).await.unwrap().siblings;
        assert_eq!(siblings.iter().map(|sibling| sibling.value.len()).collect::<Vec<_>>(), [5]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_waits_in_vain_arrives_later_and_one_with_a_wrong_name_is_not_made() {
    let (clusters, link) = start(&alone(), SHARED.bucket).await;
    let (eu, us) = (clusters[0].client(0), clusters[1].client(0));
    let refused = SHARED.put(&eu.waiting_for(["asia"]), 0, 1).await.unwrap_err();
    assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::InvalidArgument, false), "{refused}");
    assert_eq!(keys_stored(&clusters[0]).await, Some(0));
    let mut http = Http::open(clusters[0].nodes[0].client, Version::HTTP_11).await;
    http.send("PUT /v1/buckets/shared/keys/web?waitFor=us&timeout=30s", &[], "tea").await.is(204);
    assert_eq!(keys_stored(&clusters[1]).await, Some(1));
    link.set_cut(true);
    let brief = PutOptions { timeout: Some(Duration::from_secs(2)), ..PutOptions::default() };
    let late =
        eu.once().waiting_for(["us"]).put(SHARED.bucket, SHARED.key(1), SHARED.value(1, 1), brief).await.unwrap_err();
    assert!(late.maybe_applied, "{late}");
    link.set_cut(false);
    delivered(&clusters).await;
    SHARED.check_all(&us, [1], 1).await;
}
