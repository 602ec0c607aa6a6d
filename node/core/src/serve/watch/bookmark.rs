//! Bookmarks, and whether a read ends a watch.
//!
//! A context alone cannot say what a client has seen. Expiry changes what shows without a write, and reaping changes a
//! context without changing what shows. So a bookmark also has a hash of the values with their expiries:
//!
//! `3 (u8) | hash (u64) | context token`. The tokens of contexts have the versions 1 and 2.
//!
//! A read is *behind* if it knows only a part of the bookmark's context. Its replicas lag, or the key was deleted and
//! reaped, and the two look alike. Answering at once would show old values, and never answering would hide the delete.
//! So such a read answers only when the time is up, unless it shows just the expiry that was due. Under a leader,
//! contexts have no order, and only the hash counts.
//!
//! Fallbacks hold nothing of most keys, so a read that needed them is often behind, and shows no delete by that. If it
//! is the last one, the watch fails, and its client goes on with the same bookmark. That holds even if it shows the
//! same, because its bookmark would know less, and a deleted value could then pass for a new one.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use twox_hash::XxHash3_64;

use crate::base::codec::{Malformed, Reader};
use crate::base::id::{ClusterId, Key};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Context, Payload};
use crate::data::map::{Content, Entry};
use crate::data::redis::{Outcome, Snapshot};
use crate::serve::lead;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Failure, Get, Reply, Watched};

const VERSION: u8 = 3;
/// Where the context token begins in a bookmark.
const TOKEN_AT: usize = 9;
/// A larger context is cut to one writer, so that a bookmark fits into an HTTP header and a watch takes little memory.
/// That writer is enough to show that an empty read is behind.
const WRITERS_MAX: usize = 64;

/// What a client has seen.
#[derive(Debug)]
pub(super) enum Since {
    Nothing,
    Bookmark {
        hash: u64,
        context: Context,
    },
    /// The context of a get or a put, without a leader.
    Context(Context),
    /// The same under a leader, where it names one value.
    Version(Bytes),
}

/// What one read has found.
pub(super) struct Seen {
    pub(super) hash: u64,
    pub(super) expiry: Option<Expiry>,
    /// When it may next show something else without a write.
    pub(super) expires_ms: Option<u64>,
    /// The size of its values and names.
    pub(super) bytes: usize,
    /// The hash of the read before, if an expiry is all that has happened since.
    expired_from: Option<u64>,
    context: Context,
    has_expired: bool,
    /// How the read would have failed without its fallbacks, if it needed any.
    shortfall: Option<Failure>,
    bookmark: Bytes,
    reply: Arc<Reply>,
}

/// The next expiry among what a read shows, with the hashes before and after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expiry {
    at_ms: u64,
    before: u64,
    after: u64,
}

/// What a read knows besides its reply. Under a leader it is the default.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) context: Context,
    /// Whether a value has expired that no write has replaced.
    pub(super) has_expired: bool,
    /// When the next item expires. It may be a share of a counter, whose entry shows only the last expiry.
    pub(super) expires_ms: Option<u64>,
}

impl Since {
    /// Errors: `token` is damaged, or was made for another cluster, bucket or key.
    pub(super) fn read(token: &Bytes, cluster: ClusterId, key: &Key, has_leader: bool) -> Result<Since, Malformed> {
        Ok(match token.first() {
            None => Since::Nothing,
            Some(&VERSION) if token.len() > TOKEN_AT => Since::Bookmark {
                hash: Reader::new(token.slice(1..)).u64()?,
                context: Context::from_token(&token.slice(TOKEN_AT..), cluster, key)?,
            },
            Some(_) if has_leader => {
                lead::from_token(token, cluster, key)?;
                Since::Version(Bytes::copy_from_slice(token))
            }
            Some(_) => Since::Context(Context::from_token(token, cluster, key)?),
        })
    }

    /// Whether the client is known to have seen the state with this hash.
    pub(super) fn has_seen(&self, shown: u64) -> bool {
        matches!(self, Since::Bookmark { hash, .. } if *hash == shown)
    }

    /// The answer if `seen` ends the watch. `is_last`: that read began when the time was up.
    pub(super) fn answer(&self, seen: &Seen, is_last: bool) -> Option<Result<Watched, Failure>> {
        let (differs, is_behind) = match self {
            Since::Nothing => (true, false),
            Since::Bookmark { hash, context } => {
                let differs = if planted(Bug::NoDigest) { *context != seen.context } else { *hash != seen.hash };
                // Fallbacks that hold nothing look like an expiry too, but their bookmark would forget the write.
                let is_due = seen.expired_from == Some(*hash) && seen.shortfall.is_none();
                (differs, seen.is_behind(context) && !is_due)
            }
            Since::Context(context) => (*context != seen.context || seen.has_expired, seen.is_behind(context)),
            Since::Version(token) => (!matches!(&*seen.reply, Reply::Get { context, .. } if context == token), false),
        };
        let is_time_up = is_last && !planted(Bug::BehindNeverAnswers);
        let is_changed = differs && (!is_behind || is_time_up || planted(Bug::BehindAnswersAtOnce));
        (is_changed || is_last).then(|| match &seen.shortfall {
            Some(failure) if is_behind => Err(failure.clone()),
            _ => Ok(Watched { reply: Arc::clone(&seen.reply), is_changed, bookmark: seen.bookmark.clone() }),
        })
    }
}

