//! The command line of `driftkv`. It joins the commands of the other crates with those about the program itself.

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use driftkv_commands::args::EXIT_CODES;
#[cfg(feature = "lab")]
use driftkv_lab_commands::args::LabCommand;

/// A Dynamo-style key-value store. Run a cluster on this machine, read and write data, look inside,
/// inject faults
#[derive(Debug, Parser)]
#[command(name = "driftkv", version, after_help = EXIT_CODES, arg_required_else_help = true)]
pub struct Args {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Cluster(Box<driftkv_commands::args::Command>),
    /// Test a cluster: load, experiments with faults, reports, consistency checks
    #[cfg(feature = "lab")]
    #[command(subcommand)]
    Lab(LabCommand),
    /// Test a cluster. This driftkv was built without it; `make up` builds all of it
    #[cfg(not(feature = "lab"))]
    #[command(disable_help_flag = true)]
    Lab {
        /// Whatever follows `lab`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
        words: Vec<std::ffi::OsString>,
    },
    /// Print a completion script for a shell
    ///
    /// For bash: `driftkv completions bash > /etc/bash_completion.d/driftkv`
    ///
    /// For zsh: `driftkv completions zsh > "${fpath[1]}/_driftkv"`
    ///
    /// For fish: `driftkv completions fish > ~/.config/fish/completions/driftkv.fish`
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write manual pages for this command and all its subcommands
    ///
    /// Example: `driftkv man ~/.local/share/man/man1`, then `man driftkv`.
    Man {
        /// Directory for the pages, created if absent. Older pages of the same names are replaced
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Show on five nodes of its own how the store works: write, cut, diverge, heal, resolve, kill,
    /// recover
    Demo {
        /// Stop the nodes that a killed demo left behind in this directory
        #[arg(long, value_name = "DIR", hide = true)]
        guard: Option<PathBuf>,
    },
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        super::Args::command().debug_assert();
    }
}
