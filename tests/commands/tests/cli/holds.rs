//! Tests what `backup hold` and `chaos apply` leave behind if they fail or are interrupted.

use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use driftkv_harness::command::{Up, advised, manifest, signal, wait_for};
use driftkv_harness::relay::{Action, Event, Relay};
use rustix::process::Signal;

/// Whether the node whose first port is `port` shows a hold.
fn holds(port: u16) -> bool {
    let page = TcpStream::connect(("127.0.0.1", port + 3)).and_then(|mut stream| {
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        io::read_to_string(stream)
    });
    page.is_ok_and(|page| page.lines().any(|line| line.starts_with("driftkv_backup_hold") && line.ends_with(" 1")))
}

/// A way to the admin port of a node. While the node holds, its answers are lost. If the way `breaks`, it then
/// also takes no new connections.
fn lossy_way(port: u16, breaks: Arc<AtomicBool>) -> Relay {
    Relay::with_filter(move |event| match event {
        Event::Connect(_) if breaks.load(Ordering::SeqCst) && holds(port) => Action::Close,
        Event::Answer(_) if holds(port) => Action::Lose,
        _ => Action::Pass,
    })
}

#[test]
fn a_hold_or_a_fault_that_fails_is_taken_back_or_names_the_command_that_ends_it() {
    let up = Up::start(&manifest(3, ""));
    let (ports, breaks) = ([0, 10, 20].map(|offset| up.base_port + offset), Arc::new(AtomicBool::new(false)));
    let way = lossy_way(ports[2], Arc::clone(&breaks));
    let admin = format!("{},127.0.0.1:{}", way.route(([127, 0, 0, 1], ports[2] + 2).into()), ports[0] + 2);
    let hold = ["backup", "hold", "--for", "12h", "--admin", &admin];
    up.interrupted(&hold, || holds(ports[2])).ended(1).reports(&["interrupted", "Nothing of this hold is left"]);
    assert_eq!(ports.map(holds), [false; 3]);

    breaks.store(true, Ordering::SeqCst);
    let failed = up.driftkv(&hold).ended(4).reports(&["may be left at t-2 for 12h"]);
    assert_eq!(ports.map(holds), [false, false, true]);
    up.driftkv(&advised(&failed.stderr)).reports(&["is released at t-2"]);
    assert_eq!(ports.map(holds), [false; 3]);

    signal(up.pid("t-2"), Signal::STOP);
    let refused = up.driftkv(&["backup", "hold"]);
    let plan = b"{for: 5m, faults: [{kind: delay, from: t-0, to: t-1, mean: 1ms}]}";
    let partly = up.driftkv_reading(&["chaos", "apply", "-f", "-"], plan);
    up.kill("t-2");
    refused.ended(4).reports(&["no answer from t-2", "Nothing is held"]);
    let partly = partly.ended(4).reports(&["runs at the others"]);
    wait_for("the advised command to succeed", || {
        let clear = up.driftkv(&advised(&partly.stderr));
        if clear.code == 0 { Ok(()) } else { Err(clear.stderr) }
    });
    up.driftkv(&["chaos", "status"]).ended(0).shows(&["no active experiments"]);
}
