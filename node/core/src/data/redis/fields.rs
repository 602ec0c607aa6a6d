//! The names and fields of a Redis key, in the order of the names, and for a sorted set also in that of the scores.
//!
//! Commands reach a key only through this. A clone is free, and finding or changing one name costs about the same at
//! any size. Invariant: both orders have the same names.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use super::Type;
use super::score::Score;
use crate::base::ranked::Ranked;

/// What a key holds under its names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fields {
    by_name: Ranked<(Bytes, Bytes)>,
    /// Only a sorted set has this. Its fields are the texts of its scores.
    by_score: Option<Ranked<(Score, Bytes)>>,
    bytes: usize,
}

impl Fields {
    pub(super) fn new(kind: Type, fields: BTreeMap<Bytes, Bytes>) -> Fields {
        let by_score = (kind == Type::SortedSet).then(|| {
            let mut scored = Vec::from_iter(fields.iter().map(|(name, field)| (Score::stored(field), name.clone())));
            scored.sort_unstable();
            scored.into_iter().collect()
        });
        let bytes = fields.iter().map(|(name, field)| name.len() + field.len()).sum();
        Fields { by_name: fields.into_iter().collect(), by_score, bytes }
    }

    /// Those of a string, which has one field without a name.
    pub(super) fn of_string(text: Bytes) -> Fields {
        Fields { bytes: text.len(), by_name: Ranked::of((Bytes::new(), text)), by_score: None }
    }

    /// How many names there are.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes of the names and fields.
    pub fn size(&self) -> usize {
        self.bytes
    }

    /// The field of this name.
    pub fn get(&self, name: &[u8]) -> Option<&Bytes> {
        self.at(self.rank_of(name)).filter(|(found, _)| *found == name).map(|(_, field)| field)
    }

    /// Whether this name has a field.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.get(name).is_some()
    }

    /// The names with their fields.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&Bytes, &Bytes)> + Clone {
        self.by_name.iter().map(|(name, field)| (name, field))
    }

    /// The names.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &Bytes> + Clone {
        self.iter().map(|(name, _)| name)
    }

    /// The fields, in the order of their names.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &Bytes> + Clone {
        self.iter().map(|(_, field)| field)
    }

    /// The name of this rank, with its field.
    pub(super) fn at(&self, rank: usize) -> Option<(&Bytes, &Bytes)> {
        self.by_name.get(rank).map(|(name, field)| (name, field))
    }

    pub(super) fn range(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = (&Bytes, &Bytes)> + Clone {
        self.by_name.range(ranks).map(|(name, field)| (name, field))
    }

    /// The members of a sorted set by their scores. A missing key has none.
    pub(super) fn scored(&self) -> Ranked<(Score, Bytes)> {
        self.by_score.clone().unwrap_or_default()
    }

    /// Gives `name` this field, and returns the one that it had.
    pub fn insert(&mut self, name: Bytes, field: Bytes) -> Option<Bytes> {
        let (rank, old) = (self.rank_of(&name), self.get(&name).cloned());
        if let Some(by_score) = &mut self.by_score {
            old.iter().for_each(|old| _ = by_score.remove(scored_rank(by_score, Score::stored(old), &name)));
            let score = Score::stored(&field);
            by_score.insert(scored_rank(by_score, score, &name), (score, name.clone()));
        }
        self.bytes = self.bytes + name.len() + field.len() - old.as_ref().map_or(0, |old| name.len() + old.len());
        match old {
            Some(_) => drop(self.by_name.replace(rank, (name, field))),
            None => self.by_name.insert(rank, (name, field)),
        }
        old
    }

    /// Removes `name`, and returns the field that it had.
    pub fn remove(&mut self, name: &[u8]) -> Option<Bytes> {
        self.get(name)?;
        let (_, field) = self.by_name.remove(self.rank_of(name))?;
        if let Some(by_score) = &mut self.by_score {
            by_score.remove(scored_rank(by_score, Score::stored(&field), name));
        }
        self.bytes -= name.len() + field.len();
        Some(field)
    }

    /// How many names come before this one.
    fn rank_of(&self, name: &[u8]) -> usize {
        self.by_name.partition_point(|(other, _)| **other < *name)
    }
}

/// How many members of a sorted set come before one with this score and name.
pub(super) fn scored_rank(by_score: &Ranked<(Score, Bytes)>, score: Score, name: &[u8]) -> usize {
    by_score.partition_point(|(other, other_name)| (*other, &other_name[..]) < (score, name))
}
