//! The flags of `driftkv-node salvage`.
//! Invariant: no variable of the environment sets them, because those describe a node that serves.

use std::path::PathBuf;

use clap::Parser;

use super::mode::Mode;

const NAME: &str = "salvage";

const AFTER: &str = "\
Exit codes: 0 the file was written, also if something was skipped, 1 failed or nothing is intact, 2 wrong usage.

Example:
  driftkv-node salvage --data ./demo-0 --to saved.jsonl
  driftkv import -f saved.jsonl";

/// Write all intact values and maps of a data directory to a file for `driftkv import`
///
/// This works also on a directory that a node refuses, and on a backup. The command never changes the
/// directory, and says on stderr what it had to skip. Stop the node first.
#[derive(Debug, Parser)]
#[command(name = NAME, bin_name = "driftkv-node salvage", after_help = AFTER, max_term_width = 120)]
pub struct Salvage {
    /// The data directory, a copy of it, or a folder such as `aside-1` in it
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// The file to create, outside of DIR, or `-` for stdout. A file that exists is refused
    #[arg(long, value_name = "FILE")]
    pub to: PathBuf,
    /// The mode of the cluster. With it, the directory is read once instead of twice [default: as the
    /// layout in DIR says]
    #[arg(long, value_enum)]
    mode: Option<Mode>,
}

impl Salvage {
    /// The flags, if this process was started as `driftkv-node salvage`. Wrong ones end the process.
    pub fn asked() -> Option<Salvage> {
        let arguments = || std::env::args_os().skip(1);
        (arguments().next()? == NAME).then(|| Salvage::parse_from(arguments()))
    }

    /// Whether the cluster had a leader, if the flags say so.
    pub fn is_leader_mode(&self) -> Option<bool> {
        self.mode.map(|mode| mode != Mode::Leaderless)
    }
}
