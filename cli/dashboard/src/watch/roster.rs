//! Which nodes are watched, what each has said last, and the newest layout.
//! Invariant: the addresses in a layout are followed only if a node has shown it that is certainly no copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use driftkv_admin::{AdminEndpoint, Error, may_guide};
use driftkv_client::{Client, Connector};
use driftkv_proto::v1::{Layout, Member, StatusReply};

use crate::Endpoint;
use crate::picture::{ClusterView, Poll, WatchedNode};

#[derive(Default)]
pub struct Roster {
    /// The nodes that the program has named.
    pub named: Vec<Endpoint>,
    /// By their admin addresses.
    pub watched_nodes: BTreeMap<String, WatchedNode>,
    layout: Option<Arc<Layout>>,
    /// Whether the addresses in the layout may be followed.
    is_guide: bool,
}

impl Roster {
    pub fn picture(&self, now_ms: u64) -> ClusterView {
        ClusterView::new(now_ms, self.layout.clone(), self.watched_nodes.values().cloned().collect())
    }

    /// The clients of the members.
    pub fn clients(&self) -> impl Iterator<Item = &Client> {
        let is_member = |name: &str| self.layout.iter().flat_map(|it| &it.members).any(|member| member.name == name);
        self.watched_nodes
            .values()
            .filter(move |watched_node| is_member(&watched_node.name))
            .filter_map(|watched_node| watched_node.client.as_ref())
    }

    /// Whether a node with this status has a layout that should replace ours.
    pub fn lacks_layout_of(&self, status: &StatusReply) -> bool {
        let Some(layout) = &self.layout else { return status.layout_version > 0 };
        if status.cluster_id == layout.cluster_id {
            let is_first_guide = status.layout_version == layout.version && !self.is_guide && may_guide(status);
            return status.layout_version > layout.version || is_first_guide;
        }
        // Another cluster may have been started at the same addresses.
        let is_gone = |watched_node: &WatchedNode| match watched_node.answer() {
            Some(other) => other.incarnation == status.incarnation || other.cluster_id != layout.cluster_id,
            None => watched_node.has_failed() || watched_node.name == status.name,
        };
        status.layout_version > 0 && self.watched_nodes.values().all(is_gone)
    }

    /// Takes the layout of the node with this status, unless a better one has come meanwhile.
    pub fn adopt(&mut self, layout: Layout, status: &StatusReply) {
        if layout.version > 0 && self.lacks_layout_of(status) {
            let is_same_cluster = self.layout.as_ref().is_some_and(|old| old.cluster_id == layout.cluster_id);
            self.is_guide = may_guide(status) || (self.is_guide && is_same_cluster);
            self.layout = Some(Arc::new(layout));
        }
    }

    /// Gives each node that is to be watched an entry, and returns their admin ports. `others` reaches the members
    /// that only the layout names.
    pub fn update(&mut self, others: Option<&Connector>) -> Vec<AdminEndpoint> {
        if self.named.is_empty() {
            for watched_node in self.watched_nodes.values_mut() {
                let (name, status) = (watched_node.name.clone(), watched_node.status.take());
                *watched_node = WatchedNode { poll: Poll::out_of_reach(&name), name, status, ..WatchedNode::default() };
            }
            self.is_guide = false;
            return Vec::new();
        }
        let layout = self.layout.clone();
        let members = layout.as_ref().map(|layout| layout.members.as_slice()).unwrap_or_default();
        let others = others.filter(|_| self.is_guide);
        let mut old = std::mem::take(&mut self.watched_nodes);
        for Endpoint { admin, client } in self.named.clone() {
            let mut watched_node = old.remove(&admin.address).unwrap_or_default();
            let at_address = members.iter().find(|member| member.admin_address == admin.address);
            let known = watched_node.last().map(|status| &status.name).or(at_address.map(|member| &member.name));
            watched_node.name = known.unwrap_or(&admin.name).clone();
            let member = members.iter().find(|member| member.name == watched_node.name && others.is_some());
            self.add(watched_node, Endpoint { admin, client: client.or(member.and_then(client_address)) });
        }
        for (member, connector) in members.iter().filter_map(|member| Some((member, others?))) {
            let is_named = |(address, watched_node): (&String, &WatchedNode)| {
                watched_node.name == member.name || *address == member.admin_address
            };
            if !self.watched_nodes.iter().any(is_named) {
                let watched_node =
                    WatchedNode { name: member.name.clone(), ..old.remove(&member.admin_address).unwrap_or_default() };
                self.add(
                    watched_node,
                    Endpoint { admin: AdminEndpoint::of(connector, member), client: client_address(member) },
                );
            }
        }
        self.watched_nodes
            .values()
            .filter_map(|watched_node| Some(watched_node.endpoint.as_ref()?.admin.clone()))
            .collect()
    }

