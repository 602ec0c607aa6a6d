//! Tells lasting differences between replicas from writes that are on their way.
//!
//! Digests are taken at slightly different moments, so under load some always differ. A difference lasts if it is
//! seen in every picture for over a second, and if meanwhile one owner has stood still or two do not reach each
//! other. If all owners keep changing, nothing is known, and the partition counts as not compared.

use std::collections::BTreeMap;

use driftkv_admin::health::Divergence;

use crate::picture::{ClusterView, WatchedNode};

/// How much later than the first sight of a difference all owners must have answered again.
const WINDOW_MS: u64 = 1_200;
/// A lasting difference is still shown for so many windows in which all owners change.
const INCONCLUSIVE_MAX: u32 = 3;

/// What the comparisons so far have shown.
#[derive(Debug, Default)]
pub struct Differences {
    open: BTreeMap<u32, Open>,
    /// Whether any partition was compared in the last picture.
    pub is_known: bool,
    /// Whether all owners of all partitions took part in that.
    pub is_complete: bool,
    pub differing: Vec<u32>,
    pub not_compared: Vec<u32>,
}

/// A partition that has differed in every picture for some time.
#[derive(Debug)]
struct Open {
    /// When the current window began, and the roots that its owners had then.
    since_ms: u64,
    roots: Vec<(String, u64)>,
    /// The windows since the last one that proved a difference. `None`: the first one is not over.
    inconclusive: Option<u32>,
}

/// One owner of a partition, when it answered, and its root.
type Held<'a> = (&'a WatchedNode, u64, u64);

impl Differences {
    /// Compares the digests of the next picture.
    pub fn note(&mut self, picture: &ClusterView) {
        let Some(layout) = &picture.layout else { return };
        let answering = picture.nodes.iter().filter(|node| node.answer().is_some());
        let reported: Vec<_> = answering.filter_map(|node| Some((node, node.digests.as_ref()?))).collect();
        let found =
            Divergence::of(reported.iter().map(|(_, it)| &*it.it), layout.partitions, layout.replication_factor);
        let mut copies: BTreeMap<u32, Vec<Held>> = found.differing.iter().map(|it| (*it, Vec::new())).collect();
        for (node, digests) in reported {
            for digest in digests.it.partitions.iter().filter(|digest| digest.is_built) {
                copies.entry(digest.partition).and_modify(|all| all.push((node, digests.at_ms, digest.root)));
            }
        }
        self.open.retain(|partition, _| copies.contains_key(partition));
        for (partition, copies) in copies {
            let open = self.open.entry(partition).or_insert_with(|| Open::new(picture.now_ms, &copies, None));
            open.note(picture.now_ms, &copies);
        }
        let with = |is: fn(u32) -> bool| self.open.iter().filter(move |(_, it)| it.inconclusive.is_some_and(is));
        self.is_known = found.not_compared.len() < layout.partitions as usize;
        self.is_complete = found.not_compared.is_empty();
        self.differing =
            with(|inconclusive| inconclusive < INCONCLUSIVE_MAX).map(|(partition, _)| *partition).collect();
        self.not_compared = found.not_compared;
        self.not_compared
            .extend(with(|inconclusive| inconclusive >= INCONCLUSIVE_MAX).map(|(partition, _)| *partition));
        self.not_compared.sort_unstable();
    }
}

impl Open {
    fn new(since_ms: u64, copies: &[Held], inconclusive: Option<u32>) -> Open {
        Open {
            since_ms,
            roots: copies.iter().map(|(node, _, root)| (node.name.clone(), *root)).collect(),
            inconclusive,
        }
    }

    fn note(&mut self, now_ms: u64, copies: &[Held]) {
        if copies.iter().any(|(_, at_ms, _)| *at_ms < self.since_ms + WINDOW_MS) {
            return;
        }
        let stood_still =
            |(node, _, root): &Held| self.roots.iter().any(|(name, old)| *name == node.name && old == root);
        let is_apart = |(node, ..): &Held| copies.iter().any(|(other, ..)| node.misses(other));
        let inconclusive = match copies.iter().any(|copy| stood_still(copy) || is_apart(copy)) {
            true => 0,
            false => self.inconclusive.map_or(INCONCLUSIVE_MAX, |inconclusive| INCONCLUSIVE_MAX.min(inconclusive + 1)),
        };
        *self = Open::new(now_ms, copies, Some(inconclusive));
    }
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{DigestsReply, PartitionDigest};

    use super::Differences;
    use crate::picture::Dated;
    use crate::picture::scene::Scene;

    /// What is shown of one partition after each second with these roots: `d` differs, `?` is not compared.
    fn shown(scene: &mut Scene, seconds: &[[u64; 3]]) -> String {
        let mut differences = Differences::default();
        let note = |roots: &[u64; 3]| {
            let mut picture = scene.next();
            for (node, root) in picture.nodes.iter_mut().zip(*roots) {
                let partitions = vec![PartitionDigest { partition: 0, root, keys: 1, is_built: true }];
                node.digests = Some(Dated::new(picture.now_ms - 500, DigestsReply { partitions }));
            }
            differences.note(&picture);
            match (differences.differing.len(), differences.not_compared.len()) {
                (0, 0) => '.',
                (1, 0) => 'd',
                (0, 1) => '?',
                both => panic!("{both:?}"),
            }
        };
        seconds.iter().map(note).collect()
    }

    #[test]
    fn writes_on_their_way_are_no_difference() {
        let seconds = [[2, 1, 1], [2, 2, 2], [3, 2, 2], [3, 4, 3], [4, 4, 4], [5, 4, 4], [5, 5, 5]];
        assert_eq!(shown(&mut Scene::new(3, 1), &seconds), ".......");
    }

    #[test]
    fn an_owner_that_stays_behind_differs_until_it_has_caught_up() {
        let seconds = [[2, 2, 1], [3, 3, 1], [4, 4, 1], [5, 5, 3], [6, 6, 5], [6, 6, 6]];
        assert_eq!(shown(&mut Scene::new(3, 1), &seconds), "..ddd.");
    }

    #[test]
    fn owners_that_all_keep_changing_differ_only_across_a_cut() {
        let (mut scene, seconds) = (Scene::new(3, 1), [[1, 1, 2], [3, 3, 4], [5, 5, 6], [7, 7, 8]]);
        assert_eq!(shown(&mut scene, &seconds), "..??");
        scene.cut(&["n2"]);
        assert_eq!(shown(&mut scene, &seconds), "..dd");
    }

    #[test]
    fn the_old_digest_of_a_silent_owner_is_neither_agreement_nor_difference() {
        let mut scene = Scene::new(3, 1);
        scene.silent = vec![2];
        assert_eq!(shown(&mut scene, &[[2, 2, 1], [2, 2, 1], [2, 2, 1], [2, 2, 2]]), "????");
    }
}
