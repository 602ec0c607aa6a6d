//! The part of format 4 that says what moves. Members are indices (u32), and each list begins with its length
//! (u32).
//!
//! ```text
//! decided (u64) | bytes a second (u64)
//! duties   member | leaves (u8)
//! former   incarnation (u64) | version (u64) | is lost (u8)
//! slots    index (u32) | 0 joining, 1 leaving, 2 filling (u8) | the other member | named since (u64)
//! goal     Q*N members (u16) up to the end, or none
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use super::read_owners;
use crate::base::codec::{Malformed, Reader};
use crate::base::id::Incarnation;
use crate::placement::layout::{Duty, Former, Joiner, Layout, MOVE_RATE_DEFAULT, MOVE_RATE_MIN, Slot};

pub(super) const FORMAT: u8 = 4;
const BAD: Malformed = Malformed("layout: bad moves");

impl Layout {
    /// Whether the earlier formats can say all of this layout.
    pub(super) fn is_plain(&self) -> bool {
        let is_usual = (self.decided, self.move_rate) == (self.version, MOVE_RATE_DEFAULT);
        is_usual && self.goal.is_empty() && self.duties.is_empty() && self.former.is_empty()
    }

    pub(super) fn encode_with_moves(&self) -> Bytes {
        let (plain, mut out) = (self.encode_plain(), BytesMut::new());
        out.put_u8(FORMAT);
        out.put_u32(plain.len() as u32);
        out.put_slice(&plain);
        out.put_u64(self.decided);
        out.put_u64(self.move_rate);
        out.put_u32(self.duties.len() as u32);
        for (member, duty) in &self.duties {
            out.put_u32(self.index_of(*member).into());
            out.put_u8(u8::from(*duty == Duty::Leave));
        }
        out.put_u32(self.former.len() as u32);
        for former in &self.former {
            out.put_u64(former.incarnation.0);
            out.put_u64(former.version);
            out.put_u8(u8::from(former.is_lost));
        }
        out.put_u32(self.slots.iter().filter(|slot| slot.is_moving()).count() as u32);
        for (index, slot) in (0..).zip(&self.slots) {
            let (kind, other, named_since) = match *slot {
                Slot::Held(_) => continue,
                Slot::Joining(_, joiner) => (0, joiner.node, joiner.named_since),
                Slot::Leaving(_, leaver) => (1, leaver, 0),
                Slot::Filling(joiner) => (2, joiner.node, joiner.named_since),
            };
            out.put_u32(index);
            out.put_u8(kind);
            out.put_u32(self.index_of(other).into());
            out.put_u64(named_since);
        }
        self.goal.iter().for_each(|member| out.put_u16(self.index_of(*member)));
        out.freeze()
    }

    pub(super) fn decode_with_moves(bytes: Bytes) -> Result<Layout, Malformed> {
        let mut r = Reader::new(bytes.slice(1..));
        let mut layout = Layout::decode_plain(r.bytes()?)?;
        let members: Vec<Incarnation> = layout.members.iter().map(|member| member.incarnation).collect();
        let member = |index: u32| members.get(index as usize).copied().ok_or(BAD);
        (layout.decided, layout.move_rate) = (r.u64()?, r.u64()?);
        for _ in 0..r.count(5)? {
            layout.duties.insert(member(r.u32()?)?, if r.flag()? { Duty::Leave } else { Duty::Drain });
        }
        for _ in 0..r.count(17)? {
            layout.former.push(Former { incarnation: Incarnation(r.u64()?), version: r.u64()?, is_lost: r.flag()? });
        }
        let moving = r.count(17)?;
        for _ in 0..moving {
            let (slot, kind) = (layout.slots.get_mut(r.u32()? as usize).ok_or(BAD)?, r.u8()?);
            let other = Joiner { node: member(r.u32()?)?, named_since: r.u64()? };
            *slot = match kind {
                0 => Slot::Joining(slot.owner(), other),
                1 => Slot::Leaving(slot.owner(), other.node),
                2 => Slot::Filling(other),
                _ => return Err(BAD),
            };
        }
        layout.goal = read_owners(r.rest())?.into_iter().map(|index| member(index.into())).collect::<Result<_, _>>()?;
        let is_right = (layout.goal.len() == layout.slots.len() || (layout.goal.is_empty() && moving == 0))
            && (1..=layout.version).contains(&layout.decided)
            && layout.version > 1
            && layout.move_rate >= MOVE_RATE_MIN
            && layout.former.iter().all(|former| layout.member(former.incarnation).is_none())
            && layout.encode() == bytes;
        if is_right { Ok(layout) } else { Err(BAD) }
    }
}
