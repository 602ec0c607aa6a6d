//! The flags of `driftkv backup` and `driftkv restore`.

use std::time::Duration;

use clap::{Args as ClapArgs, Subcommand};

use super::{Connection, parse_time};

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Keep all members from deleting hints and moving partitions, and print the id of this hold
    ///
    /// Snapshots of all disks that are taken under one hold are a backup, even if they are taken at
    /// different moments. Clients go on meanwhile.
    Hold {
        /// How long the hold lasts unless it is released, at most 24h
        #[arg(long = "for", value_name = "TIME", value_parser = parse_time, default_value = "10m")]
        time: Duration,
        #[command(flatten)]
        connection: Connection,
    },
    /// End a hold. Fails if it has not lasted at all members until now
    Release {
        /// The id that `hold` printed [default: any hold]
        #[arg(value_parser = parse_id)]
        id: Option<u64>,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, ClapArgs)]
pub struct RestoreArgs {
    /// Go on although copies are missing, or were not made under one hold
    #[arg(long)]
    pub accept_loss: bool,
    /// How long to wait until all nodes answer, such as 500ms or 2m
    #[arg(long, value_name = "TIME", value_parser = parse_time, default_value = "60s")]
    pub timeout: Duration,
    #[command(flatten)]
    pub connection: Connection,
}

fn parse_id(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text.trim(), 16).map_err(|_| "the id of a hold has 16 hexadecimal digits".to_owned())
}
