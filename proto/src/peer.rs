//! How a node dials another one, or another region. It shares the settings of a `Connector` with all clients, but it is
//! no part of what applications use.
//!
//! Not here: the handshake, and when to dial again (`node/src/peers/link.rs`).

use std::error::Error;

use tonic::transport::Channel;

use crate::FRAME_BYTES_MAX;
use crate::client::Connector;
use crate::security::tls::Tls;
use crate::v1::peer_client::PeerClient;
use crate::v1::regions_client::RegionsClient;

/// The metadata in which a node names its own region to another one.
pub const REGION_METADATA: &str = "driftkv-region";

/// Connects to the peer port at `address` at once. The caller sets the deadline.
pub async fn dial(
    connector: &Connector,
    address: &str,
    tls: Option<Tls>,
) -> Result<PeerClient<Channel>, Box<dyn Error + Send + Sync>> {
    Ok(PeerClient::new(connector.channel(address, tls).await?)
        .max_decoding_message_size(FRAME_BYTES_MAX)
        .max_encoding_message_size(FRAME_BYTES_MAX))
}

/// The same for the client port of another region.
pub async fn dial_region(
    connector: &Connector,
    address: &str,
    tls: Option<Tls>,
) -> Result<RegionsClient<Channel>, Box<dyn Error + Send + Sync>> {
    Ok(RegionsClient::new(connector.channel(address, tls).await?))
}
