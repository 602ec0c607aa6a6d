//! The flags of `driftkv up`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args as ClapArgs;

use super::parse_time_or_zero;

/// The flags that make no sense for a throwaway node. The flags that require `--single` name them too, because
/// clap does not ask for a required flag that would conflict.
const NOT_SINGLE: [&str; 7] =
    ["region_delay", "data", "base_port", "dashboard_port", "dry_run", "restore", "accept_loss"];

#[derive(Clone, Debug, ClapArgs)]
pub struct UpArgs {
    /// The manifest, which describes one KVCluster, or one for each region [default: five nodes that obey faults]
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
    /// Hold back all that the nodes send to other regions for this long, such as 80ms
    #[arg(long, value_name = "TIME", value_parser = parse_time_or_zero)]
    pub region_delay: Option<Duration>,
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
    /// Run one unsecured node for tests, on free ports and without a dashboard. When it serves, its
    /// address is the only line on stdout. Its data is deleted when it stops. It takes all settings
    /// from --file, except that N, R and W are 1
    #[arg(long, conflicts_with_all = NOT_SINGLE)]
    pub single: bool,
    /// With --single, the address for clients, such as 0.0.0.0:7400 in a container. The Redis API
    /// takes its port + 5 [default: free ports of 127.0.0.1]
    #[arg(long, value_name = "IP:PORT", value_parser = parse_listen, requires = "single",
          conflicts_with_all = NOT_SINGLE)]
    pub listen: Option<SocketAddr>,
    /// With --single, also stop when stdin ends. Give it a pipe, and the node ends with your process
    #[arg(long, requires = "single", conflicts_with_all = NOT_SINGLE)]
    pub stop_on_eof: bool,
    /// Stop the node that a killed `up --single` left behind in this directory
    #[arg(long, value_name = "DIR", hide = true)]
    pub guard: Option<PathBuf>,
}

fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    match text.parse::<SocketAddr>() {
        Ok(address) if address.port() == 0 => Err("for a free port, leave out --listen".to_owned()),
        Ok(address) => Ok(address),
        Err(_) => Err("write an IP address and a port, such as 0.0.0.0:7400".to_owned()),
    }
}
