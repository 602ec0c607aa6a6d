//! Reads that return what they never should: a value that nobody wrote, that was written only later,
//! that is there twice, or that another request is said to have written.

use serde::Serialize;

use super::versions::Versions;
use super::{SHOWN_MAX, Staleness};
use crate::judges::account::{Key, NIL, Odd, Operation, Value};

/// A read that returned what it never should.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Strange {
    /// The name of the key.
    pub key: String,
    /// The place of the read among the key's operations.
    pub read: usize,
    /// The value.
    pub value: Value,
    /// What is wrong with it.
    pub why: Wrong,
}

/// What is wrong with a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Wrong {
    /// Nobody wrote it to this key.
    Unwritten,
    /// Its write began only after the read.
    Early,
    /// It was returned more than once.
    Doubled,
    /// The answer says that another request wrote it.
    Misnamed,
}

impl Staleness {
    /// Notes what is wrong with the values of a read. Returns whether they say nothing about its
    /// age.
    pub(super) fn strange(
        &mut self,
        key: &Key,
        versions: &Versions,
        (place, operation): (usize, &Operation),
        brought: &[Value],
    ) -> bool {
        let is_unknown = |value: &&Value| {
            let may_be_deleted = **value == NIL && versions.has_deletes();
            !versions.by_value.contains_key(*value) && !may_be_deleted
        };
        let is_later =
            |value: &&Value| versions.by_value.get(*value).is_some_and(|version| version.start > operation.end);
        let (phantom, future) = (brought.iter().find(is_unknown), brought.iter().find(is_later));
        let odd = odd(key, versions, place);
        self.phantom += u64::from(phantom.is_some());
        self.future += u64::from(future.is_some());
        // A read counts once.
        self.odd += u64::from(odd.is_some() && phantom.is_none() && future.is_none());
        let found = [phantom.map(|value| (*value, Wrong::Unwritten)), future.map(|value| (*value, Wrong::Early)), odd];
        for (value, why) in found.into_iter().flatten() {
            if self.strange.len() < SHOWN_MAX {
                self.strange.push(Strange { key: key.name.clone(), read: place, value, why });
            }
        }
        phantom.is_some() || future.is_some()
    }
}

/// What is wrong with a value of the read at `place`, whenever it was written.
fn odd(key: &Key, versions: &Versions, place: usize) -> Option<(Value, Wrong)> {
    let from = key.odd.partition_point(|(read, ..)| *read < place);
    let of_read = key.odd.get(from..).unwrap_or_default().iter().take_while(|(read, ..)| *read == place);
    // What was sent twice may be there twice. Nobody knows how often another run sent its writes.
    let is_sent_once = |value: &Value| {
        let is_own = versions.by_value.contains_key(value) && key.foreign.binary_search(value).is_err();
        is_own && !key.is_repeated(*value)
    };
    let mut wrong = of_read.filter_map(|(_, value, odd)| match odd {
        Odd::Misnamed => Some((*value, Wrong::Misnamed)),
        Odd::Doubled => is_sent_once(value).then_some((*value, Wrong::Doubled)),
    });
    wrong.next()
}
