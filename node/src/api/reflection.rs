//! Server reflection, by which tools such as grpcurl and Postman learn the contract from a node.
//! There are two versions of its protocol, which say the same. Many tools know only `v1alpha`, so a
//! port serves both.

use driftkv_proto::FILE_DESCRIPTOR_SET;
use tonic_health::pb::health_server::SERVICE_NAME as HEALTH;
use tonic_reflection::server::{Builder, Error, v1, v1alpha};

/// The two services of one port.
pub struct Reflection<R: v1::ServerReflection, A: v1alpha::ServerReflection> {
    pub(super) v1: v1::ServerReflectionServer<R>,
    pub(super) v1alpha: v1alpha::ServerReflectionServer<A>,
}

impl<R: v1::ServerReflection, A: v1alpha::ServerReflection> Clone for Reflection<R, A> {
    /// A derived `Clone` would demand that `R` and `A` can be cloned too. They are shared.
    fn clone(&self) -> Self {
        Reflection { v1: self.v1.clone(), v1alpha: self.v1alpha.clone() }
    }
}

/// Describes the whole contract, and lists `service` and health as the services of this port.
///
/// Errors: the descriptors that are built into this program are damaged.
pub fn reflection(
    service: &str,
) -> Result<Reflection<impl v1::ServerReflection + use<>, impl v1alpha::ServerReflection + use<>>, Error> {
    let contract = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .with_service_name(service)
            .with_service_name(HEALTH)
    };
    Ok(Reflection { v1: contract().build_v1()?, v1alpha: contract().build_v1alpha()? })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_core::config::ClusterConfig;
    use driftkv_proto::v1::kv_server;
    use tokio::sync::watch;
    use tonic_reflection::pb;

    use super::reflection;
    use crate::api::entry::KvApi;
    use crate::api::health::Health;
    use crate::api::loopback::{connect, serve, soon};
    use crate::api::port::Port;
    use crate::driver::{Handle, Liveness};

    /// Asks the port at `$address` in one version of the protocol. Returns the names of its
    /// services, and whether it describes a method.
    macro_rules! ask {
        ($version:ident, $address:expr) => {{
            use pb::$version::ServerReflectionRequest;
            use pb::$version::server_reflection_client::ServerReflectionClient;
            use pb::$version::server_reflection_request::MessageRequest;
            use pb::$version::server_reflection_response::MessageResponse;
            let mut client = ServerReflectionClient::new(connect($address).await);
            let method = MessageRequest::FileContainingSymbol("driftkv.v1.Kv.Session".to_owned());
            let asks = [MessageRequest::ListServices(String::new()), method];
            let asks = asks.map(|ask| ServerReflectionRequest { host: String::new(), message_request: Some(ask) });
            let replies = soon(client.server_reflection_info(tokio_stream::iter(asks))).await;
            let mut replies = replies.unwrap().into_inner();
            let mut names = Vec::new();
            if let Some(MessageResponse::ListServicesResponse(list)) =
                soon(replies.message()).await.unwrap().unwrap().message_response
            {
                names.extend(list.service.into_iter().map(|service| service.name));
            }
            names.sort();
            let file = soon(replies.message()).await.unwrap().unwrap().message_response;
            (names, matches!(file, Some(MessageResponse::FileDescriptorResponse(_))))
        }};
    }

    #[tokio::test]
    async fn a_port_lists_and_describes_what_it_serves_in_both_versions() {
        let ((handle, _inbox), (_state, serving)) = (Handle::new(), watch::channel(true));
        let health = Health::new(serving, Liveness::default(), Liveness::default(), Default::default()).await;
        let kv = KvApi::new(handle, ClusterConfig::default()).into_service();
        let address = serve(Port::new(kv, health.service(), reflection(kv_server::SERVICE_NAME).unwrap())).await;
        let expected = (vec!["driftkv.v1.Kv".to_owned(), "grpc.health.v1.Health".to_owned()], true);
        assert_eq!(ask!(v1, &address), expected);
        assert_eq!(ask!(v1alpha, &address), expected);
    }
}
