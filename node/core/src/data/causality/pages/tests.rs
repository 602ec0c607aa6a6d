//! The laws of pages and patches.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;

use super::super::{Actor, Dot, Entry, Epoch, Kind, Patch, Payload, State};
use super::Pages;
use crate::base::id::{Incarnation, RequestId};
use crate::base::store::PageName;

const PAGE_BYTES: usize = 120;

/// A replica as a whole state, as pages, and as what a disk would keep of those.
struct Replica {
    state: State,
    pages: Pages,
    disk: BTreeMap<PageName, Bytes>,
}

impl Replica {
    fn store(&mut self, edited: super::Edited) {
        for (name, page) in edited.changes.pages {
            match page {
                Some(page) => self.disk.insert(name, page),
                None => self.disk.remove(&name),
            };
        }
        assert_eq!((self.pages.state(), self.pages.hash()), (self.state.clone(), self.state.hash()));
        assert_eq!(Vec::from_iter(self.disk.clone()), self.pages.stored());
    }

    /// Adds an item, and covers up to `count` others. Returns the short patch.
    fn write(&mut self, number: usize, covered: usize, count: usize) -> Patch {
        let actor = Actor { incarnation: Incarnation(number as u64 + 1), epoch: Epoch { boot: 1, number: 1 } };
        let gone: BTreeSet<Dot> = self.state.dots().map(|(dot, _)| dot).skip(covered).take(count).collect();
        let change = |state: &mut State| {
            for (actor, entry) in &mut state.actors {
                entry.dots.retain(|(counter, _)| !gone.contains(&Dot { actor: *actor, counter: *counter }));
            }
            let entry: &mut Entry = state.actors.entry(actor).or_default();
            entry.top += 1;
            entry.dots.push((
                entry.top,
                Payload {
                    request: RequestId(entry.top.into()),
                    value: Some(Bytes::from_static(b"value")),
                    expires_ms: None,
                    kind: Kind::Plain,
                },
            ));
            state.mark_large();
        };
        let before = self.pages.slice(gone.clone());
        let mut after = before.clone();
        change(&mut after);
        change(&mut self.state);
        let (patch, edited) = Patch::of_write(&mut self.pages, &before, &after);
        assert_eq!(BTreeSet::from_iter(edited.covered().map(|(dot, _)| dot)), gone);
        self.store(edited);
        patch
    }
}

proptest! {
    #[test]
    fn a_write_that_covers_most_items_leaves_exactly_the_others(kept in 0..12usize, count in 45..70usize, other in 0..9usize) {
        let mut replica = Replica { state: State::default(), pages: Pages::new(PAGE_BYTES), disk: BTreeMap::new() };
        (0..60 + other).for_each(|number| drop(replica.write(number / 60, 0, 0)));
        let mut receiver = replica.pages.clone();
        prop_assert!(replica.write(0, kept, count).apply(&mut receiver).has_dropped_most());
        prop_assert_eq!((receiver.size(), receiver.value_count()), (replica.state.encode().len(), replica.state.dots().count()));
    }

    #[test]
    fn a_patch_equals_the_merge_of_its_senders_state(steps in prop::collection::vec((0..3usize, 0..4usize, 0..24usize), 0..80)) {
        let new = |_| Replica { state: State::default(), pages: Pages::new(PAGE_BYTES), disk: BTreeMap::new() };
        let mut replicas: [Replica; 3] = std::array::from_fn(new);
        for (from, to, covered) in steps {
            let short = replicas[from].write(from, covered, 1);
            let (state, pages) = (replicas[from].state.clone(), replicas[from].pages.clone());
            let Some(receiver) = replicas.get_mut(to).filter(|_| to != from) else { continue };
            let patch = if short.fits(&receiver.pages) { short } else { Patch::full(&pages, &receiver.pages.context()) };
            let patch = Patch::decode(patch.encode()).unwrap();
            prop_assert!(patch.fits(&receiver.pages));
            receiver.state.merge(&state);
            let edited = patch.apply(&mut receiver.pages);
            receiver.store(edited);
        }
    }
}
