//! The flags with which `driftkv lab check` judges histories without a cluster: our own, and those
//! of other tools.

use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use driftkv_commands::args::parse_time;
use driftkv_judge::run_verdict::Property;

#[derive(Debug, Args)]
#[command(next_help_heading = "Histories of other tools")]
pub struct HistoryArgs {
    /// Format of the file
    #[arg(long, value_enum, requires = "model", conflicts_with_all = ["r", "timeout", "settle"])]
    pub format: Option<HistoryFormat>,
    /// What kind of object each key is
    #[arg(long, value_enum, requires = "format")]
    pub model: Option<HistoryModel>,
    /// What each key holds at the beginning, written as in the file [default: nothing]
    #[arg(long, value_name = "VALUE", requires = "format", allow_hyphen_values = true)]
    pub initial: Option<String>,
    #[command(flatten)]
    pub judges: JudgeArgs,
}

/// Limits of the judges, and the properties that must hold.
#[derive(Debug, Args)]
#[command(next_help_heading = "Judging histories")]
pub struct JudgeArgs {
    /// Properties that must hold for exit code 0 [default: what the run's quorums and read mode
    /// promise]
    #[arg(long, value_parser = property(), value_name = "PROPERTY", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["format", "endpoint", "admin", "data"])]
    pub expect: Vec<Property>,
    /// Time limit of the search, for all keys together
    #[arg(long, value_name = "TIME", value_parser = parse_time, default_value = "60s")]
    pub budget: Duration,
    /// Memory limit of the search, in MiB or with a unit, such as 8GiB
    #[arg(long, value_name = "SIZE", default_value = "1024", value_parser = parse_memory)]
    pub budget_memory: u32,
    /// Search every key for an order, also those that a faster test decides. This is a second
    /// opinion
    #[arg(long)]
    pub search_only: bool,
}

/// Reads an amount of memory as a number of MiB. A number without a unit is one already.
fn parse_memory(text: &str) -> Result<u32, String> {
    let mib = match text.parse::<u64>() {
        Ok(mib) => mib,
        Err(_) => driftkv_user_io::size::bytes(text)? >> 20,
    };
    match u32::try_from(mib) {
        Ok(mib @ 1..=1_048_576) => Ok(mib),
        _ => Err("the limit is at least 1 MiB and at most 1 TiB".to_owned()),
    }
}

/// Parses a property by its name in docs/verdicts.md.
fn property() -> impl TypedValueParser<Value = Property> {
    let possible = Property::ALL.map(|property| PossibleValue::new(property.name()).help(property.says()));
    let chosen =
        |name: String| Property::ALL.into_iter().find(|property| property.name() == name).ok_or("not a property");
    PossibleValuesParser::new(possible).try_map(chosen)
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum HistoryFormat {
    /// Jepsen's EDN: maps in a vector, in a list, or one after the other
    JepsenEdn,
    /// Jepsen's operations as JSON, as elle-cli keeps them: process, type, f, value
    JepsenJson,
    /// Jepsen's log: lines such as `INFO  jepsen.util - 3 :invoke :cas [1 2]`
    JepsenLog,
    /// Porcupine's key-value lines: `{:process 0, :type :invoke, :f :append, :key "3", :value "x"}`
    PorcupineKv,
    /// Porcupine's operations as JSON: ClientId, Input, Call, Output, Return
    PorcupineJson,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum HistoryModel {
    /// A register with reads and writes
    Register,
    /// A register with reads, writes and compare-and-set
    CasRegister,
    /// A text or a list that grows at its end
    Append,
    /// A set that grows
    Set,
}

#[cfg(test)]
mod tests {
    use super::parse_memory;

    #[test]
    fn memory_is_a_number_of_mib_or_has_a_unit() {
        for (text, mib) in [("1024", 1_024), ("8GiB", 8_192), ("512MiB", 512), ("1T", 953_674)] {
            assert_eq!(parse_memory(text), Ok(mib), "{text}");
        }
        for wrong in ["0", "", "100KB", "2TiB", "-1"] {
            assert!(parse_memory(wrong).is_err(), "{wrong}");
        }
    }
}
