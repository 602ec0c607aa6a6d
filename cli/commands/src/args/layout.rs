//! The flags of `driftkv layout` and `kubectl driftkv layout`.

use std::time::Duration;

use clap::{Args as ClapArgs, Subcommand};

use super::{Output, parse_time};

/// `C`: the flags that name the cluster, if the program has any for each command.
#[derive(Debug, Subcommand)]
pub enum LayoutCommand<C: ClapArgs> {
    /// Show the newest layout
    Show {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
        #[command(flatten)]
        connection: C,
    },
    /// Show what changed from version to version, the newest last
    History {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
        #[command(flatten)]
        connection: C,
    },
    /// Hand the leadership to a member, in a cluster that has a leader
    ///
    /// Requests wait for the new leader, so clients see no errors.
    Lead {
        /// The name of the member
        #[arg(value_name = "NODE")]
        node: String,
        #[command(flatten)]
        connection: C,
    },
    /// Change what the layout says about a member, while the cluster serves
    ///
    /// The members agree on the next version. Another zone or capacity may move partitions, and the
    /// command waits for that.
    Set {
        #[command(flatten)]
        args: SetArgs,
        #[command(flatten)]
        connection: C,
    },
    /// Make running, empty nodes members, and move their share of the partitions to them
    ///
    /// The members first check that each new node has the same settings, and that they can reach its peer address.
    /// A node that was removed earlier rejoins with an empty data directory. On Kubernetes, use `kubectl scale`
    /// instead.
    Add {
        #[command(flatten)]
        args: AddArgs,
        #[command(flatten)]
        connection: C,
    },
    /// Move all partitions and hints away from members, and then remove them
    ///
    /// `layout drain --undo` keeps a member that has not left yet. On Kubernetes, use `kubectl scale`
    /// instead.
    Remove {
        #[command(flatten)]
        args: RemoveArgs,
        #[command(flatten)]
        connection: C,
    },
    /// Move all partitions away from members. They stay members, and take requests
    Drain {
        #[command(flatten)]
        args: DrainArgs,
        #[command(flatten)]
        connection: C,
    },
    /// Put empty nodes in the place of members whose data is missing, damaged or rolled back
    ///
    /// The new node copies the partitions of the old one from the other owners. It has the old name, unless
    /// --with names it. Start it first. Under `driftkv up` this command does that, and puts the old data aside.
    ///
    /// Switch the old node off first. While it runs behind a cut, even strict reads can miss acknowledged writes.
    Replace {
        #[command(flatten)]
        args: ReplaceArgs,
        #[command(flatten)]
        connection: C,
    },
    /// Set how fast partitions move, also while they do
    Limit {
        /// Bytes a second that each node may receive, such as 100MiB. A new cluster has 32MiB
        #[arg(value_name = "SIZE", value_parser = parse_rate)]
        bytes_per_second: u64,
        #[command(flatten)]
        connection: C,
    },
}

impl<C: ClapArgs> LayoutCommand<C> {
    /// The flags that name the cluster.
    pub fn connection(&self) -> &C {
        match self {
            Self::Show { connection, .. }
            | Self::History { connection, .. }
            | Self::Lead { connection, .. }
            | Self::Set { connection, .. }
            | Self::Add { connection, .. }
            | Self::Remove { connection, .. }
            | Self::Drain { connection, .. }
            | Self::Replace { connection, .. }
            | Self::Limit { connection, .. } => connection,
        }
    }
}

#[derive(Debug, ClapArgs)]
#[command(group = clap::ArgGroup::new("changes").required(true).multiple(true))]
pub struct SetArgs {
    /// The name of the member
    #[arg(value_name = "NODE")]
    pub node: String,
    /// Its zone; an empty word means none
    #[arg(long, group = "changes")]
    pub zone: Option<String>,
    /// Its share of partitions relative to other members
    #[arg(long, value_name = "NUMBER", group = "changes", value_parser = clap::value_parser!(u32).range(1..))]
    pub capacity: Option<u32>,
    /// Where clients reach it
    #[arg(long, value_name = "HOST:PORT", group = "changes")]
    pub client_address: Option<String>,
    /// Where the other nodes reach it
    #[arg(long, value_name = "HOST:PORT", group = "changes")]
    pub peer_address: Option<String>,
    /// Where operators reach it
    #[arg(long, value_name = "HOST:PORT", group = "changes")]
    pub admin_address: Option<String>,
    /// Fail if the layout is not at this version, unless it already has the requested values
    #[arg(long, value_name = "VERSION", value_parser = clap::value_parser!(u64).range(1..))]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub moves: MoveArgs,
}

#[derive(Debug, ClapArgs)]
pub struct AddArgs {
    /// The admin address of each new node as HOST[:PORT], or its name if it is among the endpoints
    #[arg(value_name = "NODE", required = true, value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// Go on although their quorums, limits or times to live differ from those of all members
    #[arg(long)]
    pub allow_other_settings: bool,
    #[command(flatten)]
    pub moves: MoveArgs,
}

#[derive(Debug, ClapArgs)]
pub struct RemoveArgs {
    /// The names of the members
    #[arg(value_name = "NODE", required = true, value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// Their data is gone. Remove them at once, and copy their partitions from the other owners. Switch them off
    /// first, because while one runs behind a cut, even strict reads can miss acknowledged writes
    #[arg(long)]
    pub lost: bool,
    /// Go on although other copies are missing too, so that acknowledged writes may be lost
    #[arg(long, requires = "lost")]
    pub accept_loss: bool,
    #[command(flatten)]
    pub moves: MoveArgs,
}

#[derive(Debug, ClapArgs)]
pub struct DrainArgs {
    /// The names of the members
    #[arg(value_name = "NODE", required = true, value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// Give them their share again. This also ends a removal that is under way
    #[arg(long)]
    pub undo: bool,
    #[command(flatten)]
    pub moves: MoveArgs,
}

#[derive(Debug, ClapArgs)]
pub struct ReplaceArgs {
    /// The names of the members
    #[arg(value_name = "NODE", required = true, value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// The new node for each member, in the same order: its admin address as HOST[:PORT], or its name if it is
    /// among the endpoints
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub with: Vec<String>,
    /// Go on although the quorums, limits or times to live of a new node differ from those of all members
    #[arg(long)]
    pub allow_other_settings: bool,
    /// Go on although other copies are missing too, so that acknowledged writes may be lost
    #[arg(long)]
    pub accept_loss: bool,
    #[command(flatten)]
    pub moves: MoveArgs,
}

/// The flags of all changes that may move partitions.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub struct MoveArgs {
    /// Show what would move and how long that would take, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Return as soon as the members have agreed, while the partitions move in the background. `add` and `set`
    /// then only warn of a peer address that does not answer yet, provided that the other nodes are a majority
    #[arg(long)]
    pub no_wait: bool,
    /// Stop waiting after this time, with exit code 4 [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "no_wait")]
    pub timeout: Option<Duration>,
}

/// Reads a size, which may end in `/s` as it is printed.
fn parse_rate(text: &str) -> Result<u64, String> {
    driftkv_user_io::size::bytes(text.trim().trim_end_matches("/s"))
}
