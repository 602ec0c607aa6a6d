//! The calls of maps, counters and sets that also say when their entries expire.
//!
//! Invariant: content and expiries come from one reply, so they belong together.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::{Counter, Map, MapContent, Set, owned};
use crate::v1::{MapReply, entry::What};
use crate::{Bytes, Error, MapUpdate};

/// When the entries of a map expire, by the clocks of the nodes. `None` is never.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Expiries {
    /// The expiries of the fields by their names.
    pub fields: BTreeMap<Bytes, Option<SystemTime>>,
    /// The expiries of the counters by their names.
    pub counts: BTreeMap<Bytes, Option<SystemTime>>,
}

impl Map {
    /// The same as [`Map::get`], with the expiry of each entry.
    pub async fn get_with_expiries(&self) -> Result<(MapContent, Expiries), Error> {
        Ok(split(self.bucket.read_map(&self.key).await?))
    }

    /// The same as [`Map::add`], with the expiry of the counter. A counter that exists keeps its expiry.
    pub async fn add_with_expiry(
        &self,
        name: impl AsRef<[u8]>,
        amount: i64,
    ) -> Result<(i64, Option<SystemTime>), Error> {
        let name = owned(name);
        let (content, expiries) = self.change_with_expiries(MapUpdate::new().add(name.clone(), amount)).await?;
        Ok((content.count(&name), expiries.of_count(&name)))
    }

    /// The same as [`Map::change`], with the expiries of the counters that it added to.
    pub async fn change_with_expiries(&self, update: MapUpdate) -> Result<(MapContent, Expiries), Error> {
        Ok(split(self.bucket.write_map(&self.key, &update).await?))
    }
}

impl Counter {
    /// Returns the count, and when it expires.
    pub async fn get_with_expiry(&self) -> Result<(i64, Option<SystemTime>), Error> {
        let (content, expiries) = self.0.get_with_expiries().await?;
        Ok((content.count(""), expiries.of_count(b"")))
    }

    /// Adds `amount`, and returns the count and when it expires. A rate limit takes its `Retry-After` from that.
    pub async fn add_with_expiry(&self, amount: i64) -> Result<(i64, Option<SystemTime>), Error> {
        self.0.add_with_expiry("", amount).await
    }
}

impl Set {
    /// Returns the members, each with its expiry.
    pub async fn get_with_expiries(&self) -> Result<BTreeMap<Bytes, Option<SystemTime>>, Error> {
        Ok(self.0.get_with_expiries().await?.1.fields)
    }
}

impl Expiries {
    fn of_count(&self, name: &[u8]) -> Option<SystemTime> {
        self.counts.get(name).copied().flatten()
    }
}

fn split(reply: MapReply) -> (MapContent, Expiries) {
    let mut expiries = Expiries::default();
    for entry in &reply.entries {
        let expiry = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(entry.expires_at_ms));
        let pair = [(entry.name.clone(), expiry.filter(|_| entry.expires_at_ms > 0))];
        match entry.what {
            Some(What::Value(_)) => expiries.fields.extend(pair),
            Some(What::Count(_)) => expiries.counts.extend(pair),
            None => {}
        }
    }
    (reply.into(), expiries)
}

#[cfg(test)]
mod tests {
    use super::{Bytes, Duration, MapReply, SystemTime, What, split};
    use crate::v1::Entry;

    #[test]
    fn a_field_and_a_counter_of_one_name_have_their_own_expiries_and_zero_is_never() {
        let entry = |what, expires_at_ms| Entry { name: "n".into(), what: Some(what), expires_at_ms };
        let entries = vec![entry(What::Value("v".into()), 0), entry(What::Count(3), 1_500)];
        let (content, expiries) = split(MapReply { entries, ..MapReply::default() });
        assert_eq!(content.count("n"), 3);
        assert_eq!(expiries.of_count(b"n"), Some(SystemTime::UNIX_EPOCH + Duration::from_millis(1_500)));
        assert_eq!(Vec::from_iter(expiries.fields), [(Bytes::from("n"), None)]);
    }
}
