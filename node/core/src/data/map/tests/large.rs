//! Updates and reads on the slices of a large map show the same as on its whole state.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;

use super::{author, join, one, write};
use crate::base::config::Limits;
use crate::data::causality::{Pages, Patch};
use crate::data::map::{Author, Edit, Entry, Index, NameRange, Refusal, Update, entries};

struct Replica {
    pages: Pages,
    index: Index,
}

impl Replica {
    fn new() -> Replica {
        Replica { pages: Pages::new(250), index: Index::default() }
    }

    fn update(&mut self, update: &Update, author: Author, limits: &Limits) -> Result<(), Refusal> {
        let (before, applied) = self.index.apply(&self.pages, update, author, limits)?.unwrap();
        self.index.follow(&Patch::of_write(&mut self.pages, &before, &applied.state).1);
        Ok(())
    }
}

fn edits() -> impl Strategy<Value = Edit> {
    prop_oneof![Just(Edit::Put("v".into())), (1..9i64).prop_map(Edit::Add), Just(Edit::Remove)]
}

proptest! {
    #[test]
    fn updates_and_ranges_need_only_slices(
        turns in vec((0..2usize, prop::bool::weighted(0.1), 0..40u8, edits(), proptest::option::of(1..200u64)), 1..200),
        (from, to, is_reverse, limit) in (0..20u8, 0..50u8, any::<bool>(), 0..4u32),
    ) {
        let (mut replicas, mut wall_ms) = ([Replica::new(), Replica::new()], 0);
        for (at, hears, name, edit, ttl_ms) in turns {
            wall_ms += 1;
            let (other, own) = (replicas[1 - at].pages.clone(), &mut replicas[at]);
            if hears {
                own.index.follow(&Patch::full(&other, &own.pages.context()).apply(&mut own.pages));
            }
            let (update, expires_ms) = (one(vec![name], edit), ttl_ms.map(|ttl_ms| wall_ms + ttl_ms));
            let author = Author { wall_ms, expires_ms, ..author(at, 1, wall_ms.into()) };
            let expected = write(&own.pages.state(), &update, author);
            own.update(&update, author, &Limits::default()).unwrap();
            let [found, expected] = [own.pages.state(), expected].map(|it| entries(&join(&it, &other.state()), wall_ms));
            prop_assert_eq!(found, expected);
        }
        let to = if to == 0 { Bytes::new() } else { vec![to].into() };
        let range = NameRange { from: vec![from].into(), to, is_reverse, limit };
        let slices = replicas.each_ref().map(|it| it.index.slice(&it.pages, &range, wall_ms));
        let is_decided = |entry: &Entry| {
            let mut cuts = slices.iter().filter_map(|slice| slice.cut.as_ref());
            range.contains(&entry.name) && cuts.all(|cut| range.order(&entry.name, cut).is_le())
        };
        let folds = [join(&slices[0].state, &slices[1].state), join(&replicas[0].pages.state(), &replicas[1].pages.state())];
        let [found, expected] = folds.map(|fold| Vec::from_iter(entries(&fold, wall_ms).into_iter().filter(is_decided)));
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn a_full_map_takes_a_new_name_only_in_place_of_one_that_is_gone_or_has_expired() {
    let (mut map, limits) = (Replica::new(), Limits::default().with_names_max(Some(2)));
    let mut at = |wall_ms: u64, name: &'static str, edit, expires_ms| {
        map.update(&one(name, edit), Author { wall_ms, expires_ms, ..author(0, 1, wall_ms.into()) }, &limits)
    };
    assert_eq!(at(1, "a", Edit::Add(1), None), Ok(()));
    assert_eq!(at(2, "b", Edit::Put("v".into()), Some(10)), Ok(()));
    assert_eq!(at(3, "c", Edit::Add(1), None), Err(Refusal::TooManyNames { names: 3 }));
    assert_eq!(at(4, "a", Edit::Put("v".into()), None), Ok(()));
    assert_eq!(at(10, "c", Edit::Add(1), None), Ok(()));
    assert_eq!(at(11, "d", Edit::Add(1), None), Err(Refusal::TooManyNames { names: 3 }));
    assert_eq!(at(12, "a", Edit::Remove, None), Ok(()));
    assert_eq!(at(13, "d", Edit::Add(1), None), Ok(()));
}
