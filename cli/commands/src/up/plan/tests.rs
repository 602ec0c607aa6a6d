//! What a manifest becomes on this machine, and what is refused before anything starts.
#![allow(clippy::unwrap_used)]

use std::net::TcpListener;
use std::path::Path;

use super::{Plan, manifest};
use crate::error::{Exit, Failure};
use crate::style::Paint;

const LOCAL: &str = include_str!("../../../../../examples/local.yaml");

fn plan(base_port: u16) -> Result<Plan, Failure> {
    Plan::new(&manifest(LOCAL, "local.yaml")?, Path::new("/data"), base_port)
}

#[test]
fn the_example_becomes_five_nodes_ten_ports_apart() {
    let plan = plan(7400).unwrap();
    let nodes: Vec<_> = plan.nodes.iter().map(|node| (node.name.as_str(), node.ports)).collect();
    assert_eq!(nodes.first(), Some(&("demo-0", [7400, 7401, 7402, 7403])));
    assert_eq!(nodes.last(), Some(&("demo-4", [7440, 7441, 7442, 7443])));
    let node = plan.nodes.first().unwrap();
    assert_eq!(node.data, Path::new("/data/demo-0/data"));
    assert_eq!(node.log, Path::new("/data/demo-0/log"));
    assert!(node.arguments.contains(&"--allow-faults".into()));
    assert!(!node.arguments.contains(&"--disk-bytes-reserved".into()), "the node knows its volume better");
}

#[test]
fn the_nodes_get_the_flag_to_ask_all_owners_only_if_the_manifest_says_so() {
    for (line, has_flag) in [("", false), ("  getsAskAll: false\n", false), ("  getsAskAll: true\n", true)] {
        let text = LOCAL.replace("  limits:\n", &format!("{line}  limits:\n"));
        let plan = Plan::new(&manifest(&text, "local.yaml").unwrap(), Path::new("/data"), 7400).unwrap();
        assert_eq!(plan.nodes.first().unwrap().arguments.contains(&"--gets-ask-all".into()), has_flag, "{line}");
    }
}

#[test]
fn the_nodes_get_hosts_for_http_only_if_the_manifest_has_some() {
    let hosts = |line: &str| {
        let text = LOCAL.replace("  limits:\n", &format!("{line}  limits:\n"));
        let plan = Plan::new(&manifest(&text, "local.yaml").unwrap(), Path::new("/data"), 7400).unwrap();
        plan.nodes.first().unwrap().arguments.iter().skip_while(|word| *word != "--http-hosts").nth(1).cloned()
    };
    assert_eq!(hosts(""), None);
    assert_eq!(hosts("  httpHosts: [kv.example.com, '*.test']\n"), Some("kv.example.com,*.test".into()));
}

#[test]
fn the_space_to_keep_free_reaches_the_nodes() {
    let text = LOCAL.replace("  limits:\n", "  limits:\n    diskBytesReserved: 5000\n");
    let plan = Plan::new(&manifest(&text, "local.yaml").unwrap(), Path::new("/data"), 7400).unwrap();
    let arguments = &plan.nodes.first().unwrap().arguments;
    let at = arguments.iter().position(|argument| argument == "--disk-bytes-reserved").unwrap();
    assert_eq!(arguments.get(at + 1), Some(&"5000".into()));
}

#[test]
fn only_a_manifest_with_databases_takes_the_sixth_port() {
    let of = |more: &str| {
        let text =
            format!("apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {{name: t}}\nspec: {{{more}}}\n");
        let plan = Plan::new(&manifest(&text, "t.yaml").unwrap(), Path::new("/data"), 7400).unwrap();
        (plan.nodes.last().unwrap().arguments.join(" ".as_ref()).into_string().unwrap(), plan.next_steps())
    };
    let (flags, steps) = of("replicas: 2");
    assert!(!(flags + &steps).to_lowercase().contains("redis"));
    let (flags, steps) = of("replicas: 2, redis: {databases: [{number: 3, bucket: b, allow: []}]}");
    assert!(flags.contains("--listen-redis 127.0.0.1:7415 --redis-database 3,bucket=b,allow=none "), "{flags}");
    assert!(steps.starts_with("Redis API: 127.0.0.1:7405, 127.0.0.1:7415\n"), "{steps}");
    assert!(steps.contains("\n  redis-cli -p 7405 -n 3 set greeting hello\n"), "{steps}");
}

