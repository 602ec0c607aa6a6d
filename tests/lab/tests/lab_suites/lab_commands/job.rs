//! Runs the containers of the example Job as processes, on a cluster like the one that it names.
//! This does not test the image or Kubernetes.

use driftkv_harness::command::{Outcome, Up, command, manifest};
use serde_json::Value;

const JOB: &str = include_str!("../../../../../examples/kubernetes/load.yaml");

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Runs a container with the nodes of `up`, for a shorter time.
fn run(up: &Up, container: &Value) -> Outcome {
    let home = up.directory.path().display().to_string();
    let words = texts(&container["command"]).skip(1).chain(texts(&container["args"]));
    let words: Vec<String> = words.map(|word| word.replace("/out", &home).replace("=60s", "=1s")).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let variable = &container["env"][0];
    let nodes = variable["value"].as_str().unwrap().split(',').enumerate().map(|(index, node)| {
        assert_eq!(node, format!("demo-{index}.demo-nodes"));
        format!("127.0.0.1:{}", usize::from(up.base_port) + 10 * index)
    });
    let nodes = nodes.collect::<Vec<_>>().join(",");
    let output = command(&words, "/".as_ref()).env(variable["name"].as_str().unwrap(), nodes).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Outcome { code: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr }
}

#[test]
fn the_example_job_loads_a_cluster_and_finds_every_write() {
    let job: Value = serde_saphyr::from_str(JOB).unwrap();
    let pod = &job["spec"]["template"]["spec"];
    let up = Up::start(&manifest(3, ""));
    let load = run(&up, &pod["initContainers"][0]).ended(0);
    assert!(load.text().contains("200 operations"), "{}", load.text());
    let check = run(&up, &pod["containers"][0]).ended(0);
    assert!(check.text().contains("no acknowledged write is lost"), "{}", check.text());
}
