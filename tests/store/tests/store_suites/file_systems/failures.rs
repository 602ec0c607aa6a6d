//! No acknowledged write is lost when a write fails, or when the file system ends without warning.

use driftkv_harness::mounts::{Kind, Volume};
use driftkv_harness::numbered::Keys;
use driftkv_harness::overwrites::Overwrites;
use driftkv_proto::client::GetOptions;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{restart, start_on};
use crate::store::alone;

on_each_kind!(a_start_after_a_failed_sync_does_not_build_on_the_cache, a_loss_of_power_under_load_loses_nothing);

/// The image lies in a thin pool that is full for a while. Linux then caches pages as if it had written them.
async fn a_start_after_a_failed_sync_does_not_build_on_the_cache(kind: Kind) {
    let pool = Volume::tmpfs(128);
    let Some(volume) = Volume::new(kind, Some(&pool)) else { return };
    let mut cluster = start_on(&volume, alone()).await;
    let (small, large, client) = (Keys::of("small", 1_000), Keys::of("large", 30_000), cluster.client(0).once());
    small.put_all(&client, 0..20, 0).await;
    volume.sync();

    pool.fill();
    let mut taken = 0;
    while large.put(&client, taken, 0).await.is_ok() {
        taken += 1;
        assert!(taken < 1_000, "no write fails");
    }
    cluster.nodes[0].kill();
    pool.free();
    if !volume.is_writable() {
        println!("{kind:?} has given up, and is mounted again");
        volume.remount();
    }
    restart(&mut cluster).await;
    small.put_all(&cluster.client(0), 20..70, 0).await;
    let shown = large.get(&cluster.client(0), taken, GetOptions::default()).await.unwrap();

    assert!(cluster.nodes[0].stop().success());
    volume.remount();
    restart(&mut cluster).await;
    let client = cluster.client(0);
    small.check_all(&client, 0..70, 0).await;
    large.check_all(&client, 0..taken, 0).await;
    let later = large.get(&client, taken, GetOptions::default()).await.unwrap();
    assert!(later == shown, "the failed put has {} values, and had {}", later.len(), shown.len());
}

/// The load overwrites its keys many times, so segments are sealed, compacted and reused meanwhile.
async fn a_loss_of_power_under_load_loses_nothing(kind: Kind) {
    let Some(volume) = Volume::new(kind, None) else { return };
    let mut cluster = start_on(&volume, alone().with("--reap-after", "1s")).await;
    let (keys, client) = (Keys::of("b", 8_000), cluster.client(0));
    keys.put_all(&client, 0..200, 0).await;
    let load = Overwrites::start(&cluster, keys, 0..100, 100..200);
    let mut rng = SmallRng::seed_from_u64(crate::storm::setting("SEED", 1));
    for _ in 0..5 {
        load.more(rng.random_range(100..400)).await;
        volume.lose_power(|| cluster.nodes[0].kill());
        restart(&mut cluster).await;
    }
    for history in load.finish().await {
        history.check(&keys.get(&client, history.number, GetOptions::default()).await.unwrap());
    }
    keys.check_all(&client, 100..200, 0).await;
}
