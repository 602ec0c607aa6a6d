//! Sends clients to other nodes while this one is sick or about to leave. See `docs/design.md`, Draining.
//!
//! A node that drains is not ready, so balancers give it no new connections. It still answers whoever calls it.
//! Invariant: a sick node drains only while it has recent evidence that another one serves. Core has that evidence
//! unless the node is cut off. Then it comes from the client ports of the peers, or from the operator.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use driftkv_core::effect::{AdminReply, AdminRequest, Health};
use driftkv_proto::client::Connector;
use driftkv_proto::peer;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rand::seq::SliceRandom;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::driver::Handle;
use crate::peers::Identity;
use crate::security::Security;

const LOOK_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many peers are probed at a time.
const PROBES_MAX: usize = 8;
/// How long the answer of a peer counts. Kubernetes needs longer to find that peer unready.
const PROBE_VALID: Duration = Duration::from_secs(5);
/// How long the word of the operator counts. It repeats it every five seconds.
const ADVICE_VALID: Duration = Duration::from_secs(15);
/// Balancers get so long before clients must reconnect. For slower ones, that is repeated at twice the time, and so on.
const RECONNECT_AFTER: Duration = Duration::from_secs(10);

/// Whether this node drains. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Drain(Arc<State>);

#[derive(Debug, Default)]
struct State {
    is_asked_by_core: AtomicBool,
    is_cut_off: AtomicBool,
    is_only_full: AtomicBool,
    by_probe: Evidence,
    by_operator: Evidence,
    reconnects: watch::Sender<()>,
}

/// Until when another node is taken to serve.
#[derive(Debug, Default)]
struct Evidence(Mutex<Option<Instant>>);

impl Evidence {
    fn set(&self, valid_for: Duration) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now() + valid_for);
    }

    fn is_valid(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|until| Instant::now() < until)
    }
}

impl Drain {
    /// Whether balancers should avoid this node now.
    pub fn is_active(&self) -> bool {
        let State { is_asked_by_core, by_probe, by_operator, .. } = &*self.0;
        is_asked_by_core.load(Ordering::Relaxed)
            || (self.is_cut_off() && (by_probe.is_valid() || by_operator.is_valid()))
    }

    /// Whether this node drains and will fail its clients. A full one goes on serving them, unless it leaves.
    pub fn is_urgent(&self) -> bool {
        self.is_active() && !self.0.is_only_full.load(Ordering::Relaxed)
    }

    /// Whether this node reaches too few peers for a quorum.
    pub fn is_cut_off(&self) -> bool {
        self.0.is_cut_off.load(Ordering::Relaxed)
    }

    /// Takes what core knows.
    pub fn follow(&self, should_drain: bool, is_leaving: bool, health: Health) {
        let is_full = matches!(health, Health::DiskFull | Health::IndexFull);
        self.0.is_only_full.store(is_full && !is_leaving, Ordering::Relaxed);
        self.0.is_asked_by_core.store(should_drain, Ordering::Relaxed);
        self.0.is_cut_off.store(health == Health::CutOff, Ordering::Relaxed);
    }

    /// Takes what the operator knows.
    pub fn advise(&self, others_serve: bool) {
        self.0.by_operator.set(if others_serve { ADVICE_VALID } else { Duration::ZERO });
    }

    /// Changes whenever the Redis and HTTP connections that are open should end.
    pub fn reconnects(&self) -> watch::Receiver<()> {
        self.0.reconnects.subscribe()
    }
}

/// Probes the peers and closes connections when that is due. It never ends.
pub async fn run(handle: Handle, identity: Arc<Identity>) {
    tokio::join!(probe_peers(&handle, &identity), close_connections(&handle));
}

async fn probe_peers(handle: &Handle, identity: &Identity) {
    let mut serving = None;
    loop {
        sleep(PROBE_INTERVAL).await;
        if handle.drain().is_cut_off() {
            serving = timeout(PROBE_TIMEOUT, serving_peer(handle, identity, serving)).await.ok().flatten();
            serving.iter().for_each(|_| handle.drain().0.by_probe.set(PROBE_VALID));
        }
    }
}

/// The client address of a peer that has its quorum. `last` is among those that are asked.
async fn serving_peer(handle: &Handle, identity: &Identity, last: Option<String>) -> Option<String> {
    let AdminReply::Layout(Some(layout)) = handle.admin(AdminRequest::GetLayout).await? else { return None };
    let others = layout.members.iter().filter(|member| member.incarnation != identity.incarnation());
    let mut addresses: Vec<String> = others.map(|member| member.client_address.clone()).collect();
    addresses.shuffle(&mut rand::rng());
    addresses.sort_by_key(|address| Some(address) != last.as_ref());
    let probe = |address: String| async move {
        let tls = identity.security.as_ref().map(Security::dialling);
        peer::has_quorum(&Connector::default(), &address, tls).await.then_some(address)
    };
    let probes: FuturesUnordered<_> = addresses.into_iter().take(PROBES_MAX).map(probe).collect();
    probes.filter_map(std::future::ready).next().await
}

/// Redis and HTTP clients keep their connections after an error, so a node that fails them must close those.
async fn close_connections(handle: &Handle) {
    let (drain, mut serving, mut was_active) = (handle.drain(), handle.serving(), false);
    let (mut failing_since, mut wait) = (Instant::now(), RECONNECT_AFTER);
    loop {
        tokio::select! {
            () = sleep(LOOK_INTERVAL) => {}
            Ok(()) = serving.changed() => {}
        }
        let is_active = drain.is_active();
        if std::mem::replace(&mut was_active, is_active) != is_active {
            tracing::info!(draining = is_active, "this node begins or ends sending its clients to others");
        }
        // A node that has left its cluster has given the balancers their time already.
        let has_left = !*serving.borrow();
        if !is_active || (handle.health().can_serve() && !has_left) {
            (failing_since, wait) = (Instant::now(), RECONNECT_AFTER);
        } else if failing_since.elapsed() >= wait || (has_left && wait == RECONNECT_AFTER) {
            wait = wait.saturating_mul(2);
            drain.0.reconnects.send_replace(());
            handle.clients().close_http2();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Drain, Health};

    #[test]
    fn a_full_node_tells_all_balancers_only_when_it_leaves() {
        let drain = Drain::default();
        for is_leaving in [false, true, false] {
            drain.follow(true, is_leaving, Health::DiskFull);
            assert_eq!((drain.is_active(), drain.is_urgent()), (true, is_leaving));
        }
    }
}
