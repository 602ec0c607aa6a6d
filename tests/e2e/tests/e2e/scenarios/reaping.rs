//! Lets values expire while a node is down, and watches the condition Reaping.

use super::changes::{BROKEN, without_image};
use super::plugin::plugin;
use crate::kube::{condition, eventually};
use crate::operator::Operator;
use crate::site::{PATIENCE, TestCluster, image};

const SPEC: &str = "defaultTtl: 1s\nreapAfter: 2s";

pub fn blocked_and_removed(_: &Operator) {
    let site = TestCluster::new("reaping");
    site.apply(&image(), SPEC);
    site.ready(PATIENCE);
    site.apply(BROKEN, SPEC);
    without_image(&site, 1);
    plugin(&site, &["put", "short", "v"]);
    plugin(&site, &["put", "stays", "v", "--ttl", "never"]);
    assert_eq!(site.says("Reaping", "False", PATIENCE), "MemberBlocks");
    let text = plugin(&site, &["status"]);
    println!("{text}");
    assert!(text.contains("2 copies of deleted or expired keys") && text.contains("demo-2 blocks that"));
    assert_eq!(plugin(&site, &["keys"]), "stays\n");
    assert_eq!(plugin(&site, &["export"]).lines().count(), 1);

    site.apply(&image(), SPEC);
    site.ready(PATIENCE);
    eventually("nothing waits", PATIENCE, || condition(&site.seen(), "Reaping").map_or(Ok(()), |said| Err(said.1)));
    assert_eq!(plugin(&site, &["status", "-o", "yaml"]).matches(" keys: 1\n").count(), 3);
    site.end();
}
