//! The Rust client of driftkv. This is the only crate whose API is kept for other programs.
//!
//! ```no_run
//! # async fn example() -> Result<(), driftkv_client::Error> {
//! let carts = driftkv_client::connect("localhost:7400")?.bucket("carts");
//! carts.map("ada").add("apples", 2).await?;
//! carts.put("note", "ring twice").await?;
//! assert_eq!(carts.map("ada").get().await?.count("apples"), 2);
//! # Ok(()) }
//! ```
//!
//! - [`connect`] and [`ConnectOptions`] return a [`Cluster`], which sends each request to an owner of its key.
//! - A [`Bucket`] reads, replaces, updates and lists values. It retries where that is safe.
//! - A [`Map`], a [`Counter`] and a [`Set`] merge concurrent changes by themselves.
//! - A [`NameRange`] chooses names of a map or a set, which come in order and [`Page`] by page.
//! - A [`Watch`] reports the state of a value or a map whenever it changes.
//! - A [`testing::TestNode`] gives a test a node, and a bucket of its own.
//! - An [`Error`] says whether a failed write may have been applied all the same.
//!
//! Below these handles are the calls of the contract, for programs that choose nodes, contexts and
//! request ids themselves.
//!
//! - A [`Connector`] says how nodes are reached, and makes clients.
//! - [`Credentials`] let a connector into a secured cluster. They come from the folder of a user.
//! - A [`Client`] sends single requests, and turns to other nodes while that may help.
//! - [`Client::update_map`] changes the fields and counters of a map, which merge by themselves. A
//!   set is a map of empty fields. `examples/cart.rs` keeps a shopping cart in a map.
//! - [`Client::put`] and [`Client::get`] write and read plain values. The map and the value of one
//!   key have nothing to do with each other.
//! - [`Client::list`] returns the keys of a bucket page by page, or those with a prefix. Set
//!   `with_maps` to get maps too, and `with_redis` and `with_redis_collections` for the keys of the Redis API.
//! - [`Client::get_redis`] reads such a key, and [`Client::import_redis`] writes a whole one.
//! - A [`Session`] has many requests in flight on one stream, and repeats none.
//! - [`Client::watch`] waits for one change of a key, and a [`Watcher`] for one after another.
//! - A [`Link`] keeps a [`Connection`] to one address, as the handles do.
//! - [`update`] reads a plain value, lets you merge its siblings, and writes the result in their
//!   place. A put without a context adds a sibling, unless the last write wins in its bucket.
//! - A [`Destination`] finds the owners of a key in what [`Client::ring`] returns.
//! - A [`KvError`] is the error of all these calls.
//!
//! All of `driftkv_proto::client` is here under the same names, and that path keeps working.
//!
//! The types in [`v1`] are generated from the gRPC contract. They may gain fields and variants in
//! any release, as is usual with protobuf. Build them with `..Default::default()`, and give each
//! `match` on them a last arm.
//!
//! # Life of a call
//! The clients in all three languages take the same steps.
//!
//! | Step | Rust | Python | Go |
//! |---|---|---|---|
//! | A handle makes the request. | `bucket.rs` | `_values.py`, `_maps.py` | `bucket.go`, `maps.go` |
//! | The ring names its nodes. | `ring.rs`, `nodes.rs` | `_ring.py` | `ring.go`, `router.go` |
//! | Attempts are made. | `nodes/attempt.rs` | `_retry.py` | `retry.go` |
//! | The ring is fetched, and addresses are tried. | `nodes/ring_refresher.rs` | `_cluster.py` | `router.go` |

mod bucket;
mod cluster;
mod error;
mod nodes;
mod ring;
pub mod testing;
mod update;

pub use bucket::{Bucket, Counter, Expiries, Listing, Map, MapContent, MapEntry, Page, Set, Ttl, Watch};
pub use bytes::Bytes;
pub use cluster::{Cluster, ConnectOptions, connect};
pub use driftkv_proto::client::{
    AdminAs, Attempts, Caller, Client, Connection, Connector, Credentials, GetOptions, Link, MapUpdate, PutOptions,
    Session, TERM_METADATA, TIMEOUT_DEFAULT, WatchOptions, WatchPool, WatchRouter, Watcher, admin, admin_as,
};
pub use driftkv_proto::error::KvError;
pub use driftkv_proto::{ADMIN_PORT, BUCKET_DEFAULT, CLIENT_PORT, NameRange, NodeState, REQUEST_ID_BYTES, v1};
pub use error::{BoxError, Error};
pub use ring::Destination;
pub use tonic::Code;
pub use update::{UpdateOptions, update};
