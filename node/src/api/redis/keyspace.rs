//! The commands for all keys of a database, and `RENAME`.
//!
//! A cursor of `SCAN` is the first 53 bits of a position on the ring, so JavaScript can hold it and any node continues
//! it. It has no room for a signature. Invariant: a page ends only at the end of a partition or after a key of its own
//! database, so a cursor betrays no key of another bucket.

use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::effect::{Filter, List, Shown};
use driftkv_core::id::Key;
use driftkv_core::redis::{Frame, Pattern, ScanOptions, Snapshot, Step, Transaction, Value};
use futures_util::{StreamExt, TryStreamExt};

use super::store::{Fault, Store};

const CURSOR_BITS: u32 = 53;
/// A page has about so many keys unless `COUNT` asks for more, because each costs a round trip.
const PAGE_KEYS: (u64, u64) = (100, 10_000);
/// After this time a page ends as soon as it can.
const PAGE_TIME: Duration = Duration::from_millis(500);
/// What `TYPE` may ask for. No key here is a stream.
const TYPES: [&str; 6] = ["string", "hash", "set", "list", "zset", "stream"];
const KEYS_MAX: usize = 100_000;
/// By default, Spring clears a cache with one `KEYS` and one `DEL`.
pub(super) const SPRING_ADVICE: &str =
    "To clear a cache in Spring, give its RedisCacheWriter BatchStrategies.scan(1000)";
/// How many keys are deleted at a time.
const DELETES_MAX: usize = 64;
/// How often `RENAME` tries to delete a source that others write.
const RENAME_ATTEMPTS_MAX: usize = 16;

/// A listing that is under way.
struct Walk<'a> {
    store: &'a Store<'a>,
    /// `None` at the end of the ring.
    next: Option<List>,
}

impl Store<'_> {
    pub(super) async fn scan(&self, cursor: &[u8], options: &[Bytes]) -> Result<Frame, Frame> {
        let (cursor, options) = (ScanOptions::cursor(cursor)?, ScanOptions::parse(options)?);
        if options.omits_values || options.omits_scores {
            return Err(Frame::syntax_error());
        }
        let is_type = |name: &Bytes| TYPES.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()));
        if !options.kind.iter().all(is_type) {
            return Err(Frame::error("unknown type name"));
        }
        let wanted = options.count.unwrap_or(0).clamp(PAGE_KEYS.0, PAGE_KEYS.1) as usize;
        let mut walk = self.walk(cursor, options.pattern.as_ref(), options.kind.is_some());
        let (mut keys, mut seen, began) = (Vec::new(), 0, Instant::now());
        let mut next = 0;
        while let Some(listed) = walk.step().await? {
            seen += listed.len();
            let after_last = listed.last().map(|(key, _)| cursor_at(key.position()) + 1);
            keys.extend(
                listed.into_iter().filter(|(key, shown)| options.takes(key.key()) && has_type(&options, shown)),
            );
            if let Some(end) = walk.end(after_last).filter(|_| seen >= wanted || began.elapsed() > PAGE_TIME) {
                next = end;
                break;
            }
        }
        let keys = keys.into_iter().map(|(key, _)| name(&key)).collect();
        Ok(Frame::Array(vec![Frame::Bulk(next.to_string().into()), Frame::Array(keys)]))
    }

    pub(super) async fn keys(&self, pattern: &[u8]) -> Result<Frame, Frame> {
        let (pattern, mut keys) = (Pattern::new(pattern)?, Vec::new());
        let mut walk = self.walk(0, Some(&pattern), false);
        while let Some(listed) = walk.step().await? {
            let before = keys.len();
            keys.extend(listed.iter().filter(|(key, _)| pattern.matches(key.key())).map(|(key, _)| name(key)));
            self.count_replies(keys.iter().skip(before).map(Frame::size).sum())
                .map_err(|fault| fault.with_advice(&format!("Use SCAN. {SPRING_ADVICE}")))?;
            if keys.len() > KEYS_MAX {
                return Err(Frame::error(format_args!(
                    "more than {KEYS_MAX} keys are beyond the limit of driftkv; use SCAN. {SPRING_ADVICE}"
                )));
            }
        }
        Ok(Frame::Array(keys))
    }

    pub(super) async fn count(&self) -> Result<Frame, Frame> {
        let (mut walk, mut count) = (self.walk(0, None, false), 0);
        while let Some(listed) = walk.step().await? {
            count += listed.len();
        }
        Ok(Frame::count(count))
    }

    pub(super) async fn delete_all(&self) -> Result<(), Fault> {
        let (mut walk, delete) = (self.walk(0, None, false), restore(None));
        while let Some(listed) = walk.step().await? {
            self.check_stop()?;
            let deletes: Vec<_> = listed.iter().map(|(key, _)| self.write(key.key(), &delete)).collect();
            futures_util::stream::iter(deletes).buffer_unordered(DELETES_MAX).try_collect::<Vec<_>>().await?;
        }
        Ok(())
    }

    /// Copies the source, and then deletes it unless it has changed. If it has, the copy is made again unless the target
    /// has changed too. So whatever fails or interferes, each write stays in one of the keys.
    pub(super) async fn rename(&self, source: &Bytes, target: &Bytes) -> Result<Frame, Frame> {
        self.check_write()?;
        let found = self.read(source).await?;
        if found.value.is_none() {
            return Err(Frame::error("no such key"));
        }
        if source != target {
            self.write(target, &restore(found.value.clone())).await?;
            self.finish_rename(source, target, found).await.map_err(Fault::with_unknown_outcome)?;
        }
        Ok(Frame::OK)
    }

    async fn finish_rename(&self, source: &Bytes, target: &Bytes, mut copied: Snapshot) -> Result<(), Fault> {
        for _ in 0..RENAME_ATTEMPTS_MAX {
            if self.replace(source, copied.version, None).await? {
                return Ok(());
            }
            let (copy, newer) = (self.read(target).await?, self.read(source).await?);
            if newer.value.is_none() {
                let has_expired = copied.value.and_then(|it| it.expires_ms).is_some_and(|at_ms| at_ms <= newer.wall_ms);
                return if has_expired { Ok(()) } else { Err(Fault::disturbed_rename()) };
            }
            if copy.value != copied.value || !self.replace(target, copy.version, newer.value.clone()).await? {
                break;
            }
            copied = newer;
        }
        Err(Fault::disturbed_rename())
    }

    /// Gives `key` this value if it still has this version, and returns whether it had.
    async fn replace(&self, key: &Bytes, version: u128, value: Option<Value>) -> Result<bool, Fault> {
        match self.write(key, &Transaction { watched: Some(version), ..restore(value) }).await {
            Err(Fault::Aborted) => Ok(false),
            written => written.map(|_| true),
        }
    }

    fn walk(&self, cursor: u64, pattern: Option<&Pattern>, with_values: bool) -> Walk<'_> {
        let (bucket, prefix) = (self.database.bucket.as_bytes(), pattern.map(Pattern::prefix).unwrap_or_default());
        let r = self.api.kv.buckets.get(bucket).and_then(|bucket| bucket.read_quorum).unwrap_or(0);
        let bucket = Some(Bytes::copy_from_slice(bucket));
        let filter = Filter {
            bucket,
            prefix,
            omits_values: !with_values,
            omits_maps: true,
            omits_redis: false,
            only_redis: true,
            defers_large: true,
        };
        let from = || Bytes::copy_from_slice(&position_at(cursor).to_be_bytes());
        Walk {
            store: self,
            next: (cursor >> CURSOR_BITS == 0).then(|| List { from: from(), r, is_local: false, filter }),
        }
    }
}

