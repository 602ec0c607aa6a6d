//! A sequence whose clones share their memory, and which finds an element by its rank or by a binary search.
//!
//! The elements lie in chunks. A change copies one chunk and the list of chunks, and only if a clone shares them. So a
//! transaction can work on a clone of a large key, and drop that if it fails. The persistent maps of libraries have no
//! ranks, which `ZRANK` and `LINDEX` need.
//! Invariant: no chunk is empty. Not here: the order of the elements, which the caller keeps.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// A chunk splits beyond this length, and joins a neighbour if both fit into half of it.
const CHUNK_MAX: usize = if cfg!(test) { 4 } else { 512 };

/// The sequence.
#[derive(Clone)]
pub(crate) struct Ranked<T> {
    /// A new sequence has none, so that it needs no allocation.
    chunks: Option<Arc<Vec<Chunk<T>>>>,
}

#[derive(Clone)]
struct Chunk<T> {
    /// The rank of its first element.
    start: usize,
    elements: Arc<Vec<T>>,
}

impl<T: Clone> Ranked<T> {
    /// The sequence of one element.
    pub(crate) fn of(element: T) -> Ranked<T> {
        Ranked { chunks: Some(Arc::new(vec![Chunk { start: 0, elements: Arc::new(vec![element]) }])) }
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks().last().map_or(0, |last| last.start + last.elements.len())
    }

    pub(crate) fn get(&self, rank: usize) -> Option<&T> {
        let chunk = self.chunks().get(self.chunk_of(rank))?;
        chunk.elements.get(rank - chunk.start)
    }

    /// The rank of the first element that `is_before` does not accept. All that it accepts must come first.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let index = self.chunks().partition_point(|chunk| chunk.elements.last().is_some_and(&is_before));
        self.chunks().get(index).map_or(self.len(), |chunk| chunk.start + chunk.elements.partition_point(&is_before))
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + Clone {
        self.chunks().iter().flat_map(|chunk| chunk.elements.iter())
    }

    /// The elements with these ranks, as far as there are any.
    pub(crate) fn range(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = &T> + Clone {
        let chunks = self.chunks().get(self.chunk_of(ranks.start)..=self.chunk_of(ranks.end)).unwrap_or_default();
        chunks.iter().flat_map(move |Chunk { start, elements }| {
            let within = |rank: usize| rank.saturating_sub(*start).min(elements.len());
            elements.get(within(ranks.start)..within(ranks.end)).unwrap_or_default()
        })
    }

    /// Puts `element` at `rank`, which is at most the length, and moves the later ones up.
    pub(crate) fn insert(&mut self, rank: usize, element: T) {
        if self.chunks().is_empty() {
            *self = Ranked::of(element);
            return;
        }
        let (index, chunks) = (self.chunk_of(rank), self.chunks_mut());
        let Some(chunk) = chunks.get_mut(index) else { return };
        let (start, elements) = (chunk.start, Arc::make_mut(&mut chunk.elements));
        elements.insert(rank - start, element);
        let upper = (elements.len() > CHUNK_MAX).then(|| elements.split_off(CHUNK_MAX / 2));
        chunks.iter_mut().skip(index + 1).for_each(|later| later.start += 1);
        if let Some(upper) = upper {
            chunks.insert(index + 1, Chunk { start: start + CHUNK_MAX / 2, elements: Arc::new(upper) });
        }
    }

    /// Puts `element` in the place of the one at `rank`, and returns that.
    pub(crate) fn replace(&mut self, rank: usize, element: T) -> Option<T> {
        let index = self.chunk_of(rank);
        let chunk = self.chunks_mut().get_mut(index)?;
        Some(std::mem::replace(Arc::make_mut(&mut chunk.elements).get_mut(rank - chunk.start)?, element))
    }

    pub(crate) fn remove(&mut self, rank: usize) -> Option<T> {
        self.get(rank)?;
        let (index, chunks) = (self.chunk_of(rank), self.chunks_mut());
        let chunk = chunks.get_mut(index)?;
        let removed = Arc::make_mut(&mut chunk.elements).remove(rank - chunk.start);
        let is_empty = chunk.elements.is_empty();
        chunks.iter_mut().skip(index + 1).for_each(|later| later.start -= 1);
        if is_empty {
            chunks.remove(index);
        } else if let Some([chunk, next]) = chunks.get_mut(index..index + 2)
            && chunk.elements.len() + next.elements.len() <= CHUNK_MAX / 2 + 1
        {
            Arc::make_mut(&mut chunk.elements).extend_from_slice(&next.elements);
            chunks.remove(index + 1);
        }
        Some(removed)
    }

    fn chunks(&self) -> &[Chunk<T>] {
        self.chunks.as_ref().map_or(&[], |chunks| chunks)
    }

    fn chunks_mut(&mut self) -> &mut Vec<Chunk<T>> {
        Arc::make_mut(self.chunks.get_or_insert_default())
    }

    /// The index of the chunk that has this rank, or of the last one.
    fn chunk_of(&self, rank: usize) -> usize {
        self.chunks().partition_point(|chunk| chunk.start <= rank).saturating_sub(1)
    }
}

impl<T> Default for Ranked<T> {
    fn default() -> Ranked<T> {
        Ranked { chunks: None }
    }
}

impl<T> FromIterator<T> for Ranked<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Ranked<T> {
        let (mut elements, mut chunks) = (elements.into_iter().peekable(), Vec::new());
        while elements.peek().is_some() {
            let start = chunks.len() * (CHUNK_MAX / 2);
            chunks.push(Chunk { start, elements: Arc::new(elements.by_ref().take(CHUNK_MAX / 2).collect()) });
        }
        Ranked { chunks: Some(Arc::new(chunks)) }
    }
}

impl<T: Clone + PartialEq> PartialEq for Ranked<T> {
    fn eq(&self, other: &Ranked<T>) -> bool {
        std::ptr::eq(self.chunks(), other.chunks()) || (self.len() == other.len() && self.iter().eq(other.iter()))
    }
}

impl<T: Clone + Eq> Eq for Ranked<T> {}

impl<T: Clone + fmt::Debug> fmt::Debug for Ranked<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_acts_like_a_sorted_vector_and_its_clones_stay_as_they_were(
            mut plain in vec(0..40u8, 0..30),
            changes in vec((any::<bool>(), 0..40u8, 0..40usize, 0..40usize), 0..120),
        ) {
            plain.sort_unstable();
            let mut ranked: Ranked<u8> = plain.iter().copied().collect();
            for (adds, element, from, to) in changes {
                let (clone, before) = (ranked.clone(), plain.clone());
                let rank = ranked.partition_point(|it| *it < element);
                prop_assert_eq!(rank, plain.partition_point(|it| *it < element));
                if adds {
                    ranked.insert(rank, element);
                    plain.insert(rank, element);
                } else {
                    prop_assert_eq!(ranked.remove(rank), (rank < plain.len()).then(|| plain.remove(rank)));
                }
                prop_assert!(clone.iter().eq(&before) && ranked.iter().eq(&plain));
                prop_assert_eq!((ranked.len(), ranked.get(from)), (plain.len(), plain.get(from)));
                prop_assert!(ranked.range(from..to).rev().eq(plain.iter().take(to).skip(from).rev()));
            }
        }
    }
}
