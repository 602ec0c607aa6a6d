//! The commands for a cluster and its data. The plugin and the laboratory's commands build on them.
//! Invariant: results go to stdout, and everything else to stderr.
//!
//! Reading order:
//! - `args`: the commands and their flags
//! - `endpoints`: where the nodes are
//! - a file for each command
//! - `up/`: runs a manifest as local processes
//! - `secure/`: keeps the credentials of a secured cluster in a directory

#[allow(missing_docs, rustdoc::broken_intra_doc_links, reason = "clap prints these comments as help")]
pub mod args;
mod backup;
mod bootstrap;
pub mod buckets;
mod cache;
pub mod chaos;
mod cluster_file;
pub mod connector;
mod context;
pub mod damage;
#[cfg_attr(not(feature = "dashboard"), path = "dashboard/absent.rs")]
pub mod dashboard;
pub mod demo;
pub mod endpoints;
pub mod error;
mod escape;
pub mod guard;
pub mod input;
pub mod inspect;
mod key;
pub mod kv;
pub mod layout;
pub mod leader;
pub mod lock;
pub mod manual;
pub mod maps;
pub mod program;
pub mod region;
pub mod ring;
#[cfg(feature = "secure")]
mod secure;
mod show;
pub mod signals;
pub mod status;
pub mod style;
pub mod token;
pub mod transfer;
pub mod up;
mod value;
pub mod watch;

use args::Command;
use endpoints::Endpoints;
use error::Failure;

/// Runs the command.
pub async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Up(args) => up::run(&args).await,
        Command::Bootstrap(args) => bootstrap::run(&args).await,
        #[cfg(feature = "secure")]
        Command::Secure(args) => secure::run(&args).await,
        #[cfg(not(feature = "secure"))]
        Command::Secure(_) => Err(up::secured::unable()),
        Command::Get { args, connection } => kv::get(&args, &Endpoints::find(&connection)?).await,
        Command::Watch { args, connection } => watch::run(&args, &Endpoints::find(&connection)?).await,
        Command::Put { args, connection } => kv::put(&args, &Endpoints::find(&connection)?).await,
        Command::Delete { args, connection } => kv::delete(&args, &Endpoints::find(&connection)?).await,
        Command::Maps(command) => maps::run(&command, &Endpoints::find(command.nodes())?).await,
        Command::Keys { args, connection } => transfer::keys::run(&args, &Endpoints::find(&connection)?).await,
        Command::Export { args, connection } => transfer::export::run(&args, &Endpoints::find(&connection)?).await,
        Command::Import { args, connection } => transfer::import::run(&args, &Endpoints::find(&connection)?).await,
        Command::Status(args) => status::run(&args).await,
        Command::Ring { args, connection } => ring::run(&args, &Endpoints::find(&connection)?).await,
        Command::Inspect { args, connection } => inspect::run(&args, &Endpoints::find(&connection)?).await,
        Command::Buckets { args, connection } => buckets::run(&args, &Endpoints::find(&connection)?).await,
        Command::Cache(command) => cache::run(&command).await,
        Command::Damage(args) => damage::run(&args, &Endpoints::find(args.connection())?).await,
        Command::Dashboard { args, connection } => dashboard::run(&args, &connection).await,
        Command::Layout(command) => layout::run(&command, &Endpoints::find(command.connection())?).await,
        Command::Region(command) => region::run(&command, &Endpoints::find(command.connection())?).await,
        Command::Backup(command) => backup::run(&command).await,
        Command::Restore(args) => backup::restore::run(&args).await,
        Command::Chaos(command) => chaos::run(&command).await,
    }
}
