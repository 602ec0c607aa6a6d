//! Tests where an export goes, and that a file which has lost something is recognised.

use std::cell::OnceCell;
use std::fs;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use driftkv_harness::command::{Up, driftkv, free_base_port};

use super::{import, record, shell, single, sorted};

fn lines() -> String {
    (0..6).map(|number| record(&format!("k{number}"), "v")).collect()
}

#[test]
fn an_export_is_whole_or_is_recognised_and_replaces_nothing_by_less() {
    let up = single("");
    fs::write(up.directory.path().join("good"), "yesterday").unwrap();
    up.driftkv(&["export", "-f", "good"]).ended(3).reports(&["no keys", "--allow-empty"]);
    import(&up, lines(), &[]).ended(0);
    for flags in [["-b", "misspelt"], ["--prefix", "x"]] {
        up.driftkv(&[&["export", "-f", "good"], &flags[..]].concat()).ended(3).reports(&[flags[1]]);
    }
    assert_eq!(shell(&up, "cat good").text(), "yesterday");
    up.driftkv(&["export", "-f", "good", "-b", "misspelt", "--allow-empty"]).ended(0);
    up.driftkv(&["import", "-f", "good"]).ended(2).reports(&["no keys", "--allow-empty"]);
    up.driftkv(&["import", "-f", "good", "--allow-empty"]).ended(0).shows(&["0 keys"]);

    losses_are_recognised(&up);
    links_stay_and_names_say_the_format(&up);
    an_interrupted_export_leaves_the_old_file(&up);
    what_one_node_has_replaces_no_larger_export(&up);
}

fn losses_are_recognised(up: &Up) {
    shell(up, "driftkv export -f whole; driftkv export -f whole.gz; driftkv put one v").ended(0);
    for (damage, message, left) in [
        ("head -n 4 whole", "cut short", "has 4 keys"),
        ("tail -n 2 whole", "2 keys of 6", "has 2 keys"),
        ("sed 3d whole", "5 keys of 6", "has 5 keys"),
        ("head -c 100 whole", "cut short", "has 1 key"),
        ("head -n 3 whole; head -c 99 /dev/zero", "zero bytes", "has 3 keys"),
        ("head -n 5 whole; driftkv export -b default", "cut short", "has 6 keys"),
        ("head -c $(($(wc -c < whole.gz) - 4)) whole.gz", "cut short", "has 6 keys"),
    ] {
        shell(up, &format!("({damage}) > damaged")).ended(0);
        up.driftkv(&["import", "-f", "damaged"]).ended(2).reports(&[message, "--partial", "Nothing was written"]);
        up.driftkv(&["import", "-f", "damaged", "--partial", "--dry-run"]).ended(0).shows(&[left]).reports(&[message]);
    }
    shell(up, "(cat whole; driftkv export -b default) | sort -r | driftkv import -f -").ended(0).shows(&["7 keys"]);
    assert!(!up.driftkv(&["export", "--no-marks"]).ended(0).text().contains("export"));
}

fn links_stay_and_names_say_the_format(up: &Up) {
    let script = "ln -s /dev/fd/1 out; ln -s new latest
        (echo before; driftkv export -b default -f out; driftkv export -b b -f out; echo after) > all
        driftkv export -b b -f latest
        test -L out; test -L latest; test $(wc -l < new) = 6; test $(wc -l < all) = 9; sed -n '1p;$p' all";
    assert_eq!(shell(up, script).ended(0).text(), "before\nafter\n");
    assert_eq!(sorted(shell(up, "gzip -dc whole.gz")), lines());
    assert_eq!(sorted(shell(up, "driftkv export --prefix k --gzip | gzip -dc")), lines());
    up.driftkv(&["export", "-f", "whole.zst"]).ended(2).reports(&[".jsonl.gz"]);
}

fn an_interrupted_export_leaves_the_old_file(up: &Up) {
    let names = || fs::read_dir(&up.directory).unwrap().map(|entry| entry.unwrap().file_name());
    let has_draft = || names().any(|name| name.to_string_lossy().starts_with(".driftkv-draft"));
    let (silent, connection) = (TcpListener::bind("127.0.0.1:0").unwrap(), OnceCell::new());
    silent.set_nonblocking(true).unwrap();
    let is_waiting = || silent.accept().is_ok_and(|accepted| connection.set(accepted).is_ok() && has_draft());
    let address = silent.local_addr().unwrap().to_string();
    let outcome = up.interrupted(&["export", "-f", "whole", "--endpoint", &address], is_waiting);
    outcome.ended(-1).reports(&["interrupted with 0 keys exported", "whole was not written"]);
    assert!(!has_draft());
    assert_eq!(sorted(shell(up, "cat whole")), lines());
}

fn what_one_node_has_replaces_no_larger_export(up: &Up) {
    let rescue = |file: &str| up.driftkv(&["export", "-b", "b", "--node", "t-0", "-f", file]);
    rescue("whole.gz").ended(0);
    up.driftkv(&["delete", "-b", "b", "k0"]).ended(0);
    for file in ["whole", "whole.gz"] {
        rescue(file).ended(5).reports(&["this node has 5 keys", "has 6", "another name"]);
    }
    assert_eq!(sorted(shell(up, "cat whole")), lines());
    rescue("another").ended(0);
}

#[test]
fn an_export_gives_up_as_soon_as_a_get_if_nobody_listens() {
    let (address, began) = (format!("127.0.0.1:{}", free_base_port()), Instant::now());
    let outcome = driftkv(&["export", "--endpoint", &address]).ended(4).reports(&["Is the cluster up?"]);
    assert!(!outcome.stderr.contains("--node"), "{}", outcome.stderr);
    // Only the time tells the 5 s of a get from the 15 s of a later page, which may end half a second early.
    assert!(began.elapsed() < Duration::from_secs(14), "{:?}", began.elapsed());
}
