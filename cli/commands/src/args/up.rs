//! The flags of `driftkv up`.

use std::path::PathBuf;

use clap::Args as ClapArgs;

#[derive(Debug, ClapArgs)]
pub struct UpArgs {
    /// The manifest, which describes one KVCluster [default: five nodes that obey faults]
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Directory for the nodes' data and logs, created if absent [default: .driftkv]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// First port of the first node [default: 7400, or the one that the data directory was made
    /// with]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub base_port: Option<u16>,
    /// The port of the dashboard on 127.0.0.1. If it is taken, or 0, any free port is used
    /// [default: the first port + 4]
    #[arg(long, value_name = "PORT")]
    pub dashboard_port: Option<u16>,
    /// Serve no dashboard
    #[arg(long, conflicts_with = "dashboard_port")]
    pub no_dashboard: bool,
    /// Say which nodes would join or leave, what would move and how long that would take. Start nothing
    #[arg(long)]
    pub dry_run: bool,
    /// The data directory is a copy that was made under `driftkv backup hold`: restore it. Give this
    /// flag only at its first start. A restore that is refused changes nothing
    #[arg(long, conflicts_with = "dry_run")]
    pub restore: bool,
    /// Restore although directories of nodes are missing, or were not copied under one hold
    #[arg(long, requires = "restore")]
    pub accept_loss: bool,
}
