//! What `up` says about the Redis API of its nodes.
//! Invariant: a command that it prints has no token, but reads one from its file.

use driftkv_proto::security::folder::{CA, TOKEN};

use super::{HOST, NodePlan, Plan};
use crate::cluster_file::ADMIN;

impl Plan {
    /// The line with the addresses for Redis clients, if the manifest has databases.
    pub fn redis_addresses(&self) -> Option<String> {
        let addresses: Option<Vec<String>> = self.wanted().iter().map(NodePlan::redis).collect();
        Some(format!("Redis API: {}\n", addresses?.join(", ")))
    }

    /// A command line that writes a key into the first database, if there is one.
    pub(super) fn redis_command(&self) -> Option<String> {
        let (port, database) = (self.nodes.first()?.redis_port?, self.spec.databases().first()?.number);
        let select = if database == 0 { String::new() } else { format!(" -n {database}") };
        let program = match self.connector.credentials() {
            None => "redis-cli".to_owned(),
            Some(_) => {
                let [token, ca] = [TOKEN, CA].map(|file| super::typed(&self.data.join(ADMIN).join(file)));
                // Other accounts could see a password among the arguments.
                format!("REDISCLI_AUTH=$(cat {token}) redis-cli --tls --cacert {ca}")
            }
        };
        Some(format!("{program} -p {port}{select} set greeting hello"))
    }
}

impl NodePlan {
    /// `HOST:PORT` for Redis clients, if the manifest has databases.
    pub fn redis(&self) -> Option<String> {
        self.redis_port.map(|port| format!("{HOST}:{port}"))
    }
}
