//! The handle of a map, and its two views as a counter and as a set.
//! Not here: their expiries (`expiries`), watching them (`watch`), and how maps merge, which the nodes do
//! (docs/values.md).

use std::collections::{BTreeMap, BTreeSet};

use super::{Bucket, owned};
use crate::v1::{MapReply, entry::What};
use crate::{Bytes, Error, MapUpdate};

/// The fields and counters of one key. Changes of different clients merge by themselves, so there are no siblings.
#[derive(Clone, Debug)]
#[must_use]
pub struct Map {
    pub(super) bucket: Bucket,
    pub(super) key: Bytes,
}

/// What a map holds. One name can have both a field and a counter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MapContent {
    /// The fields by their names.
    pub fields: BTreeMap<Bytes, Bytes>,
    /// The counters by their names.
    pub counts: BTreeMap<Bytes, i64>,
}

/// A map's counter with the empty name.
#[derive(Clone, Debug)]
#[must_use]
pub struct Counter(pub(super) Map);

/// A map whose fields are empty. Their names are the members.
#[derive(Clone, Debug)]
#[must_use]
pub struct Set(pub(super) Map);

impl Bucket {
    /// The map of a key. It has nothing to do with the value of that key.
    pub fn map(&self, key: impl AsRef<[u8]>) -> Map {
        Map { bucket: self.clone(), key: owned(key) }
    }

    /// The map of a key as one counter.
    pub fn counter(&self, key: impl AsRef<[u8]>) -> Counter {
        Counter(self.map(key))
    }

    /// The map of a key as a set.
    pub fn set(&self, key: impl AsRef<[u8]>) -> Set {
        Set(self.map(key))
    }
}

impl Map {
    /// Returns all fields and counters. A map that does not exist has none.
    pub async fn get(&self) -> Result<MapContent, Error> {
        Ok(self.bucket.read_map(&self.key).await?.into())
    }

    /// Adds `amount` to a counter, and returns its count. Without a leader, that may lack concurrent increments.
    pub async fn add(&self, name: impl AsRef<[u8]>, amount: i64) -> Result<i64, Error> {
        let name = owned(name);
        Ok(self.change(MapUpdate::new().add(name.clone(), amount)).await?.count(name))
    }

    /// Replaces a field.
    pub async fn put(&self, name: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Result<(), Error> {
        self.change(MapUpdate::new().put(owned(name), value)).await.map(drop)
    }

    /// Removes the fields and counters of these names.
    pub async fn remove(&self, names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<(), Error> {
        self.change_each(names.into_iter().map(owned).collect(), MapUpdate::remove).await
    }

    /// Removes all names, also those that arrived after you last read the map.
    pub async fn clear(&self) -> Result<(), Error> {
        self.change(MapUpdate::clear()).await.map(drop)
    }

    /// Makes several changes together, and returns the counters that it added to.
    pub async fn change(&self, update: MapUpdate) -> Result<MapContent, Error> {
        Ok(self.bucket.write_map(&self.key, &update).await?.into())
    }

    async fn change_each(&self, names: BTreeSet<Bytes>, with: fn(MapUpdate, Bytes) -> MapUpdate) -> Result<(), Error> {
        if names.is_empty() {
            return Ok(());
        }
        self.change(names.into_iter().fold(MapUpdate::new(), with)).await.map(drop)
    }
}

impl MapContent {
    /// The counter `name`, or 0 if there is none.
    pub fn count(&self, name: impl AsRef<[u8]>) -> i64 {
        self.counts.get(name.as_ref()).copied().unwrap_or(0)
    }

    /// The field `name`.
    pub fn field(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        self.fields.get(name.as_ref())
    }
}

impl From<MapReply> for MapContent {
    fn from(reply: MapReply) -> Self {
        let mut content = Self::default();
        for entry in reply.entries {
            match entry.what {
                Some(What::Value(value)) => content.fields.extend([(entry.name, value)]),
                Some(What::Count(count)) => content.counts.extend([(entry.name, count)]),
                None => {}
            }
        }
        content
    }
}

impl Counter {
    /// Returns the count, which begins at 0.
    pub async fn get(&self) -> Result<i64, Error> {
        Ok(self.0.get().await?.count(""))
    }

    /// Adds `amount`, and returns the count as [`Map::add`] does.
    pub async fn add(&self, amount: i64) -> Result<i64, Error> {
        self.0.add("", amount).await
    }

    /// Removes the counter with its expiry, and all else that its map holds.
    pub async fn clear(&self) -> Result<(), Error> {
        self.0.clear().await
    }
}

impl Set {
    /// Returns the members.
    pub async fn get(&self) -> Result<BTreeSet<Bytes>, Error> {
        Ok(self.0.get().await?.fields.into_keys().collect())
    }

    /// Adds these members.
    pub async fn add(&self, members: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<(), Error> {
        self.0.change_each(members.into_iter().map(owned).collect(), |update, name| update.put(name, "")).await
    }

    /// Removes these members.
    pub async fn remove(&self, members: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<(), Error> {
        self.0.remove(members).await
    }

    /// Removes all members, and all else that its map holds.
    pub async fn clear(&self) -> Result<(), Error> {
        self.0.clear().await
    }
}
