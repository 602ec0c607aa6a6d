//! A throwaway node for the tests of an application.
//!
//! ```no_run
//! # async fn test() -> Result<(), driftkv_client::BoxError> {
//! let node = driftkv_client::testing::TestNode::start()?;
//! let carts = node.bucket()?;
//! assert_eq!(carts.map("ada").add("apples", 2).await?, 2);
//! # Ok(()) }
//! ```
//!
//! The node is `driftkv up --single`. The variable `DRIFTKV_PROGRAM` names that program if it is not on the `PATH`.
//! If `DRIFTKV_TEST_ENDPOINTS` is set, its nodes are used and none is started. `DRIFTKV_ENDPOINTS` is ignored, because
//! it may name production.

mod process;

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fmt, thread};

use crate::{Bucket, Error, connect};
use process::Process;

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How much of a test's name goes into the name of its bucket.
const NAME_CHARS_MAX: usize = 40;

/// A running node. Dropping it ends the node and deletes its data. So does the end of the test program, however that
/// comes about. Tests on different runtimes may therefore share one in a `static`.
#[derive(Debug)]
pub struct TestNode {
    address: String,
    _process: Option<Process>,
}

/// Why no node was started. Its text says what to do. No process is left.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The program could not be run.
    #[error("cannot run `{program}`: {source}; install driftkv, and put it on the PATH or name it in DRIFTKV_PROGRAM")]
    NoProgram {
        /// What was tried.
        program: String,
        /// What the system said.
        source: std::io::Error,
    },
    /// The program ended, or printed something else than an address.
    #[error(
        "`{program} up --single` started no node; check the manifest, and that the program is of release 0.4.0 or \
         later. It said:\n{stderr}"
    )]
    Failed {
        /// What was run.
        program: String,
        /// The end of its standard error.
        stderr: String,
    },
    /// The node did not serve within a minute.
    #[error("`{program} up --single` started no node within a minute; run it by hand to see why. It said:\n{stderr}")]
    TimedOut {
        /// What was run.
        program: String,
        /// The end of its standard error.
        stderr: String,
    },
}

impl TestNode {
    /// Starts a node, and blocks until it serves.
    pub fn start() -> Result<Self, StartError> {
        Self::launch(None)
    }

    /// The same, with the buckets, the mode and the limits of the manifest in this file. The nodes of
    /// `DRIFTKV_TEST_ENDPOINTS` keep their own settings.
    pub fn start_with(manifest: impl AsRef<Path>) -> Result<Self, StartError> {
        Self::launch(Some(manifest.as_ref()))
    }

    fn launch(manifest: Option<&Path>) -> Result<Self, StartError> {
        if let Some(endpoints) = variable("DRIFTKV_TEST_ENDPOINTS") {
            return Ok(Self { address: endpoints.to_string_lossy().into_owned(), _process: None });
        }
        let mut command = Command::new(variable("DRIFTKV_PROGRAM").unwrap_or_else(|| OsString::from("driftkv")));
        command.args(["up", "--single", "--stop-on-eof"]);
        if let Some(manifest) = manifest {
            command.arg("-f").arg(manifest);
        }
        let (process, address) = Process::start(command, START_TIMEOUT)?;
        Ok(Self { address, _process: Some(process) })
    }

    /// Where the node is reached, as [`connect`] takes it.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// A new, empty bucket with connections of its own. Its [name](Bucket::name) begins with that of the test.
    ///
    /// Errors: there is no tokio runtime, or `DRIFTKV_TEST_ENDPOINTS` has something else than addresses.
    pub fn bucket(&self) -> Result<Bucket, Error> {
        // The test harness names each thread after its test.
        let name = unique_name(thread::current().name().unwrap_or("test"));
        Ok(connect(&self.address)?.bucket(&name))
    }
}

/// A test that fails with `?` or `unwrap` prints this, so it is the readable text.
impl fmt::Debug for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

fn unique_name(test: &str) -> String {
    let function = test.rsplit("::").next().unwrap_or(test);
    let cleaned = function.chars().map(|it| if it.is_ascii_alphanumeric() { it.to_ascii_lowercase() } else { '-' });
    format!("{}-{:016x}", String::from_iter(cleaned.take(NAME_CHARS_MAX)), rand::random::<u64>())
}

#[cfg(test)]
mod tests {
    use super::{NAME_CHARS_MAX, unique_name};

    #[test]
    fn a_bucket_is_named_after_its_test_and_never_twice_the_same() {
        let name = unique_name("carts::tests::Käse_is_added");
        assert!(name.starts_with("k-se-is-added-"), "{name}");
        assert_ne!(name, unique_name("carts::tests::Käse_is_added"));
        assert_eq!(unique_name(&"long".repeat(100)).len(), NAME_CHARS_MAX + 17);
    }
}
