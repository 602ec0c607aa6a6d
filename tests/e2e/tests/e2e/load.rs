//! The clients of a scenario: a pod that loads the cluster (`driftkv lab load`) until the scenario is
//! done, and then one that accounts for every acknowledged write (`driftkv lab check`).
//! The history is on a volume, so that it can be checked again later.
//! An operation counts as failed if the client returned an error. Before that, the client has tried
//! other nodes with the same id for 2 s.

use std::time::Duration;

use serde_json::{Value, json};

use crate::kube::{apply, eventually, kubectl};
use crate::pod::command_pod;
use crate::report::say;
use crate::secrets;
use crate::site::{PATIENCE, TestCluster};
use crate::stalls::StallProbe;

/// The length of a load that its scenario never ends, because it has failed.
const SECONDS_MAX: u64 = 1_800;
/// Requests a second. A load that accompanies a scenario shares the processors with other scenarios.
const RATE_ACCOMPANYING: u64 = 50;
const RATE_TIMED: u64 = 150;
const RETRIES: &str = "--timeout 500ms --retry 2s";

/// A load that is running.
pub struct Load<'a> {
    site: &'a TestCluster,
    name: String,
    rate: u64,
    /// `None` once the load is over.
    probe: Option<StallProbe>,
}

/// The result of a load.
pub struct Outcome {
    /// How many operations succeeded.
    pub ok: u64,
    /// How many operations failed after all attempts.
    pub failed: u64,
    /// How many first attempts had no answer in time.
    late: u64,
    /// How many operations were due so early in a stall of this machine that their retries could not outlast it.
    stalled: u64,
    /// The whole output of `driftkv lab load`.
    results: Value,
}

impl Outcome {
    /// The median latency of `op` in milliseconds, counted from when each operation was due.
    pub fn p50_ms(&self, op: &str) -> f64 {
        self.latency_ms(op, "p50")
    }

    /// Like [`Outcome::p50_ms`], for the 99th percentile.
    pub fn p99_ms(&self, op: &str) -> f64 {
        self.latency_ms(op, "p99")
    }

    fn latency_ms(&self, op: &str, quantile: &str) -> f64 {
        let rows = self.results["latencies"].as_array().cloned().unwrap_or_default();
        let row = rows.iter().find(|row| row["op"] == op && row["kind"] == "response").cloned().unwrap_or_default();
        row[quantile]["us"].as_f64().unwrap_or_else(|| panic!("no {quantile} of {op}: {rows:?}")) / 1_000.0
    }

    /// The longest time of an `op`, counted from when it was due.
    pub fn slowest(&self, op: &str) -> Duration {
        let rows = self.results["latencies"].as_array().cloned().unwrap_or_default();
        let row = rows.iter().find(|row| row["op"] == op && row["kind"] == "response").cloned().unwrap_or_default();
        let us = row["max"]["us"].as_u64().unwrap_or_else(|| panic!("no longest time of {op}: {rows:?}"));
        Duration::from_micros(us)
    }

    /// Fails the scenario if requests failed.
    ///
    /// Those that a measured stall explains may fail, up to one in twenty. On a machine that is only slow, all attempts of
    /// a request may be late too. So one may fail for every ten late first attempts, up to one in a hundred.
    pub fn must_not_fail(&self, why: &str) {
        let Outcome { ok, failed, late, stalled, .. } = *self;
        let allowed = (late / 10).min((ok + failed) / 100).max(stalled.min(late).min((ok + failed) / 20));
        if failed > 0 {
            say(format!("{late} first attempts were late, and stalls of this machine can explain {stalled} failures"));
        }
        assert!(failed <= allowed, "{failed} requests failed ({allowed} may): {why}");
    }
}

