//! Plans how the members of a layout become the wanted ones. `driftkv up` and the operator share these rules.
//! Invariant: the plan follows from the newest layout alone, so it can be made again after any interruption.
//! Not here: starting and emptying nodes, and when to ask for which part of the plan.

use driftkv_proto::v1::{Duty, Layout, Member, MemberEdit};

/// What has to change in a cluster whose nodes are numbered from 0. The highest numbers join and leave.
#[derive(Debug)]
pub struct Changes<'a> {
    /// The members that must leave, or must stay after all, in the order of the layout.
    pub duties: Vec<(&'a Member, Duty)>,
    /// The ordinals of the nodes that must join, in ascending order.
    pub missing: Vec<u32>,
}

impl<'a> Changes<'a> {
    /// Compares `layout` with the names of the `wanted` nodes. A member whose name has no `ordinal` is left alone.
    pub fn plan(layout: &'a Layout, wanted: &[String], ordinal: impl Fn(&str) -> Option<u32>) -> Changes<'a> {
        let mut duties = Vec::new();
        for member in &layout.members {
            let Some(ordinal) = ordinal(&member.name) else { continue };
            let must_leave = ordinal as usize >= wanted.len();
            if must_leave != layout.leaving.contains(&member.incarnation) {
                duties.push((member, if must_leave { Duty::Leave } else { Duty::Own }));
            }
        }
        let missing = wanted.iter().zip(0u32..).filter(|(name, _)| layout.members.iter().all(|it| it.name != **name));
        Changes { duties, missing: missing.map(|(_, ordinal)| ordinal).collect() }
    }

    /// The edits that assign the new duties.
    pub fn edits(&self) -> Vec<MemberEdit> {
        self.duties.iter().map(|(member, new)| duty(member.incarnation, *new)).collect()
    }
}

/// The edit that gives a member this duty.
pub fn duty(incarnation: u64, duty: Duty) -> MemberEdit {
    MemberEdit { incarnation, duty: Some(duty.into()), ..MemberEdit::default() }
}

/// How many nodes can join at once, so that the `serving` members remain a majority. A single member may take one.
pub fn joiners_max(layout: &Layout, serving: usize) -> usize {
    match layout.members.len() {
        1 => serving,
        all => (2 * serving).saturating_sub(all + 1),
    }
}

#[cfg(test)]
mod tests {
    use super::{Changes, Duty, Layout, Member, duty, joiners_max};

    fn layout(names: &[&str]) -> Layout {
        let member =
            |(name, incarnation): (&&str, u64)| Member { name: (*name).to_owned(), incarnation, ..Member::default() };
        Layout { members: names.iter().zip(100..).map(member).collect(), ..Layout::default() }
    }

    #[test]
    fn only_members_with_an_ordinal_and_the_wrong_duty_are_edited() {
        let layout = Layout { leaving: vec![101, 103], ..layout(&["0", "2", "3", "4", "other"]) };
        let changes = Changes::plan(&layout, &["0", "1", "2"].map(String::from), |name| name.parse().ok());
        assert_eq!(changes.edits(), [duty(101, Duty::Own), duty(102, Duty::Leave)]);
        assert_eq!(changes.missing, [1]);
    }

    #[test]
    fn the_serving_members_remain_a_majority_unless_there_is_only_one() {
        assert_eq!([2, 3].map(|serving| joiners_max(&layout(&["0", "1", "2"]), serving)), [0, 2]);
        assert_eq!(joiners_max(&layout(&["0"]), 1), 1);
    }
}
