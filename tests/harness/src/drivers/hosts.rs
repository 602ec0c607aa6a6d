//! Gives a driver host names of its own. It runs in a private mount namespace, where other files cover those of the
//! resolver. Nothing outside of that namespace sees them, and no name server is asked.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::skip;

/// Mounts the files of the folder `$1`, and becomes the program behind it.
const ENTER: &str = r#"mount --bind "$1/hosts" /etc/hosts && mount --bind "$1/nsswitch.conf" /etc/nsswitch.conf &&
shift && exec "$@""#;

/// The files of a resolver. Dropping it deletes them.
pub struct Hosts(TempDir);

impl Hosts {
    /// Files in which `name` has these addresses.
    ///
    /// Where the system allows no such namespace, it returns `None`, and the test is skipped with a message. With
    /// REQUIRE_ALL=1 it fails instead.
    pub fn new(name: &str, addresses: &[Ipv4Addr]) -> Option<Hosts> {
        let hosts = Hosts(TempDir::new().expect("a temporary directory"));
        let lines = Vec::from_iter(addresses.iter().map(|address| format!("{address} {name}\n")));
        fs::write(hosts.0.path().join("hosts"), lines.concat()).expect("a file");
        fs::write(hosts.0.path().join("nsswitch.conf"), "hosts: files\n").expect("a file");
        if !hosts.command(Path::new("true")).status().is_ok_and(|status| status.success()) {
            skip::because("this system allows no private mount namespace (unshare -rm) with another /etc/hosts");
            return None;
        }
        Some(hosts)
    }

    /// The command that runs `program` with these files.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-c", ENTER, "sh"]).arg(self.0.path()).arg(program);
        // Without this, glibc may return only the first address of a name.
        command.env("RESOLV_MULTI", "on");
        // The user is root in the namespace, so a driver would otherwise install its tools again in another folder.
        if std::env::var_os("DRIFTKV_TOOLS").is_none() {
            command.env("DRIFTKV_TOOLS", format!("/var/tmp/driftkv-tools-{}", rustix::process::getuid().as_raw()));
        }
        command
    }
}
