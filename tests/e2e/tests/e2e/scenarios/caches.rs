//! A cluster is created with a cache. A later spec that would evict stored keys is refused until it says so.

use std::ops::Range;

use driftkv_harness::resp::{Connection, Reply};

use crate::kube::eventually;
use crate::operator::Operator;
use crate::probe::Probe;
use crate::site::{PATIENCE, TestCluster, image};

pub fn follow_the_spec(_: &Operator) {
    let site = TestCluster::new("caches");
    let apply = |more: &str| {
        let databases =
            "{number: 0, bucket: pages, allow: []}, {number: 1, bucket: later, allow: [], defaultExpiry: 1d}";
        let buckets = format!("{{name: pages, evictAbove: {{keys: 80}}}}, {{name: later{more}}}");
        site.apply(&image(), &format!("redis: {{databases: [{databases}]}}\nbuckets: [{buckets}]"));
    };
    apply("");
    site.ready(PATIENCE);
    let pods = site.uids();
    shrinks(&site, 0, 0..100);
    assert_eq!(size_after(&site, 1, 0..100), 100);
    apply(", evictAbove: {keys: 80}");
    eventually("the refusal names a way on", PATIENCE, || {
        let message = site.seen()["status"]["conditions"].to_string();
        message.contains("includeExisting: true").then_some(()).ok_or(message)
    });
    assert_eq!(size_after(&site, 1, 0..0), 100);
    apply(", evictAbove: {keys: 80, includeExisting: true}");
    site.ready(PATIENCE);
    shrinks(&site, 1, 0..0);
    assert_eq!(site.uids(), pods, "a target replaces no pod");
    site.end();
}

fn shrinks(site: &TestCluster, database: u32, keys: Range<u32>) {
    size_after(site, database, keys);
    eventually("the cache shrinks", PATIENCE, || match size_after(site, database, 0..0) {
        50..=80 => Ok(()),
        size => Err(format!("{size} keys")),
    });
}

/// Writes these keys, and returns how many the database has then.
fn size_after(site: &TestCluster, database: u32, keys: Range<u32>) -> i64 {
    let port = Probe::of_port(site, 0, ":6379");
    let writes = keys.map(|key| format!("SET k{key} v"));
    let commands = [format!("SELECT {database}")].into_iter().chain(writes).chain(["DBSIZE".to_owned()]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    match runtime.block_on(async { Connection::open(&port.address).await.pipeline(commands).await }).pop() {
        Some(Reply::Integer(size)) => size,
        other => panic!("DBSIZE gives {other:?}"),
    }
}
