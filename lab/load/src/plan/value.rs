//! Makes values that name the write they come from. The head of a value holds the run and the value
//! id, and random bytes fill the rest.
//! Invariant: a value counts as a write of this run only if its own bytes say so.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;

use super::random::Random;

/// The length of the longest head: the mark, the run, a worker below 100,000, any counter, and
/// separators. A shorter value could not hold the name of its write.
pub(super) const HEAD_BYTES_MAX: usize = MARK.len() + 16 + 1 + 5 + 1 + 20 + 1;
const MARK: &str = "driftkv-lab ";
/// The filling is cut from a stock of this many random bytes. They are random so that compression
/// cannot make the store look better.
const STOCK_BYTES: usize = 64 * 1024;

/// Names one write of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ValueId {
    /// The worker that planned the write.
    pub worker: u32,
    /// The number of the write among the worker's operations.
    pub counter: u64,
}

impl ValueId {
    /// The number in the run of the operation that wrote the value, if the run has so many `workers`.
    pub fn seq(self, workers: u32) -> u64 {
        self.counter.saturating_mul(workers.max(1).into()).saturating_add(self.worker.into())
    }

    /// The write with the number `seq`.
    pub fn of_seq(seq: u64, workers: u32) -> Self {
        let workers = u64::from(workers.max(1));
        Self { worker: (seq % workers) as u32, counter: seq / workers }
    }

    /// The run and the id of the write that made `value`, or `None` if no load client made it.
    pub fn from_value(value: &[u8]) -> Option<(u64, Self)> {
        let head = value.get(..value.len().min(80))?;
        let rest = head.strip_prefix(MARK.as_bytes())?;
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        let text = std::str::from_utf8(rest.get(..end)?).ok()?;
        let (run, id) = text.split_once(' ')?;
        Some((u64::from_str_radix(run, 16).ok()?, id.parse().ok()?))
    }
}

impl fmt::Display for ValueId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}", self.worker, self.counter)
    }
}

impl FromStr for ValueId {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (worker, counter) = text.split_once('.').ok_or(())?;
        Ok(Self { worker: worker.parse().map_err(|_| ())?, counter: counter.parse().map_err(|_| ())? })
    }
}

/// The start value of FNV-1a.
pub(super) const FNV_START: u64 = 0xcbf2_9ce4_8422_2325;

/// FNV-1a, continued from `hash`.
pub(super) fn fnv(hash: u64, bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(hash, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Makes the values of a run.
#[derive(Clone, Debug)]
pub struct Filler {
    run: u64,
    value_bytes: usize,
    stock: Vec<u8>,
}

impl Filler {
    /// Makes values of `value_bytes` each. `Plan::check` makes sure that the head fits.
    pub fn new(run: u64, seed: u64, value_bytes: usize) -> Self {
        let mut random = Random::new(seed, u64::MAX);
        let words = (STOCK_BYTES + value_bytes).div_ceil(8);
        let stock = (0..words).flat_map(|_| random.bits().to_le_bytes()).collect();
        Self { run, value_bytes, stock }
    }

    /// The name of a value that was read:
    /// - `ID` if a write of this run made it
    /// - `damaged ID` if it claims to be from this run, but its bytes differ from those that were
    ///   written
    /// - `RUN/ID` if another run made it
    /// - `unknown HASH` if no load client made it
    pub fn name(&self, value: &[u8]) -> String {
        match ValueId::from_value(value) {
            Some((run, id)) if run == self.run && self.value(id) == value => id.to_string(),
            Some((run, id)) if run == self.run => format!("damaged {id}"),
            Some((run, id)) => format!("{run:016x}/{id}"),
            None => format!("unknown {:016x}", fnv(FNV_START, value.iter().copied())),
        }
    }

    /// The value of one write.
    pub fn value(&self, id: ValueId) -> Bytes {
        let mut value = Vec::with_capacity(self.value_bytes.max(80));
        value.extend_from_slice(format!("{MARK}{:016x} {id}\n", self.run).as_bytes());
        let missing = self.value_bytes.saturating_sub(value.len());
        let from = (id.counter.wrapping_mul(7919) % STOCK_BYTES as u64) as usize;
        value.extend_from_slice(self.stock.get(from..from + missing).unwrap_or_default());
        Bytes::from(value)
    }
}
