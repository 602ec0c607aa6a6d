//! The receiver of a forwarded put runs or refuses it and never forwards it again. So a node
//! forwards a put at most as often as clients sent it that put.
//! Source: docs/design.md, Put, and `node/core/src/serve/coordinator/forward.rs`.

use std::collections::BTreeMap;

use driftkv_core::decode_forwarded_put;
use driftkv_core::effect::{Put, Request, Write};
use driftkv_core::id::RequestId;
use driftkv_core::message::Message;

/// The puts that were forwarded, and how often each node received a put from clients.
#[derive(Debug, Default)]
pub struct Forwards {
    asked: BTreeMap<(usize, RequestId), u32>,
    sent: BTreeMap<(usize, RequestId), u32>,
    puts: BTreeMap<(usize, u64), Put>,
}

impl Forwards {
    /// Records a request that a client sends to a node.
    pub fn asked(&mut self, node: usize, request: &Request) {
        if let Request::Put(put) = request {
            *self.asked.entry((node, put.request)).or_default() += 1;
        }
    }

    /// Records a message. Returns what is wrong with it, if anything.
    pub fn sends(&mut self, from: usize, to: usize, message: &Message) -> Option<String> {
        let Message::Forward { op, put, .. } = message else { return None };
        let Ok(put) = decode_forwarded_put(put.clone()) else {
            return Some(format!("n{from} forwards something that is not a put"));
        };
        let request = put.request;
        // A state of another region enters at its gateway, and not from a client.
        if matches!(put.write, Write::Merge { .. }) {
            return None;
        }
        // A forward whose stamp was refused is sent again under its number. A disk that was set back gives the
        // same numbers to other puts.
        if self.puts.insert((from, *op), put).is_some_and(|before| before.request == request) {
            return None;
        }
        let count = self.sent.entry((from, request)).or_default();
        *count += 1;
        let asked = self.asked.get(&(from, request)).copied().unwrap_or(0);
        (*count > asked).then(|| {
            format!(
                "n{from} forwards put {} to n{to}; clients sent it {asked} times, but it was forwarded {count} times",
                request.0 >> 64
            )
        })
    }

    /// The put that `from` forwarded as operation `op`.
    pub fn put(&self, from: usize, op: u64) -> Option<&Put> {
        self.puts.get(&(from, op))
    }

    /// Whether `node` ever forwarded this put. If so, its answer may come from another node.
    pub fn has_forwarded(&self, node: usize, request: RequestId) -> bool {
        self.sent.contains_key(&(node, request))
    }
}
