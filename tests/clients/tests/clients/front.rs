//! What clients dial when a relay stands before the taps. The connections to all taps share its one link.

use std::net::Ipv4Addr;
use std::sync::OnceLock;

use driftkv_harness::cluster::free_address;
use driftkv_harness::relay::{Action, Event, Relay};
use serde::Deserialize;

/// The name of [`Front::Name`]. Only the driver of its scenario knows it.
pub const NAME: &str = "store.driftkv.test";
pub const ADDRESSES: [Ipv4Addr; 2] = [Ipv4Addr::new(127, 0, 0, 2), Ipv4Addr::new(127, 0, 0, 3)];

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Front {
    Address,
    /// A name with two addresses. Resolvers may sort them, so the silent one is whichever is dialled first.
    Name,
}

impl Front {
    pub fn relay(self) -> Relay {
        let first = OnceLock::new();
        Relay::with_filter(move |event| match event {
            Event::Connect(to) if self == Front::Name && *first.get_or_init(|| to.ip()) == to.ip() => Action::Lose,
            _ => Action::Pass,
        })
    }

    /// Lets `relay` lead to the tap at `target`, and returns what clients must dial.
    pub fn route(self, relay: &Relay, target: &str) -> String {
        let target = target.parse().unwrap();
        if self == Front::Address {
            return relay.route(target).to_string();
        }
        let port = free_address().port();
        for address in ADDRESSES {
            relay.route_from((address, port).into(), target);
        }
        format!("{NAME}:{port}")
    }
}
