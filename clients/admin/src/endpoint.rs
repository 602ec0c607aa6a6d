//! The admin port of one node. It carries its connector, so a question about one cluster cannot
//! leave with the token of another.

use driftkv_client::Connector;
use driftkv_proto::v1::Member;

/// The admin port of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminEndpoint {
    /// The node's name, or its address until the node has reported its name.
    pub name: String,
    /// `HOST:PORT`.
    pub address: String,
    /// How the port is reached, and who asks.
    pub connector: Connector,
}

impl AdminEndpoint {
    /// The node `name` at `address`.
    pub fn new(connector: &Connector, name: impl Into<String>, address: impl Into<String>) -> Self {
        Self { name: name.into(), address: address.into(), connector: connector.clone() }
    }

    /// A member at the address that the layout has for it.
    pub fn of(connector: &Connector, member: &Member) -> Self {
        Self::new(connector, &member.name, &member.admin_address)
    }
}
