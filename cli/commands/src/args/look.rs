//! The flags of `inspect` and `dashboard`, which both programs have.

use std::ffi::OsString;

use clap::Args as ClapArgs;

use super::Output;

#[derive(Debug, ClapArgs)]
pub struct InspectArgs {
    /// The key, which may have any bytes
    #[arg(allow_negative_numbers = true)]
    pub key: OsString,
    /// KEY is in base64, like `keyBase64` in the output of `-o json`
    #[arg(long)]
    pub key_base64: bool,
    /// Show the counter, set or map of KEY, which is apart from its value
    #[arg(long)]
    pub map: bool,
    /// Show KEY of the Redis API, which is apart from both. --bucket names the bucket of its database
    #[arg(long, conflicts_with = "map")]
    pub redis: bool,
    /// The key's bucket
    #[arg(short, long, default_value = driftkv_proto::BUCKET_DEFAULT)]
    pub bucket: OsString,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

#[derive(Debug, ClapArgs)]
pub struct DashboardArgs {
    /// The port of the page on 127.0.0.1 [default: any that is free]
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
}
