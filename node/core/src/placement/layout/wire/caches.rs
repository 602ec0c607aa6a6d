//! Format 6, which a layout has once its data needs a release after 0.4.0. Texts and lists are those of format 5.
//!
//! ```text
//! 6 (u8) | level (u32) | length (u32) | an earlier format | renewed (u64) | caches | list of: region (u64) | caches
//! caches   list of: bucket | keys (u64) | bytes (u64) | declared in (u64) | horizon (u64)
//! ```
//! Invariant: a program refuses a level above its own, so later features need no new format to keep it out.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

use super::read_text;
use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::feature::LEVEL;
use crate::base::id::RegionId;
use crate::placement::layout::{Cache, Layout, Target};

pub(super) const FORMAT: u8 = 6;

/// The bytes of `layout`, of which an earlier format has made `inner`.
pub(super) fn encode(inner: &[u8], layout: &Layout) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(FORMAT);
    out.put_u32(layout.level);
    put_bytes(&mut out, inner);
    out.put_u64(layout.renewed);
    put_caches(&mut out, &layout.caches);
    out.put_u32(layout.partner_caches.len() as u32);
    for (region, caches) in &layout.partner_caches {
        out.put_u64(region.0);
        put_caches(&mut out, caches);
    }
    out.freeze()
}

pub(super) fn decode(bytes: Bytes) -> Result<Layout, Malformed> {
    let mut r = Reader::new(bytes.slice(1..));
    let level = r.u32()?;
    if level > LEVEL {
        return Err(Malformed("layout: its data needs a newer release of driftkv"));
    }
    let inner = Layout::decode_without_level(r.bytes()?)?;
    let mut layout = Layout { level, renewed: r.u64()?, caches: read_caches(&mut r)?, ..inner };
    for _ in 0..r.count(12)? {
        layout.partner_caches.insert(RegionId(r.u64()?), read_caches(&mut r)?);
    }
    let is_sound = layout.renewed <= layout.version && layout.encode() == bytes;
    if is_sound { Ok(layout) } else { Err(Malformed("layout: bad caches")) }
}

fn put_caches(out: &mut BytesMut, caches: &BTreeMap<String, Cache>) {
    out.put_u32(caches.len() as u32);
    for (bucket, &Cache { target, declared_in, horizon }) in caches {
        put_bytes(out, bucket.as_bytes());
        [target.keys, target.bytes, declared_in, horizon].into_iter().for_each(|number| out.put_u64(number));
    }
}

fn read_caches(r: &mut Reader) -> Result<BTreeMap<String, Cache>, Malformed> {
    let mut caches = BTreeMap::new();
    for _ in 0..r.count(36)? {
        let (bucket, target) = (read_text(r)?, Target { keys: r.u64()?, bytes: r.u64()? });
        caches.insert(bucket, Cache { target, declared_in: r.u64()?, horizon: r.u64()? });
    }
    Ok(caches)
}
