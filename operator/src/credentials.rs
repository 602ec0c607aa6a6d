//! All secrets of a secured cluster, and the one function that takes them a step towards the manifest.
//! The operator keeps them in the Secret `CLUSTER-keys`. `driftkv secure` and `driftkv up` keep them in a file.
//!
//! Invariants:
//! - The files of nodes and users follow from the credentials alone. Store the credentials first, and a crash loses no
//!   step.
//! - Nodes with the folders of any two steps that can be in use together accept each other, and every user.
//! - A step that takes something away from callers waits until all nodes have confirmed the one before.
//!   Only revoking does not wait.
//!
//! Not here: the admin token, which unsecured clusters have too, and any I/O.
//!
//! # Life of a token or a certificate
//! 1. [`ClusterCredentials::next`] takes one step towards `spec.security`, as far as the nodes' reports allow.
//! 2. The operator (`controller/security.rs`) or a command (`cli/commands/src/secure/`) stores the result, and then
//!    the folders of nodes and users.
//! 3. Each node adopts its folder (`node/src/security/reload.rs`). Sessions authenticate their caller again, and links
//!    move to new streams. Then `Status` reports the folder's hash, which allows the next step.
//! 4. A client follows the user's folder (`proto/src/client/credentials.rs`), and an open Session sends the new token.
//!    The plugin reads a Secret instead (`cli/kubectl/src/credentials.rs`).

mod certificates;
mod redis;
mod regions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use driftkv_proto::security::folder::{self, Files, hex};
use driftkv_proto::security::{Access, Mode, TokenHash, User, token_hash};
use serde::{Deserialize, Serialize};

use crate::spec::{MaxBytes, SecurityMode, SecuritySpec, UserSpec};
use certificates::{Authority, Certificate, NodeCertificate};
pub use redis::{REDIS_URL, RedisEndpoint, database_in};
pub use regions::{Regions, calling_files};

/// The name of the file, or of the key in the Secret, that holds [`ClusterCredentials::to_text`].
pub const KEYS_FILE: &str = "keys.json";

const DAY_SECONDS: u64 = 86_400;
const RENEW_AFTER_SECONDS: u64 = 90 * DAY_SECONDS;
const REPLACE_AFTER_SECONDS: u64 = 9 * 365 * DAY_SECONDS;
/// How many earlier CAs still vouch for the nodes. Clients follow only short chains.
const BRIDGES_MAX: usize = 3;

/// The secrets of one cluster. `Debug` shows none of them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterCredentials {
    mode: SecurityMode,
    closed_at: Option<u64>,
    ca_generation: u32,
    ca: Authority,
    /// The CA before `ca`, while some node may still show a certificate of it.
    leaving_ca: Option<Certificate>,
    /// Each CA as the one before it has signed it, the newest first.
    bridges: Vec<Certificate>,
    node: NodeCertificate,
    page_key: String,
    users: Vec<Holder>,
    /// The other regions, by their own names. Without any, earlier releases can still read the credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    regions: Vec<Holder>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Holder {
    name: String,
    read: Vec<String>,
    write: Vec<String>,
    tokens: BTreeMap<u32, String>,
    /// The number of the token in the user's files. `None`: it has no files yet.
    given: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_keys: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_bytes: Option<u64>,
}

/// What is known of one node. A node that does not exist yet has no report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// How messages call the node.
    pub name: String,
    /// Whether it has a folder, as it says or as its pod shows.
    pub has_folder: bool,
    /// What it uses.
    pub uses: Uses,
}

/// The folder that a node uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Uses {
    /// The one with this hash, which is empty if the node has none.
    Folder(String),
    /// It does not answer, and may use any.
    Unknown,
    /// It does not run, and will read the newest one when it starts.
    Stopped,
}

/// Why there are no credentials. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The stored credentials cannot be read. The place is given, because the text is secret.
    #[error("the keys are damaged, or of a later release (line {line}, column {column})")]
    Damaged {
        /// Counts from 1.
        line: usize,
        /// Counts from 1.
        column: usize,
    },
    /// A name is not allowed in a certificate, or a stored key is damaged.
    #[error("cannot make a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}

impl ClusterCredentials {
    /// The credentials that follow `last`. They are equal to it if there is nothing to do yet.
    ///
    /// `hosts`: the names of the cluster, besides `spec.names` and those that every certificate has.
    /// `now`: seconds since 1970. For a manifest without `security`, pass a `spec` with the mode `Disabled`.
    pub fn next(
        last: Option<&ClusterCredentials>,
        spec: &SecuritySpec,
        hosts: &[String],
        now: u64,
        reports: &[Report],
    ) -> Result<ClusterCredentials, CredentialsError> {
        ClusterCredentials::next_with_regions(last, spec, Regions::default(), hosts, now, reports)
    }

