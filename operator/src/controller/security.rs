//! Keeps the Secrets of a cluster with `spec.security`, and reports the condition `Secured`.
//!
//! Invariants:
//! - The other Secrets follow from `CLUSTER-keys`. They are read before the credentials are written, and written after.
//!   Every write names the version that was read, so an operator with old credentials changes nothing.
//! - Every pass takes this step, even if it could observe nothing. A failure here stops no other step.
//! - A Secret that is not ours is not touched, and one that is as it should be is not written.
//!
//! Reading order: `seen` (what pods and nodes show), `decision` (which credentials are next), `secrets` (how they are
//! stored), `regions` (what other regions have given), `verdict` (what the status says).
//! Not here: the credentials themselves (`credentials.rs`), and the admin token (`token`).

pub(super) mod annotation;
mod decision;
mod redis;
mod regions;
pub(super) mod secrets;
mod seen;
mod template;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::BTreeSet;
use std::time::Duration;

use driftkv_proto::security::folder::{CERTIFICATE, Files};
use driftkv_proto::security::region_user;
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::{Client, ResourceExt};

use super::error::Error;
use super::events::NewEvent;
use super::names::{ANNOTATION_FORMER_USERS, Names, pause};
use super::nodes::{NodeAdmin, Trust};
use super::observe::{Observed, at};
use super::plan::{MOVING, condition};
use super::reason::Reason;
use super::token::{self, Securing};
use crate::crd::{KVCluster, KVClusterStatus, Phase};
use crate::credentials::{ClusterCredentials, KEYS_FILE, REDIS_URL};
use crate::spec::{SecurityMode, UserSpec};
use decision::{Decision, Stored};
use secrets::{Secrets, Write};
use seen::Seen;
use template::SecretTemplate;
use verdict::Verdict;

/// The type of the condition that says whether the cluster is secured.
pub const SECURED: &str = "Secured";
/// When to ask nodes again that have yet to confirm something.
const AWAITING: Duration = Duration::from_secs(3);
/// How many Secrets of users are read at a time.
const READS_MAX: usize = 8;

/// The Secrets that a pass needs before it can ask nodes.
pub struct Security {
    /// `CLUSTER-keys`, unless it could not be read.
    credentials: Result<Option<Secret>, Error>,
    admin: Option<Secret>,
}

/// What came of the step.
#[derive(Default)]
pub struct Outcome {
    /// Whether pods should have the folder. `None`: they stay as they are.
    pub has_folder: Option<bool>,
    /// Whether the Secret that pods mount is gone, and cannot be made again.
    pub is_node_secret_lost: bool,
    /// Why the Secrets of other regions did not reach the nodes.
    pub region_secret_problems: Vec<String>,
    /// The users whose `redis-url` has kept another database than a new one would name, with its number.
    pub kept_databases: Vec<(String, u32)>,
    /// The first thing that went wrong.
    pub error: Option<Error>,
    /// When the next step may be due.
    pub again: Option<Duration>,
    /// Why a template or a database is not applied to the Secret of a user. That says nothing about security.
    refused_template: Option<Error>,
    /// What the status remembers from now on.
    ca_generation: Option<u32>,
    /// `None`: the error says it.
    verdict: Option<Verdict>,
}

/// One step over one cluster.
struct Step<'a> {
    cluster: &'a KVCluster,
    names: Names,
    secrets: Secrets<'a>,
    nodes: &'a dyn NodeAdmin,
    /// `None`: pods and nodes could not be observed.
    seen: Option<Seen<'a>>,
    done: &'a mut Vec<NewEvent>,
    outcome: Outcome,
}

impl Security {
    /// Reads the credentials. `admin`: the Secret with the admin token, if it is known.
    pub async fn read(client: &Client, cluster: &KVCluster, admin: Option<Secret>) -> Security {
        Security { credentials: Secrets::of(client, cluster).get(&Names::new(cluster).keys_secret()).await, admin }
    }

