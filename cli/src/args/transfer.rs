//! The flags of `keys`, `export` and `import`, in `driftkv` and in `kubectl driftkv`.

use std::path::PathBuf;

use clap::Args as ClapArgs;

use super::Output;

/// The flags that say who is read for a listing.
#[derive(Debug, ClapArgs)]
pub struct ListArgs {
    /// Replicas that must answer for each key [default: the cluster's R]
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
    /// Stop after so many keys
    #[arg(long, value_name = "COUNT")]
    pub limit: Option<usize>,
    /// Output format. Text escapes what cannot be printed; json has one exact object on each line
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    #[command(flatten)]
    pub list: ListArgs,
}

#[derive(Debug, ClapArgs)]
pub struct ExportArgs {
    /// The file to write. It is created or replaced only when the export is complete [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Only this bucket [default: all]
    #[arg(short, long)]
    pub bucket: Option<String>,
    #[command(flatten)]
    pub list: ListArgs,
}

#[derive(Debug, ClapArgs)]
pub struct ImportArgs {
    /// The file that `export` wrote, or `-` for stdin
    #[arg(short, long, value_name = "FILE")]
    pub file: PathBuf,
    /// Replace other values of the file's keys, instead of keeping them as siblings
    #[arg(long)]
    pub overwrite: bool,
    /// Check the file, and write nothing
    #[arg(long)]
    pub dry_run: bool,
}
