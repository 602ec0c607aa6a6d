//! The small file that makes a folder a log. It has the format and the secret, and says how far the log has come
//! at least. Without it, a log that has lost its newest segment would look like an older log.
//!
//! It has two copies, which are written in turn. So a crash leaves one of them whole.

use bytes::{Buf, BufMut};
use twox_hash::XxHash3_64;

use crate::Error;
use crate::disk::{Disk, FileId};
use crate::format::SECTOR;

pub(crate) const ANCHOR: FileId = 0;
const FORMAT: u32 = 3;
const MAGIC: &[u8; 8] = b"driftkv\n";
/// Each copy has a page of its own.
const PAGE: u64 = 4_096;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Anchor {
    /// How often it was written. The copy with the higher count is in force.
    count: u64,
    pub(crate) secret: u128,
    /// The head has at least this sequence number.
    pub(crate) sequence: u64,
    /// The log has at least this commit.
    pub(crate) commit: u64,
    /// The commit that the log was converted at, or 0.
    pub(crate) origin: u64,
    /// Whether the log is a conversion that has not ended.
    pub(crate) is_unfinished: bool,
}

impl Anchor {
    /// The copy that is in force, or `None` if neither is whole. The file must exist.
    pub(crate) fn load(disk: &dyn Disk) -> Result<Option<Anchor>, Error> {
        let copy = |at| Anchor::read(&disk.read_vec(ANCHOR, at, SECTOR)?);
        Ok([copy(0)?, copy(PAGE)?].into_iter().flatten().max_by_key(|anchor| anchor.count))
    }

    fn read(bytes: &[u8]) -> Result<Option<Anchor>, Error> {
        let Some((content, sum)) = bytes.split_last_chunk().filter(|_| bytes.len() as u64 == SECTOR) else {
            return Ok(None);
        };
        let is_whole = XxHash3_64::oneshot(content) == u64::from_le_bytes(*sum);
        let Some(mut rest) = content.strip_prefix(MAGIC).filter(|_| is_whole) else { return Ok(None) };
        match rest.get_u32_le() {
            FORMAT => {}
            other => return Err(Error::Newer(other)),
        }
        let (secret, [count, sequence, commit, origin]) = (rest.get_u128_le(), [(); 4].map(|()| rest.get_u64_le()));
        Ok(Some(Anchor { count, secret, sequence, commit, origin, is_unfinished: rest.get_u8() != 0 }))
    }

    /// Begins a log in a folder that has none.
    pub(crate) fn create(disk: &dyn Disk, secret: u128, origin: u64) -> Result<Anchor, Error> {
        let mut anchor = Anchor { count: 0, secret, sequence: 0, commit: origin, origin, is_unfinished: origin > 0 };
        disk.allocate(ANCHOR, 2 * PAGE).and_then(|()| disk.sync(ANCHOR)).map_err(disk.failed(ANCHOR))?;
        anchor.save_both(disk)?;
        disk.sync_names().map_err(disk.failed(ANCHOR))?;
        Ok(anchor)
    }

    /// Writes both copies, for a change that must outlast damage to one of them.
    pub(crate) fn save_both(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        self.save(disk)?;
        self.save(disk)
    }

    /// Replaces the older copy. The newer one must be durable.
    pub(crate) fn save(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        self.count += 1;
        let mut out = MAGIC.to_vec();
        out.put_u32_le(FORMAT);
        out.put_u128_le(self.secret);
        [self.count, self.sequence, self.commit, self.origin].into_iter().for_each(|number| out.put_u64_le(number));
        out.put_u8(self.is_unfinished.into());
        out.resize(SECTOR as usize - 8, 0);
        out.put_u64_le(XxHash3_64::oneshot(&out));
        // Damage may have cut off the older copy.
        disk.allocate(ANCHOR, 2 * PAGE).map_err(disk.failed(ANCHOR))?;
        disk.write_synced(ANCHOR, self.count % 2 * PAGE, &out)
    }
}
