//! The connections for the watches of one address. A watch holds a stream for a long time, and proxies often
//! allow only 100 streams on a connection. So watches share no connection with other calls.
//!
//! Invariants: a link has at most [`WATCHES_MAX`] watches. The pool does not own its links, so each closes with its
//! last watch.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::client::{Connector, Link};
use crate::error::KvError;

const WATCHES_MAX: usize = 100;

/// The connections for the watches of one address. They open when they are needed, and close when they are idle.
#[derive(Debug)]
pub struct WatchPool {
    connector: Connector,
    address: String,
    links: Mutex<Vec<Weak<Link>>>,
}

impl WatchPool {
    /// A pool for the client port at `address`.
    pub fn new(connector: &Connector, address: &str) -> Self {
        Self { connector: connector.clone(), address: address.to_owned(), links: Mutex::default() }
    }

    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// A link with room for one more watch. The watch has its place for as long as it holds the link.
    pub(super) fn link(&self) -> Result<Arc<Link>, KvError> {
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        links.retain(|link| link.strong_count() > 0);
        if let Some(link) = links.iter().filter(|link| link.strong_count() < WATCHES_MAX).find_map(Weak::upgrade) {
            return Ok(link);
        }
        let link = Arc::new(Link::new(&self.connector, &self.address)?);
        links.push(Arc::downgrade(&link));
        Ok(link)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Arc, Connector, WATCHES_MAX, WatchPool};

    #[test]
    fn a_link_takes_a_hundred_watches_and_ends_with_the_last() {
        let pool = WatchPool::new(&Connector::default(), "localhost:7400");
        let mut full = Vec::from_iter((0..WATCHES_MAX).map(|_| pool.link().unwrap()));
        let (first, second) = (Arc::downgrade(full.first().unwrap()), pool.link().unwrap());
        assert_eq!((first.strong_count(), Arc::strong_count(&second)), (WATCHES_MAX, 1));
        full.truncate(1);
        full.push(pool.link().unwrap());
        assert_eq!(first.strong_count(), 2);
        drop(full);
        assert_eq!(first.strong_count(), 0);
    }
}
