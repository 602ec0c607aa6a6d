//! A layout as bytes, to be stored, hashed and sent to peers. Numbers are big endian.
//! - Version 1 has format 1: `1 (u8) | version | cluster id | Q | N | members | Q*N owner indices
//!   (u16)`. Every release reads it.
//! - Later versions have format 2. There `2 (u8) | version | time of the proposal` is the beginning,
//!   and the runs of partitions with the same `since` follow the members, as `length (u32) | version`.
//! - A cluster with a leader has format 3 in all versions. It is format 2 with the leader after the time:
//!   `incarnation | term | since | is unsafe (u8)`.
//! - Once members or owners change, a layout has format 4: `4 (u8) | length (u32) | format 2 or 3`, and
//!   then what `wire/moves.rs` describes.
//! - A cluster that has declared regions wraps that in format 5 (`wire/regions.rs`).
//!
//! Invariant: `decode` accepts exactly what `encode` writes for a layout that keeps every rule of
//! `layout`.

mod caches;
mod moves;
mod regions;

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Layout, Leader, MOVE_RATE_DEFAULT, Member, Regions, check, held};
use crate::base::codec::{Malformed, Reader};
use crate::base::config::PARTITIONS_MAX;
use crate::base::id::{ClusterId, Incarnation};

const FIRST_FORMAT: u8 = 1;
const FORMAT: u8 = 2;
const LED_FORMAT: u8 = 3;
/// The length and the version of a run.
const RUN_BYTES: usize = 4 + 8;
/// The shortest member: incarnation, capacity and five lengths.
const MEMBER_BYTES_MIN: usize = 8 + 4 + 5 * 4;

impl Layout {
    /// The canonical bytes.
    pub fn encode(&self) -> Bytes {
        let inner = if self.is_plain() { self.encode_plain() } else { self.encode_with_moves() };
        let inner = if self.regions.is_empty() { inner } else { regions::encode(&inner, &self.regions) };
        if self.level == 0 { inner } else { caches::encode(&inner, self) }
    }

    /// The place of a member in `members`.
    fn index_of(&self, member: Incarnation) -> u16 {
        self.members.partition_point(|known| known.incarnation < member) as u16
    }

    fn encode_plain(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(64 + self.members.len() * 128 + self.slots.len() * 2);
        let format = match self.leader {
            Some(_) => LED_FORMAT,
            None if self.version == 1 => FIRST_FORMAT,
            None => FORMAT,
        };
        let is_first = format == FIRST_FORMAT;
        out.put_u8(format);
        out.put_u64(self.version);
        if !is_first {
            out.put_u64(self.proposed_at_ms);
        }
        if let Some(leader) = self.leader {
            out.put_u64(leader.incarnation.0);
            out.put_u64(leader.term);
            out.put_u64(leader.since_ms);
            out.put_u8(u8::from(leader.is_unsafe));
        }
        out.put_u128(self.cluster_id.0);
        out.put_u32(self.partitions);
        out.put_u32(self.replication_factor);
        out.put_u32(self.members.len() as u32);
        for member in &self.members {
            put_member(&mut out, member);
        }
        if !is_first {
            let runs: Vec<&[u64]> = self.since.chunk_by(|a, b| a == b).collect();
            out.put_u32(runs.len() as u32);
            for run in runs {
                out.put_u32(run.len() as u32);
                out.put_u64(run.first().copied().unwrap_or_default());
            }
        }
        for slot in &self.slots {
            out.put_u16(self.index_of(slot.owner()));
        }
        out.freeze()
    }

    /// Reads a layout back. Checks every rule that a layout keeps, but not whether it is balanced.
    pub fn decode(bytes: Bytes) -> Result<Layout, Malformed> {
        if bytes.first() == Some(&caches::FORMAT) { caches::decode(bytes) } else { Layout::decode_without_level(bytes) }
    }

    fn decode_without_level(bytes: Bytes) -> Result<Layout, Malformed> {
        if bytes.first() == Some(&regions::FORMAT) {
            regions::decode(bytes)
        } else {
            Layout::decode_without_regions(bytes)
        }
    }

    fn decode_without_regions(bytes: Bytes) -> Result<Layout, Malformed> {
        let has_moves = bytes.first() == Some(&moves::FORMAT);
        let layout = if has_moves { Layout::decode_with_moves(bytes)? } else { Layout::decode_plain(bytes)? };
        layout.check_decoded()?;
        Ok(layout)
    }

