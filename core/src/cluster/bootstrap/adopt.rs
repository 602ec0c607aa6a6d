//! Takes a node from one layout to the next. Each protocol hears of the change here, in a fixed order.
//!
//! Invariant: the layout and all that follows from it are in one commit.
//! Not here: how the layout was chosen (`change`).

use crate::base::store::{Store, StoreError};
use crate::cluster::{backup, fence};
use crate::node::Node;
use crate::placement::layout::Layout;
use crate::shared::effect::Event;

impl Node {
    /// Takes a layout that was chosen, in the open batch. Whoever gave it hears of it after the sync.
    pub(crate) fn adopt(&mut self, store: &mut dyn Store, layout: Layout) -> Result<(), StoreError> {
        self.chain.begin_adoption(store, &mut self.shared, layout.version);
        self.save_layout(store, &layout)?;
        self.shared.outbox.observe(Event::LayoutAdopted(layout.version));
        if self.shared.layout.is_none() && layout.version > 1 {
            self.fence.become_novice(store);
        }
        if self.shared.restoring().is_some() {
            backup::set_hold(store, &mut self.shared, None);
            self.forget_mark(store);
            fence::forget_halt(store, &mut self.shared);
        }
        let before = self.use_layout(layout);
        self.follow_layout(store, before.as_ref())?;
        self.chain.end_adoption(&mut self.shared);
        Ok(())
    }
}
