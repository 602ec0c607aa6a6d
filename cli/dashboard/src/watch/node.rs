//! The tasks that ask the nodes. Each asks one node for its status once a second, over one connection.
//! Digests and the layout are fetched only if the status shows that they have changed.

use std::sync::Arc;
use std::time::Duration;

use driftkv_admin::{AdminClient, AdminEndpoint, Error, ask_through};
use driftkv_proto::v1::{DigestsRequest, GetFaultsRequest, GetLayoutRequest, StatusReply, StatusRequest};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::{Watcher, now_ms, ticks};
use crate::picture::{Dated, Poll, WatchedNode};

pub const ANSWER_MAX: Duration = Duration::from_secs(3);

/// One task for each node. Dropping this ends them.
#[derive(Default)]
pub struct Tasks {
    all: JoinSet<()>,
    running: Vec<(AdminEndpoint, AbortHandle)>,
}

/// Asks one node.
struct Asker {
    watcher: Arc<Watcher>,
    node: AdminEndpoint,
    /// What the node's status said of its data when its digests were fetched.
    digested: Option<[u64; 6]>,
}

impl Tasks {
    /// Lets a task run for exactly these nodes. They ask in step with `start`.
    pub fn keep(&mut self, watcher: &Arc<Watcher>, nodes: Vec<AdminEndpoint>, start: Instant) {
        self.running.extract_if(.., |(node, _)| !nodes.contains(node)).for_each(|(_, task)| task.abort());
        while self.all.try_join_next().is_some() {}
        for node in nodes {
            if self.running.iter().all(|(known, _)| *known != node) {
                let asker = Asker { watcher: Arc::clone(watcher), node: node.clone(), digested: None };
                self.running.push((node, self.all.spawn(asker.run(start))));
            }
        }
    }
}

impl Asker {
    async fn run(mut self, start: Instant) {
        let mut seconds = ticks(start);
        loop {
            seconds.tick().await;
            let client =
                self.watcher.state().roster.watched_nodes.get(&self.node.address).and_then(|it| it.admin.clone());
            let Some(client) = client else { continue };
            let question = |mut client: AdminClient| async move { client.status(StatusRequest {}).await };
            match ask_through(client.clone(), &self.node, ANSWER_MAX, question).await {
                Ok(status) => self.follow_up(&client, Dated::new(now_ms(), status)).await,
                Err(error) => {
                    self.change(|watched_node| watched_node.poll = Poll::Failed(error.clone()));
                    self.ask_for_faults(&client, &error).await;
                }
            }
        }
    }

    async fn follow_up(&mut self, client: &AdminClient, status: Dated<StatusReply>) {
        if self.watcher.state().roster.lacks_layout_of(&status.it) {
            let question = |mut client: AdminClient| async move { client.get_layout(GetLayoutRequest {}).await };
            if let Ok(layout) = ask_through(client.clone(), &self.node, ANSWER_MAX, question).await {
                let mut state = self.watcher.state();
                state.roster.adopt(layout, &status.it);
                // The new members must be awaited at once, or a picture would call them silent.
                state
                    .roster
                    .watched_nodes
                    .entry(self.node.address.clone())
                    .and_modify(|it| it.status = Some(status.clone()));
                state.roster.update(self.watcher.settings.others.as_ref());
                self.watcher.changed.notify_one();
            }
        }
        // Order: the layout comes first, or a picture would show a node that serves without one.
        let (at_ms, data) = (status.at_ms, Some(fingerprint(&status.it)));
        self.change(|watched_node| {
            watched_node.name.clone_from(&status.it.name);
            watched_node.faults = Some(Dated::new(at_ms, status.it.faults.clone().unwrap_or_default()));
            (watched_node.poll, watched_node.status) = (Poll::Answered, Some(status));
        });
        if data == self.digested {
            return self
                .change(|watched_node| watched_node.digests.iter_mut().for_each(|digests| digests.at_ms = at_ms));
        }
        let question = |mut client: AdminClient| async move { client.digests(DigestsRequest {}).await };
        let digests = ask_through(client.clone(), &self.node, ANSWER_MAX, question).await.ok();
        self.digested = data.filter(|_| digests.is_some());
        self.change(|watched_node| watched_node.digests = digests.map(|digests| Dated::new(at_ms, digests)));
    }

    /// A node that stands still reports its faults. One that is down has forgotten them.
    async fn ask_for_faults(&self, client: &AdminClient, error: &Error) {
        let question = |mut client: AdminClient| async move { client.get_faults(GetFaultsRequest {}).await };
        let reported = match error {
            Error::Silent { .. } => ask_through(client.clone(), &self.node, ANSWER_MAX, question).await.ok(),
            _ => None,
        };
        self.change(|watched_node| watched_node.faults = reported.map(|faults| Dated::new(now_ms(), faults)));
    }

    fn change(&self, change: impl FnOnce(&mut WatchedNode)) {
        let mut state = self.watcher.state();
        let Some(watched_node) = state.roster.watched_nodes.get_mut(&self.node.address) else { return };
        let was_awaited = watched_node.is_awaited();
        change(watched_node);
        if was_awaited {
            self.watcher.heard.notify_waiters();
        }
    }
}

/// What changes in a status whenever the node's digests do.
fn fingerprint(status: &StatusReply) -> [u64; 6] {
    let StatusReply { incarnation, boot, synced_commit, layout_version, keys, partitions_built, .. } = *status;
    [incarnation, boot, synced_commit, layout_version, keys, partitions_built.into()]
}