    /// Like [`ClusterCredentials::next`], which leaves the tokens of other regions as they are.
    pub fn next_with_regions(
        last: Option<&ClusterCredentials>,
        spec: &SecuritySpec,
        regions: Regions<'_>,
        hosts: &[String],
        now: u64,
        reports: &[Report],
    ) -> Result<ClusterCredentials, CredentialsError> {
        let names = certificates::names(hosts.iter().chain(&spec.names));
        let mut credentials = match last {
            Some(last) => last.clone(),
            None => ClusterCredentials::first(spec, names.clone(), now, reports)?,
        };
        let was_confirmed = credentials.awaited(reports).is_empty();
        credentials.follow_mode(spec.mode, now, reports);
        if spec.mode == SecurityMode::Disabled {
            return credentials.renewed(now);
        }
        credentials.users = spec.users.iter().map(|user| credentials.holder(user)).collect();
        credentials.follow_regions(regions);
        if credentials.leaving_ca.is_some() {
            credentials.leaving_ca.take_if(|_| was_confirmed);
        } else if spec.ca_generation > credentials.ca_generation
            || credentials.ca.certificate.age(now) >= REPLACE_AFTER_SECONDS
        {
            credentials.replace_ca(now)?;
            credentials.ca_generation = credentials.ca_generation.max(spec.ca_generation);
        }
        if credentials.node.names != names {
            credentials.node = credentials.ca.certify_nodes(names, now)?;
        }
        credentials = credentials.renewed(now)?;
        if credentials.awaited(reports).is_empty() && reports.iter().all(|report| report.has_folder) {
            credentials.users.iter_mut().chain(&mut credentials.regions).for_each(Holder::give_newest);
        }
        Ok(credentials)
    }

    /// The same credentials, but with a new certificate if that is due. This needs no answer from any node.
    pub fn renewed(mut self, now: u64) -> Result<ClusterCredentials, CredentialsError> {
        if self.node.certificate.age(now) >= RENEW_AFTER_SECONDS || self.node.certificate.begins_after(now) {
            self.node = self.ca.certify_nodes(self.node.names.clone(), now)?;
            self.bridges.retain(|bridge| bridge.ends_at > now);
        }
        Ok(self)
    }

    fn first(
        spec: &SecuritySpec,
        names: Vec<String>,
        now: u64,
        reports: &[Report],
    ) -> Result<ClusterCredentials, CredentialsError> {
        let ca = Authority::new(now)?;
        let is_secured = spec.mode == SecurityMode::Required && reports.iter().all(|report| report.has_folder);
        Ok(ClusterCredentials {
            mode: if is_secured { SecurityMode::Required } else { SecurityMode::Optional },
            closed_at: None,
            ca_generation: spec.ca_generation,
            node: ca.certify_nodes(names, now)?,
            ca,
            leaving_ca: None,
            bridges: Vec::new(),
            page_key: secret(),
            users: Vec::new(),
            regions: Vec::new(),
        })
    }

    fn follow_mode(&mut self, wanted: SecurityMode, now: u64, reports: &[Report]) {
        use SecurityMode::{Disabled, Optional, Required};
        // A node that has not run under Optional refuses to start without its folder, so stopped ones count.
        let may_lose_folder = |report: &Report| !report.has_folder || report.uses == Uses::Folder(self.folder_hash());
        self.mode = match (self.mode, wanted) {
            (Optional, Required) if reports.iter().all(|report| report.has_folder) => {
                self.closed_at = Some(now);
                Required
            }
            (Optional, Disabled) if !reports.is_empty() && reports.iter().all(may_lose_folder) => Disabled,
            (mode, wanted) if mode == wanted => mode,
            _ => Optional,
        };
    }

    fn holder(&self, user: &UserSpec) -> Holder {
        Holder::next(self.users.iter().find(|holder| holder.name == user.name), user)
    }

    fn replace_ca(&mut self, now: u64) -> Result<(), CredentialsError> {
        let new = Authority::new(now)?;
        self.bridges.insert(0, self.ca.vouch_for(&new, now)?);
        self.bridges.retain(|bridge| bridge.ends_at > now);
        self.bridges.truncate(BRIDGES_MAX);
        self.node = new.certify_nodes(self.node.names.clone(), now)?;
        self.leaving_ca = Some(std::mem::replace(&mut self.ca, new).certificate);
        Ok(())
    }

    /// The mode that nodes are given. With `Disabled`, they may be started without a folder.
    pub fn mode(&self) -> SecurityMode {
        self.mode
    }

    /// When the cluster last went from `Optional` to `Required`. An admin token from before may have travelled in
    /// clear text.
    pub fn closed_at(&self) -> Option<u64> {
        self.closed_at
    }

    /// The `caGeneration` of the newest CA.
    pub fn ca_generation(&self) -> u32 {
        self.ca_generation
    }

