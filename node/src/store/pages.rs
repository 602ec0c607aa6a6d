//! Keeps the pages of large records in the log, in a group of `Meta`. See `docs/formats.md`.
//!
//! The key of a page is `"page" 0 (4) | id of its head (16) | name`. Its tag is the print of that head, so the index
//! alone says whose it is. Invariant: pages are written and deleted in the commit of their head.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::store::{PageChanges, PageName, PagedRecord, Pair};
use driftkv_log::{Entry, Error, Extent, Found, Id, Log, Reader};

use super::buckets::entries_between;
use super::ids::DATA;

pub(super) const GROUP: [u8; 8] = *b"page\0\0\0\0";
const META: u8 = 0;

/// What the store knows of its pages without a read.
#[derive(Debug, Default)]
pub(super) struct Pages {
    /// The bytes of the pages of each head that has some.
    bytes: BTreeMap<Id, u64>,
    /// The heads whose pages have passed their checksums, but are not those that were written with them.
    mismatched: RefCell<BTreeSet<Id>>,
}

/// The tag of a key of `Meta`.
pub(super) fn tag_of(key: &[u8]) -> u64 {
    key.strip_prefix(&GROUP).and_then(|rest| rest.get(8..)?.first_chunk()).map_or(0, |print| u64::from_be_bytes(*print))
}

/// The head to which this page belongs.
pub(super) fn head_of(page: &Entry) -> Id {
    Id { keyspace: DATA, group: 0, prefix: page.id.prefix, print: page.tag }
}

/// The first and the last id that the pages of the heads at these positions can have.
pub(super) fn ids_between(first: u64, last: u64) -> (Id, Id) {
    let id = |prefix, print| Id { keyspace: META, group: u64::from_be_bytes(GROUP), prefix, print };
    (id(first, 0), id(last, u64::MAX))
}

/// The entries of the pages of `head`.
pub(super) fn entries_of(log: &Log, head: Id) -> impl Iterator<Item = Entry> + use<> {
    let (first, last) = ids_between(head.prefix, head.prefix);
    log.entries(first, last, usize::MAX).into_iter().filter(move |page| page.tag == head.print)
}

/// The pages of `head` in their order, or `None` if one is damaged.
pub(super) fn read(log: &Log, head: Id) -> Result<Option<Vec<(PageName, Bytes)>>, Error> {
    collect(entries_of(log, head), |id| log.read(id, Extent::Whole))
}

/// The record `head` with its pages, as far as it is durable. A commit may come between two of them.
pub(super) fn read_durable(reader: &Reader, head: Id) -> Option<PagedRecord> {
    let (first, last) = ids_between(head.prefix, head.prefix);
    let entries = Vec::from_iter(entries_between(reader, first, last).filter(|page| page.tag == head.print));
    let fetched = reader.fetch(&Vec::from_iter(entries.iter().map(|page| (page.id, Extent::Whole))));
    let pages = collect(entries.into_iter(), |id| reader.read_with(id, Extent::Whole, &fetched)).ok()??;
    let Found::Whole((key, head)) = reader.read(head, Extent::Whole).ok()? else { return None };
    Some(PagedRecord { key, head, pages })
}

fn collect(
    entries: impl Iterator<Item = Entry>,
    read: impl Fn(Id) -> Result<Found<Pair>, Error>,
) -> Result<Option<Vec<(PageName, Bytes)>>, Error> {
    let mut pages = Vec::new();
    for entry in entries {
        let Found::Whole((key, page)) = read(entry.id)? else { return Ok(None) };
        pages.extend(key.last_chunk().map(|name| (*name, page)));
    }
    pages.sort_unstable_by_key(|(name, _)| *name);
    Ok(Some(pages))
}

impl Pages {
    /// Adds up the pages that are durable.
    pub(super) fn of(reader: &Reader) -> Pages {
        let (mut bytes, (first, last)) = (BTreeMap::new(), ids_between(0, u64::MAX));
        entries_between(reader, first, last).for_each(|page| *bytes.entry(head_of(&page)).or_default() += page.bytes);
        Pages { bytes, mismatched: RefCell::default() }
    }

    /// Lets `head` count as damaged until it is replaced.
    pub(super) fn note_mismatch(&self, head: Id) {
        self.mismatched.borrow_mut().insert(head);
    }

    /// The heads that have a damaged or a wrong page.
    pub(super) fn damaged_heads(&self, log: &Log) -> BTreeSet<Id> {
        let (mut heads, (first, last)) = (self.mismatched.borrow().clone(), ids_between(0, u64::MAX));
        if !self.bytes.is_empty() {
            heads.extend(log.damaged(first, usize::MAX).iter().filter(|page| page.id <= last).map(head_of));
        }
        heads
    }

    pub(super) fn is_damaged(&self, log: &Log, head: Id) -> bool {
        self.mismatched.borrow().contains(&head)
            || (self.bytes.contains_key(&head) && self.damaged_heads(log).contains(&head))
    }

    /// The entry of a record, with the bytes of its pages.
    pub(super) fn add_to(&self, head: Entry) -> Entry {
        Entry { bytes: head.bytes + self.bytes(head.id).unwrap_or(0), ..head }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty() && self.mismatched.borrow().is_empty()
    }

    /// How many bytes the pages of `head` have, if it has any.
    pub(super) fn bytes(&self, head: Id) -> Option<u64> {
        self.bytes.get(&head).copied()
    }

    pub(super) fn write(&mut self, log: &mut Log, head: Id, changes: PageChanges) {
        if changes.is_anew {
            self.delete(log, head);
        }
        let total = self.bytes.entry(head).or_default();
        for (name, page) in changes.pages {
            let key = Bytes::from([&GROUP[..], &head.prefix.to_be_bytes(), &head.print.to_be_bytes(), &name].concat());
            let id = log.id(META, &key);
            let old = log.entry(id).map(|entry| entry.bytes);
            match page {
                Some(page) => log.put(META, key, page),
                None if old.is_some() => log.delete(id),
                None => {}
            }
            *total = (*total + log.entry(id).map_or(0, |entry| entry.bytes)).saturating_sub(old.unwrap_or(0));
        }
    }

    pub(super) fn delete(&mut self, log: &mut Log, head: Id) {
        self.mismatched.get_mut().remove(&head);
        if self.bytes.remove(&head).is_some() {
            entries_of(log, head).for_each(|page| log.delete(page.id));
        }
    }
}
