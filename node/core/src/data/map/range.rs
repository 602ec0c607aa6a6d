//! A range of the names of a map, and the part of a large map that a replica shows for one.
//!
//! A slice is `5 (u8) | hash (u64) | is cut (u8) | last name (bytes) | state`.
//! Invariant: the merge of slices and whole states shows the same as that of all whole states, up to the first cut.

use std::cmp::Ordering;

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::data::causality::State;

/// The first byte, which no state and no patch has.
const VERSION: u8 = 5;

/// The names that a read wants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameRange {
    /// The lowest name.
    pub from: Bytes,
    /// All are below this one, unless it is empty.
    pub to: Bytes,
    /// Whether the highest name comes first.
    pub is_reverse: bool,
    /// How many are wanted; 0 means all. A reply may have more.
    pub limit: u32,
}

/// What a large map has in a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slice {
    /// The hash of the whole state.
    pub hash: u64,
    /// The last name that it has, if the range has further ones.
    pub(crate) cut: Option<Bytes>,
    /// All top counters, and the items of those names. It seems to have covered the others, so it must never be stored.
    pub(crate) state: State,
}

impl NameRange {
    /// Compares two names in the order of the read.
    pub(crate) fn order(&self, a: &Bytes, b: &Bytes) -> Ordering {
        if self.is_reverse { b.cmp(a) } else { a.cmp(b) }
    }

    pub(crate) fn contains(&self, name: &Bytes) -> bool {
        *name >= self.from && (self.to.is_empty() || *name < self.to)
    }

    /// Appends its form between nodes.
    pub fn write(&self, out: &mut BytesMut) {
        put_bytes(out, &self.from);
        put_bytes(out, &self.to);
        out.put_u8(self.is_reverse.into());
        out.put_u32(self.limit);
    }

    /// Reads that form.
    pub fn read(r: &mut Reader) -> Result<NameRange, Malformed> {
        Ok(NameRange { from: r.bytes()?, to: r.bytes()?, is_reverse: r.flag()?, limit: r.u32()? })
    }
}

impl Slice {
    /// Whether these bytes, which a message has in the place of a state, are a slice.
    pub fn is_one(bytes: &[u8]) -> bool {
        bytes.first() == Some(&VERSION)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(VERSION);
        out.put_u64(self.hash);
        out.put_u8(self.cut.is_some().into());
        put_bytes(&mut out, self.cut.as_deref().unwrap_or_default());
        self.state.encode_into(&mut out);
        out.freeze()
    }

    /// Reads an encoding.
    pub fn decode(bytes: Bytes) -> Result<Slice, Malformed> {
        let mut r = Reader::new(bytes);
        if r.u8()? != VERSION {
            return Err(Malformed("unknown version of a slice"));
        }
        let (hash, is_cut, last) = (r.u64()?, r.flag()?, r.bytes()?);
        Ok(Slice { hash, cut: is_cut.then_some(last), state: State::decode(r.rest())? })
    }
}
