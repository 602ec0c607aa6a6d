//! The flags of `delete`, in `driftkv` and in `kubectl driftkv`.

use std::ffi::OsString;

use clap::{Args as ClapArgs, ValueEnum};

use super::{CONTEXT_FILE_ID, CONTEXT_ID, KeyArgs, WriteArgs};

/// The arguments that are about a single key.
const OF_ONE_KEY: [&str; 7] = ["key", "key_base64", "trace", "intent", "request_id", CONTEXT_ID, CONTEXT_FILE_ID];

#[derive(Debug, ClapArgs)]
pub struct DeleteArgs {
    #[command(flatten)]
    pub key: KeyArgs,
    #[command(flatten)]
    pub write: WriteArgs,
    /// What to delete [default: with-context if a context is given, else overwrite-all]
    #[arg(long, value_enum)]
    pub intent: Option<DeleteIntent>,
    /// Instead of KEY, delete all keys of the bucket that begin with this
    #[arg(long, group = "many", conflicts_with_all = OF_ONE_KEY)]
    pub prefix: Option<OsString>,
    /// Instead of KEY, delete all keys of the bucket
    #[arg(long, group = "many", conflicts_with_all = OF_ONE_KEY)]
    pub all_keys: bool,
    /// List the keys that --prefix or --all-keys would delete, and delete nothing
    #[arg(long, requires = "many", conflicts_with = "key")]
    pub dry_run: bool,
    /// Confirm --prefix or --all-keys. Without this, the keys are only counted
    #[arg(long, requires = "many", conflicts_with = "key")]
    pub yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DeleteIntent {
    /// Deletes what the context has seen
    WithContext,
    /// Deletes everything that R replicas show
    OverwriteAll,
}
