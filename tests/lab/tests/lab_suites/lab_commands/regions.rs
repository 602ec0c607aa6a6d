//! Tests `driftkv lab run` on two regions of real nodes.

use std::fs;

use driftkv_harness::command::run;
use driftkv_lab::report::results::ResultsDocument;

/// Nodes fail in both regions, and the link between them is slowed down and cut.
const STORM: &str = "\
name: storm
question: Is everything right in both regions at the end?
cluster: {twoRegions: {delay: 20ms}, replicas: 3, partitions: 16, buckets: [{name: shared}]}
workload: {bucket: shared, keys: 20, mix: \"MIX\", workers: 6, routing: sticky}
load: {rate: 40}
request: {timeout: 2s, retry: 5s}
phases:
- name: nodes
  for: 3s
  faults: [{kind: crash, node: us-1, after: 500ms}, {kind: region-delay, region: us, mean: 100ms}]
- name: cut
  for: 4s
  faults: [{kind: crash, node: eu-2, after: 500ms}, {kind: region-cut, region: us}]
- {name: after, for: 1s}
measure: {lostWrites: 20s}
";

/// Runs the storm with this `mix`, and returns what the command printed.
fn survives(mix: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("x.yaml"), STORM.replace("MIX", mix)).unwrap();
    let text = run(&["lab", "run", "x.yaml", "-o", "out"], directory.path(), b"").ended(0).text().to_owned();
    let folder = directory.path().join("out");
    let metrics = ResultsDocument::read(&folder.join("results.json")).unwrap().cells.remove(0).metrics;
    let metric = |name: &str| metrics[name].value;
    assert_eq!(["lost.count", "wrong.count", "regions.differing.count"].map(metric), [0.0; 3], "{text}");
    assert!(metric("staleness.rate") > 0.0 && !text.contains("promised: fresh"), "{text}");
    assert!(metric("regions.lag.max_ms") > 1_000.0 && !metrics["regions.catch_up_s"].is_at_least, "{metrics:?}");
    assert!(fs::read_to_string(folder.join("report.html")).unwrap().contains("us to eu"));
    text
}

#[test]
fn two_regions_lose_no_value_and_bring_none_back() {
    survives("get=45,put=45,delete=10");
}

#[test]
fn two_regions_count_each_increment_once() {
    let text = survives("get=50,count=50");
    assert!(text.contains("promised: once"), "{text}");
}
