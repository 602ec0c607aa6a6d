//! Lets one operator act at a time. A Lease says which one: it is taken, renewed, and given back.
//! The rules are those of client-go. An operator judges the expiry of another's lease by how long
//! it has seen the lease unchanged, never by the other's clock. Each write replaces exactly the
//! version that was read.
//! Invariants:
//! - An operator that could not renew until [`Times::renew_deadline`] stops acting before another
//!   may start. It writes nothing in the meantime (`fence`).
//! - A lease alone does not stop a late write. So deletions name the UID of the object (`apply`),
//!   and nodes refuse calls with an older [`Term`] than they have seen (`terms`).

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, PostParams};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::error::{Error, call};

#[cfg(test)]
mod tests;

/// The times of an election. Invariant: `retry < renew_deadline < lease`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    /// How long a lease that is not renewed keeps others out.
    pub lease: Duration,
    /// How long the holder goes on acting without having renewed it.
    pub renew_deadline: Duration,
    /// How often the lease is read, and renewed by its holder.
    pub retry: Duration,
}

impl Times {
    /// How long to wait for one answer. Two requests that are never answered leave time for another
    /// attempt, so they do not cost the lease.
    fn answer(self) -> Duration {
        self.renew_deadline * 3 / 10
    }
}

impl Default for Times {
    fn default() -> Times {
        Times { lease: Duration::from_secs(15), renew_deadline: Duration::from_secs(10), retry: Duration::from_secs(2) }
    }
}

/// What this process knows about the lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The holder, or an empty text if nobody holds it.
    pub holder: String,
    /// The version of the Lease. `None`: it does not exist.
    pub version: Option<String>,
    /// How long the lease is valid without a renewal.
    pub duration: Duration,
    /// How long we have seen this version unchanged.
    pub unchanged: Duration,
}

/// What to do about the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Create the lease, because it does not exist.
    Create,
    /// Take the lease, because nobody holds it or its holder has been silent for too long.
    Take,
    /// Renew the lease, because we hold it.
    Renew,
    /// Leave the lease alone, because somebody else holds it.
    Wait,
}

/// Decides what the process `me` does about the lease.
pub fn decide(seen: &Seen, me: &str) -> Decision {
    match seen {
        Seen { version: None, .. } => Decision::Create,
        Seen { holder, .. } if holder == me => Decision::Renew,
        Seen { holder, .. } if holder.is_empty() => Decision::Take,
        Seen { duration, unchanged, .. } if unchanged >= duration => Decision::Take,
        _ => Decision::Wait,
    }
}

/// The term of the lease that this process holds, which counts how often the lease changed hands.
/// Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Term(Arc<Known>);

#[derive(Debug, Default)]
struct Known {
    /// Zero until this process holds the lease for the first time.
    current: AtomicU64,
    /// When the last write of the lease began. Nobody else can hold the lease before the second
    /// time. `None`: we never held it.
    held: Mutex<Option<(Instant, Instant)>>,
}

impl Term {
    /// The term of the lease. `None`: there is no election.
    pub fn get(&self) -> Option<u64> {
        Some(self.0.current.load(Ordering::SeqCst)).filter(|term| *term > 0)
    }

    /// Whether the lease is still ours for certain.
    pub fn is_held(&self) -> bool {
        self.held().is_some_and(|(_, until)| Instant::now() < until)
    }

    /// Whether we have renewed the lease after `moment`. Then we had no successor at that moment.
    pub(super) fn is_renewed_after(&self, moment: Instant) -> bool {
        self.held().is_some_and(|(began, _)| began > moment)
    }

    /// Records that a write of the lease with this term `began`, and counts for the time `valid`.
    pub(super) fn hold(&self, term: i32, began: Instant, valid: Duration) {
        *self.0.held.lock().unwrap_or_else(PoisonError::into_inner) = Some((began, began + valid));
        self.0.current.store(u64::try_from(term).unwrap_or_default(), Ordering::SeqCst);
    }

