//! The flags of `buckets` and `damage`, which both programs have.

use clap::{Args as ClapArgs, Subcommand, value_parser};

use super::Output;

#[derive(Debug, ClapArgs)]
pub struct BucketsArgs {
    /// Show this many buckets, the largest first, and add up the others
    #[arg(long, value_name = "BUCKETS", default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=65_536))]
    pub limit: u32,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

/// `C`: the flags that name the cluster, if the program has any for each command.
#[derive(Debug, ClapArgs)]
pub struct DamageArgs<C: ClapArgs> {
    /// Output format
    #[arg(short, long, value_enum, default_value_t, global = true)]
    pub output: Output,
    #[command(flatten)]
    pub connection: C,
    #[command(subcommand)]
    pub command: Option<DamageCommand<C>>,
}

#[derive(Debug, Subcommand)]
pub enum DamageCommand<C: ClapArgs> {
    /// Stop waiting for a good copy of lost keys, so that they can be read and written again
    ///
    /// Each key keeps what its undamaged copies hold, which may be an older value. If it has none, it
    /// is absent afterwards. This cannot be undone. A key that may still heal is refused, and so is
    /// every key while a member does not answer.
    GiveUp {
        #[command(flatten)]
        args: GiveUpArgs,
        #[command(flatten)]
        connection: C,
    },
}

#[derive(Debug, ClapArgs)]
pub struct GiveUpArgs {
    /// The positions of the keys, as `damage` prints them
    #[arg(value_name = "POSITION", value_parser = parse_position, required_unless_present = "all")]
    pub positions: Vec<u64>,
    /// Give up all lost keys
    #[arg(long, conflicts_with = "positions")]
    pub all: bool,
    /// Also give up keys that may still heal. That can lose writes of which a good copy exists
    #[arg(long)]
    pub force: bool,
    /// Show what would be given up, and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

impl<C: ClapArgs> DamageArgs<C> {
    /// The flags that name the cluster.
    pub fn connection(&self) -> &C {
        self.command.as_ref().map_or(&self.connection, |DamageCommand::GiveUp { connection, .. }| connection)
    }
}

/// All digits are needed, so that a part of a position never names another key.
fn parse_position(text: &str) -> Result<u64, String> {
    let is_whole = text.len() == 16 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    let position = u64::from_str_radix(text, 16).ok().filter(|_| is_whole);
    position.ok_or_else(|| "a position has 16 hexadecimal digits, as in the column POSITION of `damage`".to_owned())
}