    fn decode_plain(bytes: Bytes) -> Result<Layout, Malformed> {
        let mut reader = Reader::new(bytes);
        let format = reader.u8()?;
        let is_first = match format {
            FIRST_FORMAT => true,
            FORMAT | LED_FORMAT => false,
            _ => return Err(Malformed("layout: unknown format; a newer release of driftkv wrote it")),
        };
        let version = reader.u64()?;
        if format != LED_FORMAT && is_first != (version == 1) {
            return Err(Malformed("layout: the format does not belong to the version"));
        }
        let proposed_at_ms = if is_first { 0 } else { reader.u64()? };
        let leader = match format {
            LED_FORMAT => Some(Leader {
                incarnation: Incarnation(reader.u64()?),
                term: reader.u64()?,
                since_ms: reader.u64()?,
                is_unsafe: reader.flag()?,
            }),
            _ => None,
        };
        let cluster_id = ClusterId(reader.u128()?);
        let partitions = reader.u32()?;
        let replication_factor = reader.u32()?;
        let count = reader.count(MEMBER_BYTES_MIN)?;
        let members = (0..count).map(|_| read_member(&mut reader)).collect::<Result<Vec<_>, _>>()?;
        if partitions > PARTITIONS_MAX {
            return Err(Malformed("layout: too many partitions"));
        }
        let since = if is_first { vec![1; partitions as usize] } else { read_since(&mut reader, partitions, version)? };
        let owners = read_owners(reader.rest())?;
        let slots = held(&members, &owners);
        if slots.len() != owners.len() {
            return Err(Malformed("layout: owners of a partition"));
        }
        Ok(Layout {
            version,
            proposed_at_ms,
            cluster_id,
            partitions,
            replication_factor,
            leader,
            members,
            decided: version,
            move_rate: MOVE_RATE_DEFAULT,
            former: Vec::new(),
            regions: Regions::default(),
            level: 0,
            renewed: 0,
            caches: BTreeMap::new(),
            partner_caches: BTreeMap::new(),
            duties: BTreeMap::new(),
            slots,
            goal: Vec::new(),
            since,
        })
    }

    fn check_decoded(&self) -> Result<(), Malformed> {
        let sorted = check(self.partitions, self.replication_factor, self.members.clone());
        if sorted.map_err(|_| Malformed("layout: bad parameters or members"))? != self.members {
            return Err(Malformed("layout: members not sorted"));
        }
        if self.slots.len() as u64 != u64::from(self.partitions) * u64::from(self.replication_factor) {
            return Err(Malformed("layout: wrong number of owners"));
        }
        if let Some(leader) = self.leader
            && (self.member(leader.incarnation).is_none()
                || self.members.len() != self.replication_factor as usize
                || !(1..=self.version).contains(&leader.term))
        {
            return Err(Malformed("layout: bad leader"));
        }
        for (partition, row) in self.rows() {
            let named: Vec<Incarnation> = row.iter().flat_map(|slot| slot.nodes()).collect();
            if !is_distinct(&named) || !is_distinct(self.goal_of(partition)) {
                return Err(Malformed("layout: owners of a partition"));
            }
        }
        Ok(())
    }
}

fn is_distinct(nodes: &[Incarnation]) -> bool {
    nodes.iter().enumerate().all(|(i, node)| !nodes.iter().skip(i + 1).any(|other| other == node))
}

fn put_member(out: &mut BytesMut, member: &Member) {
    out.put_u64(member.incarnation.0);
    out.put_u32(member.capacity);
    for text in [&member.name, &member.zone, &member.client_address, &member.peer_address, &member.admin_address] {
        out.put_u32(text.len() as u32);
        out.put_slice(text.as_bytes());
    }
}

fn read_member(reader: &mut Reader) -> Result<Member, Malformed> {
    Ok(Member {
        incarnation: Incarnation(reader.u64()?),
        capacity: reader.u32()?,
        name: read_text(reader)?,
        zone: read_text(reader)?,
        client_address: read_text(reader)?,
        peer_address: read_text(reader)?,
        admin_address: read_text(reader)?,
    })
}

fn read_text(reader: &mut Reader) -> Result<String, Malformed> {
    let bytes = reader.bytes()?;
    std::str::from_utf8(&bytes).map(str::to_owned).map_err(|_| Malformed("layout: text is not UTF-8"))
}

/// Reads the runs of `since`, which must be the longest possible and cover all partitions.
fn read_since(reader: &mut Reader, partitions: u32, version: u64) -> Result<Vec<u64>, Malformed> {
    let mut all = Vec::with_capacity(partitions as usize);
    for _ in 0..reader.count(RUN_BYTES)? {
        let (length, since) = (reader.u32()? as usize, reader.u64()?);
        let is_new = all.last() != Some(&since) && (1..=version).contains(&since);
        if length == 0 || length > partitions as usize - all.len() || !is_new {
            return Err(Malformed("layout: bad run of partitions"));
        }
        all.resize(all.len() + length, since);
    }
    if all.len() == partitions as usize { Ok(all) } else { Err(Malformed("layout: partitions without a version")) }
}

fn read_owners(bytes: Bytes) -> Result<Vec<u16>, Malformed> {
    let (pairs, odd) = bytes.as_chunks::<2>();
    if !odd.is_empty() {
        return Err(Malformed("layout: half an owner"));
    }
    Ok(pairs.iter().map(|pair| u16::from_be_bytes(*pair)).collect())
}
