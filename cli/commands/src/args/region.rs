//! The flags of `driftkv region`.

use std::time::Duration;

use clap::{Args as ClapArgs, Subcommand};
use driftkv_admin::regions::check_name;

use super::{Connection, Output, parse_time};

#[derive(Debug, Subcommand)]
pub enum RegionCommand {
    /// Show each other region: its state, and the lag and backlog in both directions
    ///
    /// A region is `linking` until both sides have declared each other, and `filling` during its first
    /// full sync and the one after a lost node. It is `behind` while a key has been pending for 10 s or
    /// another full sync runs, and otherwise `current`. If it is `unreachable` or `refused`, a line
    /// below the table says why.
    Status {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
    /// Wait until another region has all that this one has acknowledged so far
    ///
    /// All members must run. Writes that come later are not waited for. If either
    /// region has lost a node, this also waits until the other has refilled it.
    Wait {
        #[command(flatten)]
        args: WaitArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Start a full sync with another region, in both directions
    ///
    /// The regions compare all shared keys, and send only those that differ. It goes on after restarts and
    /// cuts. `region wait` in each region says when the other has all its keys.
    Sync {
        #[command(flatten)]
        args: SyncArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Share buckets with another region, or change its address
    ///
    /// Run it in both regions. Sharing begins when each has named the other, and one of them has never
    /// shared the bucket. It ends only when a region is given up. For secured regions, also list the other
    /// one under `regions` in the manifest of `driftkv secure`, which makes its token.
    Add {
        #[command(flatten)]
        args: AddArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Give another region up for good
    ///
    /// If it still answers or calls, the backlogs drain first, so stop its clients. Otherwise the writes that it
    /// has not sent are lost. Afterwards only a new cluster can take its name. Run this in each region
    /// that remains.
    Remove {
        #[command(flatten)]
        args: RemoveArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, ClapArgs)]
pub struct WaitArgs {
    /// The other region
    #[arg(value_name = "REGION", value_parser = parse_name)]
    pub region: String,
    /// Stop waiting after this time, with exit code 4 [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub timeout: Option<Duration>,
}

#[derive(Debug, ClapArgs)]
pub struct SyncArgs {
    /// The other region
    #[arg(value_name = "REGION", value_parser = parse_name)]
    pub region: String,
}

#[derive(Debug, ClapArgs)]
pub struct AddArgs {
    /// The other region
    #[arg(value_name = "REGION", value_parser = parse_name)]
    pub region: String,
    /// Where our nodes reach the client port of any of its nodes
    #[arg(value_name = "HOST[:PORT]")]
    pub address: String,
    /// The name of this region. It is needed only the first time
    #[arg(long = "as", value_name = "NAME", value_parser = parse_name)]
    pub own_name: Option<String>,
    /// A bucket to share with it; repeatable
    #[arg(short, long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub bucket: Vec<String>,
}

#[derive(Debug, ClapArgs)]
pub struct RemoveArgs {
    /// The other region
    #[arg(value_name = "REGION", value_parser = parse_name)]
    pub region: String,
    /// Its cluster id, as `region status` shows it. So a repeated command cannot give up a successor.
    /// A region that was never linked has none
    #[arg(long, value_name = "ID", value_parser = parse_cluster_id)]
    pub cluster_id: Option<[u8; 16]>,
    /// Do not wait for the backlogs, although the region answers
    #[arg(long, conflicts_with = "timeout")]
    pub accept_loss: bool,
    /// Stop waiting after this time, with exit code 4 and nothing changed [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub timeout: Option<Duration>,
    /// Keep the region, and only take back `region add` for this bucket, whose sharing has not begun
    #[arg(short, long, conflicts_with_all = ["cluster_id", "accept_loss", "timeout"])]
    pub bucket: Option<String>,
}

/// The flag of all writes that makes them wait for other regions.
#[derive(Clone, Debug, Default, ClapArgs)]
pub struct WaitFor {
    /// Answer only when these other regions have the write too, separated by commas; repeatable. If the
    /// time runs out, the write stays and reaches them later
    #[arg(long, value_name = "REGION", value_delimiter = ',', value_parser = parse_name)]
    pub wait_for: Vec<String>,
}

impl RegionCommand {
    /// The flags that say which nodes are asked.
    pub fn connection(&self) -> &Connection {
        let (Self::Status { connection, .. }
        | Self::Wait { connection, .. }
        | Self::Sync { connection, .. }
        | Self::Add { connection, .. }
        | Self::Remove { connection, .. }) = self;
        connection
    }
}

fn parse_name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned()).map_err(|error| error.to_string())
}

fn parse_cluster_id(text: &str) -> Result<[u8; 16], String> {
    let is_id = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    let id = u128::from_str_radix(text, 16).ok().filter(|_| is_id);
    id.map(u128::to_be_bytes).ok_or_else(|| "a cluster id has 32 hexadecimal digits".to_owned())
}
