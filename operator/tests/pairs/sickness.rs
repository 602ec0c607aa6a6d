//! One pod that stays sick until nothing else moves, and what must hold beside it.

use driftkv_proto::v1::Health;
use serde_json::Value;

use crate::operations::Operation;
use crate::world::{BACKUPS, CLUSTERS, PODS, World, condition, holds, is_deleting, name, number, stem, text};

#[derive(Clone, Debug)]
pub struct Sickness {
    pub pod: String,
    pub kind: Operation,
    /// Whether its node fails its probe while others serve. A node of release 0.4.0 does not.
    pub drains: bool,
}

impl World {
    pub fn set_sickness(&mut self, sickness: Option<Sickness>) {
        self.nodes.sick = None;
        if let Some(Sickness { pod, kind, .. }) = sickness.clone() {
            match kind {
                Operation::Pending => self.delete(PODS, &pod),
                Operation::Crashing => drop(self.nodes.processes.remove(&pod)),
                Operation::Full => self.nodes.sick = Some((pod, Health::DiskFull)),
                _ => self.nodes.sick = Some((pod, Health::CutOff)),
            }
        }
        self.sickness = sickness;
    }

    pub fn suffers(&self, pod: &str, kind: Operation) -> bool {
        self.sickness.as_ref().is_some_and(|sickness| sickness.pod == pod && sickness.kind == kind)
    }

    /// Whether the node of `pod` takes writes.
    pub fn works(&self, pod: &str) -> bool {
        self.get(PODS, pod).is_some_and(|pod| !is_deleting(&pod))
            && self.nodes.serves(pod)
            && !self.nodes.health(pod).is_sick()
    }

    pub fn passes_probe(&self, pod: &str) -> bool {
        let drains = self.nodes.health(pod).is_sick() && self.sickness.as_ref().is_some_and(|sickness| sickness.drains);
        self.nodes.serves(pod) && !(drains && self.count_working(stem(pod)) >= 2)
    }

    fn count_working(&self, cluster: &str) -> usize {
        self.nodes.running(cluster).iter().filter(|pod| self.works(pod)).count()
    }

    /// Judges a world in which nothing has moved for a while, and nothing but the sick pod is broken.
    pub fn judge_sickness(&mut self) {
        let Some(Sickness { pod, .. }) = self.sickness.clone().filter(|_| self.outage.is_none()) else { return };
        let working = self.count_working(stem(&pod));
        let Some(cluster) = self.get(CLUSTERS, stem(&pod)).filter(|_| working > 0 && !self.works(&pod)) else { return };
        let said = text(&condition(&cluster, "Degraded")["message"]);
        let is_alone = working + 1 == number(&cluster["status"]["replicas"]) as usize;
        self.require(said.contains(&pod) || !is_alone, || format!("{pod} is sick, but the status says: {said}"));
        self.require(working >= 2 || !holds(&cluster, "Available"), || "one node counts as a quorum".to_owned());
        self.require(!self.allows_eviction(&cluster), || format!("the budget allows an eviction beside {pod}"));
        let is_secured = cluster["spec"]["security"]["mode"] == "Required"
            && self.nodes.running(name(&cluster)).iter().all(|pod| self.nodes.disk(pod).is_secured);
        self.require(!is_secured || self.is_secured(&cluster), || format!("a revocation waits for {pod}"));
        let mut layouts = self.nodes.processes.keys().flat_map(|pod| &self.nodes.disk(pod).layout);
        if is_alone && layouts.all(|layout| layout.slots_left == 0) {
            let waiting = self.all(BACKUPS).into_iter().find(|it| !holds(it, "Ready") && !holds(it, "Stalled"));
            self.breaches.extend(waiting.map(|backup| format!("beside {pod}: {}", backup["status"]["message"])));
        }
    }

    /// Whether Kubernetes would evict a ready pod of `cluster`.
    fn allows_eviction(&self, cluster: &Value) -> bool {
        let budget = self.get("poddisruptionbudgets", name(cluster)).unwrap();
        let is_unready = |pod: &Value| stem(name(pod)) == name(cluster) && condition(pod, "Ready")["status"] != "True";
        self.all(PODS).iter().filter(|pod| is_unready(pod)).count() < number(&budget["spec"]["maxUnavailable"]) as usize
    }
}
