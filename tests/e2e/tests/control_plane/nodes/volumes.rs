//! Judges what the operator does with volumes while it replaces them.
//! The name of a PersistentVolume is that of its pod, a dot, and the UID of its claim.

use serde_json::Value;

use super::State;

impl State {
    /// A volume may lose the policy `Retain` only when another one has all data of its node.
    pub(super) fn judge_policy(&mut self, volume: &str, patch: &Value) {
        let (pod, _) = volume.split_once('.').unwrap();
        let now = &self.model.disks[pod];
        if patch["spec"]["persistentVolumeReclaimPolicy"] == "Retain" {
            self.kept.insert(pod.to_owned(), now.incarnation);
            return;
        }
        let is_replaced = self.kept.remove(pod).is_some_and(|old| old != now.incarnation);
        if !is_replaced || now.state() != "serving" || now.layout.as_ref().is_none_or(|it| it.slots_left > 0) {
            self.breaches.push(format!("{volume} was released before its successor was complete"));
        }
    }

    /// Whether this deletion names the UID of a claim whose volume is the only one that is kept.
    pub(super) fn is_kept(&self, path: &str, deletion: &Value) -> bool {
        let Some((_, pod)) = path.split_once("/persistentvolumeclaims/data-") else { return false };
        let has_the_data = self.kept.get(pod) == Some(&self.model.disks[pod].incarnation);
        has_the_data && self.kept.len() == 1 && deletion["preconditions"]["uid"].is_string()
    }
}
