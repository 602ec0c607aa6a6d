//! Tests how `up` and `dashboard` serve the dashboard: its port, its secret, the nodes that it follows, its faults,
//! and the command lines that it shows.

use std::fs::{self, File, Permissions};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use driftkv_harness::binaries;
use driftkv_harness::command::{Up, command, ctrl_c, driftkv, free_base_port, manifest, wait_for};
use driftkv_harness::dashboard::{Page, Serving};
use serde_json::{Value, json};

const ALONE: &str = "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n";

fn page_of(up: &Up) -> Page {
    Page::of(&up.wait_for_line("dashboard: "))
}

#[track_caller]
fn wait_for_states(page: &Page, states: &[&str]) {
    wait_for(&format!("the states {states:?}"), || page.nodes_have("state", &json!(states)));
}

/// Runs the `command` of an answer in a shell. Returns what it printed.
#[track_caller]
fn pasted(answer: &Value, directory: &Path) -> String {
    let (line, program) = (answer["command"].as_str().unwrap(), binaries::program("driftkv"));
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", line]).current_dir(directory).env_clear().env("PATH", program.parent().unwrap());
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_page_of_up_shows_commands_that_work_and_a_node_that_it_crashes_comes_back() {
    let up = Up::start(&manifest(3, ""));
    let (page, path) = (page_of(&up), up.directory.path());
    assert_eq!(page.address.port(), up.base_port + 4);
    wait_for_states(&page, &["serving"; 3]);
    up.wait_for_peers(2);
    page.ok("request", &json!({"op": "put", "node": "t-1", "key": "my cart", "value": "tea", "w": 3}));
    assert_eq!(pasted(&page.ok("request", &json!({"op": "get", "node": "t-2", "key": "my cart"})), path), "tea");
    let inspected = page.ok("inspect", &json!({"key": "my cart"}));
    assert_eq!(inspected["inspection"], up.driftkv(&["inspect", "my cart", "-o", "json"]).ended(0).json());
    assert!(pasted(&inspected, path).contains("t-1:1  tea"));
    crate::transfer::import(&up, crate::redis::KEYS, &[]).ended(0);
    let read = page.ok("request", &json!({"op": "redisGet", "node": "t-2", "bucket": "r", "key": "hits"}));
    assert_eq!(read["redis"]["redis"], json!({"type": "string", "value": "42"}));
    assert_eq!(pasted(&read, path), "42");
    let inspected = page.ok("inspect", &json!({"bucket": "r", "key": "hits", "isRedis": true}));
    assert!(inspected["inspection"]["isRedis"] == true && pasted(&inspected, path).contains("reads as   42"));

    let delay = json!({"fault": {"kind": "delay", "between": ["t-0", "t-1"], "ms": 5}, "seconds": 600});
    pasted(&page.ok("preview", &delay), path);
    up.driftkv(&["chaos", "status"]).ended(0).shows(&["kind: delay"]);
    pasted(&page.ok("heal", &json!({})), path);
    up.driftkv(&["chaos", "status"]).ended(0).shows(&["no active experiments"]);

    page.ok("apply", &json!({"fault": {"kind": "crash", "node": "t-2"}, "seconds": 5}));
    up.wait_for_line("t-2 runs again");
    wait_for("the second boot on the page", || page.nodes_have("boot", &json!([1, 1, 2])));
    wait_for_states(&page, &["serving"; 3]);
    assert_eq!(up.stop().0, 0);
    assert!(TcpStream::connect(page.address).is_err());
}

#[test]
fn a_busy_port_stops_only_the_command_dashboard_and_a_flag_turns_the_page_off() {
    let up = Up::start(&manifest(1, ALONE));
    let (first, base_port) = (page_of(&up), up.base_port);
    let port = first.address.port().to_string();
    up.driftkv(&["dashboard", "--port", &port]).ended(1).reports(&[&format!("on port {port}"), "Without --port"]);
    up.driftkv(&["dashboard", "--port", "65536"]).ended(2);
    up.driftkv(&["up", "--no-dashboard", "--dashboard-port", "1"]).ended(2);
    up.driftkv(&["dashboard", "--admin", &format!("127.0.0.1:{base_port}")]).ended(2).reports(&["not the admin port"]);

    let taken = TcpListener::bind(("127.0.0.1", base_port + 5)).unwrap();
    let up = Up::start_with(up.stop().2, base_port, &["--dashboard-port", &(base_port + 5).to_string()]);
    up.wait_for_line(&format!("another port than {}", taken.local_addr().unwrap().port()));
    assert_ne!(page_of(&up).secret, first.secret);
    wait_for_states(&page_of(&up), &["serving"]);

    let up = Up::start_with(up.stop().2, base_port, &["--no-dashboard"]);
    assert!(up.lines().iter().all(|line| !line.contains("dashboard")), "{:?}", up.lines());
    assert!(TcpStream::connect(first.address).is_err());
}

#[test]
fn a_dashboard_outlives_its_nodes_follows_new_ones_and_leaves_another_cluster_on_their_ports_alone() {
    let up = Up::start(&manifest(1, ALONE));
    let base_port = up.base_port;
    let of_data = Serving::start(&mut command(&["dashboard"], up.directory.path()));
    wait_for_states(&of_data.page, &["serving"]);
    let directory = up.stop().2;
    wait_for("the page to miss the node", || of_data.page.nodes_have("isAnswering", &json!([false])));
    let healed = of_data.page.call("heal", &json!({}));
    assert!(healed["problem"].is_object(), "{healed}");

    let other = tempfile::tempdir().unwrap();
    fs::write(other.path().join("cluster.yaml"), manifest(1, ALONE)).unwrap();
    let other = Up::start_in(other, base_port);
    let put = of_data.page.call("request", &json!({"op": "put", "node": "t-0", "key": "k", "value": "v"}));
    assert!(put["problem"].is_object(), "{put}");
    other.driftkv(&["get", "k"]).ended(3);
    other.stop();

    let endpoint = format!("127.0.0.1:{base_port}");
    let mut of_one = Serving::start(&mut command(&["dashboard", "--endpoint", &endpoint], Path::new("/")));
    wait_for("the page to miss the node", || of_one.page.nodes_have("isAnswering", &json!([false])));
    fs::write(directory.path().join("cluster.yaml"), manifest(2, ALONE)).unwrap();
    let _up = Up::start_in(directory, base_port);
    wait_for_states(&of_data.page, &["serving"; 2]);
    wait_for_states(&of_one.page, &["serving"; 2]);
    ctrl_c(of_one.child.id());
    let ended = wait_for("the command to end", || of_one.child.try_wait().unwrap().ok_or_else(String::new));
    assert_eq!(ended.code(), Some(0));
}

#[test]
fn a_secured_cluster_needs_the_administrators_credentials_and_the_page_shows_no_token() {
    let up = Up::start(&manifest(1, &format!("{ALONE}  security: {{mode: Required}}\n")));
    let (path, endpoint) = (up.directory.path(), format!("127.0.0.1:{}", up.base_port));
    driftkv(&["dashboard", "--endpoint", &endpoint]).ended(6).reports(&["--credentials"]);
    let words = ["dashboard", "--endpoint", &endpoint, "--credentials"];
    up.driftkv(&[&words[..], &[".driftkv/users/app"]].concat()).ended(6).reports(&["The folder admin"]);
    let named = Serving::start(command(&words, path).arg(".driftkv/admin"));
    let token = fs::read_to_string(path.join(".driftkv/admin/token")).unwrap();
    up.driftkv(&["put", "k", "v"]).ended(0);
    for page in [&page_of(&up), &named.page] {
        wait_for_states(page, &["serving"]);
        let read = page.ok("request", &json!({"op": "get", "node": "t-0", "key": "k"}));
        assert_eq!(pasted(&read, path), "v");
        assert!(pasted(&page.ok("inspect", &json!({"key": "k"})), path).contains("t-0:1  v"));
        assert!(!format!("{read}{}", page.ok("snapshot", &json!({}))).contains(token.trim()));
    }
}

#[test]
fn the_secret_stays_out_of_a_file_that_others_can_read() {
    let directory = tempfile::tempdir().unwrap();
    let (log, endpoint) = (directory.path().join("log"), format!("127.0.0.1:{}", free_base_port()));
    let file = File::create(&log).unwrap();
    file.set_permissions(Permissions::from_mode(0o644)).unwrap();
    let mut child = command(&["dashboard", "--endpoint", &endpoint], directory.path()).stdout(file).spawn().unwrap();
    let seen = std::panic::catch_unwind(|| {
        let line = wait_for("a line", || {
            fs::read_to_string(&log).ok().filter(|it| it.ends_with('\n')).ok_or_else(String::new)
        });
        let private = line.split_once(" is in ").unwrap().1.split_once(", because").unwrap().0.to_owned();
        assert_eq!(fs::metadata(&private).unwrap().permissions().mode() & 0o077, 0);
        let page = Page::of(&fs::read_to_string(&private).unwrap());
        page.ok("snapshot", &json!({}));
        assert!(!line.contains(&page.secret), "{line}");
        private
    });
    ctrl_c(child.id());
    assert!(child.wait().unwrap().success());
    assert!(!Path::new(&seen.unwrap()).exists());
}
