//! How a node dials another one, or another region. It shares the settings of a `Connector` with all clients, but it is
//! no part of what applications use.
//!
//! Not here: the handshake, and when to dial again (`node/src/peers/link.rs`).

use std::error::Error;

use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::FRAME_BYTES_MAX;
use crate::client::Connector;
use crate::security::tls::Tls;
use crate::v1::peer_client::PeerClient;
use crate::v1::regions_client::RegionsClient;

/// The metadata in which a node names its own region to another one.
pub const REGION_METADATA: &str = "driftkv-region";

/// The service of `grpc.health.v1` that is SERVING while a node is ready and reaches a quorum.
pub const QUORUM_SERVICE: &str = "driftkv.quorum";

/// Whether the node with the client port at `address` says that it has its quorum. The caller sets the deadline.
pub async fn has_quorum(connector: &Connector, address: &str, tls: Option<Tls>) -> bool {
    let Ok(channel) = connector.channel(address, tls).await else { return false };
    let answer = HealthClient::new(channel).check(HealthCheckRequest { service: QUORUM_SERVICE.to_owned() }).await;
    answer.is_ok_and(|answer| answer.get_ref().status() == ServingStatus::Serving)
}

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
