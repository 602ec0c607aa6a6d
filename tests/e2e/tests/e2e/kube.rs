//! Runs kubectl and helm as a person would, and waits for conditions with a deadline.

use std::cell::Cell;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use ::kube::config::{Config, KubeConfigOptions, Kubeconfig};
use serde_json::Value;
use tokio::runtime::Runtime;
use tonic::codegen::http::Request;

/// How much of the last look an error shows.
const SEEN_CHARS_MAX: usize = 2_000;
/// How often a look is tried if kubectl fails.
const LOOKS: u32 = 3;
const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// A connection to the API server that stays open.
static API: LazyLock<(Runtime, ::kube::Client)> = LazyLock::new(|| {
    let runtime = Runtime::new().expect("a runtime");
    let client = runtime.block_on(::kube::Client::try_default()).expect("a kubeconfig");
    (runtime, client)
});

/// The same for the second Kubernetes.
static SECOND_API: LazyLock<::kube::Client> = LazyLock::new(|| {
    let file = Kubeconfig::read_from(second().expect("a second Kubernetes")).expect("its kubeconfig");
    API.0.block_on(async {
        let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await;
        config.expect("its kubeconfig").try_into().expect("a client")
    })
});

thread_local! {
    static IS_IN_SECOND: Cell<bool> = const { Cell::new(false) };
}

/// The kubeconfig of the second Kubernetes, which only `tests/e2e/run --regions` starts.
pub fn second() -> Option<String> {
    std::env::var("E2E_SECOND_KUBECONFIG").ok()
}

/// Has all programs and looks of `act` go to the second Kubernetes. After a panic, the report of the failure does too.
pub fn in_second<T>(act: impl FnOnce() -> T) -> T {
    IS_IN_SECOND.set(true);
    let outcome = act();
    IS_IN_SECOND.set(false);
    outcome
}

/// The result of a command.
#[derive(Debug)]
pub struct Said {
    pub is_ok: bool,
    pub out: String,
    pub error: String,
}

/// Runs a program with `input`, whether or not it succeeds.
pub fn run(program: &str, words: &[&str], input: &str) -> Said {
    run_command(Command::new(program).args(words), input).1
}

/// Like [`run`], for a prepared command. Also returns its exit code, or -1 if a signal ended it.
pub fn run_command(command: &mut Command, input: &str) -> (i32, Said) {
    command.envs(second().filter(|_| IS_IN_SECOND.get()).map(|file| ("KUBECONFIG", file)));
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().unwrap_or_else(|error| panic!("it cannot be run: {error}: {command:?}"));
    // A program that fails early does not read its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let output = child.wait_with_output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let said = Said { is_ok: output.status.success(), out: text(&output.stdout), error: text(&output.stderr) };
    (output.status.code().unwrap_or(-1), said)
}

/// Runs kubectl, whether or not it succeeds.
pub fn try_kubectl(words: &[&str]) -> Said {
    run("kubectl", words, "")
}

/// Runs kubectl, which must succeed. Returns what it printed.
pub fn kubectl(words: &[&str]) -> String {
    let said = try_kubectl(words);
    assert!(said.is_ok, "kubectl {}: {}", words.join(" "), said.error);
    said.out
}

/// Runs helm, which must succeed. Returns what it printed.
pub fn helm(words: &[&str]) -> String {
    let said = run("helm", words, "");
    assert!(said.is_ok, "helm {}: {}", words.join(" "), said.error);
    said.out
}

/// Applies `yaml` in `namespace`, which must succeed.
pub fn apply(namespace: &str, yaml: &str) {
    let said = run("kubectl", &["apply", "-n", namespace, "-f", "-"], yaml);
    assert!(said.is_ok, "kubectl apply: {}\n{yaml}", said.error);
}

/// An object, or a list of objects. `None`: it does not exist.
pub fn get(words: &[&str]) -> Option<Value> {
    let words: Vec<&str> = ["get", "--ignore-not-found", "-o", "json"].iter().chain(words).copied().collect();
    // An API server under load sometimes closes a connection. Repeating a look is harmless, unlike
    // repeating a change.
    let said = (0..LOOKS).map(|_| try_kubectl(&words)).find(|said| said.is_ok);
    let said = said.unwrap_or_else(|| panic!("kubectl {}: {}", words.join(" "), try_kubectl(&words).error));
    (!said.out.trim().is_empty()).then(|| serde_json::from_str(&said.out).expect("JSON of kubectl"))
}

/// The items of a list.
pub fn list(words: &[&str]) -> Vec<Value> {
    get(words).map(|list| list["items"].as_array().cloned().unwrap_or_default()).unwrap_or_default()
}

/// Like [`get`], for a path of the API. Use it for what is asked again and again, because each
/// start of kubectl takes processor time from the cluster under test.
pub fn look(path: &str) -> Option<Value> {
    let (runtime, client) = (&API.0, if IS_IN_SECOND.get() { &*SECOND_API } else { &API.1 });
    let ask = || match runtime.block_on(client.request(Request::get(path).body(Vec::new()).expect("a path"))) {
        Err(::kube::Error::Api(refusal)) if refusal.code == 404 => Ok(None),
        answer => answer.map(Some),
    };
    (1..LOOKS).fold(ask(), |answer, _| answer.or_else(|_| ask())).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Like [`list`], for a path of the API.
pub fn items(path: &str) -> Vec<Value> {
    look(path).and_then(|list| list["items"].as_array().cloned()).unwrap_or_default()
}

/// Looks until `look` succeeds. Returns what it found, and how long that took.
///
/// At the deadline, the scenario fails with `what` and the result of the last look.
pub fn eventually<T>(what: &str, within: Duration, mut look: impl FnMut() -> Result<T, String>) -> (T, Duration) {
    let began = Instant::now();
    loop {
        match look() {
            Ok(found) => return (found, began.elapsed()),
            Err(seen) => assert!(
                began.elapsed() < within,
                "waited {} s in vain until {what}; the last look: {:.SEEN_CHARS_MAX$}",
                within.as_secs(),
                seen
            ),
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}

/// The status and the reason of the condition `kind`.
pub fn condition(object: &Value, kind: &str) -> Option<(String, String)> {
    let conditions = object["status"]["conditions"].as_array()?;
    let condition = conditions.iter().find(|condition| condition["type"] == kind)?;
    let word = |field: &str| condition[field].as_str().unwrap_or_default().to_owned();
    Some((word("status"), word("reason")))
}

/// Adds up the samples on a page of metrics whose lines begin with `start` and contain `label`.
pub fn counted(page: &str, start: &str, label: &str) -> u64 {
    let ours = page.lines().filter(|line| line.starts_with(start) && line.contains(label));
    ours.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>() as u64
}

/// A line that describes the Kubernetes under test.
pub fn version() -> String {
    let nodes = list(&["nodes"]);
    let version = kubectl(&["version", "-o", "json"]);
    let version: Value = serde_json::from_str(&version).expect("JSON of kubectl");
    format!("Kubernetes {}, {} nodes", version["serverVersion"]["gitVersion"].as_str().unwrap_or("?"), nodes.len())
}
