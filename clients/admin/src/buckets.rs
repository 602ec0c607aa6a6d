//! The keys and bytes of each bucket in a cluster. `driftkv buckets` and the dashboard share it.
//! Each member counts its own records, and their sum is divided by the number of copies.
//! Invariants: figures that may be off come with a [`Caveat`]. Time and memory follow the limit, and not the
//! number of buckets.

use std::collections::BTreeMap;

use driftkv_proto::v1::{BucketsReply, BucketsRequest, Layout};
use serde::Serialize;
use tonic::Code;

use crate::health::is_settled;
use crate::view::Node;
use crate::{AdminEndpoint, Error, ask_all};

/// The members name at least this many buckets, because each of them ranks the buckets differently.
const ASKED_MIN: u32 = 1_000;

/// What the buckets of a cluster hold, counted for one copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Census {
    /// The buckets with the most bytes, the largest one first.
    pub buckets: Vec<BucketSize>,
    /// All other buckets together.
    pub other: Size,
    /// Why the figures are an estimate. Empty: no reason is known.
    pub caveats: Vec<Caveat>,
}

/// What one bucket holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketSize {
    /// The name of the bucket.
    pub name: String,
    /// Its figures.
    #[serde(flatten)]
    pub size: Size,
}

/// Keys and bytes of one copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Size {
    /// The values, maps and Redis keys. An expired one counts until it is reaped.
    pub keys: u64,
    /// The bytes of all records, with their keys, version vectors and tombstones.
    pub bytes: u64,
}

/// Why a census is an estimate. It prints as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caveat {
    /// The member of this name has not answered.
    Silent(String),
    /// The member of this name does not know the call.
    Old(String),
    /// Some partitions have more or fewer copies than usual.
    Moving,
    /// A member has not named all its buckets, and one that is shown is missing from its list.
    Unnamed,
    /// The owners hold different numbers of keys.
    Differing,
}

/// Asks the `members` that have reported their status, and keeps the `limit` largest buckets.
///
/// Errors: no member with a partition has counted its buckets.
pub async fn census(layout: &Layout, members: &[Node], limit: u32) -> Result<Census, Error> {
    let ports: Vec<AdminEndpoint> = members.iter().map(|(at, _)| at.clone()).collect();
    let request = BucketsRequest { limit: limit.saturating_mul(2).max(ASKED_MIN) };
    let answers = ask_all(&ports, move |mut client| async move { client.buckets(request).await }).await;
    let mut answers: BTreeMap<u64, _> =
        members.iter().zip(answers).map(|((_, status), (_, answer))| (status.incarnation, answer)).collect();
    let (mut replies, mut copies, mut caveats, mut failures) = (Vec::new(), 0, Vec::new(), Vec::new());
    for (index, member) in (0..).zip(&layout.members) {
        let name = member.name.clone();
        match answers.remove(&member.incarnation).unwrap_or_else(|| Err(Error::OutOfReach { node: name.clone() })) {
            Ok(reply) => {
                copies += crate::ring::tokens(layout, index).0;
                replies.push(reply);
            }
            Err(failure) => {
                caveats.push(if is_unknown_call(&failure) { Caveat::Old(name) } else { Caveat::Silent(name) });
                failures.push(failure);
            }
        }
    }
    if copies == 0 {
        return Err(Error::Nobody(failures));
    }
    let deletes = |(_, status): &Node| status.moves.as_ref().is_some_and(|moves| moves.partitions_deleting > 0);
    caveats.extend((!is_settled(layout) || members.iter().any(deletes)).then_some(Caveat::Moving));
    Ok(Census::of(&replies, Share { partitions: layout.partitions.into(), copies }, limit as usize, caveats))
}

/// Whether a node runs a release that does not have the call.
pub(crate) fn is_unknown_call(error: &Error) -> bool {
    matches!(error, Error::Call { status, .. } if status.code() == Code::Unimplemented)
}

/// How many copies of the partitions were counted.
#[derive(Clone, Copy)]
struct Share {
    partitions: u64,
    copies: u64,
}

impl Share {
    /// It rounds up, so that a key with a single copy is not hidden.
    fn one_copy(self, sum: Size) -> Size {
        let scale = |sum: u64| (u128::from(sum) * u128::from(self.partitions)).div_ceil(self.copies.into()) as u64;
        Size { keys: scale(sum.keys), bytes: scale(sum.bytes) }
    }

    fn divides(self, keys: u64) -> bool {
        (u128::from(keys) * u128::from(self.partitions)).is_multiple_of(self.copies.into())
    }
}

