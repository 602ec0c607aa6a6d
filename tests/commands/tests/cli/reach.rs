//! How the program `kubectl-driftkv` reaches an API server, with a real connection to a small one.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;

const ANSWER: &str = "{\"kind\": \"Status\", \"status\": \"Failure\", \"message\": \"words\", \"code\": 404}";

/// An API server without our CRD. It notes the `Authorization` of each request on its way.
fn server() -> (SocketAddr, std::sync::mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (sender, seen)) = (listener.local_addr().unwrap(), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let lines = BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let name = "authorization: ";
            let shown = head.iter().find(|line| line.to_ascii_lowercase().starts_with(name));
            let _ = sender.send(shown.map(|line| line.chars().skip(name.len()).collect()).unwrap_or_default());
            let length = ANSWER.len();
            let _ = write!(
                stream,
                "HTTP/1.1 404 Not Found\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{ANSWER}"
            );
        }
    });
    (address, seen)
}

fn plugin(words: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(driftkv_harness::binaries::program("kubectl-driftkv"));
    for name in ["HTTP_PROXY", "http_proxy", "NO_PROXY", "no_proxy"] {
        command.env_remove(name);
    }
    command.args(words).envs(variables.iter().copied()).stdin(Stdio::null()).output().unwrap()
}

#[track_caller]
fn is_reached(output: &Output) {
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(3) && message.contains("knows no KVCluster"), "{output:?}");
}

#[test]
fn files_that_are_missing_proxies_for_others_and_odd_lists_are_in_nobodys_way() {
    let (home, (address, seen)) = (TempDir::new().unwrap(), server());
    let script = format!("echo run >> {}/runs; echo '{{\"status\": {{\"token\": \"mine\"}}}}'", home.path().display());
    let config = serde_json::json!({
        "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": format!("http://{address}")}}],
        "users": [{"name": "u", "user": {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "sh",
            "args": ["-c", script], "interactiveMode": "IfAvailable"}}}],
    });
    let file = home.path().join("config");
    std::fs::write(&file, config.to_string()).unwrap();
    // kubectl writes an empty name into files that choose no context.
    let blank = home.path().join("blank");
    std::fs::write(&blank, "current-context: ''\n").unwrap();
    let files = format!("/nowhere/config:{}:{}", blank.display(), file.display());
    let variables = [("KUBECONFIG", files.as_str()), ("HTTP_PROXY", "http://127.0.0.1:9"), ("NO_PROXY", "a,,b,")];
    is_reached(&plugin(&["status"], &variables));
    assert_eq!(seen.recv().unwrap(), "Bearer mine");
    assert_eq!(std::fs::read_to_string(home.path().join("runs")).unwrap(), "run\n", "people log in once");
}

#[test]
fn a_server_needs_no_file_and_a_time_limit_holds() {
    let (address, seen) = server();
    let nowhere = [("KUBECONFIG", "/nowhere/config")];
    is_reached(&plugin(&["--server", &address.to_string(), "--token", "given", "status"], &nowhere));
    assert_eq!(seen.recv().unwrap(), "Bearer given");
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", silent.local_addr().unwrap());
    let output = plugin(&["status", "-s", &address, "--request-timeout", "300ms"], &nowhere);
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(4) && message.contains("no answer in 0.3 s"), "{output:?}");
}
