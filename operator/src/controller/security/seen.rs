//! What pods and nodes show of the folder, as the reports that `ClusterCredentials::next` needs.
//! Invariants: a node that runs but does not answer may use any folder. The pods of an earlier KVCluster of this
//! name do not count, because they are about to end.

use std::collections::BTreeSet;

use driftkv_proto::v1::{Layout, SecurityStatus};

use crate::controller::kind::Kind;
use crate::controller::names::Names;
use crate::controller::observe::{Observed, PodView};
use crate::controller::releases::Feature;
use crate::controller::resources::{has_database, has_folder};
use crate::crd::KVCluster;
use crate::credentials::{Report, Uses};

/// The pods and nodes of one cluster.
#[derive(Debug, Default)]
pub(super) struct Seen<'a> {
    pub(super) pods: Vec<&'a PodView>,
    /// One for each pod that exists or is about to, and one for a StatefulSet whose next pod would lack the folder.
    pub(super) reports: Vec<Report>,
    /// What the nodes with a folder say of it, each with its name.
    pub(super) said: Vec<(&'a str, &'a SecurityStatus)>,
    /// The names of the pods that stay silent.
    pub(super) silent: Vec<&'a str>,
    /// Whether the StatefulSet or any pod needs the Secret of the nodes.
    pub(super) is_mounted: bool,
    /// The numbers of the Redis databases that all pods have as the spec says.
    pub(super) databases: Vec<u32>,
    /// The newest layout that a node has shown.
    pub(super) layout: Option<&'a Layout>,
    /// Whether all nodes can read the quotas of users. `None`: that is not known.
    pub(super) knows_quotas: Option<bool>,
    /// The names of its other regions. `None`: a member that did not answer may have a newer layout, with more of them.
    pub(super) regions: Option<BTreeSet<String>>,
}

impl<'a> Seen<'a> {
    pub(super) fn of(cluster: &KVCluster, observed: &'a Observed) -> Seen<'a> {
        let names = Names::new(cluster);
        let set = observed.object(Kind::StatefulSet, &names.cluster);
        if set.is_some_and(|set| !set.is_labelled || (set.owner.is_some() && set.owner != cluster.metadata.uid)) {
            return Seen::default();
        }
        let pods: Vec<&PodView> = observed.pods.values().collect();
        let in_template = set.map(|set| has_folder(&set.body));
        let count = set.and_then(|set| set.body.pointer("/spec/replicas")?.as_u64()?.try_into().ok());
        let count = count.unwrap_or(if pods.is_empty() { 0 } else { cluster.spec.replicas });
        let stopped = |name, has_folder| Report { name, has_folder, uses: Uses::Stopped };
        let absent = (0..count).filter(|ordinal| !observed.pods.contains_key(ordinal));
        let absent = absent.map(|ordinal| stopped(names.node(ordinal), in_template.unwrap_or(true)));
        let template = (in_template == Some(false)).then(|| stopped(format!("StatefulSet {}", names.cluster), false));
        let said = observed.nodes.values().filter_map(|node| Some((node.name.as_str(), node.security.as_ref()?)));
        Seen {
            reports: pods.iter().map(|pod| report(observed, pod)).chain(absent).chain(template).collect(),
            said: said.collect(),
            silent: pods.iter().filter(|pod| observed.stays_silent(pod)).map(|pod| pod.name.as_str()).collect(),
            is_mounted: in_template == Some(true) || pods.iter().any(|pod| pod.has_folder),
            pods,
            databases: databases(cluster, observed),
            layout: observed.layout.as_ref(),
            knows_quotas: knows_quotas(observed),
            regions: regions(observed),
        }
    }

    /// The reports by which the credentials advance. A pod that stays silent counts as stopped, because
    /// one on a dead machine would delay a new CA or token for ever. The condition `Secured` still waits for it.
    pub(super) fn decisive_reports(&self) -> Vec<Report> {
        let mut reports = self.reports.clone();
        for report in reports
            .iter_mut()
            .filter(|report| report.uses == Uses::Unknown && self.silent.contains(&report.name.as_str()))
        {
            report.uses = Uses::Stopped;
        }
        reports
    }

    /// The pods in which a node runs.
    pub(super) fn running(&self) -> impl Iterator<Item = &'a PodView> {
        self.pods.iter().copied().filter(|pod| pod.is_running)
    }

    /// The names of those that speak no TLS.
    pub(super) fn lacking(&self) -> Vec<&str> {
        self.reports.iter().filter(|report| !report.has_folder).map(|report| report.name.as_str()).collect()
    }
}

/// Release 0.3.0 has a folder and no quotas. Older nodes, which say 0.1.0, may be on their way to it.
///
/// A silent pod is judged by one with the same image.
fn knows_quotas(observed: &Observed) -> Option<bool> {
    let all_know = observed.nodes.values().map(|node| Feature::UserQuotas.is_in(&node.version)).min()?;
    let answering = || observed.pods.values().filter(|pod| observed.nodes.contains_key(&pod.ordinal));
    let are_images_known = observed.pods.values().all(|pod| answering().any(|other| other.image == pod.image));
    (!all_know || are_images_known).then_some(all_know)
}

fn databases(cluster: &KVCluster, observed: &Observed) -> Vec<u32> {
    let config = |pod: &PodView| observed.object(Kind::ConfigMap, pod.config.as_ref()?);
    let everywhere = cluster.spec.databases().iter().filter(|database| {
        observed.pods.values().all(|pod| config(pod).is_some_and(|map| has_database(&map.body, database)))
    });
    everywhere.map(|database| database.number).collect()
}

fn regions(observed: &Observed) -> Option<BTreeSet<String>> {
    let layout = observed.layout.as_ref()?;
    let has_answered = |incarnation| observed.nodes.values().any(|node| node.incarnation == incarnation);
    let names = layout.regions.iter().flat_map(|held| &held.regions).map(|region| region.name.clone());
    layout.members.iter().all(|member| has_answered(member.incarnation)).then(|| names.collect())
}

fn report(observed: &Observed, pod: &PodView) -> Report {
    let (has_folder, uses) = match observed.nodes.get(&pod.ordinal).map(|node| node.security.as_ref()) {
        Some(said) => (said.is_some(), Uses::Folder(said.map(|said| said.folder_hash.clone()).unwrap_or_default())),
        None if pod.is_running => (pod.has_folder, Uses::Unknown),
        None => (pod.has_folder, Uses::Stopped),
    };
    Report { name: pod.name.clone(), has_folder, uses }
}

/// Reports for a pass that saw nothing. They confirm nothing, and allow neither securing nor turning security off.
pub(super) fn blind() -> [Report; 2] {
    [true, false].map(|has_folder| Report { name: String::new(), has_folder, uses: Uses::Unknown })
}
