//! Declares buckets in a KVCluster, and uses them and maps through the plugin.

use serde_json::{Value, json};

use super::plugin::plugin;
use crate::operator::Operator;
use crate::site::{PATIENCE, TestCluster, image};

const SPEC: &str = "buckets:
- {name: sessions, conflicts: LastWriteWins, defaultTtl: 1h, writeQuorum: 3}
limits: {namesMax: 50}";

pub fn declared_and_counted(_: &Operator) {
    let site = TestCluster::new("buckets");
    site.apply(&image(), SPEC);
    site.ready(PATIENCE);
    let run = |line: &str| plugin(&site, &line.split(' ').collect::<Vec<_>>());
    let siblings = |bucket: &str| {
        run(&format!("put -b {bucket} anna one --via demo-0"));
        run(&format!("put -b {bucket} anna two --via demo-1"));
        let read: Value = serde_json::from_str(&run(&format!("get -b {bucket} anna -o json"))).expect("JSON");
        let seen = |sibling: &Value| (sibling["value"].clone(), sibling["expiresAtMs"].is_u64());
        read["siblings"].as_array().expect("siblings").iter().map(seen).collect::<Vec<_>>()
    };
    assert_eq!(siblings("sessions"), [(json!("two"), true)]);
    assert!(matches!(siblings("other")[..], [(_, false), (_, false)]));

    assert_eq!(run("counter add hits 5 --via demo-0"), "5\n");
    assert_eq!(run("counter add hits -2 --via demo-2"), "3\n");
    run("set add tags red blue");
    run("map remove tags red");
    assert_eq!([run("counter get hits"), run("set get tags")], ["3\n", "blue\n"]);
    assert!(run("export").contains(r#""key":"hits","entries":[{"count":3,"name":""}]"#));
    site.end();
}