    /// Closes the connections, and marks all that was heard as old.
    pub fn rest(&mut self) {
        for watched_node in self.watched_nodes.values_mut() {
            (watched_node.poll, watched_node.admin, watched_node.client, watched_node.faults) =
                (Poll::Awaited, None, None, None);
        }
    }

    fn add(&mut self, mut watched_node: WatchedNode, endpoint: Endpoint) {
        if watched_node.admin.is_none() || watched_node.endpoint.as_ref() != Some(&endpoint) {
            // They connect only when they are used.
            match endpoint.admin.connector.admin(&endpoint.admin.address) {
                Ok(admin) => watched_node.admin = Some(admin),
                Err(error) => watched_node.poll = Poll::Failed(Error::Address(error)),
            }
            watched_node.client = endpoint.admin.connector.client(&endpoint.client).ok().map(|client| client.once());
        }
        self.watched_nodes
            .insert(endpoint.admin.address.clone(), WatchedNode { endpoint: Some(endpoint), ..watched_node });
    }
}

fn client_address(member: &Member) -> Option<String> {
    Some(member.client_address.clone()).filter(|address| !address.is_empty())
}

#[cfg(test)]
mod tests {
    use super::{AdminEndpoint, Connector, Endpoint, Poll, Roster};
    use crate::picture::Dated;
    use crate::picture::scene::Scene;

    /// A roster in which the program has named only n0, by another address than the layout has.
    fn named_one() -> (Roster, Scene) {
        let mut scene = Scene::new(3, 8);
        scene.layout.members.iter_mut().for_each(|member| member.admin_address = format!("{}:2", member.name));
        let admin = AdminEndpoint::new(&Connector::default(), "seed:2", "seed:2");
        let mut roster = Roster { named: vec![Endpoint { admin, client: None }], ..Roster::default() };
        roster.update(None);
        let watched_node = roster.watched_nodes.get_mut("seed:2").unwrap();
        (watched_node.poll, watched_node.status) = (Poll::Answered, Some(Dated::new(0, scene.statuses[0].clone())));
        (roster, scene)
    }

    fn watched(roster: &mut Roster) -> Vec<String> {
        roster.update(Some(&Connector::default())).into_iter().map(|admin| admin.address).collect()
    }

    #[tokio::test]
    async fn the_layout_of_a_copy_leads_to_no_further_node() {
        let (mut roster, mut scene) = named_one();
        scene.statuses[0].state = "displaced".to_owned();
        roster.adopt(scene.layout.clone(), &scene.statuses[0]);
        assert_eq!(watched(&mut roster), ["seed:2"]);
        scene.statuses[0].state = "serving".to_owned();
        roster.adopt(scene.layout.clone(), &scene.statuses[0]);
        assert_eq!(watched(&mut roster), ["n1:2", "n2:2", "seed:2"]);
        let named = std::mem::take(&mut roster.named);
        assert_eq!(watched(&mut roster), [""; 0], "the program says that nothing runs");
        assert!(roster.picture(0).nodes.iter().all(|node| node.has_failed() && node.client.is_none()));
        roster.named = named;
        assert_eq!(roster.update(None).len(), 1, "the plugin cannot reach the addresses of pods");
        assert_eq!(roster.picture(0).nodes.len(), 3, "members are shown all the same");
    }

    #[tokio::test]
    async fn another_cluster_is_adopted_only_when_ours_is_gone() {
        let (mut roster, mut scene) = named_one();
        roster.adopt(scene.layout.clone(), &scene.statuses[0]);
        assert!(!roster.lacks_layout_of(&scene.statuses[1]));
        scene.statuses[1].cluster_id = "other".into();
        assert!(!roster.lacks_layout_of(&scene.statuses[1]));
        roster.watched_nodes.get_mut("seed:2").unwrap().status = Some(Dated::new(0, scene.statuses[1].clone()));
        assert!(roster.lacks_layout_of(&scene.statuses[1]));
    }
}
