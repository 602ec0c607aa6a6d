//! Which credentials a node was found to use.
//! Not here: how the nodes are asked (`nodes`).

use driftkv_operator::credentials::{Report, Uses};
use driftkv_operator::spec::SecurityMode;

/// One node, or several of which nothing is known.
pub struct Node {
    /// How messages call it.
    pub name: String,
    /// What it uses.
    pub found: Found,
}

/// What a node uses.
pub enum Found {
    /// A folder of ours.
    Credentials {
        /// Names its content.
        hash: String,
        /// Why some of the folder is not in use; may be empty.
        problem: String,
        /// The admin token that is coming or going, and whether the node accepts it. `None` if that is unknown.
        other_token: Option<(String, bool)>,
    },
    /// It speaks no TLS.
    Unsecured,
    /// Its certificate is of another CA, or has ended.
    OtherCredentials,
    /// It refuses our admin token.
    OtherToken,
    /// It does not run, and will read our own folder when it starts.
    Stopped,
    /// It could not be asked, for this reason.
    Unknown(String),
}

impl Node {
    /// Nodes of which nothing is known.
    pub fn unknown(name: &str, why: &str) -> Node {
        Node { name: name.to_owned(), found: Found::Unknown(why.to_owned()) }
    }

    /// What `ClusterCredentials::next` needs to know on its way to the mode `wanted`.
    pub fn report(&self, wanted: SecurityMode) -> Report {
        let (has_folder, uses) = match &self.found {
            Found::Credentials { hash, .. } => (true, Uses::Folder(hash.clone())),
            Found::Unsecured => (false, Uses::Folder(String::new())),
            Found::Stopped => (true, Uses::Stopped),
            // Securing waits for a node without a folder, and turning security off for one that has a folder.
            Found::OtherCredentials | Found::OtherToken | Found::Unknown(_) => {
                (wanted == SecurityMode::Disabled, Uses::Unknown)
            }
        };
        Report { name: self.name.clone(), has_folder, uses }
    }
}
