//! The commands `counter`, `set`, `map` and `redis`, in `driftkv` and in `kubectl driftkv`.
//! `C` are the flags that say which nodes are asked.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as ClapArgs, Subcommand};

use super::kv::parse_ttl;
use super::region::WaitFor;
use super::{GetArgs, KeyArgs};

#[derive(Debug, Subcommand)]
pub enum MapsCommand<C: ClapArgs> {
    /// Count without reading first. Concurrent increments all count
    ///
    /// A counter is a map with one counter, whose name is empty. A value of the same key has nothing
    /// to do with it.
    #[command(subcommand)]
    Counter(CounterCommand<C>),
    /// Add and remove the members of a set. Concurrent changes merge
    ///
    /// A set is a map whose fields are empty. A value of the same key has nothing to do with it.
    #[command(subcommand)]
    Set(SetCommand<C>),
    /// Change the fields and counters of a map, each by its name. Concurrent changes merge
    ///
    /// A value of the same key has nothing to do with the map.
    #[command(subcommand)]
    Map(MapCommand<C>),
    /// Read a key of the Redis API through the client port
    ///
    /// --bucket names the bucket of its database. A value or a map of the same key has nothing to do with it.
    #[command(subcommand)]
    Redis(RedisCommand<C>),
}

#[derive(Debug, Subcommand)]
pub enum RedisCommand<C: ClapArgs> {
    /// Print a Redis key of any type
    Get {
        #[command(flatten)]
        read: GetArgs,
        #[command(flatten)]
        nodes: C,
    },
}

#[derive(Debug, Subcommand)]
pub enum CounterCommand<C: ClapArgs> {
    /// Add to a counter, and print its count
    ///
    /// A counter that does not exist begins at 0. Only then does --ttl apply, so later increments do
    /// not prolong its life. Without a leader, the count may lack concurrent increments.
    Add {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        increment: Increment,
        #[command(flatten)]
        nodes: C,
    },
    /// Print the count
    Get {
        #[command(flatten)]
        read: GetArgs,
        #[command(flatten)]
        nodes: C,
    },
    /// Delete a counter. Concurrent increments stay
    Delete {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        nodes: C,
    },
}

#[derive(Debug, Subcommand)]
pub enum SetCommand<C: ClapArgs> {
    /// Add members, all together. A member that is there gets the new time to live
    Add {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        members: Names,
        #[command(flatten)]
        life: Life,
        #[command(flatten)]
        nodes: C,
    },
    /// Remove members, all together. A member that is added at the same time stays
    Remove {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        members: Names,
        #[command(flatten)]
        nodes: C,
    },
    /// Print the members, or a range of them, one on each line
    ///
    /// A member that cannot be printed is quoted as $'…'. `-o json` is exact.
    Get {
        #[command(flatten)]
        read: GetArgs,
        #[command(flatten)]
        range: RangeArgs,
        #[command(flatten)]
        nodes: C,
    },
    /// Remove all members, and whatever else the map of this key has
    Delete {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        nodes: C,
    },
}

#[derive(Debug, Subcommand)]
pub enum MapCommand<C: ClapArgs> {
    /// Write a field. Of concurrent puts, the last one wins
    Put {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        name: Name,
        /// The value, or `-` to read it from stdin. Put `--` before a value that starts with a hyphen
        /// and is not a number
        #[arg(required_unless_present = "file", conflicts_with = "file", allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Read the value from a file
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
        #[command(flatten)]
        life: Life,
        #[command(flatten)]
        nodes: C,
    },
    /// Add to a counter of the map, and print its count
    ///
    /// A counter that does not exist begins at 0. Only then does --ttl apply.
    Add {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        increment: Increment,
        #[command(flatten)]
        nodes: C,
    },
    /// Remove the fields and counters of these names, all together
    Remove {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        names: Names,
        #[command(flatten)]
        nodes: C,
    },
    /// Print all fields and counters, or those of one name or of a range of names
    ///
    /// Into a pipe, each line has a name, the word `field` or `counter`, and the content, separated by
    /// tabs. What cannot be printed is quoted as $'…'. With NAME, a field is written as it is.
    Get {
        #[command(flatten)]
        read: GetArgs,
        /// The name [default: all]
        #[arg(
            allow_negative_numbers = true,
            conflicts_with_all = ["from", "to", "prefix", "reverse", "limit", "page_token", "bounds_base64"]
        )]
        name: Option<OsString>,
        /// NAME is in base64, like `nameBase64` in the output of `-o json`
        #[arg(long, requires = "name")]
        name_base64: bool,
        #[command(flatten)]
        range: RangeArgs,
        #[command(flatten)]
        nodes: C,
    },
    /// Remove all fields and counters. Concurrent changes stay
    Delete {
        #[command(flatten)]
        update: UpdateArgs,
        #[command(flatten)]
        nodes: C,
    },
}

