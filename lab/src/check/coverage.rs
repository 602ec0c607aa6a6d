//! Decides whether the values that one replica holds account for what a run wrote up to some moment.
//! The rule is that of lost writes (`judge`), applied to one replica while clients go on. It is
//! lenient in the same cases. Runs with deletes cannot be checked, because a delete leaves no value
//! by which to recognise it.

use std::path::Path;

use driftkv_judge::history::ReadError;

use super::judge;
use super::writes::{self, Written};

/// The writes of a run, up to some moment.
pub struct Coverage {
    written: Written,
    until_ns: u128,
}

impl Coverage {
    /// Reads the run in `directory`. Writes count if they ended at most `until_ns` nanoseconds
    /// after its start. An error means that its history cannot be read.
    pub fn read(directory: &Path, until_ns: u64) -> Result<Self, ReadError> {
        let (written, start_ns) = writes::of_run(directory)?;
        Ok(Self { written, until_ns: start_ns + u128::from(until_ns) })
    }

    /// Whether the values `there` account for every write of `key` that was acknowledged by then.
    pub fn has(&self, key: &str, there: &[String]) -> bool {
        let writes = self.written.keys.get(key).map(Vec::as_slice).unwrap_or_default();
        judge::covers(writes, there, self.until_ns)
    }
}
