//! Deletes of unknown outcome, and retried ones, as excuses.
//! Each attempt took effect at one moment or never. It removed only what had begun by then. So it
//! can excuse several reads only if one moment suits them all: later than the beginning of whatever
//! they miss, and earlier than their own ends.
//!
//! Reads of which no two share a moment need as many deletes. The earliest that end are taken first,
//! which finds the most of them. This accuses nobody wrongly, but may miss that a delete cannot
//! excuse two things at once in another way.

use super::account::BEFORE_ALL;

/// A read that misses a write.
pub(super) struct Miss<T> {
    /// When the last of the missed writes began.
    pub(super) since: i64,
    /// When the read ended.
    pub(super) until: i64,
    /// Whether the read should have returned the write, because both answers promised it.
    pub(super) is_promised: bool,
    pub(super) what: T,
}

/// Returns the misses that not all of `deletes` together can excuse. `deletes` has their starts in
/// ascending order.
pub(super) fn unexplained<T>(misses: Vec<Miss<T>>, deletes: &[i64]) -> Vec<Miss<T>> {
    if deletes.is_empty() {
        return misses;
    }
    // What nobody promised may have another cause, so it takes no delete from the others.
    let (promised, others): (Vec<_>, Vec<_>) = misses.into_iter().partition(|miss| miss.is_promised);
    let mut unexplained = left_over(promised, deletes);
    unexplained.extend(left_over(others, deletes));
    unexplained
}

fn left_over<T>(mut misses: Vec<Miss<T>>, deletes: &[i64]) -> Vec<Miss<T>> {
    misses.sort_by_key(|miss| miss.until);
    let (mut taken, mut last) = (0, BEFORE_ALL);
    let needs_another = |miss: &mut Miss<T>| {
        let begun = deletes.partition_point(|start| *start <= miss.until);
        if begun > 0 && miss.since <= last {
            return false;
        }
        if taken < begun {
            (taken, last) = (taken + 1, miss.until);
            return false;
        }
        true
    };
    misses.extract_if(.., needs_another).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use super::{Miss, unexplained};
    use crate::judges::tests::random::Random;

    fn left(misses: &[(i64, i64)], deletes: &[i64]) -> Vec<i64> {
        let miss = |(since, until): &(i64, i64)| Miss { since: *since, until: *until, is_promised: true, what: () };
        unexplained(misses.iter().map(miss).collect(), deletes).iter().map(|miss| miss.until).collect()
    }

    #[test]
    fn one_delete_excuses_what_shares_a_moment() {
        assert_eq!(left(&[(0, 10), (5, 20), (9, 30)], &[1]), [0_i64; 0]);
        assert_eq!(left(&[(0, 10), (11, 20)], &[1]), [20], "one moment cannot be before 10 and after 11");
        assert_eq!(left(&[(0, 10), (11, 20)], &[1, 2]), [0_i64; 0]);
        assert_eq!(left(&[(0, 10), (11, 20), (21, 30)], &[1, 25]), [20], "the second delete began too late for it");
        assert_eq!(left(&[(0, 10)], &[11]), [10], "it had not begun");
        assert_eq!(left(&[(0, 10), (3, 9)], &[]), [10, 9]);
    }

    #[test]
    fn what_nobody_promised_takes_no_delete_from_the_others() {
        let miss = |since, until, is_promised| Miss { since, until, is_promised, what: () };
        let misses = vec![miss(0, 10, false), miss(11, 20, true)];
        assert!(unexplained(misses, &[1]).is_empty());
    }

    /// Whether each miss contains the moment of a delete that had begun, for some choice of moments.
    fn is_excusable(misses: &[(i64, i64)], deletes: &[i64], moments: &mut Vec<i64>) -> bool {
        let Some(start) = deletes.get(moments.len()) else {
            let is_in = |(since, until): &(i64, i64)| moments.iter().any(|moment| since <= moment && moment <= until);
            return misses.iter().all(is_in);
        };
        (*start..=20).any(|moment| {
            moments.push(moment);
            let is_found = is_excusable(misses, deletes, moments);
            moments.pop();
            is_found
        })
    }

    #[test]
    fn what_is_left_over_needs_more_deletes_than_there_are() {
        let mut counts = [0; 2];
        for seed in 0..2_000 {
            let mut random = Random(seed);
            let mut below = |bound: usize| random.below(bound) as i64;
            let misses = (0..1 + below(4)).map(|_| {
                let since = below(18);
                (since, since + 1 + below((20 - since) as usize))
            });
            let misses: Vec<(i64, i64)> = misses.collect();
            let mut deletes: Vec<i64> = (0..1 + below(2)).map(|_| below(20)).collect();
            deletes.sort_unstable();
            let is_excusable = is_excusable(&misses, &deletes, &mut Vec::new());
            assert_eq!(left(&misses, &deletes).is_empty(), is_excusable, "{misses:?} {deletes:?}");
            counts[usize::from(is_excusable)] += 1;
        }
        assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
    }
}