    /// How nodes are reached. `None`: in clear text.
    pub fn trust(&self, cluster: &KVCluster) -> Option<Trust> {
        decision::trust(&self.stored(cluster), self.admin.as_ref().and_then(token::trust))
    }

    /// Whether the cluster has credentials or asks for some, so that the step needs to know its nodes.
    pub fn needs_nodes(&self, cluster: &KVCluster) -> bool {
        cluster.spec.wants_credentials() || matches!(self.stored(cluster), Stored::Credentials(_))
    }

    fn stored(&self, cluster: &KVCluster) -> Stored {
        Stored::of(cluster, self.credentials.as_ref().ok().and_then(Option::as_ref))
    }

    /// Takes the credentials one step towards the spec, and writes the Secrets that follow from them.
    pub async fn step(
        self,
        client: &Client,
        cluster: &KVCluster,
        nodes: &dyn NodeAdmin,
        observed: Option<&Observed>,
        now: Timestamp,
        done: &mut Vec<NewEvent>,
    ) -> Outcome {
        let seen = observed.map(|observed| Seen::of(cluster, observed));
        let outcome = Outcome { ca_generation: decision::remembered(cluster), ..Outcome::default() };
        let (names, secrets) = (Names::new(cluster), Secrets::of(client, cluster));
        let mut step = Step { cluster, names, secrets, nodes, seen, done, outcome };
        if let Err(error) = Box::pin(step.take(self, now.as_second().unsigned_abs())).await {
            step.fail(error);
        }
        step.outcome
    }
}

