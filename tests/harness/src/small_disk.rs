//! Runs a test in a small file system of its own, which it may fill up.
//! The test process starts itself again in a private mount namespace, where a tmpfs is its temporary
//! directory. Nothing outside of that namespace sees the file system, and it vanishes with the last
//! process.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::skip;

/// Says where the file system is. It is set only within the namespace.
const PLACE: &str = "DRIFTKV_TEST_SMALL_DISK";
/// Mounts a file system of the size `$1` at `$2`, and becomes the program behind them.
const ENTER: &str = r#"mount -t tmpfs -o "size=$1" tmpfs "$2" && shift 2 && exec "$@""#;

/// Returns the file system if this process already runs in it. Otherwise runs the test `name` there
/// and returns `None` when it has passed. The name begins with the modules of the test.
///
/// Where the system allows no such namespace, the test is skipped with a message. With REQUIRE_ALL=1
/// it fails instead.
pub fn enter(name: &str, size: &str) -> Option<PathBuf> {
    if let Some(place) = std::env::var_os(PLACE) {
        return Some(place.into());
    }
    let place = TempDir::new().expect("a temporary directory");
    let is_allowed = within(place.path(), size).arg("true").status().is_ok_and(|status| status.success());
    if !is_allowed {
        skip::because("this system allows no private mount namespace (unshare -rm)");
        return None;
    }
    let me = std::env::current_exe().expect("this executable");
    let mut again = within(place.path(), size);
    let again =
        again.arg(me).args(["--exact", name, "--nocapture"]).env(PLACE, place.path()).env("TMPDIR", place.path());
    let ended = again.stderr(Stdio::inherit()).output().expect("the test runs again");
    let said = String::from_utf8_lossy(&ended.stdout);
    print!("{said}");
    assert!(ended.status.success(), "{name} failed in its file system, see above");
    assert!(said.contains("running 1 test\n"), "no test has the name {name}");
    None
}

fn within(place: &Path, size: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["-rm", "sh", "-c", ENTER, "sh", size]).arg(place);
    command
}
