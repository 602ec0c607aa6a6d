//! The Rust client of driftkv. This is the only crate whose API is kept for other programs.
//!
//! ```no_run
//! use driftkv_client::{Connector, GetOptions, KvError, MapUpdate, PutOptions};
//!
//! # async fn example() -> Result<(), KvError> {
//! let client = Connector::default().client(["127.0.0.1:7400", "127.0.0.1:7410"])?;
//! let change = MapUpdate::new().add("apples", 2).put("note", "ring twice");
//! client.update_map("carts", "ada", change, PutOptions::default()).await?;
//! let cart = client.get_map("carts", "ada", GetOptions::default()).await?;
//! assert_eq!(cart.count("apples"), 2);
//! # Ok(()) }
//! ```
//!
//! - A [`Connector`] says how nodes are reached, and makes clients.
//! - [`Credentials`] let a connector into a closed cluster. They come from the folder of a user.
//! - A [`Client`] sends single requests, and turns to other nodes while that may help.
//! - [`Client::update_map`] changes the fields and counters of a map, which merge by themselves. A
//!   set is a map of empty fields. `examples/cart.rs` keeps a shopping cart in a map.
//! - [`Client::put`] and [`Client::get`] write and read plain values. The map and the value of one
//!   key have nothing to do with each other.
//! - [`Client::list`] returns the keys of a bucket page by page, or those with a prefix. Set
//!   `with_maps` to get maps too.
//! - A [`Session`] has many requests in flight on one stream, and repeats none.
//! - [`update`] reads a plain value, lets you merge its siblings, and writes the result in their
//!   place. A put without a context adds a sibling, unless the last write wins in its bucket.
//! - A [`KvError`] says whether a failed write may have been applied all the same.
//!
//! All of `driftkv_proto::client` is here under the same names, and that path keeps working.
//!
//! The types in [`v1`] are generated from the gRPC contract. They may gain fields and variants in
//! any release, as is usual with protobuf. Build them with `..Default::default()`, and give each
//! `match` on them a last arm.

mod update;

pub use bytes::Bytes;
pub use driftkv_proto::client::{
    AdminAs, Caller, Client, Connector, Credentials, GetOptions, MapUpdate, PutOptions, Session, TERM_METADATA,
    TIMEOUT_DEFAULT, admin, admin_as,
};
pub use driftkv_proto::error::KvError;
pub use driftkv_proto::{ADMIN_PORT, BUCKET_DEFAULT, CLIENT_PORT, NodeState, REQUEST_ID_BYTES, v1};
pub use tonic::Code;
pub use update::{UpdateOptions, update};