impl Seen {
    /// `expected`: the next expiry, as the read before has seen it.
    pub(super) fn new(shared: &Shared, get: &Get, reply: Reply, found: Found, expected: Option<Expiry>) -> Seen {
        let (items, Found { context, has_expired, expires_ms }) = (items(&reply), found);
        let sum = |is_counted: &dyn Fn(&Item) -> bool| {
            items.iter().filter(|item| is_counted(item)).fold(0, |sum: u64, item| sum.wrapping_add(item.hash))
        };
        let (hash, first_ms) = (sum(&|_| true), items.iter().filter_map(|item| item.expires_ms).min());
        let expiry = first_ms.map(|at_ms| Expiry { at_ms, before: hash, after: sum(&|it| it.expires_ms != first_ms) });
        let expired_from = expected.filter(|it| it.after == hash && it.at_ms <= shared.wall_ms()).map(|it| it.before);
        let kept_count = if context.0.len() > WRITERS_MAX { 1 } else { WRITERS_MAX };
        let kept = Context(context.0.iter().take(kept_count).map(|(actor, top)| (*actor, *top)).collect());
        let token = kept.to_token(shared.cluster_id(), &get.key);
        Seen {
            hash,
            expiry,
            expires_ms: first_ms.into_iter().chain(expires_ms).min(),
            bytes: items.iter().map(|item| item.bytes).sum(),
            expired_from,
            bookmark: [&[VERSION][..], &hash.to_be_bytes(), &token].concat().into(),
            context,
            has_expired,
            shortfall: shortfall(shared, get, &reply),
            reply: Arc::new(reply),
        }
    }

    fn is_behind(&self, known: &Context) -> bool {
        // The read of a large key has no context.
        !matches!(*self.reply, Reply::Redis { outcome: Outcome::Large, .. })
            && self.context != *known
            && self.context.0.iter().all(|(actor, top)| known.0.get(actor) >= Some(top))
    }
}

fn shortfall(shared: &Shared, get: &Get, reply: &Reply) -> Option<Failure> {
    let &Achieved { primaries, fallbacks, is_strict, .. } = reply.achieved();
    let needed = if get.r == 0 { shared.settings.cluster.read_quorum } else { get.r };
    let failure = Failure::QuorumNotReached { needed, primaries, fallbacks: 0, maybe_applied: false };
    (!is_strict && fallbacks > 0).then_some(failure)
}

/// One value or entry that a read shows. The hash of a read is the sum of theirs, so their order does not count.
struct Item {
    hash: u64,
    expires_ms: Option<u64>,
    bytes: usize,
}

impl Item {
    /// Bookmarks travel between releases, so the hash must never change.
    fn new(kind: u8, name: &[u8], content: &[u8], expires_ms: Option<u64>) -> Item {
        let mut parts = vec![kind];
        for number in [XxHash3_64::oneshot(name), XxHash3_64::oneshot(content), expires_ms.unwrap_or(0)] {
            parts.put_u64(number);
        }
        Item { hash: XxHash3_64::oneshot(&parts), expires_ms, bytes: name.len() + content.len() }
    }
}

fn items(reply: &Reply) -> Vec<Item> {
    let of_entry = |entry: &Entry| match &entry.content {
        Content::Value(value) => Item::new(1, &entry.name, value, entry.expires_ms),
        Content::Count(count) => Item::new(2, &entry.name, &count.to_be_bytes(), entry.expires_ms),
    };
    let of_value = |it: &Payload| Item::new(0, &[], it.value.as_deref().unwrap_or_default(), it.expires_ms);
    match reply {
        Reply::Get { siblings, .. } => siblings.iter().map(of_value).collect(),
        Reply::Map { entries, .. } => entries.iter().map(of_entry).collect(),
        Reply::Redis { outcome: Outcome::Read(Snapshot { value: Some(value), version, .. }), .. } => {
            vec![Item { bytes: value.size(), ..Item::new(3, &[], &version.to_be_bytes(), value.expires_ms) }]
        }
        Reply::Redis { outcome: Outcome::Large, .. } => vec![Item::new(4, &[], &[], None)],
        Reply::Put { .. } | Reply::Redis { .. } => Vec::new(),
    }
}
