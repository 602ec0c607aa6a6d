//! Runs the services of `compose.yaml` and `compose.closed.yaml` as processes, without containers. Each node has a
//! loopback address in place of its name, and each volume is a directory. Ports, variables and arguments come from
//! the file. This does not test the image or the container runtime.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use driftkv_harness::binaries;
use driftkv_harness::command::{Outcome, free_base_port, wait_for};
use serde_json::Value;
use tempfile::TempDir;

const COMPOSE: &str = include_str!("../../../../compose.yaml");
const CLOSED: &str = include_str!("../../../../compose.closed.yaml");

struct Service {
    program: PathBuf,
    words: Vec<String>,
    variables: Vec<(String, String)>,
}

struct Compose {
    services: Value,
    /// The first three of the four numbers in every address.
    network: String,
    directory: TempDir,
    nodes: Vec<Child>,
}

impl Drop for Compose {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().map(|text| text.as_str().unwrap().to_owned()).collect()
}

impl Compose {
    fn read() -> Compose {
        Compose::of(COMPOSE)
    }

    fn of(text: &str) -> Compose {
        let file: Value = serde_saphyr::from_str(text).unwrap();
        // The file fixes the ports. No other test has this base port, so none has this network either.
        let [high, low] = free_base_port().to_be_bytes();
        let network = format!("127.{high}.{low}");
        let services = file["services"].clone();
        Compose { services, network, directory: TempDir::new().unwrap(), nodes: Vec::new() }
    }

    /// The address that a node has in place of its name.
    fn address(&self, name: &str) -> String {
        let index: u8 = name.strip_prefix('n').unwrap().parse().unwrap();
        format!("{}.{}", self.network, index + 1)
    }

    /// Where `word` is on this machine, if it is a path in a volume of `service`.
    fn outside(&self, service: &Value, word: &str) -> String {
        let mount = |volume: &Value| {
            let short: Vec<&str> = volume.as_str().unwrap_or_default().split(':').collect();
            let [source, target] =
                [("source", 0), ("target", 1)].map(|(field, at)| volume[field].as_str().unwrap_or_else(|| short[at]));
            let root = if source.starts_with("./") {
                concat!(env!("CARGO_MANIFEST_DIR"), "/../..").as_ref()
            } else {
                self.directory.path()
            };
            let subpath = volume["volume"]["subpath"].as_str().map(|path| format!("/{path}")).unwrap_or_default();
            Some(format!("{}{subpath}{}", root.join(source).display(), word.strip_prefix(target)?))
        };
        service["volumes"].as_array().into_iter().flatten().find_map(mount).unwrap_or_else(|| word.to_owned())
    }

    fn service(&self, name: &str) -> Service {
        let service = &self.services[name];
        // The image's own entry point is the node.
        let entrypoint = texts(&service["entrypoint"]).pop().unwrap_or_else(|| "driftkv-node".to_owned());
        let program = entrypoint.rsplit('/').next().unwrap();
        let variables = service["environment"].as_object().into_iter().flatten();
        Service {
            program: binaries::program(program),
            words: texts(&service["command"]).iter().map(|word| self.outside(service, word)).collect(),
            variables: variables
                .map(|(name, value)| (name.clone(), self.outside(service, value.as_str().unwrap())))
                .collect(),
        }
    }

    fn start_nodes(&mut self) {
        let names: Vec<String> = self.services.as_object().unwrap().keys().cloned().collect();
        for name in names.iter().filter(|name| name.starts_with('n')) {
            let service = self.service(name);
            let log = std::fs::File::create(self.directory.path().join(format!("{name}.log"))).unwrap();
            let mut command = Command::new(&service.program);
            command.args(&service.words).envs(service.variables).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
            command.env("DRIFTKV_DATA", self.directory.path().join(name));
            for (what, port) in [("CLIENT", 7400), ("PEER", 7401), ("ADMIN", 7402), ("METRICS", 7403)] {
                command.env(format!("DRIFTKV_LISTEN_{what}"), format!("{}:{port}", self.address(name)));
            }
            self.nodes.push(command.spawn().unwrap());
        }
    }

    /// Runs the service `name` with its own arguments, or with `words` instead, as `docker compose
    /// run` does.
    fn run(&self, name: &str, words: &[&str]) -> Outcome {
        let mut service = self.service(name);
        if !words.is_empty() {
            service.words = words.iter().map(|word| (*word).to_owned()).collect();
        }
        for (_, value) in service.variables.iter_mut().filter(|(name, _)| name == "DRIFTKV_ENDPOINTS") {
            *value = value.split(',').map(|name| self.address(name)).collect::<Vec<_>>().join(",");
        }
        let output = Command::new(&service.program)
            .args(&service.words)
            .envs(service.variables)
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        Outcome { code: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr }
    }
}