impl Step<'_> {
    async fn take(&mut self, security: Security, now: u64) -> Result<(), Error> {
        let stored = security.stored(self.cluster);
        let (found, admin) = (security.credentials?, security.admin);
        if let Some((found, credentials)) = found.as_ref().zip(stored.credentials()) {
            decision::refuse_older_spec(self.cluster, found, credentials)?;
        }
        match decision::next(self.cluster, &stored, self.seen.as_ref(), now)? {
            Decision::Unsecured => {
                self.report(None, verdict::open());
                self.share(admin, None).await.map(drop)
            }
            Decision::Wait => {
                self.outcome.verdict = Some(verdict::waiting(self.cluster));
                Ok(())
            }
            Decision::Gone { ca_generation, mut why } => {
                let name = self.names.node_secret();
                (self.outcome.ca_generation, self.outcome.is_node_secret_lost) = (Some(ca_generation), true);
                match self.secrets.get(&name).await? {
                    Some(_) => self.outcome.is_node_secret_lost = false,
                    None => why += &format!(" Do not restart any pod until then, because Secret {name} is gone too."),
                }
                Err(Error::Declined { reason: Reason::KeysGone, why })
            }
            Decision::Renew(credentials) => self.renew(found, &credentials, admin, now).await,
            Decision::Follow(credentials) => self.follow(found, &stored, &credentials, admin, now).await,
            Decision::Forget(credentials) => self.forget(found, &credentials, admin).await,
        }
    }

    /// Stores credentials that differ only in their certificate, and gives that to the nodes.
    async fn renew(
        &mut self,
        found: Option<Secret>,
        credentials: &ClusterCredentials,
        admin: Option<Secret>,
        now: u64,
    ) -> Result<(), Error> {
        let (name, mut files) = (self.names.node_secret(), credentials.node_files());
        let node = self.secrets.get(&name).await?;
        files.0.extend(regions::kept(node.as_ref()).0);
        let has_it = node.as_ref().is_some_and(|node| secrets::text(node, CERTIFICATE) == files.get(CERTIFICATE));
        let write = self.secrets.change(&self.names.keys_secret(), found.as_ref(), &stored_files(credentials))?;
        let is_due = found.as_ref().and_then(|found| secrets::text(found, KEYS_FILE)) != Some(&credentials.to_text());
        let is_paused = pause(self.cluster).is_some();
        let securing = if is_paused { None } else { self.securing(credentials, admin.as_ref()).await };
        if is_due || !has_it || is_changed(admin.as_ref(), securing.as_ref()) || (write.is_some() && !is_paused) {
            self.commit(write, found).await?;
            self.write(self.secrets.change(&name, node.as_ref(), &files)?).await?;
        }
        self.outcome.has_folder = (!is_paused).then_some(true);
        let admin = if securing.is_some() { self.share(admin, securing).await? } else { admin };
        self.report(
            Some(credentials),
            verdict::judge(self.cluster, credentials, self.seen.as_ref(), admin.as_ref(), now),
        );
        decision::refuse_dropped(self.cluster, credentials)
    }

    async fn follow(
        &mut self,
        found: Option<Secret>,
        stored: &Stored,
        credentials: &ClusterCredentials,
        admin: Option<Secret>,
        now: u64,
    ) -> Result<(), Error> {
        let name = self.names.node_secret();
        let node = self.secrets.get(&name).await?;
        let mut files = credentials.node_files();
        files.0.extend(self.calling_files(node.as_ref()).await.0);
        let (node, is_node_right) = match self.secrets.change(&name, node.as_ref(), &files) {
            Ok(write) => (write, true),
            Err(error) => (self.fail(error), false),
        };
        let (users, former) = self.users(credentials, known_users(found.as_ref(), stored)).await;
        let securing = self.securing(credentials, admin.as_ref()).await;
        let write = self.secrets.change_credentials(found.as_ref(), &stored_files(credentials), &former)?;
        if write.is_some() || node.is_some() || !users.is_empty() || is_changed(admin.as_ref(), securing.as_ref()) {
            self.commit(write, found).await?;
        }
        self.remember(Some(credentials));
        let dropped = UserSpec::dropped(
            &stored.credentials().map(ClusterCredentials::users).unwrap_or_default(),
            &credentials.users(),
        );
        if !dropped.is_empty() {
            let message = format!("Revoked {}, which spec.security no longer has.", dropped.join(", "));
            self.done.push(NewEvent::warning(Reason::Revoked, message));
        }
        let is_node_right = self.attempt(node).await && is_node_right;
        let is_opening = credentials.mode() == SecurityMode::Disabled;
        self.outcome.has_folder = (is_node_right && !is_opening).then_some(true);
        for write in users {
            self.attempt(Some(write)).await;
        }
        let admin = if securing.is_some() { self.share(admin, securing).await? } else { admin };
        // Order: tools learn that they may fall back before the first pod loses its TLS.
        if is_opening {
            self.outcome.has_folder = Some(false);
        }
        self.report(
            Some(credentials),
            verdict::judge(self.cluster, credentials, self.seen.as_ref(), admin.as_ref(), now),
        );
        let mut templated = self.cluster.spec.templates.user_secrets.keys();
        self.outcome.refused_template = templated
            .find_map(|user| SecretTemplate::of(self.cluster, user).err())
            .or_else(|| self.refused_default(credentials));
        Ok(())
    }

    /// Deletes the Secrets of a cluster that is unsecured again.
    ///
    /// Order: the credentials go last, because only they name the others.
    async fn forget(
        &mut self,
        found: Option<Secret>,
        credentials: &ClusterCredentials,
        admin: Option<Secret>,
    ) -> Result<(), Error> {
        let users = known_users(found.as_ref(), &Stored::Credentials(Box::new(credentials.clone())));
        let mut doomed = Vec::new();
        for name in users.iter().map(|user| self.names.user_secret(user)).chain([self.names.node_secret()]) {
            doomed.extend(self.secrets.removal(self.secrets.get(&name).await?));
        }
        let found = self.commit(None, found).await?;
        self.report(None, verdict::open());
        self.outcome.has_folder = Some(false);
        self.share(admin, None).await?;
        for write in doomed.into_iter().chain(self.secrets.removal(found)) {
            self.write(Some(write)).await?;
        }
        Ok(())
    }

    /// The writes that the Secrets of users and regions need, and the former users whose Secrets may still exist.
    ///
    /// A Secret that cannot be read or is not ours holds up no other one.
    async fn users(
        &mut self,
        credentials: &ClusterCredentials,
        known: BTreeSet<String>,
    ) -> (Vec<Write>, BTreeSet<String>) {
        let mut files = credentials.user_files(&self.names.client_host(), CLIENT_PORT);
        files.extend(credentials.region_files().into_iter().map(|(region, files)| (region_user(&region), files)));
        let present: BTreeSet<String> = decision::users(credentials).into_iter().map(|user| user.name).collect();
        let all: Vec<String> = files.keys().chain(known.difference(&present)).cloned().collect();
        let (secrets, names) = (&self.secrets, &self.names);
        let read = |user: String| async move { (secrets.get(&names.user_secret(&user)).await, user) };
        let found: Vec<_> = stream::iter(all).map(read).buffered(READS_MAX).collect().await;
        let (mut writes, mut former) = (Vec::new(), BTreeSet::new());
        for (found, user) in found {
            let write = found.and_then(|found| match files.get_mut(&user) {
                Some(files) => {
                    let url = self.redis_url(credentials, &user, found.as_ref());
                    self.note_kept_database(credentials, &user, url.as_deref());
                    files.0.extend(url.map(|url| (REDIS_URL.to_owned(), url)));
                    self.secrets.change_user(&user, found.as_ref(), files)
                }
                None => Ok(self.secrets.removal(found)),
            });
            if !present.contains(&user) && !matches!(write, Ok(None)) {
                former.insert(user);
            }
            writes.extend(write.unwrap_or_else(|error| self.fail(error)));
        }
        (writes, former)
    }

    /// What the admin Secret needs to know. `None`: that depends on pods which could not be observed.
    async fn securing(&self, credentials: &ClusterCredentials, admin: Option<&Secret>) -> Option<Securing> {
        let seen = self.seen.as_ref()?;
        let mut securing = decision::securing(credentials, seen);
        if let Some(exposed) = admin.and_then(token::revoked).filter(|_| securing.is_confirmed) {
            let ips = seen.running().filter_map(|pod| pod.ip.as_ref());
            let addresses: Vec<String> = ips.map(|ip| at(ip, ADMIN_PORT)).collect();
            let answers = join_all(addresses.iter().map(|address| self.nodes.refuses(address, exposed))).await;
            securing.is_old_token_refused = answers.into_iter().all(|refuses| refuses);
        }
        Some(securing)
    }

    /// Gives the admin Secret the CA, or takes it away. Returns the Secret as it is then.
    async fn share(&mut self, admin: Option<Secret>, securing: Option<Securing>) -> Result<Option<Secret>, Error> {
        let Some(admin) = admin.filter(|_| pause(self.cluster).is_none()) else { return Ok(None) };
        let wanted = token::follow(admin.clone(), securing.as_ref());
        if wanted == admin { Ok(Some(admin)) } else { self.write(Some(Write::Replace(wanted))).await }
    }

    /// Writes the credentials. If they have not changed, the API server only confirms that they are the newest.
    async fn commit(&mut self, write: Option<Write>, found: Option<Secret>) -> Result<Option<Secret>, Error> {
        match (write, found) {
            (None, Some(found)) => self.secrets.write(&Write::Replace(found)).await,
            (write, _) => self.write(write).await,
        }
    }

    async fn write(&mut self, write: Option<Write>) -> Result<Option<Secret>, Error> {
        let Some(write) = write else { return Ok(None) };
        let written = self.secrets.write(&write).await?;
        let new_event = write.new_event();
        tracing::info!(
            cluster = %self.names.cluster, namespace = %self.names.namespace,
            words = %new_event.note, "security"
        );
        self.done.push(new_event);
        self.outcome.again = Some(MOVING);
        Ok(written)
    }

    /// Returns whether the write succeeded. The step goes on either way.
    async fn attempt(&mut self, write: Option<Write>) -> bool {
        self.write(write).await.map_err(|error| self.fail(error)).is_ok()
    }

    /// Keeps the first error. There is nothing to write after it.
    fn fail(&mut self, error: Error) -> Option<Write> {
        self.outcome.error.get_or_insert(error);
        None
    }

    fn remember(&mut self, credentials: Option<&ClusterCredentials>) {
        let credentials = credentials.filter(|credentials| credentials.mode() != SecurityMode::Disabled);
        self.outcome.ca_generation = credentials.map(ClusterCredentials::ca_generation);
    }

    fn report(&mut self, credentials: Option<&ClusterCredentials>, verdict: Verdict) {
        self.remember(credentials);
        self.outcome.again = self.outcome.again.or(verdict.is_waiting.then_some(AWAITING));
        self.outcome.verdict = Some(verdict);
    }
}