    fn held(&self) -> Option<(Instant, Instant)> {
        *self.0.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One process that takes part in the election.
pub struct Election {
    api: Api<Lease>,
    name: String,
    me: String,
    times: Times,
    /// The version that was seen last, and since when.
    observed: Option<(String, Instant)>,
    /// When the last successful write of the lease began. Others may count its expiry from then.
    renewed: Instant,
    term: Term,
}

impl Election {
    /// Takes part in the election for the lease `name` in the namespace of `api`.
    ///
    /// `me` must be different for each process.
    pub fn new(api: Api<Lease>, name: String, me: String, times: Times) -> Election {
        Election { api, name, me, times, observed: None, renewed: Instant::now(), term: Term::default() }
    }

    /// Keeps `term` up to date while this process holds the lease.
    pub fn with_term(self, term: Term) -> Election {
        Election { term, ..self }
    }

    /// Waits until this process holds the lease, and returns true. Returns false if `stop` turns
    /// true first.
    pub async fn win(&mut self, stop: &mut watch::Receiver<bool>) -> bool {
        loop {
            match self.step().await {
                Ok(true) => return true,
                Ok(false) => {}
                Err(error) => tracing::warn!(%error, "the lease cannot be read or written; trying again"),
            }
            tokio::select! {
                () = sleep(self.times.retry) => {}
                _ = stop.wait_for(|stop| *stop) => return false,
            }
        }
    }

    /// Renews the lease, and returns only when it may be lost: somebody else holds it, or no
    /// renewal succeeded before the deadline.
    pub async fn hold(&mut self) {
        let mut next = Instant::now() + self.times.retry;
        loop {
            sleep_until(next).await;
            next = Instant::now() + self.times.retry;
            let left = (self.renewed + self.times.renew_deadline).saturating_duration_since(Instant::now());
            match timeout(left, self.step()).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) => return tracing::error!("somebody else has the lease"),
                Ok(Err(error)) => tracing::warn!(%error, "the lease was not renewed"),
                Err(_) => {}
            }
            // Order: this check follows the attempt, so that a process that stood still for long
            // does not act once more.
            if self.renewed.elapsed() >= self.times.renew_deadline {
                return tracing::error!("the lease was not renewed for {} s", self.times.renew_deadline.as_secs());
            }
        }
    }

    /// Gives the lease back if it is still ours, so that the next operator need not wait for its
    /// expiry.
    pub async fn release(&self) {
        let given = async {
            let Some(mut lease) = call("read the lease", self.api.get_opt(&self.name)).await? else {
                return Ok(());
            };
            let spec = lease.spec.get_or_insert_default();
            if spec.holder_identity.as_deref() == Some(&self.me) {
                spec.holder_identity = Some(String::new());
                call("release the lease", self.api.replace(&self.name, &PostParams::default(), &lease)).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = given.await {
            tracing::warn!(%error, "the lease was not given back; others wait until it expires");
        }
    }

    /// Reads the lease, decides, and writes it. Returns whether the lease is ours now.
    ///
    /// A conflict says that somebody changed the lease, but not that he holds it. So the lease is
    /// read again.
    async fn step(&mut self) -> Result<bool, Error> {
        match self.attempt().await {
            Err(Error::Conflict { .. }) => self.attempt().await,
            done => done,
        }
    }

    async fn attempt(&mut self) -> Result<bool, Error> {
        let began = Instant::now();
        let lease = self.ask("read the lease", self.api.get_opt(&self.name)).await?;
        let seen = self.observe(lease.as_ref(), Instant::now());
        let next = |spec: Option<LeaseSpec>| self.next(spec.unwrap_or_default(), Timestamp::now());
        let written = match (decide(&seen, &self.me), lease) {
            (Decision::Wait, _) => return Ok(false),
            (Decision::Create, _) | (_, None) => {
                let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
                let lease = Lease { metadata, spec: Some(next(None)) };
                self.ask("make the lease", self.api.create(&PostParams::default(), &lease)).await
            }
            (Decision::Take | Decision::Renew, Some(mut lease)) => {
                lease.spec = Some(next(lease.spec));
                self.ask("write the lease", self.api.replace(&self.name, &PostParams::default(), &lease)).await
            }
        };
        let lease = written?;
        self.observe(Some(&lease), Instant::now());
        self.renewed = began;
        let term = lease.spec.and_then(|spec| spec.lease_transitions).unwrap_or_default();
        self.term.hold(term, began, self.times.renew_deadline);
        Ok(true)
    }

    async fn ask<T>(&self, what: &str, request: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
        let late = |_| Err(Error::Unavailable { what: what.to_owned(), why: "no answer in time".to_owned() });
        timeout(self.times.answer(), call(what, request)).await.unwrap_or_else(late)
    }

    fn observe(&mut self, lease: Option<&Lease>, now: Instant) -> Seen {
        let Some(lease) = lease else { return Seen::default() };
        let version = lease.metadata.resource_version.clone().unwrap_or_default();
        let since = match &self.observed {
            Some((known, since)) if *known == version => *since,
            _ => now,
        };
        self.observed = Some((version.clone(), since));
        let spec = lease.spec.clone().unwrap_or_default();
        let seconds = spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        Seen {
            holder: spec.holder_identity.unwrap_or_default(),
            version: Some(version),
            duration: seconds.map_or(self.times.lease, Duration::from_secs),
            unchanged: now.saturating_duration_since(since),
        }
    }

    /// The content of the lease when we write it.
    fn next(&self, before: LeaseSpec, now: Timestamp) -> LeaseSpec {
        let is_ours = before.holder_identity.as_deref() == Some(&self.me);
        let transitions = before.lease_transitions.unwrap_or_default();
        LeaseSpec {
            holder_identity: Some(self.me.clone()),
            lease_duration_seconds: Some(i32::try_from(self.times.lease.as_secs()).unwrap_or(i32::MAX)),
            acquire_time: if is_ours { before.acquire_time } else { Some(MicroTime(now)) },
            renew_time: Some(MicroTime(now)),
            lease_transitions: Some(if is_ours { transitions } else { transitions.saturating_add(1) }),
            ..LeaseSpec::default()
        }
    }
}
