//! Finds out how much memory this process may use, which decides the default limit of the index.
//! That is the smallest of the machine's memory and the limits of the process's cgroup and its ancestors, in
//! version 1 or 2. Only Linux reports these in files.

use std::fs;
use std::path::{Path, PathBuf};

/// The bytes of memory that this process may use, or `None` if the system does not say.
pub fn allowed() -> Option<u64> {
    allowed_by(|path| fs::read_to_string(path).ok())
}

fn allowed_by(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    // A group without a limit says `max`, or a number that is larger than any machine.
    let limits = groups.lines().flat_map(limit_files).filter_map(|file| read(&file)?.trim().parse().ok());
    limits.chain(read(Path::new("/proc/meminfo")).as_deref().and_then(of_machine)).min()
}

/// The files that may limit the group in this line of `/proc/self/cgroup`. A container may see its own group
/// as the root, which is the last of them.
fn limit_files(line: &str) -> Vec<PathBuf> {
    let Some((controllers, group)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(':')) else {
        return Vec::new();
    };
    let (root, name) = match controllers {
        "" => ("/sys/fs/cgroup", "memory.max"),
        _ if controllers.split(',').any(|it| it == "memory") => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
        _ => return Vec::new(),
    };
    Path::new(group.trim_start_matches('/')).ancestors().map(|group| Path::new(root).join(group).join(name)).collect()
}

fn of_machine(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1_024)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::allowed_by;

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:        8 kB\nMemFree: 1 kB\n");

    fn allowed(files: &[(&str, &str)]) -> Option<u64> {
        allowed_by(|path| files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned()))
    }

    #[test]
    fn the_smallest_limit_of_the_group_and_its_ancestors_counts() {
        let group = ("/proc/self/cgroup", "0::/a/b\n");
        let (own, parent) = (("/sys/fs/cgroup/a/b/memory.max", "max\n"), ("/sys/fs/cgroup/a/memory.max", "700\n"));
        assert_eq!(allowed(&[MACHINE, group, own, parent]), Some(700));
        assert_eq!(allowed(&[MACHINE, group, own]), Some(8_192));
        assert_eq!(allowed(&[]), None);
    }

    #[test]
    fn a_container_finds_its_limit_at_the_root_in_both_versions() {
        let second = [MACHINE, ("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "500\n")];
        assert_eq!(allowed(&second), Some(500));
        let group = ("/proc/self/cgroup", "5:cpu,cpuacct:/docker/c\n4:memory:/docker/c\n");
        let file = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(allowed(&[MACHINE, group, (file, "600\n")]), Some(600));
        assert_eq!(allowed(&[MACHINE, group, (file, "9223372036854771712\n")]), Some(8_192));
    }
}
