//! What the sessions of a run have seen: the newest context of each key, and the operation that
//! returned it.
//! Memory is limited. A session with too many keys forgets all of them. This costs it reads, but no
//! correctness.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// The limit for the contexts of all sessions together. Each takes about 150 bytes.
const CONTEXTS_MAX: usize = 1 << 20;
const CONTEXTS_OF_A_SESSION_MIN: usize = 1 << 10;

/// All sessions of a run. Clones share the same state, and a later run can continue with it.
#[derive(Clone, Debug)]
pub struct Sessions {
    seen: Arc<Vec<Mutex<HashMap<u64, Seen>>>>,
    contexts_max: usize,
}

/// What a session knows about a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    /// The context as the store returned it.
    pub(super) context: Bytes,
    /// The run whose answer carried the context. `seq` names the operation.
    pub(super) run: u64,
    pub(super) seq: u64,
}

impl Sessions {
    /// `count` sessions that have seen nothing.
    pub fn new(count: u32) -> Self {
        let contexts_max = (CONTEXTS_MAX / (count as usize).max(1)).max(CONTEXTS_OF_A_SESSION_MIN);
        Self { seen: Arc::new((0..count).map(|_| Mutex::default()).collect()), contexts_max }
    }

    pub(super) fn count(&self) -> usize {
        self.seen.len()
    }

    pub(super) fn seen(&self, session: u32, key: u64) -> Option<Seen> {
        self.lock(session)?.get(&key).cloned()
    }

    /// Stores the context of an answer. An empty context means that the store holds values that
    /// this session has not seen, so the session forgets the key.
    pub(super) fn learn(&self, session: u32, key: u64, context: &Bytes, (run, seq): (u64, u64)) {
        let Some(mut seen) = self.lock(session) else { return };
        if context.is_empty() {
            seen.remove(&key);
            return;
        }
        if seen.len() >= self.contexts_max && !seen.contains_key(&key) {
            seen.clear();
        }
        // The context is a slice of a whole network frame. A copy lets the frame be freed.
        seen.insert(key, Seen { context: Bytes::copy_from_slice(context), run, seq });
    }

    /// Forgets a key after a write with an unknown outcome, because nobody knows what the old
    /// context still covers.
    pub(super) fn forget(&self, session: u32, key: u64) {
        if let Some(mut seen) = self.lock(session) {
            seen.remove(&key);
        }
    }

    fn lock(&self, session: u32) -> Option<MutexGuard<'_, HashMap<u64, Seen>>> {
        self.seen.get(session as usize).map(|seen| seen.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
