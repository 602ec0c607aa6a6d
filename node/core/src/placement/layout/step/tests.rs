//! Whatever operators order, and whenever they change their minds, the steps reach the goal.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use proptest::prelude::{any, proptest};

use super::*;
use crate::base::id::ClusterId;
use crate::node::tests::member;
use crate::placement::layout::{Edit, LayoutError, Member, Order};

/// The next step if every member has done all that it should.
fn step(layout: &Layout) -> Option<Layout> {
    let done = Progress { copied: layout.rows().map(|(partition, _)| partition).collect(), is_empty: true };
    layout.stepped(&layout.members.iter().map(|member| (member.incarnation, done.clone())).collect(), &[], 0)
}

fn order(kind: u8, of: &Member, new: Member) -> Order {
    let (edit, lost) = (Edit { incarnation: of.incarnation, ..Edit::default() }, vec![of.incarnation]);
    match kind {
        0 | 1 => Order { newcomers: vec![new], ..Order::default() },
        2 => Order { lost, newcomers: vec![Member { incarnation: new.incarnation, ..of.clone() }], ..Order::default() },
        3 => Order { lost, ..Order::default() },
        4 => Edit { zone: Some(new.zone), capacity: Some(3), ..edit }.into(),
        _ => Edit { duty: Some([Duty::Own, Duty::Drain, Duty::Leave][usize::from(kind) % 3]), ..edit }.into(),
    }
}

proptest! {
    #[test]
    fn any_orders_settle_and_every_layout_on_the_way_is_read_back(
        factor in 1..4_u32,
        orders in proptest::collection::vec((0..8_u8, any::<usize>(), 0..4), 1..12),
    ) {
        let mut layout = Layout::first(ClusterId(1), 16, factor, (0..4).map(member).collect()).unwrap();
        for (number, (kind, which, steps)) in orders.into_iter().enumerate() {
            let order = order(kind, &layout.members[which % layout.members.len()], member(4 + number));
            let edited = layout.edited(&order, 0);
            assert!(!matches!(edited, Err(LayoutError::Unsatisfiable(_))), "a lost slot always finds an heir");
            if let Ok(next) = edited {
                assert!(next.edited(&order, 0).unwrap().decides_like(&next), "an order can be repeated");
                layout = next;
            }
            for _ in 0..steps {
                layout = step(&layout).unwrap_or(layout);
            }
            let mut bytes = layout.encode().to_vec();
            assert_eq!(Layout::decode(bytes.clone().into()).as_ref(), Ok(&layout));
            let at = which % bytes.len();
            bytes[at] ^= 1 << kind;
            assert!(Layout::decode(bytes.clone().into()).iter().all(|damaged| damaged.encode() == bytes));
        }
        let last = std::iter::successors(Some(layout), step).take(60).last().unwrap();
        let is_at_home = |slot: &Slot| !slot.is_moving() && last.duty(slot.owner()) == Duty::Own;
        assert!(last.is_settled() && last.slots.iter().all(is_at_home), "{last:?}");
    }
}