impl Size {
    fn plus(self, other: Size) -> Size {
        Size { keys: self.keys.saturating_add(other.keys), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

impl Census {
    fn of(replies: &[BucketsReply], share: Share, limit: usize, mut caveats: Vec<Caveat>) -> Census {
        // With each sum goes the number of cut lists that name the bucket.
        let mut sums: BTreeMap<&str, (Size, usize)> = BTreeMap::new();
        let (mut other, mut cut_count) = (Size::default(), 0);
        for reply in replies {
            let is_cut = reply.other_bytes > 0;
            cut_count += usize::from(is_cut);
            other = other.plus(Size { keys: reply.other_keys, bytes: reply.other_bytes });
            for bucket in &reply.buckets {
                let (sum, named_count) = sums.entry(&bucket.name).or_default();
                *sum = sum.plus(Size { keys: bucket.keys, bytes: bucket.bytes });
                *named_count += usize::from(is_cut);
            }
        }
        let mut shown: Vec<_> = sums.into_iter().collect();
        shown.sort_by_key(|(_, (sum, _))| std::cmp::Reverse(sum.bytes));
        let rest = shown.split_off(limit.min(shown.len()));
        let other = rest.into_iter().fold(other, |other, (_, (sum, _))| other.plus(sum));
        caveats.extend(shown.iter().any(|(_, (_, named_count))| *named_count < cut_count).then_some(Caveat::Unnamed));
        if caveats.is_empty() && !shown.iter().all(|(_, (sum, _))| share.divides(sum.keys)) {
            caveats.push(Caveat::Differing);
        }
        let bucket = |(name, (sum, _)): (&str, _)| BucketSize { name: name.to_owned(), size: share.one_copy(sum) };
        Census { buckets: shown.into_iter().map(bucket).collect(), other: share.one_copy(other), caveats }
    }

    /// All buckets together.
    pub fn total(&self) -> Size {
        self.buckets.iter().fold(self.other, |total, bucket| total.plus(bucket.size))
    }
}

impl std::fmt::Display for Caveat {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Caveat::Silent(node) => write!(f, "{node} does not answer"),
            Caveat::Old(node) => write!(f, "{node} runs an older release, which does not count buckets"),
            Caveat::Moving => f.write_str("partitions are moving"),
            Caveat::Unnamed => f.write_str("the nodes have more buckets than they name"),
            Caveat::Differing => f.write_str("some writes have not reached all owners yet"),
        }
    }
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{BucketSize, BucketsReply};

    use super::{Caveat, Census, Share, Size};

    /// Each key has ten bytes.
    fn reply(buckets: &[(&str, u64)], other_keys: u64) -> BucketsReply {
        let bucket = |&(name, keys): &(&str, u64)| BucketSize { name: name.to_owned(), keys, bytes: keys * 10 };
        BucketsReply { buckets: buckets.iter().map(bucket).collect(), other_keys, other_bytes: other_keys * 10 }
    }

    fn keys(census: &Census) -> Vec<(&str, u64)> {
        census.buckets.iter().map(|bucket| (bucket.name.as_str(), bucket.size.keys)).collect()
    }

    #[test]
    fn the_sum_is_divided_by_the_copies_and_what_is_beyond_the_limit_is_kept_together() {
        let replies =
            [reply(&[("a", 1), ("b", 5)], 0), reply(&[("b", 7), ("c", 2)], 0), reply(&[("a", 1), ("c", 2)], 0)];
        let census = Census::of(&replies, Share { partitions: 8, copies: 16 }, 2, Vec::new());
        assert_eq!(keys(&census), [("b", 6), ("c", 2)]);
        assert_eq!((census.other, census.total().keys), (Size { keys: 1, bytes: 10 }, 9));
        assert_eq!(census.caveats, []);
    }

    #[test]
    fn the_share_of_a_silent_member_is_made_up_for() {
        let caveats = vec![Caveat::Silent("n".to_owned())];
        let census = Census::of(&[reply(&[("a", 30)], 0)], Share { partitions: 8, copies: 6 }, 9, caveats.clone());
        assert_eq!((keys(&census), &census.caveats), (vec![("a", 40)], &caveats));
    }

    #[test]
    fn a_cut_list_has_a_caveat_only_if_it_lacks_a_bucket_that_is_shown() {
        let replies = [reply(&[("a", 9), ("b", 2)], 2), reply(&[("a", 9), ("c", 2)], 2)];
        let caveats = |limit| Census::of(&replies, Share { partitions: 1, copies: 2 }, limit, Vec::new()).caveats;
        assert_eq!((caveats(1), caveats(2)), (vec![], vec![Caveat::Unnamed]));
    }

    #[test]
    fn a_key_with_one_copy_is_shown_with_a_caveat() {
        let census = Census::of(&[reply(&[("a", 1)], 0)], Share { partitions: 1, copies: 3 }, 9, Vec::new());
        assert_eq!((keys(&census), &census.caveats), (vec![("a", 1)], &vec![Caveat::Differing]));
    }
}
