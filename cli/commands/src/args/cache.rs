//! The flags of `driftkv cache`.

use clap::{ArgGroup, Subcommand};

use super::Connection;

#[derive(Debug, Subcommand)]
pub enum CacheCommand {
    /// Set the size above which a bucket evicts
    ///
    /// Eviction deletes keys, also those without an expiry. The new target replaces both limits of the
    /// old one. It is refused if it would evict more than half of the bucket at once.
    #[command(group(ArgGroup::new("target").required(true).multiple(true)))]
    Set {
        /// The bucket of a Redis database
        bucket: String,
        /// How many keys it keeps
        #[arg(long, value_name = "COUNT", group = "target", value_parser = clap::value_parser!(u64).range(1..))]
        keys: Option<u64>,
        /// How large one copy of them may be, such as 10Gi
        #[arg(long, value_name = "SIZE", group = "target", value_parser = parse_size)]
        bytes: Option<u64>,
        /// Begin although the bucket holds keys
        #[arg(long)]
        include_existing: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Stop evicting, and keep the keys that are left
    Stop {
        /// The bucket
        bucket: String,
        #[command(flatten)]
        connection: Connection,
    },
}

fn parse_size(text: &str) -> Result<u64, String> {
    let bytes = driftkv_user_io::size::bytes(text)?;
    if bytes > 0 { Ok(bytes) } else { Err("a target must be above 0; `cache stop` ends eviction".to_owned()) }
}