impl<'a> Load<'a> {
    /// Starts a load that goes on until [`Load::finish`], and waits until it runs.
    pub fn start(site: &'a TestCluster, name: &str) -> Load<'a> {
        Load::start_with(site, name, "")
    }

    /// Like [`Load::start`], with additional flags.
    pub fn start_with(site: &'a TestCluster, name: &str, flags: &str) -> Load<'a> {
        Load::accompany(site, name, &format!("{RETRIES} {flags}"))
    }

    /// Like [`Load::start`], but each operation has only one attempt.
    pub fn start_without_retries(site: &'a TestCluster, name: &str) -> Load<'a> {
        Load::accompany(site, name, "")
    }

    fn accompany(site: &'a TestCluster, name: &str, flags: &str) -> Load<'a> {
        let load = Load::begin(site, name, RATE_ACCOMPANYING, &format!("--duration {SECONDS_MAX}s {flags}"));
        eventually("the load runs", PATIENCE, || {
            let state = load.state(name);
            if state["running"].is_object() { Ok(()) } else { Err(state.to_string()) }
        });
        load
    }

    /// Waits until the load has run for some seconds, and so has written enough for a check.
    pub fn warm_up(&self) {
        eventually("the load reports its progress", PATIENCE, || {
            let log = kubectl(&["logs", "-n", &self.site.namespace, &self.name]);
            if log.contains(" s: ") { Ok(()) } else { Err(log) }
        });
    }

    /// Loads the cluster for `seconds`. Fails the scenario if an acknowledged write is lost.
    pub fn run_for(site: &'a TestCluster, name: &str, seconds: u64, flags: &str) -> Outcome {
        Load::begin(site, name, RATE_TIMED, &format!("--duration {seconds}s {RETRIES} {flags}")).checked()
    }

    /// Ends the load, which must have lasted until now. Fails the scenario if an acknowledged write
    /// is lost.
    pub fn finish(self) -> Outcome {
        let state = self.state(&self.name);
        assert!(state["running"].is_object(), "the load ended before its scenario did: {state}");
        // Kubernetes sends SIGTERM to a pod whose deadline has passed, and keeps its log.
        let patch = r#"{"spec": {"activeDeadlineSeconds": 1}}"#;
        kubectl(&["patch", "pod", &self.name, "-n", &self.site.namespace, "-p", patch]);
        self.checked()
    }

    /// Checks once more what the finished load `name` wrote.
    pub fn check_again(site: &'a TestCluster, name: &str) {
        Load::check_in(site, name, site);
    }

    /// Checks that the cluster `copy` has what the finished load `name` wrote at `site`.
    pub fn check_in(site: &'a TestCluster, name: &str, copy: &TestCluster) {
        kubectl(&["delete", "pod", &format!("{name}-again"), "-n", &site.namespace, "--ignore-not-found"]);
        Load::new(site, name, 0).check("again", copy);
    }

    fn new(site: &'a TestCluster, name: &str, rate: u64) -> Load<'a> {
        Load { site, name: name.to_owned(), rate, probe: None }
    }

    fn begin(site: &'a TestCluster, name: &str, rate: u64, flags: &str) -> Load<'a> {
        let load = Load { probe: Some(StallProbe::start()), ..Load::new(site, name, rate) };
        let words = format!(
            "lab load --keys 3000 --own-keys --value-bytes 256 --mix get=4,put=5,rmw=1 \
             --in-flight 2000 --out /run/load -o json --rate {rate} {flags}"
        );
        apply(&site.namespace, &format!("{}\n{}", load.claim(), load.pod(name, &words, site)));
        load
    }

    fn claim(&self) -> Value {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": self.name},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        })
    }

    /// A pod that runs `driftkv` with these words against `target`, and has the volume of the load. If the
    /// cluster has users, it calls as `app`.
    fn pod(&self, name: &str, words: &str, target: &TestCluster) -> Value {
        let mut pod = command_pod(name, words, &target.endpoints());
        pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "run", "mountPath": "/run"}]);
        pod["spec"]["volumes"] = json!([{"name": "run", "persistentVolumeClaim": {"claimName": self.name}}]);
        if let Some(secret) = secrets::of_app(self.site, target) {
            pod["spec"]["volumes"]
                .as_array_mut()
                .unwrap()
                .push(json!({"name": "user", "secret": {"secretName": secret}}));
            let container = &mut pod["spec"]["containers"][0];
            container["volumeMounts"].as_array_mut().unwrap().push(json!({"name": "user", "mountPath": "/user"}));
            container["env"] = json!([{"name": "DRIFTKV_CREDENTIALS", "value": "/user"}]);
        }
        pod
    }

    fn state(&self, pod: &str) -> Value {
        self.site.pod(pod)["status"]["containerStatuses"][0]["state"].clone()
    }

    /// Waits until the load is over, and checks what it wrote.
    fn checked(mut self) -> Outcome {
        exit_code(self.site, &self.name);
        let outcome = self.outcome();
        self.check("check", self.site);
        outcome
    }

    /// Fails the scenario if an acknowledged write is lost.
    fn check(&self, suffix: &str, target: &TestCluster) {
        let name = format!("{}-{suffix}", self.name);
        apply(&self.site.namespace, &self.pod(&name, "lab check /run/load -o json --timeout 20s", target).to_string());
        let (code, verdict) = (exit_code(self.site, &name), self.output(&name));
        say(format!(
            "{} writes acknowledged, {} lost, {} values wrong",
            verdict["acknowledged"], verdict["lost_count"], verdict["wrong_count"]
        ));
        assert!(verdict["acknowledged"].as_u64() > Some(100), "hardly anything was written: {verdict}");
        assert_eq!(code, 0, "acknowledged writes are lost: {verdict}");
    }

    fn output(&self, pod: &str) -> Value {
        let text = kubectl(&["logs", "-n", &self.site.namespace, pod]);
        // The log mixes both output streams. The result is one JSON object, and the lines for
        // people must be removed.
        let is_progress =
            |line: &str| line.trim_start().starts_with(|c: char| c.is_ascii_digit()) && line.contains(": ");
        let is_json = |line: &&str| line.starts_with([' ', '{', '}']) && !is_progress(line);
        let json: String = text.lines().filter(is_json).flat_map(|line| [line, "\n"]).collect();
        serde_json::from_str(&json).unwrap_or_else(|error| panic!("{pod} ({error}) printed: {text}"))
    }

    /// What the load did.
    fn outcome(&mut self) -> Outcome {
        let stalled = self.probe.take().map_or(0, |probe| probe.finish().as_millis() as u64 * self.rate / 1_000);
        let results = self.output(&self.name);
        let count = |field: &str| results[field].as_u64().unwrap_or_default();
        let first: Vec<String> = names(&results["retried"]);
        let late = ["timeout", "deadline_exceeded"].map(|name| results["retried"][name]["count"].as_u64().unwrap_or(0));
        let (ok, failed) = (count("ok"), count("fail") + count("info"));
        let outcome = Outcome { ok, failed, late: late.iter().sum(), stalled, results: results.clone() };
        say(format!(
            "{} operations succeeded, {} failed{}; first attempts that failed: {}",
            outcome.ok,
            outcome.failed,
            if outcome.failed == 0 { String::new() } else { format!(" ({})", names(&results["errors"]).join(", ")) },
            if first.is_empty() { "none".to_owned() } else { first.join(", ") },
        ));
        outcome
    }
}

/// Waits until the container of `pod` has ended. Returns its exit code.
fn exit_code(site: &TestCluster, pod: &str) -> i64 {
    let look = || {
        let status = site.pod(pod)["status"].clone();
        status["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_i64().ok_or_else(|| status.to_string())
    };
    eventually(&format!("{pod} has ended"), PATIENCE, look).0
}

/// Each kind of failure, as `name count`.
fn names(errors: &Value) -> Vec<String> {
    let errors = errors.as_object().cloned().unwrap_or_default();
    errors.iter().map(|(name, error)| format!("{name} {}", error["count"])).collect()
}
