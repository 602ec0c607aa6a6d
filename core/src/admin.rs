//! Answers operators.
//! Not here: what each answer rests on.

use crate::base::store::{Store, StoreError};
use crate::cluster::change::Ask;
use crate::node::Node;
use crate::shared::effect::{AdminReply, AdminRequest, Effect, PartitionDigest};
use crate::shared::outbox::Hold;

impl Node {
    /// The digests of the partitions that this node reads. A copy that is under way differs from all others.
    pub(crate) fn digests(&self) -> impl Iterator<Item = PartitionDigest> {
        self.antientropy.trees.digests().filter(|digest| self.is_primary(digest.partition, self.me()))
    }

    pub(crate) fn on_admin(
        &mut self,
        store: &mut dyn Store,
        token: u64,
        request: AdminRequest,
    ) -> Result<(), StoreError> {
        let reply = match request {
            AdminRequest::Bootstrap(layout) => self.bootstrap(store, layout)?,
            AdminRequest::GetLayout => AdminReply::Layout(self.layout.clone()),
            AdminRequest::GetLayouts => AdminReply::Layouts(self.layouts(store)?),
            AdminRequest::Propose { expected_version, order, at_ms } => {
                let ask = Ask::new(token, expected_version, order, at_ms, self.now());
                // Without an answer, the members have to decide first.
                let Some(reply) = self.propose(store, ask) else { return Ok(()) };
                reply
            }
            AdminRequest::Preview(order) => {
                let wish = self.layout.as_ref().map(|layout| self.wish(layout, &order, self.wall_ms()));
                wish.transpose().map_or_else(AdminReply::Refused, AdminReply::Layout)
            }
            AdminRequest::Lead { .. } if self.leader().is_none() => {
                AdminReply::Refused("this cluster has no leader".to_owned())
            }
            AdminRequest::Lead { .. } if self.leader().is_some_and(|leader| leader.is_unsafe) => AdminReply::Refused(
                "the nodes of this cluster do not vote; each follows the first one that it reaches".to_owned(),
            ),
            AdminRequest::Lead { expected_version } => {
                let ask = Ask::to_lead(Some(token), expected_version, self.now());
                let Some(reply) = self.propose(store, ask) else { return Ok(()) };
                reply
            }
            AdminRequest::Hold { id, for_ms } => self.on_hold(store, id, for_ms),
            AdminRequest::Restore { nodes, accepts_loss } => self.on_restore(store, &nodes, accepts_loss)?,
            AdminRequest::List(list) => return self.start_list(store, token, list),
            AdminRequest::Status => {
                let mut status = Box::new(self.status());
                status.moves.bytes_stored = self.bytes_stored(store)?;
                AdminReply::Status(status)
            }
            AdminRequest::Digest(partition) => self.antientropy.trees.digest(partition),
            AdminRequest::Digests => AdminReply::Digests(self.digests().collect()),
            AdminRequest::Peek(keys) => AdminReply::Peeked(self.peek(store, &keys)?),
        };
        self.outbox.push(Hold::Batch, Effect::AdminReply { token, reply });
        Ok(())
    }
}