#[test]
fn the_compose_file_makes_five_nodes_one_cluster_and_says_so_again() {
    let mut compose = Compose::read();
    compose.start_nodes();
    let outcome = compose.run("bootstrap", &[]).ended(0);
    assert!(
        outcome.text().contains("5 nodes, N=3, 256 partitions: all nodes serve; new cluster"),
        "{}",
        outcome.text()
    );
    let outcome = compose.run("bootstrap", &[]).ended(0);
    assert!(outcome.text().contains("as before"), "{}", outcome.text());
    compose.run("cli", &["put", "greeting", "hello"]).ended(0);
    assert_eq!(compose.run("cli", &["get", "greeting"]).ended(0).text(), "hello");
    let status = compose.run("cli", &["status"]).ended(0);
    (0..5).for_each(|n| assert!(status.text().contains(&format!("n{n}")), "{}", status.text()));
    assert!(compose.run("cli", &[]).ended(0).text().contains("Usage: driftkv"));
}

#[test]
fn the_example_cut_applies_when_it_is_translated_as_the_compose_file_says() {
    assert!(COMPOSE.contains("sed s/demo-/n/g examples/cut.yaml |"));
    let mut compose = Compose::read();
    compose.start_nodes();
    compose.run("bootstrap", &[]).ended(0);
    let file = compose.directory.path().join("cut.yaml");
    std::fs::write(&file, include_str!("../../../../examples/cut.yaml").replace("demo-", "n")).unwrap();
    let applied = compose.run("cli", &["chaos", "apply", "-f", file.to_str().unwrap()]).ended(0);
    applied.shows(&["partition n0, n1 | n2, n3, n4"]);
}

#[test]
fn the_closed_file_makes_keys_first_and_then_a_cluster_that_demands_them() {
    let mut compose = Compose::of(CLOSED);
    for node in ["n0", "n1", "n2"] {
        assert_eq!(compose.services[node]["depends_on"]["secure"]["condition"], "service_completed_successfully");
    }
    compose.run("secure", &[]).ended(0);
    compose.start_nodes();
    compose.run("bootstrap", &[]).ended(0).shows(&["3 nodes", "new cluster"]);
    // Compose runs the first service again before each command.
    compose.run("secure", &[]).ended(0);
    compose.run("cli", &["put", "greeting", "hello"]).ended(0);
    compose.run("cli", &["status"]).ended(0).shows(&["security: Required", "token 1 of shop"]);
    driftkv_harness::command::driftkv(&["get", "greeting", "--endpoint", &compose.address("n0")]).ended(6);

    assert!(CLOSED.contains("run --rm -e DRIFTKV_ENDPOINTS=n0,n1,n2 secure"));
    compose.services["secure"]["environment"] = serde_json::json!({ "DRIFTKV_ENDPOINTS": "n0,n1,n2" });
    wait_for("all nodes to confirm", || {
        let outcome = compose.run("secure", &[]).ended(0);
        if outcome.text().contains("done: ") { Ok(()) } else { Err(outcome.text().to_owned()) }
    });
}

/// Otherwise a first command would start the nodes and find no cluster.
#[test]
fn the_command_waits_for_the_bootstrap() {
    let compose = Compose::read();
    assert_eq!(compose.services["cli"]["depends_on"]["bootstrap"]["condition"], "service_completed_successfully");
}

/// Services that build the same image at the same time get into each other's way.
#[test]
fn one_service_builds_the_image_that_all_use() {
    let compose = Compose::read();
    let services = compose.services.as_object().unwrap();
    assert!(services.values().all(|service| service["image"] == "driftkv"), "{services:?}");
    let builds: Vec<&String> =
        services.iter().filter(|(_, service)| service.get("build").is_some()).map(|(name, _)| name).collect();
    assert_eq!(builds, ["n0"]);
}

#[test]
fn a_bootstrap_of_too_few_or_silent_nodes_does_nothing() {
    let mut compose = Compose::read();
    let silent = compose.run("cli", &["bootstrap", "--timeout", "1s"]).ended(4);
    silent.reports(&["waited 1 s in vain until it answers"]);
    compose.start_nodes();
    let few = [compose.address("n0"), compose.address("n1")];
    let words = ["bootstrap", "--timeout", "60s", "--endpoint", &few[0], "--endpoint", &few[1]];
    compose.run("cli", &words).ended(2).reports(&["2 nodes named, but they were started for a cluster of 5"]);
    let twice = ["bootstrap", "--endpoint", &few[0], "--endpoint", &few[0]];
    compose.run("cli", &twice).ended(2).reports(&["are the same node", "Name each node once"]);
}