impl Outcome {
    /// Writes the outcome into `status`. Returns the error if it should fail the pass, because trying again helps.
    ///
    /// Any other error needs a person. It makes the cluster Degraded, but must not slow down its passes.
    pub fn update_status(self, cluster: &KVCluster, status: &mut KVClusterStatus, now: Timestamp) -> Option<Error> {
        let last = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
        let set = |status: &mut KVClusterStatus, kind: &str, value: &str, reason: Reason, message: &str| {
            let new = condition(last, cluster.metadata.generation, kind, value, reason, message.to_owned(), now);
            match status.conditions.iter_mut().find(|known| known.type_ == kind) {
                Some(known) => *known = new,
                None => status.conditions.push(new),
            }
        };
        // A CRD without `security` has no place for it.
        let has_place = cluster.spec.security.is_some() || decision::remembered(cluster).is_some();
        status.ca_generation = self.ca_generation.filter(|_| has_place);
        let is_unsecured = !cluster.spec.wants_credentials() && self.ca_generation.is_none();
        let verdict = match &self.error {
            Some(error) if !is_unsecured => verdict::failure(error),
            _ => self.verdict.unwrap_or_else(verdict::open),
        };
        set(status, SECURED, verdict.value, verdict.reason, &verdict.message);
        let error = self.error.or(self.refused_template)?;
        let is_degraded = status.conditions.iter().any(|it| it.type_ == "Degraded" && it.status == "True");
        // Without credentials, nodes seem silent and pods cannot start. Those are only consequences.
        let is_cause = matches!(error.reason(), Reason::KeysGone | Reason::SecurityOutdated);
        match error.reason() {
            Reason::ApiUnavailable => return Some(error),
            reason if is_cause || (!is_degraded && reason != Reason::WaitingForDeletion) => {
                set(status, "Degraded", "True", reason, &error.to_string());
                set(status, "Ready", "False", reason, &error.to_string());
                status.phase = Phase::Degraded;
            }
            _ => {}
        }
        None
    }
}

fn is_changed(admin: Option<&Secret>, securing: Option<&Securing>) -> bool {
    admin.zip(securing).is_some_and(|(admin, securing)| token::follow(admin.clone(), Some(securing)) != *admin)
}

fn stored_files(credentials: &ClusterCredentials) -> Files {
    Files::from([(KEYS_FILE, credentials.to_text())])
}

/// Every user that may have a Secret. The operator has no right to list Secrets.
fn known_users(found: Option<&Secret>, stored: &Stored) -> BTreeSet<String> {
    let former = found.and_then(|found| found.annotations().get(ANNOTATION_FORMER_USERS));
    let former = former.into_iter().flat_map(|names| names.split_whitespace()).map(str::to_owned);
    former.chain(stored.credentials().into_iter().flat_map(decision::users).map(|user| user.name)).collect()
}
