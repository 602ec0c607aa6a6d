//! A write on a slice is the same as one on the whole state, and an index that follows patches stays true.

use proptest::collection::vec;
use proptest::prelude::*;

use super::super::Index;
use super::{START_MS, State, Writer, transactions, value};
use crate::data::causality::{Pages, Patch};

const PAGE_BYTES: usize = 250;

struct Replica {
    pages: Pages,
    index: Option<Index>,
}

impl Replica {
    fn take_index(&mut self, wall_ms: u64) -> Index {
        let state = self.pages.state();
        let index = self.index.take().filter(|index| index.holds(wall_ms, 0));
        let index = index.unwrap_or_else(|| Index::of(&state, wall_ms, 0));
        assert_eq!(index.value().cloned(), value(&state, wall_ms));
        index
    }
}

proptest! {
    #[test]
    fn a_transaction_on_a_slice_leaves_what_it_would_leave_of_the_whole_state(
        turns in vec((0..2usize, prop::bool::weighted(0.3), 0..4u64, transactions()), 1..40),
    ) {
        let mut replicas = [(); 2].map(|()| Replica { pages: Pages::new(PAGE_BYTES), index: None });
        let mut wall_ms = START_MS;
        for (at, hears, pause_ms, transaction) in turns {
            wall_ms += pause_ms;
            let (other, own) = (replicas[1 - at].pages.clone(), &mut replicas[at]);
            if hears {
                let edited = Patch::full(&other, &own.pages.context()).apply(&mut own.pages);
                own.index = own.index.take().and_then(|index| index.follow(&own.pages, &edited, wall_ms));
            }
            let (state, index) = (own.pages.state(), own.take_index(wall_ms));
            let writer = Writer { id: at as u64, is_beside_0_4_0: false };
            let whole = writer.write(&state, &transaction, wall_ms).unwrap();
            let mut expected: State = whole.state.unwrap_or(state.clone());
            if !expected.is_empty() {
                expected.mark_large();
            }
            match writer.with(&state, wall_ms, |author, context| index.run(&own.pages, &transaction, author, context)).unwrap() {
                Some((before, ran)) => {
                    prop_assert_eq!(ran.replies, whole.replies);
                    let (_, edited) = match ran.state {
                        Some(after) if ran.has_cleared => Patch::of_replacement(&mut own.pages, &after),
                        after => Patch::of_write(&mut own.pages, &before, after.as_ref().unwrap_or(&before)),
                    };
                    own.index = index.follow(&own.pages, &edited, wall_ms);
                }
                None => drop(own.pages.replace(&expected, expected.hash(), PAGE_BYTES)),
            }
            // The slice may leave garbage of other names, which must show nowhere, also after a merge.
            let merged = |mut state: State| (state.merge(&other.state()), state).1;
            for later_ms in [wall_ms, wall_ms + 10, wall_ms + 50] {
                prop_assert_eq!(value(&own.pages.state(), later_ms), value(&expected, later_ms));
                prop_assert_eq!(value(&merged(own.pages.state()), later_ms), value(&merged(expected.clone()), later_ms));
            }
        }
    }
}
