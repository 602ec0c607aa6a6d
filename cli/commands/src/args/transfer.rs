//! The flags of `keys`, `export` and `import`, in `driftkv` and in `kubectl driftkv`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args as ClapArgs, ValueEnum};
use driftkv_admin::RecordKind;

use super::Output;

/// The flags that say who is read for a listing.
#[derive(Debug, ClapArgs)]
pub struct ListArgs {
    /// Replicas that must answer for each key [default: the R of the bucket or the cluster]
    #[arg(short, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub r: Option<u32>,
    /// Read only the partitions on the disk of the node with this name. That works although the
    /// cluster cannot serve
    #[arg(long, value_name = "NODE", conflicts_with = "r")]
    pub node: Option<String>,
}

#[derive(Debug, ClapArgs)]
pub struct KeysArgs {
    /// The bucket
    #[arg(short, long, default_value = driftkv_proto::BUCKET_DEFAULT)]
    pub bucket: String,
    /// List all buckets. As text, each line has the bucket, a tab and the key
    #[arg(short = 'A', long, conflicts_with = "bucket")]
    pub all_buckets: bool,
    /// Only the keys that begin with this
    #[arg(long)]
    pub prefix: Option<OsString>,
    /// Only the keys of this kind [default: all, but only values with -0]
    #[arg(long, value_enum)]
    pub kind: Option<Kind>,
    /// Stop after so many keys
    #[arg(long, value_name = "COUNT")]
    pub limit: Option<usize>,
    /// Output format. Text quotes a key that cannot be printed as $'…'; json has one exact object on each line
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    /// Print each key as it is and end it with a zero byte, for `xargs -0`
    #[arg(short = '0', long, conflicts_with_all = ["output", "all_buckets"])]
    pub null: bool,
    #[command(flatten)]
    pub list: ListArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// What `put` writes
    Value,
    /// Counters, sets and maps. As text, their lines end with a tab and `(map)`
    Map,
    /// The keys of the Redis API. As text, their lines end with a tab and `(redis)`
    Redis,
}

impl From<Kind> for RecordKind {
    fn from(kind: Kind) -> RecordKind {
        RecordKind::of(kind == Kind::Map, kind == Kind::Redis)
    }
}

#[derive(Debug, ClapArgs)]
pub struct ExportArgs {
    /// The file to write. It is created or replaced only when the export is complete [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Only this bucket [default: all]
    #[arg(short, long, value_parser = NonEmptyStringValueParser::new())]
    pub bucket: Option<String>,
    /// Only the keys that begin with this
    #[arg(long)]
    pub prefix: Option<OsString>,
    /// Compress with gzip [default: if the name of the file ends with .gz]
    #[arg(long)]
    pub gzip: bool,
    /// Succeed although the bucket or the prefix has no keys, or an empty export replaces a file
    #[arg(long)]
    pub allow_empty: bool,
    /// Leave out the field `export`, by which `import` recognises a file that has lost lines. The
    /// `import` of driftkv 0.2.0 needs this
    #[arg(long)]
    pub no_marks: bool,
    #[command(flatten)]
    pub list: ListArgs,
}

#[derive(Debug, ClapArgs)]
pub struct ImportArgs {
    /// The file that `export` wrote, or `-` for stdin. It may be compressed with gzip
    #[arg(short, long, value_name = "FILE")]
    pub file: PathBuf,
    /// Only the keys that the file has in this bucket [default: all]
    #[arg(short, long, value_parser = NonEmptyStringValueParser::new())]
    pub bucket: Option<String>,
    /// Write the keys into this bucket instead of their own
    #[arg(long, value_name = "BUCKET", value_parser = NonEmptyStringValueParser::new())]
    pub into: Option<String>,
    /// Import all values as ones that never expire, also those that have expired
    #[arg(long)]
    pub no_expiry: bool,
    /// Accept an export that was cut short or has lost lines
    #[arg(long)]
    pub partial: bool,
    /// Succeed although there is no key to import
    #[arg(long)]
    pub allow_empty: bool,
    /// Replace other values of the file's keys, instead of keeping them as siblings. In a map, change the fields
    /// and counters that differ from those of the file. Replace a Redis key that differs
    #[arg(long)]
    pub overwrite: bool,
    /// Check the file, and write nothing
    #[arg(long)]
    pub dry_run: bool,
}
