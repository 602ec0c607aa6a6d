//! Tests what the status says of silent nodes, full disks and indexes, and faults.

use super::{Paint, Seen, Silent, text};
use driftkv_admin::{AdminEndpoint, Error};
use driftkv_proto::v1::{
    ActiveExperiment, DiskStatus, FaultCounters, FaultStatus, HintStatus, IndexStatus, PeerStatus, StatusReply,
};

#[test]
fn a_silent_node_has_its_line_and_waiting_hints_are_reported() {
    let node = |name: &str| AdminEndpoint::new(&Default::default(), name, "a:1");
    let peer = PeerStatus { name: "demo-1".to_owned(), rumour: "down".to_owned(), ..PeerStatus::default() };
    let hint = HintStatus { name: "demo-1".to_owned(), hints: 3, bytes: 2048, ..HintStatus::default() };
    let status = StatusReply {
        name: "demo-0".to_owned(),
        state: "serving".to_owned(),
        peers: vec![peer],
        hints: vec![hint],
        ..StatusReply::default()
    };
    let answers = [
        (node("demo-0"), Ok(status)),
        (node("demo-1"), Err(Error::Call { node: "demo-1".to_owned(), status: tonic::Status::aborted("busy") })),
    ];
    let text = text(Paint::off(), &answers);
    for line in [
        "demo-1  no answer",
        "demo-1 refuses: busy",
        "demo-1 is not reached by demo-0",
        "3 hints (2.0 KiB) wait for demo-1: 3 at demo-0",
    ] {
        assert!(text.lines().any(|found| found.starts_with(line)), "{line} in\n{text}");
    }
}

#[test]
fn a_full_disk_is_reported_with_its_node_and_its_volume() {
    let disk = DiskStatus {
        path: "/data/demo-1".to_owned(),
        bytes_total: 10 << 30,
        bytes_free: 512 << 20,
        bytes_reserved: 1 << 30,
        is_full: true,
    };
    let node = AdminEndpoint::new(&Default::default(), "demo-1", "a:1");
    let status = StatusReply { name: "demo-1".to_owned(), disk: Some(disk), ..StatusReply::default() };
    let seen = Seen { answers: vec![(node, Ok(status))], silent: Silent::new(), layout: None, divergence: None };
    let line = "demo-1 refuses puts: 512.0 MiB are left on the volume of /data/demo-1, and puts need 1.0 GiB\n";
    assert!(seen.text(Paint::off()).contains(line), "{}", seen.text(Paint::off()));
    assert_eq!(seen.json().pointer("/nodes/0/disk/bytesFree"), Some(&(512 << 20).into()));
    assert_eq!(seen.json().pointer("/nodes/0/disk/isFull"), Some(&true.into()));
}

#[test]
fn an_index_is_reported_from_three_quarters_of_its_limit_on() {
    let seen = |mib: u64, is_full| {
        let index = Some(IndexStatus { bytes: mib << 20, bytes_max: 100 << 20, is_full });
        let status = StatusReply { name: "demo-1".to_owned(), index, ..StatusReply::default() };
        let answers = vec![(AdminEndpoint::new(&Default::default(), "demo-1", "a:1"), Ok(status))];
        Seen { answers, silent: Silent::new(), layout: None, divergence: None }
    };
    assert!(!seen(75, false).text(Paint::off()).contains("index"));
    assert!(seen(76, false).text(Paint::off()).contains("demo-1 will soon refuse new keys"));
    let line = "demo-1 refuses new keys: its index takes 90.0 MiB of memory, and its limit is 100.0 MiB\n";
    assert!(seen(90, true).text(Paint::off()).contains(line));
    assert_eq!(seen(1, false).json().pointer("/nodes/0/index/bytes"), Some(&(1 << 20).into()));
}

#[test]
fn a_node_that_stands_still_shows_its_faults_and_nothing_else() {
    let fault = FaultCounters { fault: "{kind: pause}".to_owned(), applies_here: true, ..FaultCounters::default() };
    let experiment = ActiveExperiment {
        id: "nap".to_owned(),
        state: "active".to_owned(),
        faults: vec![fault],
        ..ActiveExperiment::default()
    };
    let faults = FaultStatus { is_allowed: true, experiments: vec![experiment] };
    let node = AdminEndpoint::new(&Default::default(), "demo-1", "a:1");
    let seen = Seen {
        answers: vec![(node, Err(Error::Late { node: "demo-1".to_owned(), address: "a:1".to_owned() }))],
        silent: Silent::from([("demo-1".to_owned(), faults)]),
        layout: None,
        divergence: None,
    };
    let text = seen.text(Paint::off());
    assert!(text.contains("demo-1  no answer  1 active\n"), "{text}");
    assert!(text.contains("experiment nap") && text.contains("{kind: pause}\n"), "{text}");
    assert_eq!(seen.json().pointer("/nodes/0/faults"), Some(&"1 active".into()));
}
