//! What a process has used so far, as the system counts it in `/proc` (see proc(5)). Processor time
//! comes in units of 10 ms, so measure over seconds.

use std::fs;
use std::iter::Sum;
use std::ops::Sub;

/// The unit of processor time in `/proc/PID/stat`. `USER_HZ` is 100 on every current Linux.
const TICK_US: u64 = 10_000;

/// What one process has used, or several together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Processor time of all threads, in user and system mode.
    pub cpu_us: u64,
    /// Bytes written to disk.
    pub written_bytes: u64,
    /// Bytes read from disk, with what the system has read ahead.
    pub read_bytes: u64,
    /// Bytes that calls of `read` have returned, also from the system's cache.
    pub asked_bytes: u64,
    /// Memory that is resident now.
    pub resident_bytes: u64,
}

impl Usage {
    /// What process `pid` has used. Panics if there is none, because the caller has started it.
    pub fn read(pid: u32) -> Usage {
        let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).expect("a process that runs");
        let (stat, io, status) = (read("stat"), read("io"), read("status"));
        // The second field is the program's name, in parentheses, and may hold anything.
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        let ticks = |index: usize| fields.get(index).and_then(|field| field.parse::<u64>().ok()).expect("proc(5)");
        Usage {
            cpu_us: (ticks(11) + ticks(12)) * TICK_US,
            written_bytes: field(&io, "write_bytes:"),
            read_bytes: field(&io, "read_bytes:"),
            asked_bytes: field(&io, "rchar:"),
            resident_bytes: field(&status, "VmRSS:") * 1024,
        }
    }

    /// The sum over all `pids`.
    pub fn read_all(pids: &[u32]) -> Usage {
        pids.iter().map(|pid| Usage::read(*pid)).sum()
    }
}

fn field(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name)).expect("proc(5)");
    line.trim().trim_end_matches(" kB").parse().expect("proc(5)")
}

impl Sum for Usage {
    fn sum<I: Iterator<Item = Usage>>(all: I) -> Usage {
        all.fold(Usage::default(), |a, b| Usage {
            cpu_us: a.cpu_us + b.cpu_us,
            written_bytes: a.written_bytes + b.written_bytes,
            read_bytes: a.read_bytes + b.read_bytes,
            asked_bytes: a.asked_bytes + b.asked_bytes,
            resident_bytes: a.resident_bytes + b.resident_bytes,
        })
    }
}

impl Sub for Usage {
    type Output = Usage;

    /// What was used between `before` and `self`. Memory is not a sum over time, so it stays the
    /// current value.
    fn sub(self, before: Usage) -> Usage {
        Usage {
            cpu_us: self.cpu_us.saturating_sub(before.cpu_us),
            written_bytes: self.written_bytes.saturating_sub(before.written_bytes),
            read_bytes: self.read_bytes.saturating_sub(before.read_bytes),
            asked_bytes: self.asked_bytes.saturating_sub(before.asked_bytes),
            resident_bytes: self.resident_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Usage;

    #[test]
    fn work_shows_in_the_processor_time() {
        let before = Usage::read(std::process::id());
        let mut x = 1_u64;
        while (Usage::read(std::process::id()) - before).cpu_us < 30_000 {
            x = std::hint::black_box(x.wrapping_mul(3));
        }
        assert!(Usage::read(std::process::id()).resident_bytes > 1 << 20);
    }
}
