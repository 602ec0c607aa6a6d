//! Runs the two examples for S3 against the server of the project's own cluster, as `docs/s3.md` describes.
//! Only the images and the name of the export are changed in them.
//! It also tries what must not pass for a backup: an empty cluster, a cut upload and a cut file.

use std::process::Command;

use serde_json::{Value, json};

use super::plugin::plugin;
use crate::kube::{apply, condition, eventually, items, kubectl, look, run_command, try_kubectl};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::{say, skip};
use crate::site::{PATIENCE, TestCluster, image, name};

const EXPORT: &str = include_str!("../../../../../examples/kubernetes/export-to-s3.yaml");
const IMPORT: &str = include_str!("../../../../../examples/kubernetes/import-from-s3.yaml");
/// The bucket and the folder that the examples name.
const FOLDER: &str = ":s3:backups/demo";

pub fn exported_and_imported(_: &Operator) {
    let Ok(endpoint) = std::env::var("E2E_S3") else { return skip("only the project's own cluster has an S3 server") };
    let store = Store { endpoint };
    store.rclone(&["mkdir", ":s3:backups"]);
    let [site, copy] = ["s3-original", "s3-copy"].map(TestCluster::new);
    for site in [&site, &copy] {
        site.apply(&image(), "security: {mode: Required}");
        store.give_secret(site);
    }
    apply(&site.namespace, &with_our_images(EXPORT));
    // The schedule must not add an export of its own.
    kubectl(&["patch", "cronjob", "demo-export", "-n", &site.namespace, "-p", r#"{"spec": {"suspend": true}}"#]);
    site.ready(PATIENCE);
    an_empty_cluster_is_not_uploaded(&site, &store);

    Load::run_for(&site, "before", 5, "--bucket before");
    let load = Load::start(&site, "load");
    load.warm_up();
    kubectl(&["create", "job", "--from=cronjob/demo-export", "first", "-n", &site.namespace]);
    let export = format!("{}.jsonl.gz", completed(&site, "first"));
    assert!(log(&site, "first", "upload").contains(&export), "the log names the object");
    a_cut_upload_leaves_nothing(&site);
    assert_eq!(store.exports(), [export.as_str()]);
    assert_eq!(load.finish().failed, 0, "the exports cost requests");

    copy.ready(PATIENCE);
    a_cut_file_is_refused(&copy, &store, &export);
    let first = import(&copy, &export);
    let keys = content(&copy);
    say(format!("{first}; and again: {}", import(&copy, &export)));
    assert!(content(&copy) == keys, "a repeated import has changed the keys");
    Load::check_in(&site, "before", &copy);
    store.rclone(&["purge", FOLDER]);
    site.end();
    copy.end();
}

fn an_empty_cluster_is_not_uploaded(site: &TestCluster, store: &Store) {
    kubectl(&["create", "job", "--from=cronjob/demo-export", "empty", "-n", &site.namespace]);
    let said = failed(site, "empty", "check");
    assert!(said.contains("no key"), "{said}");
    assert_eq!(store.exports(), [""; 0]);
}

/// Slows an upload down, and ends it halfway.
fn a_cut_upload_leaves_nothing(site: &TestCluster) {
    let words = ["create", "job", "--from=cronjob/demo-export", "cut", "--dry-run=client", "-o", "json", "-n"];
    let mut job: Value = serde_json::from_str(&kubectl(&[&words[..], &[&site.namespace]].concat())).expect("a Job");
    let arguments = job["spec"]["template"]["spec"]["containers"][0]["args"].as_array_mut().expect("arguments");
    arguments.extend([json!("--bwlimit=1Ki"), json!("--stats=1s")]);
    apply(&site.namespace, &job.to_string());
    eventually("the upload is under way", PATIENCE, || {
        let said = try_kubectl(&["logs", "job/cut", "-c", "upload", "-n", &site.namespace]);
        if said.out.contains("Transferring:") { Ok(()) } else { Err(format!("{said:?}")) }
    });
    delete(site, "cut");
}

fn a_cut_file_is_refused(copy: &TestCluster, store: &Store, export: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("cut.jsonl.gz").display().to_string();
    store.rclone(&["copyto", &format!("{FOLDER}/{export}"), &file]);
    let whole = std::fs::read(&file).expect("the export");
    std::fs::write(&file, &whole[..whole.len() / 2]).expect("half of the export");
    store.rclone(&["copy", &file, FOLDER]);
    start_import(copy, "cut.jsonl.gz");
    say(format!("a cut file: {}", failed(copy, "demo-import", "import").lines().next().unwrap_or_default()));
    assert_eq!(content(copy), "", "nothing of a cut file is imported");
}

pub fn with_our_images(example: &str) -> String {
    let ours = |word: &str| match word.split_once(':') {
        Some(("driftkv", _)) => image(),
        Some(("rclone/rclone", _)) => "rclone:e2e\n".to_owned(),
        _ => word.to_owned(),
    };
    example.split(' ').map(ours).collect::<Vec<_>>().join(" ")
}

fn start_import(site: &TestCluster, export: &str) {
    apply(&site.namespace, &with_our_images(IMPORT).replace("NAME.jsonl.gz", export));
}

/// Imports an export, and returns the last line that the import printed.
fn import(site: &TestCluster, export: &str) -> String {
    start_import(site, export);
    completed(site, "demo-import");
    let said = log(site, "demo-import", "import");
    delete(site, "demo-import");
    said.lines().last().unwrap_or_default().to_owned()
}

/// All keys and values of a cluster.
fn content(site: &TestCluster) -> String {
    plugin(site, &["export"])
}

fn pods(site: &TestCluster, job: &str) -> Vec<Value> {
    items(&format!("/api/v1/namespaces/{}/pods?labelSelector=batch.kubernetes.io/job-name%3D{job}", site.namespace))
}

/// Waits until a Job has succeeded at its first attempt. Returns the name of its pod.
pub fn completed(site: &TestCluster, job: &str) -> String {
    eventually(&format!("the Job {job} is complete"), PATIENCE, || {
        let seen = look(&format!("/apis/batch/v1/namespaces/{}/jobs/{job}", site.namespace)).unwrap_or_default();
        if seen["status"]["failed"].is_number() {
            let words = ["logs", &format!("job/{job}"), "--all-containers", "--ignore-errors", "-n", &site.namespace];
            panic!("the Job {job} failed: {:?}", try_kubectl(&words));
        }
        condition(&seen, "Complete").ok_or_else(|| seen["status"].to_string())
    });
    name(&pods(site, job)[0])
}

/// Waits until an attempt of a Job has failed, and deletes the Job. Returns the log of `container`.
fn failed(site: &TestCluster, job: &str, container: &str) -> String {
    let (pod, _) = eventually(&format!("an attempt of the Job {job} has failed"), PATIENCE, || {
        let pods = pods(site, job);
        assert!(pods.iter().all(|pod| pod["status"]["phase"] != "Succeeded"), "the Job {job} has succeeded");
        pods.iter().find(|pod| pod["status"]["phase"] == "Failed").map(name).ok_or_else(|| "none has".to_owned())
    });
    let said = kubectl(&["logs", &pod, "-c", container, "-n", &site.namespace]);
    delete(site, job);
    said
}

fn log(site: &TestCluster, job: &str, container: &str) -> String {
    kubectl(&["logs", &format!("job/{job}"), "-c", container, "-n", &site.namespace])
}

/// Deletes a Job, and waits until its pods are gone.
fn delete(site: &TestCluster, job: &str) {
    kubectl(&["delete", "job", job, "-n", &site.namespace]);
    eventually(&format!("the pods of the Job {job} are gone"), PATIENCE, || match pods(site, job).len() {
        0 => Ok(()),
        count => Err(format!("{count} are left")),
    });
}

/// The S3 server that `tests/e2e/cluster/cluster s3` starts.
struct Store {
    endpoint: String,
}

impl Store {
    fn settings(&self) -> [(&str, &str); 4] {
        [
            ("RCLONE_S3_PROVIDER", "SeaweedFS"),
            ("RCLONE_S3_ENDPOINT", &self.endpoint),
            ("RCLONE_S3_ACCESS_KEY_ID", "e2e"),
            ("RCLONE_S3_SECRET_ACCESS_KEY", "e2e-secret"),
        ]
    }

    fn give_secret(&self, site: &TestCluster) {
        let literals = self.settings().map(|(name, value)| format!("--from-literal={name}={value}"));
        let words = ["create", "secret", "generic", "s3", "-n", &site.namespace];
        kubectl(&[words.as_slice(), &literals.each_ref().map(String::as_str)].concat());
    }

    /// Runs rclone on this machine, which must succeed. Returns what it printed.
    fn rclone(&self, words: &[&str]) -> String {
        let mut command = Command::new("rclone");
        // The settings of the person who runs the suite must not lead it to another server.
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default()).envs(self.settings());
        let (_, said) = run_command(command.arg("--config=").args(words), "");
        assert!(said.is_ok, "rclone {}: {}", words.join(" "), said.error);
        said.out
    }

    fn exports(&self) -> Vec<String> {
        self.rclone(&["lsf", FOLDER]).lines().map(str::to_owned).collect()
    }
}
