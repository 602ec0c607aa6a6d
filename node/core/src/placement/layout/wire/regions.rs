//! Format 5, which a layout has once its cluster has declared regions. A text is its length (u32) and its bytes, and
//! each list begins with its length (u32).
//!
//! ```text
//! 5 (u8) | length (u32) | format 2 or 4 | name | id (u64) | is restored (u8)
//! regions  name | address | has an identity (u8) | identity, if so
//! buckets  name | has begun (u8) | list of: region | 0 declared, 1 accepted, 2 linked (u8)
//! gone     name | identity
//! ```
//! An identity is `cluster id (u128) | id (u64)`.

use bytes::{BufMut, Bytes, BytesMut};

use super::read_text;
use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::id::{ClusterId, RegionId};
use crate::placement::layout::{Identity, Layout, Region, Regions, Sharing, Stage};

pub(super) const FORMAT: u8 = 5;
const BAD: Malformed = Malformed("layout: bad regions");
const STAGES: [Stage; 3] = [Stage::Declared, Stage::Accepted, Stage::Linked];

/// The layout that has the bytes `inner` without its `regions`.
pub(super) fn encode(inner: &[u8], regions: &Regions) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(FORMAT);
    put_bytes(&mut out, inner);
    put_bytes(&mut out, regions.name.as_bytes());
    out.put_u64(regions.id.0);
    out.put_u8(regions.is_restored.into());
    out.put_u32(regions.others.len() as u32);
    for (name, region) in &regions.others {
        put_bytes(&mut out, name.as_bytes());
        put_bytes(&mut out, region.address.as_bytes());
        out.put_u8(region.identity.is_some().into());
        region.identity.iter().for_each(|identity| put_identity(&mut out, identity));
    }
    out.put_u32(regions.buckets.len() as u32);
    for (bucket, sharing) in &regions.buckets {
        put_bytes(&mut out, bucket.as_bytes());
        out.put_u8(sharing.has_begun.into());
        out.put_u32(sharing.stages.len() as u32);
        for (name, stage) in &sharing.stages {
            put_bytes(&mut out, name.as_bytes());
            out.put_u8(*stage as u8);
        }
    }
    out.put_u32(regions.gone.len() as u32);
    for (name, identity) in &regions.gone {
        put_bytes(&mut out, name.as_bytes());
        put_identity(&mut out, identity);
    }
    out.freeze()
}

pub(super) fn decode(bytes: Bytes) -> Result<Layout, Malformed> {
    let mut r = Reader::new(bytes.slice(1..));
    let mut layout = Layout::decode_without_regions(r.bytes()?)?;
    let (name, id, is_restored) = (read_text(&mut r)?, RegionId(r.u64()?), r.flag()?);
    let mut regions = Regions { name, id, is_restored, ..Regions::default() };
    for _ in 0..r.count(9)? {
        let (name, address) = (read_text(&mut r)?, read_text(&mut r)?);
        let identity = r.flag()?.then(|| read_identity(&mut r)).transpose()?;
        regions.others.insert(name, Region { address, identity });
    }
    for _ in 0..r.count(9)? {
        let (bucket, mut sharing) = (read_text(&mut r)?, Sharing { has_begun: r.flag()?, ..Sharing::default() });
        for _ in 0..r.count(5)? {
            let (name, stage) = (read_text(&mut r)?, *STAGES.get(usize::from(r.u8()?)).ok_or(BAD)?);
            regions
                .others
                .get(&name)
                .filter(|region| stage == Stage::Declared || region.identity.is_some())
                .ok_or(BAD)?;
            sharing.stages.insert(name, stage);
        }
        regions.buckets.insert(bucket, sharing);
    }
    for _ in 0..r.count(28)? {
        regions.gone.push((read_text(&mut r)?, read_identity(&mut r)?));
    }
    layout.regions = regions;
    if layout.leader.is_none() && layout.encode() == bytes { Ok(layout) } else { Err(BAD) }
}

fn put_identity(out: &mut BytesMut, identity: &Identity) {
    out.put_u128(identity.cluster.0);
    out.put_u64(identity.id.0);
}

fn read_identity(r: &mut Reader) -> Result<Identity, Malformed> {
    Ok(Identity { cluster: ClusterId(r.u128()?), id: RegionId(r.u64()?) })
}