#[test]
fn a_bad_manifest_is_bad_input_and_names_file_and_field() {
    let failure = manifest(&LOCAL.replace("readQuorum: 2", "readQuorum: 4"), "local.yaml").unwrap_err();
    assert_eq!(failure.exit, Exit::Usage);
    assert!(failure.message.starts_with("local.yaml: spec.readQuorum is 4"), "{}", failure.message);
}

#[test]
fn ports_beyond_the_last_one_are_refused() {
    let failure = plan(65_500).unwrap_err();
    assert!(failure.message.contains("node 4 would need port 65545"), "{}", failure.message);
}

#[test]
#[cfg(target_os = "linux")]
fn a_copy_of_a_probe_in_a_starting_child_keeps_nobody_from_the_port() {
    let copy = super::probe(0).unwrap();
    let port = copy.local_addr().unwrap().port();
    super::probe(port).unwrap();
    TcpListener::bind(("127.0.0.1", port)).unwrap();
}

#[test]
fn a_port_in_use_is_named_with_its_node_and_purpose() {
    // Other processes may hold ports too. What matters is that our port is among those named.
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    let failure = plan(port - 12).unwrap().check_ports().unwrap_err();
    assert!(failure.message.contains(&format!("port {port} (admin of demo-1)")), "{}", failure.message);
    assert!(failure.hint.contains("--base-port"));
    let failure = plan(port - 15).unwrap().check_ports().unwrap_err();
    assert!(failure.message.contains(&format!("port {port} (Redis API of demo-1)")), "{}", failure.message);
}

#[test]
fn a_resumed_directory_keeps_what_cannot_change() {
    let before = plan(7400).unwrap().cluster_file();
    assert_eq!(plan(7400).unwrap().check_resumes(&before), Ok(()));
    assert_eq!(plan(8400).unwrap().check_resumes(&before), Ok(()), "the nodes may move to other ports");
    let four = manifest(&LOCAL.replace("replicas: 5", "replicas: 4"), "local.yaml").unwrap();
    let mut fewer = Plan::new(&four, Path::new("/data"), 7400).unwrap();
    assert_eq!(fewer.check_resumes(&before), Ok(()));
    fewer.keep_surplus(&before).unwrap();
    assert_eq!((fewer.wanted().len(), fewer.surplus().len()), (4, 1));
    assert_eq!(fewer.cluster_file(), before, "a node is remembered until it has left");
    fewer.spec.partitions *= 2;
    let failure = fewer.check_resumes(&before).unwrap_err();
    assert!(failure.message.contains("partitions: the data has"), "{}", failure.message);
}

#[test]
fn nodes_are_spread_over_the_zones_in_turn() {
    let text = LOCAL.replace("replicas: 5", "replicas: 5\n  zones: [a, b, c]");
    let plan = Plan::new(&manifest(&text, "local.yaml").unwrap(), Path::new("/data"), 7400).unwrap();
    let zones: Vec<&str> = plan.nodes.iter().map(|node| node.zone.as_str()).collect();
    assert_eq!(zones, ["a", "b", "c", "a", "b"]);
    assert!(plan.table(Paint::off(), &[None; 5]).contains("demo-4  b     127.0.0.1:7440"));
}

#[test]
fn the_table_has_a_line_for_each_node() {
    let table = plan(7400).unwrap().table(Paint::off(), &[Some(7), None, None, None, None]);
    let lines: Vec<&str> = table.lines().collect();
    assert_eq!(lines.len(), 6);
    assert_eq!(lines.get(1), Some(&"demo-0  127.0.0.1:7400  127.0.0.1:7402  127.0.0.1:7403  7        demo-0/log"));
}
