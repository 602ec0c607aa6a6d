//! `kubectl driftkv report`: collects everything that a helper would ask for in one archive.
//! Invariants: the archive contains no Secret, no token, no private key, and no key or value of the
//! store. README.txt lists what could not be read, and the report goes on without it. Only two things are
//! failures: a KVCluster that cannot be read, and an archive that cannot be written.
//! Not here: removing secrets (`redact`), the archive (`bundle`), objects (`objects`), what pods
//! and nodes report (`nodes`).

use std::path::PathBuf;

use driftkv_commands::args::Output;
use driftkv_commands::error::Failure;
use driftkv_commands::signals::Signals;
use driftkv_commands::style::{self, Paint, bytes, count};
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::args::{ReportArgs, Which};
use super::credentials::{self, Port};
use super::site::{Site, call};
use super::status::Look;

mod bundle;
mod nodes;
mod objects;
mod redact;

use bundle::Bundle;

/// The width of the status picture in the archive.
const COLUMNS: usize = 120;

const WHAT: &str = "\
README.txt            this file
status.txt            the output of `kubectl driftkv status`
status.json           the same for programs, with all answers of the nodes
kvcluster.yaml        the KVCluster
objects/              the objects that the operator made for it, and the pods
events.yaml           events about all of these
logs/                 the newest 10,000 lines of each node; .previous.log: before the container's last restart.
                      Kubernetes returns only the newest log file, so there may be fewer
nodes/                the layout, the injected faults, and the metrics of each node
operator/             the operator's Deployments and pods, and the newest 10,000 lines of their logs
versions.txt          the versions of this plugin and of Kubernetes

Left out: Secrets; the admin token; private keys, and whatever has the form of a user's token;
values of fields, variables and flags whose names say that they are secret (token,
password, secret, credential, key and the like); logins in addresses; `managedFields` and the last applied configuration;
keys and values of the store.
The archive does contain names of machines, zones, namespaces and images, and addresses. It may also contain secrets under
other names, or secrets that other programs wrote into their logs. Look through it before you give it away.
";

/// Runs the command.
pub async fn run(which: &Which, args: &ReportArgs) -> Result<(), Failure> {
    let site = Site::open(which).await?;
    let look = Look::take(&site, which).await?;
    let root = root(&site.namespace, &look.cluster.name, Timestamp::now());
    let target = args.file.clone().unwrap_or_else(|| PathBuf::from(format!("{root}.tar.gz")));
    let mut bundle = Bundle::begin(&target, &root)?;
    let mut signals = Signals::new()?;
    tokio::select! {
        filled = fill(&mut bundle, &site, which, &look, args) => filled?,
        () = signals.next() => return Err(Failure::failed("stopped; no archive was written")),
    }
    let (gaps, parts) = (bundle.gaps().to_vec(), bundle.parts().len() as u64);
    let size = bundle.finish()?;
    let file = target.display().to_string();
    if args.output != Output::Text {
        return style::print_value(args.output, &json!({"file": file, "bytes": size, "parts": parts, "notRead": gaps}));
    }
    for gap in &gaps {
        style::note(&Paint::stderr().yellow(&format!("not in it: {}", style::one_line(gap))));
    }
    style::print(format!(
        "{file}: {} in {}\nIts README.txt says what is in it. Look through it before you give it away.\n",
        count(parts, "part"),
        bytes(size)
    ))
}

/// The name of the archive, such as `driftkv-shop-demo-20260101-120000`.
fn root(namespace: &str, cluster: &str, now: Timestamp) -> String {
    format!("driftkv-{namespace}-{cluster}-{}", now.strftime("%Y%m%d-%H%M%S"))
}

async fn fill(bundle: &mut Bundle, site: &Site, which: &Which, look: &Look, args: &ReportArgs) -> Result<(), Failure> {
    // Order: read the token before anything is added, so that it can be removed from every part.
    match credentials::admin_tokens(site, &look.cluster.name).await {
        Ok(lines) => bundle.hide(lines),
        Err(failure) => bundle.gap(format!("the admin token, which would be removed from the report: {failure}")),
    }
    look.gaps.iter().for_each(|gap| bundle.gap(format!("status: {gap}")));
    bundle.add("status.txt", &look.text(Paint::off(), COLUMNS))?;
    let mut json = look.json();
    redact::object(&mut json);
    bundle.add("status.json", &style::for_programs(Output::Json, &json)?)?;
    bundle.add("versions.txt", &versions(site).await)?;
    announce("objects and events");
    objects::of_cluster(bundle, site, &look.cluster).await?;
    announce("logs");
    nodes::logs(bundle, site, &look.pods).await?;
    announce("what the nodes say");
    // If the token cannot be read, the status has reported that as a gap already.
    let connector = credentials::connector(site, &look.cluster, Port::Admin, which.as_user.as_deref()).await;
    nodes::answers(bundle, site, &look.pods, connector.unwrap_or_default()).await?;
    announce("the operator");
    let pods = objects::of_operator(bundle, site, args.operator_namespace.as_deref()).await?;
    nodes::operator_logs(bundle, site, &pods).await?;
    let readme = readme(bundle, site, look);
    bundle.add("README.txt", &readme)
}

fn announce(what: &str) {
    style::note(&Paint::stderr().dim(&format!("reading {what}")));
}

async fn versions(site: &Site) -> String {
    let kubernetes = match call("ask for the version of Kubernetes", site.client.apiserver_version()).await {
        Ok(version) => format!("{} on {}", version.git_version, version.platform),
        Err(failure) => format!("unknown: {failure}"),
    };
    format!("kubectl-driftkv {}\nKubernetes {kubernetes}\n", env!("CARGO_PKG_VERSION"))
}

fn readme(bundle: &Bundle, site: &Site, look: &Look) -> String {
    let mut out = format!(
        "Support bundle of the KVCluster {} in namespace {}, made by kubectl driftkv report at {}\n\n{WHAT}\nCould not be read:\n",
        look.cluster.name,
        site.namespace,
        Timestamp::now().strftime("%Y-%m-%d %H:%M:%S UTC"),
    );
    if bundle.gaps().is_empty() {
        out += "  nothing; the archive is complete\n";
    }
    for gap in bundle.gaps() {
        out += &format!("  {}\n", style::one_line(gap));
    }
    out += "\nParts, in bytes:\n";
    bundle.parts().iter().fold(out, |out, (path, size)| format!("{out}{size:>10}  {path}\n"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::root;

    #[test]
    fn an_archive_is_named_for_its_cluster_and_its_time() {
        assert_eq!(root("shop", "demo", "2026-01-01T12:00:00Z".parse().unwrap()), "driftkv-shop-demo-20260101-120000");
    }
}
