//! Divides the machine's processors between the nodes and the load, so that the load takes no
//! processor time from the nodes that it measures. Threads and processes inherit the processors of
//! the thread that starts them (sched_setaffinity(2)).

use std::io;

/// One half of the processors that this process may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// The first half, which has one more if their number is odd. It is for the nodes.
    First,
    /// The second half. It is for the load.
    Second,
}

/// Keeps the calling thread, and everything that it starts from now on, on one half of `all`.
/// Errors: there is only one processor, or the system refuses.
#[cfg(target_os = "linux")]
pub fn keep_to(half: Half, all: &Processors) -> io::Result<()> {
    use rustix::thread::{CpuSet, sched_setaffinity};
    let mut chosen = CpuSet::new();
    let (first, second) = all.0.split_at(all.0.len().div_ceil(2));
    if second.is_empty() {
        return Err(io::Error::other("there is only one processor"));
    }
    for processor in if half == Half::First { first } else { second } {
        chosen.set(*processor);
    }
    Ok(sched_setaffinity(None, &chosen)?)
}

/// Always fails, because only Linux can do this.
#[cfg(not(target_os = "linux"))]
pub fn keep_to(_: Half, _: &Processors) -> io::Result<()> {
    Err(io::Error::other("only Linux can divide the processors"))
}

/// The numbers of the processors that this process may use.
#[derive(Clone, Debug)]
pub struct Processors(#[allow(dead_code, reason = "only Linux reads it")] Vec<usize>);

impl Processors {
    /// The processors of the calling thread. Errors: the system does not report them.
    #[cfg(target_os = "linux")]
    pub fn of_this_thread() -> io::Result<Processors> {
        let set = rustix::thread::sched_getaffinity(None)?;
        Ok(Processors((0..rustix::thread::CpuSet::MAX_CPU).filter(|number| set.is_set(*number)).collect()))
    }

    /// Empty, because only Linux reports them.
    #[cfg(not(target_os = "linux"))]
    pub fn of_this_thread() -> io::Result<Processors> {
        Ok(Processors(Vec::new()))
    }
}