    /// The users as a manifest would name them.
    pub fn users(&self) -> Vec<UserSpec> {
        let user = |Holder { name, read, write, tokens, max_keys, max_bytes, .. }| {
            let max_bytes = max_bytes.and_then(|bytes| Some(MaxBytes::Number(bytes.try_into().ok()?)));
            UserSpec { name, read, write, tokens: tokens.into_keys().collect(), max_keys, max_bytes }
        };
        self.users.iter().cloned().map(user).collect()
    }

    /// Whether the CA before the newest one is still trusted.
    pub fn is_replacing_ca(&self) -> bool {
        self.leaving_ca.is_some()
    }

    /// When the nodes' certificate ends, in seconds since 1970.
    pub fn certificate_ends_at(&self) -> u64 {
        self.node.certificate.ends_at
    }

    /// The names of the running nodes that have not confirmed the folder of these credentials.
    pub fn awaited<'a>(&self, reports: &'a [Report]) -> Vec<&'a str> {
        let confirmed = Uses::Folder(self.folder_hash());
        let awaited = reports.iter().filter(|report| report.uses != confirmed && report.uses != Uses::Stopped);
        awaited.map(|report| report.name.as_str()).collect()
    }

    /// What a node reports when it uses [`ClusterCredentials::node_files`].
    pub fn folder_hash(&self) -> String {
        self.node_files().hash()
    }

    /// The content of every `ca.crt`.
    pub fn ca_pem(&self) -> String {
        [&self.ca.certificate].into_iter().chain(&self.leaving_ca).map(|ca| ca.pem.as_str()).collect()
    }

    /// The folder of the nodes.
    pub fn node_files(&self) -> Files {
        let mode = if self.mode == SecurityMode::Required { Mode::Required } else { Mode::Optional };
        let users = self.users.iter().map(Holder::for_nodes).chain(self.region_users()).collect();
        // JSON is YAML, and its writer cannot fail on these types.
        let access = serde_json::to_string_pretty(&Access { mode, page_key: self.page_key.clone(), users });
        let chain = [&self.node.certificate].into_iter().chain(&self.bridges).map(|link| link.pem.as_str());
        Files::from([
            (folder::CA, self.ca_pem()),
            (folder::CERTIFICATE, chain.collect()),
            (folder::KEY, self.node.key.clone()),
            (folder::ACCESS, access.unwrap_or_default() + "\n"),
        ])
    }

    /// The files of each user that has some, by its name. They follow servicebinding.io.
    pub fn user_files(&self, host: &str, port: u16) -> BTreeMap<String, Files> {
        let files = |user: &Holder| {
            let files = Files::from([
                ("type", "driftkv".to_owned()),
                ("username", user.name.clone()),
                (folder::HOST, host.to_owned()),
                (folder::PORT, port.to_string()),
                (folder::TOKEN, user.tokens.get(&user.given?)?.clone()),
                (folder::CA, self.ca_pem()),
            ]);
            Some((user.name.clone(), files))
        };
        self.users.iter().filter_map(files).collect()
    }

    /// The credentials as they are stored.
    pub fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Reads what [`ClusterCredentials::to_text`] wrote.
    pub fn from_text(text: &str) -> Result<ClusterCredentials, CredentialsError> {
        serde_json::from_str(text)
            .map_err(|error| CredentialsError::Damaged { line: error.line(), column: error.column() })
    }
}

impl Holder {
    /// Keeps those tokens of `known` that `user` still names, and makes the missing ones.
    fn next(known: Option<&Holder>, user: &UserSpec) -> Holder {
        let token = |number| known.and_then(|known| known.tokens.get(number)).cloned().unwrap_or_else(secret);
        let tokens = user.tokens.iter().map(|number| (*number, token(number))).collect();
        let UserSpec { name, read, write, max_keys, max_bytes, .. } = user.clone();
        let (given, max_bytes) = (known.and_then(|known| known.given), max_bytes.and_then(|size| size.bytes()));
        let mut holder = Holder { name, read, write, tokens, given, max_keys, max_bytes };
        if holder.given.is_some_and(|given| !holder.tokens.contains_key(&given)) {
            holder.give_newest();
        }
        holder
    }

    fn give_newest(&mut self) {
        self.given = self.tokens.keys().next_back().copied();
    }

    fn for_nodes(&self) -> User {
        let hash =
            |(number, token): (&u32, &String)| TokenHash { number: *number, sha256: token_hash(token.as_bytes()) };
        let tokens = self.tokens.iter().map(hash).collect();
        User {
            name: self.name.clone(),
            read: self.read.clone(),
            write: self.write.clone(),
            tokens,
            max_keys: self.max_keys,
            max_bytes: self.max_bytes,
        }
    }
}

impl fmt::Debug for ClusterCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterCredentials")
            .field("mode", &self.mode)
            .field("folder", &self.folder_hash())
            .finish_non_exhaustive()
    }
}

/// A new token or key: 32 random bytes, in hexadecimal digits.
pub fn secret() -> String {
    hex(&rand::random::<[u8; 32]>())
}
