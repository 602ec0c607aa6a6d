//! Reads a listing page by page, from the cluster or from the disk of one node.

use std::ffi::OsStr;

use bytes::Bytes;
use driftkv_admin::{self as admin, RecordKind};
use driftkv_client::{Client, KvError};
use driftkv_proto::v1::{ErrorCode, ListRequest, ListedKey};

use crate::args::transfer::ListArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::style::name;

/// Which keys a command is about.
#[derive(Clone, Copy)]
pub struct Choice<'a> {
    /// `None`: all buckets.
    pub bucket: Option<&'a str>,
    /// What the keys begin with.
    pub prefix: Option<&'a OsStr>,
}

impl Choice<'_> {
    /// ` of bucket "shop" with the prefix "cart/"`, which follows the word "keys". Empty for all keys.
    pub fn describe(self) -> String {
        let bucket = self.bucket.map(|bucket| format!(" of bucket \"{}\"", name(bucket.as_bytes())));
        let prefix = self.prefix.map(|prefix| format!(" with the prefix \"{}\"", name(prefix.as_encoded_bytes())));
        bucket.into_iter().chain(prefix).collect()
    }
}

/// A listing that is under way.
pub struct Pages {
    client: Client,
    /// The request for the next page; `None` after the last one.
    request: Option<ListRequest>,
    /// The position on the ring of the last key.
    position: u128,
}

impl Pages {
    /// Prepares a listing.
    pub async fn open(
        args: &ListArgs,
        choice: Choice<'_>,
        with_values: bool,
        endpoints: &Endpoints,
    ) -> Result<Pages, Failure> {
        let addresses = match &args.node {
            Some(node) => vec![client_address(node, endpoints).await?],
            None => endpoints.clients()?.to_vec(),
        };
        let request = ListRequest {
            all_buckets: choice.bucket.is_none(),
            bucket: choice.bucket.unwrap_or_default().to_owned(),
            prefix: Bytes::copy_from_slice(choice.prefix.unwrap_or_default().as_encoded_bytes()),
            with_values,
            with_maps: true,
            with_redis: true,
            with_redis_collections: true,
            r: args.r.unwrap_or(0),
            this_node_only: args.node.is_some(),
            ..ListRequest::default()
        };
        let client = endpoints.connector.client(addresses).map_err(|error| Failure::kv(&error))?;
        Ok(Pages { client, request: Some(request), position: 0 })
    }

    /// The keys of the next page, which may be none. `None` after the last page.
    pub async fn next(&mut self) -> Result<Option<Vec<ListedKey>>, KvError> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let reply = self.client.list(request.clone()).await?;
        let page_token = reply.next_page_token;
        self.request = (!page_token.is_empty()).then_some(ListRequest { page_token, ..request });
        self.position = reply.keys.last().map_or(self.position, |last| kind(last).position(&last.bucket, &last.key));
        Ok(Some(reply.keys))
    }

    /// How much of the ring has been read, from 0 to 1.
    pub fn share(&self) -> f64 {
        self.position as f64 / u128::MAX as f64
    }
}

/// Which record of its key was listed.
pub fn kind(listed: &ListedKey) -> RecordKind {
    RecordKind::of(listed.is_map, listed.is_redis)
}

/// The failure of a command that has the flag `--node`. That flag helps only if some node runs.
pub fn failure(args: &ListArgs, endpoints: &Endpoints, error: &KvError) -> Failure {
    let some_may_run = error.code != ErrorCode::Unspecified || endpoints.client.len() > 1;
    if !(error.is_retriable() && some_may_run && args.node.is_none()) || crate::error::is_damage(error) {
        return Failure::kv(error);
    }
    Failure::kv(error).and_hint(
        "If the cluster cannot serve any more, --node NODE reads what one running node has.\n\
         That may be less than your last export, so keep that file.",
    )
}

/// Where clients reach the node of this name.
async fn client_address(node: &str, endpoints: &Endpoints) -> Result<String, Failure> {
    let clients = endpoints.clients()?;
    let mut index = endpoints.admin.iter().position(|at| at.name == node);
    if index.is_none() && endpoints.admin.iter().any(|at| at.name == at.address) {
        let answers = admin::statuses(&endpoints.admin).await;
        if admin::awake(&answers).is_empty() {
            return Err(
                admin::Error::Nobody(answers.into_iter().filter_map(|(_, answer)| answer.err()).collect()).into()
            );
        }
        index = answers.iter().position(|(_, answer)| answer.as_ref().is_ok_and(|status| status.name == node));
    }
    // Client and admin ports were named in the same order, or cannot be matched.
    let address = index.filter(|_| clients.len() == endpoints.admin.len()).and_then(|index| clients.get(index));
    address
        .cloned()
        .ok_or_else(|| Failure::usage(format!("--node {node}: none of the nodes that were asked has this name")))
}
