//! `cluster.json`: what `driftkv up` leaves in its data directory, for other commands and for its
//! own next start.
//! Invariant: the file is replaced as a whole, never written in place.

use std::fs;
use std::path::{Path, PathBuf};

use driftkv_proto::v1::Mode;
use driftkv_user_io::text;
use serde::{Deserialize, Serialize};

use crate::error::Failure;

/// The file's name in the data directory.
pub const NAME: &str = "cluster.json";
/// The folder with the credentials of the administrator.
pub const ADMIN: &str = "admin";
const VERSION: u32 = 1;

/// A cluster of local processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterFile {
    /// Version of this format.
    pub version: u32,
    /// The cluster's name, from the manifest.
    pub name: String,
    /// Node i has the ports from `base_port + 10 * i` on.
    pub base_port: u16,
    /// Who orders the writes; leaderless in a file of an earlier version.
    #[serde(default = "leaderless")]
    pub mode: String,
    /// Number of partitions.
    pub partitions: u32,
    /// N, the number of primaries of each key.
    pub replication_factor: u32,
    /// R unless a request says otherwise.
    pub read_quorum: u32,
    /// W unless a request says otherwise.
    pub write_quorum: u32,
    /// The administrator's folder, from the data directory on. `None`: the nodes speak no TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<String>,
    /// The name of its region, from the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The nodes, in the manifest's order.
    pub nodes: Vec<NodeEntry>,
}

/// One process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// The node's name, such as `demo-0`.
    pub name: String,
    /// The node's zone; may be empty.
    pub zone: String,
    /// Whether the layout may not have this zone yet, so that the next start must see to that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_zone_new: bool,
    /// `HOST:PORT` for clients.
    pub client: String,
    /// `HOST:PORT` for peers.
    pub peer: String,
    /// `HOST:PORT` for operators.
    pub admin: String,
    /// `HOST:PORT` for metrics and HTTP health; empty in a file of an earlier version.
    #[serde(default)]
    pub metrics: String,
}

fn leaderless() -> String {
    crate::leader::mode(Mode::Leaderless).to_owned()
}

impl ClusterFile {
    /// The version that this program writes and reads.
    pub const VERSION: u32 = VERSION;

    /// The file in `data`; `None` if there is none.
    pub fn read(data: &Path) -> Result<Option<Self>, Failure> {
        let path = data.join(NAME);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Failure::io(&path, &error)),
        };
        let damaged = |why: String| {
            let hint = format!(
                "`driftkv up` writes this file. Name the nodes with --endpoint, or move {} aside.",
                path.display()
            );
            Failure::failed(format!("{}: {why}", path.display())).hint(hint)
        };
        let text = text::decode(bytes).map_err(|error| damaged(error.to_string()))?;
        let file: Self = serde_json::from_str(&text).map_err(|error| damaged(error.to_string()))?;
        if file.version != VERSION {
            return Err(damaged(format!("version {} is not {VERSION}; another driftkv wrote it", file.version)));
        }
        Ok(Some(file))
    }

    /// Writes the file into `data`.
    pub fn write(&self, data: &Path) -> Result<(), Failure> {
        let path = data.join(NAME);
        let new = data.join(format!("{NAME}.new"));
        let text = serde_json::to_string_pretty(self).map_err(|error| Failure::failed(error.to_string()))?;
        fs::write(&new, text + "\n").and_then(|()| fs::rename(&new, &path)).map_err(|error| Failure::io(&path, &error))
    }
}

/// Where the node of this name keeps its data, in the data directory of `up`.
pub fn node_data(data: &Path, name: &str) -> PathBuf {
    data.join(name).join("data")
}
