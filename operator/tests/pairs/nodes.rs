//! Connects the nodes of `node_model` to the world. No call fails, and no certificate is verified.

use std::sync::Mutex;

use driftkv_operator::controller::nodes::Speaker;

use crate::node_model::{Answer, Network, NodeModel, ensure};
use crate::world::{Outage, World};

impl World {
    pub fn run_nodes(&mut self) {
        self.nodes.step(self.now.as_millisecond().unsigned_abs(), self.outage != Some(Outage::Moves));
    }
}

#[tonic::async_trait]
impl Network for Mutex<World> {
    async fn ask<T>(&self, question: &str, address: &str, answer: impl FnOnce() -> Answer<T> + Send) -> Answer<T> {
        let (answer, world) = (answer(), &mut *self.lock().unwrap());
        world.breaches.extend(world.nodes.breaches.drain(..));
        let is_harmless = question != "bootstrap" || world.copies.is_empty();
        world.require(is_harmless, || format!("{address} was bootstrapped, although its cluster had data"));
        answer
    }

    fn admit(&self, address: &str, speaker: &Speaker, tokens: &[String]) -> Answer<Option<usize>> {
        self.at(address, |nodes, pod| {
            ensure(nodes.processes.contains_key(pod), "connection refused")?;
            let mount = &nodes.processes[pod].mount;
            match &speaker.trust {
                Some(trust) => ensure(trust.may_fall_back || mount.folder.is_some(), "the node speaks no TLS")?,
                None => ensure(!nodes.disk(pod).is_secured, "the node needs TLS")?,
            }
            Ok(tokens.iter().position(|token| mount.accepted.contains(token)))
        })
    }

    fn at<T>(&self, address: &str, act: impl FnOnce(&mut NodeModel, &str) -> Answer<T>) -> Answer<T> {
        act(&mut self.lock().unwrap().nodes, address.split_once(':').unwrap().0)
    }

    fn now_ms(&self) -> u64 {
        self.lock().unwrap().now.as_millisecond().unsigned_abs()
    }
}
