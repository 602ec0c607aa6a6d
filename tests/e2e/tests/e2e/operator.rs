//! The operator, installed from the chart as a person does it.

use std::path::PathBuf;

use crate::kube::{self, Said, eventually, helm, items, kubectl};
use crate::site::{PATIENCE, image, name, restricted, signalled};

/// The name of the Helm release, and its namespace.
pub const RELEASE: &str = "driftkv";
pub const HOME: &str = "driftkv-system";
/// The name and the namespace of another release, which some scenarios install instead.
pub const OTHER: &str = "e2e-other";
const DEPLOYMENT: &str = "deployment/driftkv-operator";
/// How many operators the chart installs by default: one acts, and one waits.
const OPERATORS: u32 = 2;

/// The installed operator.
pub struct Operator;

impl Operator {
    /// Installs this version of the chart, whether or not another version is installed, and waits until
    /// the operators are available. They allow experiments, so that no scenario has to restart them.
    pub fn install(&self) {
        self.install_with("helm");
    }

    /// Like [`Operator::install`], with that program of Helm.
    pub fn install_with(&self, helm: &str) {
        install(
            helm,
            RELEASE,
            HOME,
            &chart(),
            &["--take-ownership", "--set", "chaos.enabled=true,replaceVolumes=true"],
        );
    }

    /// Removes the operators. The CRD and the clusters stay.
    pub fn uninstall(&self) {
        helm(&["uninstall", RELEASE, "-n", HOME, "--wait", "--timeout", "2m"]);
    }

    /// Sets whether experiments are allowed, and waits until the operators run with that setting.
    pub fn allow_chaos(&self, is_allowed: bool) {
        let chart = chart();
        let value = format!("chaos.enabled={is_allowed}");
        helm(&["upgrade", RELEASE, &chart, "-n", HOME, "--reuse-values", "--set", &value, "--wait", "--timeout", "2m"]);
    }

    /// Brings the installation back to its first state after a failed scenario.
    pub fn restore(&self) {
        kube::run("helm", &["uninstall", OTHER, "-n", OTHER, "--ignore-not-found", "--wait", "--timeout", "2m"], "");
        kubectl(&["delete", "namespace", OTHER, "--ignore-not-found", "--wait=false"]);
        // Helm refuses to take back the number of replicas from kubectl, unless it is the same.
        kube::try_kubectl(&["scale", "-n", HOME, DEPLOYMENT, &format!("--replicas={OPERATORS}")]);
        self.install();
    }

    /// Starts as many operators as the chart installs.
    pub fn resume(&self) {
        self.scale(OPERATORS);
    }

    /// Changes the number of operators, and waits until they run.
    pub fn scale(&self, replicas: u32) {
        kubectl(&["scale", "-n", HOME, DEPLOYMENT, &format!("--replicas={replicas}")]);
        eventually("the operators are as many as asked for", PATIENCE, || {
            let pods = self.pods();
            if pods.len() == replicas as usize { Ok(()) } else { Err(format!("{} pods", pods.len())) }
        });
        kubectl(&["rollout", "status", "-n", HOME, DEPLOYMENT, "--timeout=2m"]);
    }

    /// The names of the operators' pods.
    pub fn pods(&self) -> Vec<String> {
        let pods =
            items(&format!("/api/v1/namespaces/{HOME}/pods?labelSelector=app.kubernetes.io/name%3Ddriftkv-operator"));
        pods.iter().map(name).collect()
    }

    /// Kills the operator in the pod `name`. Returns whether its process ran on this machine.
    ///
    /// If so, the operator had no chance to give its lease back. Otherwise Kubernetes ends the pod.
    pub fn kill(&self, name: &str) -> bool {
        let is_killed = signalled("-9", &format!("DRIFTKV_OPERATOR_IDENTITY={name}"));
        // Delete the pod at once, before its process is started again under the same name.
        kubectl(&["delete", "pod", name, "-n", HOME, "--force", "--grace-period=0"]);
        is_killed
    }

    /// How many passes all operators have made.
    pub fn passes(&self) -> u64 {
        kube::counted(&self.metrics(), "driftkv_operator_passes_total ", "")
    }

    /// The metrics of all operators. One that is just ending may have none.
    pub fn metrics(&self) -> String {
        let path = |pod: &String| format!("/api/v1/namespaces/{HOME}/pods/{pod}:8080/proxy/metrics");
        self.pods().iter().map(|pod| kube::try_kubectl(&["get", "--raw", &path(pod)]).out).collect()
    }

    /// The last log lines of the operators.
    pub fn log(&self) -> String {
        let words = ["logs", "-n", HOME, "-l", "app.kubernetes.io/name=driftkv-operator", "--tail=20"];
        kube::try_kubectl(&words).out
    }
}

/// The path of the chart.
pub fn chart() -> String {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../charts/driftkv").display().to_string()
}

/// Installs or upgrades a release with the program `helm`, which must succeed.
pub fn install(helm: &str, release: &str, namespace: &str, chart: &str, flags: &[&str]) {
    let said = try_install(helm, release, namespace, chart, flags);
    assert!(said.is_ok, "{helm} upgrade --install {release} {chart}: {}", said.error);
}

/// Like [`install`], but may fail.
pub fn try_install(helm: &str, release: &str, namespace: &str, chart: &str, flags: &[&str]) -> Said {
    let image = image();
    let (repository, tag) = image.rsplit_once(':').expect("E2E_IMAGE has a tag");
    let (repository, tag) = (format!("image.repository={repository}"), format!("image.tag={tag}"));
    restricted(namespace);
    let words = ["upgrade", "--install", release, chart, "-n", namespace, "--set", &repository, "--set", &tag];
    kube::run(helm, &[&words[..], &["--wait", "--timeout", "2m"], flags].concat(), "")
}
