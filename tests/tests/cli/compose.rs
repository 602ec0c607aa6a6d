//! Runs the services of `compose.yaml` as processes, without containers. Each node has a loopback
//! address in place of its name. Ports, variables and arguments come from the file. This does not
//! test the image or the container runtime.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use driftkv_tests::binaries;
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{Outcome, free_base_port};

const COMPOSE: &str = include_str!("../../../compose.yaml");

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
        let file: Value = serde_saphyr::from_str(COMPOSE).unwrap();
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

    fn service(&self, name: &str) -> Service {
        let service = &self.services[name];
        // The image's own entry point is the node.
        let entrypoint = texts(&service["entrypoint"]).pop().unwrap_or_else(|| "driftkv-node".to_owned());
        let program = entrypoint.rsplit('/').next().unwrap();
        let variables = service["environment"].as_object().unwrap().iter();
        Service {
            program: binaries::program(program),
            words: texts(&service["command"]),
            variables: variables.map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned())).collect(),
        }
    }

    fn start_nodes(&mut self) {
        for name in ["n0", "n1", "n2", "n3", "n4"] {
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
        for (_, value) in &mut service.variables {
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
    std::fs::write(&file, include_str!("../../../examples/cut.yaml").replace("demo-", "n")).unwrap();
    let applied = compose.run("cli", &["chaos", "apply", "-f", file.to_str().unwrap()]).ended(0);
    applied.shows(&["partition n0, n1 | n2, n3, n4"]);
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
    silent.told(&["waited 1 s in vain until it answers"]);
    compose.start_nodes();
    let few = [compose.address("n0"), compose.address("n1")];
    let words = ["bootstrap", "--timeout", "60s", "--endpoint", &few[0], "--endpoint", &few[1]];
    compose.run("cli", &words).ended(2).told(&["2 nodes named, but they were started for a cluster of 5"]);
    let twice = ["bootstrap", "--endpoint", &few[0], "--endpoint", &few[0]];
    compose.run("cli", &twice).ended(2).told(&["are the same node", "Name each node once"]);
}
