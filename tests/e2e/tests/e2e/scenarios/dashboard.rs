//! Opens the page of `kubectl driftkv dashboard` in a browser, and injects and heals a fault from it.
//! These are parts of other scenarios, whose clusters they use: the plugin, scaling, and a secured cluster.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use driftkv_harness::dashboard::{Page, Serving};
use serde_json::{Value, json};

use super::plugin::{ANNOTATION, command, plugin};
use crate::kube::eventually;
use crate::report;
use crate::site::{PATIENCE, TestCluster};

const NODES: [&str; 3] = ["demo-0", "demo-1", "demo-2"];

/// Starts the dashboard, and waits until it shows all nodes.
pub fn serve(site: &TestCluster) -> Serving {
    let serving = Serving::start(&mut command(site, &["dashboard"]));
    shows_serving(&serving.page, NODES.len());
    serving
}

/// Waits until the page shows exactly so many nodes, and all of them serve.
pub fn shows_serving(page: &Page, count: usize) {
    eventually("the page shows all nodes", PATIENCE, || page.nodes_have("state", &json!(vec!["serving"; count])));
}

/// Checks that the page needs the consent of the namespace, which must still be missing.
pub fn refused(site: &TestCluster, page: &Page) {
    let delay = json!({"fault": {"kind": "delay", "between": ["demo-0", "demo-1"], "ms": 5}, "seconds": 600});
    let outcome = page.call("apply", &delay);
    assert!(outcome["problem"].to_string().contains("chaos.driftkv.io/allowed"), "{outcome}");
    assert_eq!(site.seen()["metadata"]["annotations"][ANNOTATION], Value::Null, "a refused plan is taken back");
}

/// Checks that the page reaches demo-1 again, after its pod was replaced.
pub fn followed(site: &TestCluster, page: &Page, key: &str) {
    eventually("the page shows the new pod", PATIENCE, || {
        let nodes = page.nodes_have("state", &json!(NODES.map(|_| "serving")))?;
        if nodes[1]["boot"].as_u64() > Some(1) { Ok(()) } else { Err(nodes[1].to_string()) }
    });
    let (read, _) = eventually("a get through the new pod", PATIENCE, || {
        let outcome = page.call("request", &json!({"op": "get", "node": "demo-1", "key": key, "r": 3}));
        outcome.get("ok").cloned().ok_or_else(|| outcome.to_string())
    });
    assert!(read["command"].as_str().is_some_and(|line| line.ends_with("--via demo-1")), "{read}");
    eventually("the page and the command show the same agreement", PATIENCE, || {
        let printed: Value = serde_json::from_str(&plugin(site, &["inspect", key, "-o", "json"])).expect("JSON");
        let shown = page.ok("inspect", &json!({"key": key}))["inspection"].clone();
        if shown == printed && shown["agreement"] == "agree" { Ok(()) } else { Err(format!("{shown}\n{printed}")) }
    });
}

/// Has a browser apply and heal a fault, and checks that the KVCluster's status shows both.
pub fn visited(site: &TestCluster, page: &Page) {
    if std::env::var_os("E2E_BROWSER").is_none() {
        return report::skip("the dashboard was not opened, because that needs Chromium and micromamba");
    }
    let began = Instant::now();
    let mut visit = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../dashboard/run"));
    visit.args(["--visit", &page.url()]).args(NODES).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut browser = visit.spawn().expect("tests/dashboard/run");
    let mut said = BufReader::new(browser.stdout.take().unwrap()).lines().map_while(Result::ok);
    let phase = |wanted: &str| {
        eventually(&format!("the experiment is {wanted}"), PATIENCE, || {
            let chaos = site.seen()["status"]["chaos"].clone();
            if chaos["phase"] == wanted { Ok(()) } else { Err(chaos.to_string()) }
        })
    };
    assert_eq!(said.next().as_deref(), Some("applied"));
    phase("Active");
    let asked = site.seen()["metadata"]["annotations"][ANNOTATION].clone();
    assert!(asked.as_str().is_some_and(|plan| plan.contains("delay")), "{asked}");
    writeln!(browser.stdin.take().unwrap()).expect("the browser waits");
    assert_eq!(said.next().as_deref(), Some("healed"));
    assert!(browser.wait().expect("a child").success(), "the browser has found a mistake");
    phase("Cleared");
    assert_eq!(site.seen()["metadata"]["annotations"][ANNOTATION], Value::Null);
    report::say(format!("dashboard: a browser applied and healed a fault in {:.1} s", began.elapsed().as_secs_f64()));
}