impl Walk<'_> {
    /// The next keys; `None` at the end of the ring.
    async fn step(&mut self) -> Result<Option<Vec<(Key, Option<Shown>)>>, Fault> {
        let Some(list) = self.next.take() else { return Ok(None) };
        let listed = self.store.list(&list).await?;
        self.next = listed.next.map(|from| List { from, ..list });
        Ok(Some(listed.keys))
    }

    /// The cursor with which a page can end here, if any. `after_last` follows the last key of the last step.
    fn end(&self, after_last: Option<u64>) -> Option<u64> {
        let mut position = [0; 16];
        position.iter_mut().zip(&self.next.as_ref()?.from).for_each(|(to, byte)| *to = *byte);
        let position = u128::from_be_bytes(position);
        let is_between_partitions = position << self.store.api.kv.cluster.partitions.ilog2() == 0;
        let after_last = after_last.filter(|cursor| *cursor <= cursor_at(position));
        is_between_partitions.then(|| cursor_at(position)).or(after_last).filter(|cursor| *cursor > 0)
    }
}

fn restore(value: Option<Value>) -> Transaction {
    Transaction::of(Step::Restore { value, overwrites: true })
}

fn cursor_at(position: u128) -> u64 {
    (position >> (128 - CURSOR_BITS)) as u64
}

fn position_at(cursor: u64) -> u128 {
    u128::from(cursor) << (128 - CURSOR_BITS)
}

/// A copy keeps a few bytes from holding on to the buffer of a whole step.
fn name(key: &Key) -> Frame {
    Frame::Bulk(Bytes::copy_from_slice(key.key()))
}

fn has_type(options: &ScanOptions, shown: &Option<Shown>) -> bool {
    let Some(wanted) = &options.kind else { return true };
    matches!(shown, Some(Shown::Redis(Some(value))) if wanted.eq_ignore_ascii_case(value.kind.name().as_bytes()))
}