/// The flags that all updates of a map share.
#[derive(Debug, ClapArgs)]
pub struct UpdateArgs {
    #[command(flatten)]
    pub key: KeyArgs,
    /// Replicas that must have the update on disk [default: the W of the bucket or the cluster]
    #[arg(short, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub w: Option<u32>,
    /// Replicas that are read first [default: the R of the bucket or the cluster]
    #[arg(short, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub r: Option<u32>,
    /// Repeat the update with this id, which a failed command printed. It then takes effect only once
    #[arg(long, value_name = "HEX")]
    pub request_id: Option<String>,
    #[command(flatten)]
    pub regions: WaitFor,
}

/// The flags that choose a range of a map's names.
#[derive(Debug, ClapArgs)]
pub struct RangeArgs {
    /// Only this name and those above it, in the order of their bytes
    #[arg(long, value_name = "NAME", allow_negative_numbers = true)]
    pub from: Option<OsString>,
    /// Only the names below this one
    #[arg(long, value_name = "NAME", allow_negative_numbers = true)]
    pub to: Option<OsString>,
    /// Only the names that begin with this
    #[arg(long, allow_negative_numbers = true)]
    pub prefix: Option<OsString>,
    /// --from, --to and --prefix are in base64, like `nameBase64` in the output of `-o json`
    #[arg(long)]
    pub bounds_base64: bool,
    /// Print the highest names first. --from is still the low end
    #[arg(long)]
    pub reverse: bool,
    /// Print at most this many names, and say how to get the next page [default: all]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: Option<u32>,
    /// Continue after the page that printed this token. Keep the other flags as they were
    #[arg(long, value_name = "TOKEN", allow_hyphen_values = true)]
    pub page_token: Option<String>,
}

#[derive(Debug, ClapArgs)]
pub struct Increment {
    /// The whole number to add. A negative one subtracts
    #[arg(default_value_t = 1, allow_negative_numbers = true, value_parser = parse_amount)]
    pub amount: i64,
    #[command(flatten)]
    pub life: Life,
}

#[derive(Debug, ClapArgs)]
pub struct Life {
    /// How long it lives, such as 30s, 1h or 7d, or `never` [default: `defaultTtl` of the bucket or the cluster]
    #[arg(long, value_name = "DURATION", value_parser = parse_ttl)]
    pub ttl: Option<Duration>,
}

#[derive(Debug, ClapArgs)]
pub struct Name {
    /// The name, which may have any bytes
    #[arg(allow_negative_numbers = true)]
    pub name: OsString,
    /// NAME is in base64, like `nameBase64` in the output of `-o json`
    #[arg(long)]
    pub name_base64: bool,
}

#[derive(Debug, ClapArgs)]
pub struct Names {
    /// Up to 1,000 names, which may have any bytes
    #[arg(required = true, value_name = "NAME", allow_negative_numbers = true)]
    pub names: Vec<OsString>,
    /// Each NAME is in base64, like `nameBase64` in the output of `-o json`
    #[arg(long)]
    pub name_base64: bool,
}

/// The nodes refuse amounts beyond their limit, and name it.
fn parse_amount(text: &str) -> Result<i64, String> {
    text.parse().map_err(|_| "an amount is a whole number such as 5 or -1, at most 2^53 away from 0".to_owned())
}

impl<C: ClapArgs> MapsCommand<C> {
    /// The flags that say which nodes are asked.
    pub fn nodes(&self) -> &C {
        match self {
            Self::Counter(
                CounterCommand::Add { nodes, .. }
                | CounterCommand::Get { nodes, .. }
                | CounterCommand::Delete { nodes, .. },
            )
            | Self::Set(
                SetCommand::Add { nodes, .. }
                | SetCommand::Remove { nodes, .. }
                | SetCommand::Get { nodes, .. }
                | SetCommand::Delete { nodes, .. },
            )
            | Self::Map(
                MapCommand::Put { nodes, .. }
                | MapCommand::Add { nodes, .. }
                | MapCommand::Remove { nodes, .. }
                | MapCommand::Get { nodes, .. }
                | MapCommand::Delete { nodes, .. },
            )
            | Self::Redis(RedisCommand::Get { nodes, .. }) => nodes,
        }
    }
}
