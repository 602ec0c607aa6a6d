//! What must hold between the Secrets and the nodes of a site at every moment, so that no step is lost or early.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_operator::credentials::{ClusterCredentials, KEYS_FILE};
use driftkv_proto::security::folder::{CA, Files, KEY, TOKEN};
use driftkv_proto::security::{Mode, token_hash};
use k8s_openapi::api::core::v1::{Event, Secret};
use kube::ResourceExt;
use kube::api::ListParams;

use super::secured;
use crate::machines::files;
use crate::node_model::{Mount, access};
use crate::nodes::security::reaches;
use crate::site::TestCluster;
use crate::storage::api_of;

/// The Secrets of the site, by their names without `demo-`.
pub async fn secrets(site: &TestCluster) -> BTreeMap<String, Files> {
    let all = api_of::<Secret>(site).list(&ListParams::default()).await.expect("the Secrets");
    all.iter().map(|secret| (secret.name_any().trim_start_matches("demo-").to_owned(), files(secret))).collect()
}

#[derive(Default)]
pub struct Rules {
    last: BTreeMap<String, Files>,
    /// The folders of all keys that were stored, the oldest first.
    folders: Vec<String>,
    admin_tokens: BTreeSet<String>,
    /// Tokens, and lines of private keys.
    hidden: BTreeSet<String>,
}

impl Rules {
    /// Panics if a rule is broken. Returns the names of the Secrets that have changed since the last check.
    pub async fn check(&mut self, site: &TestCluster, have_nodes_moved: bool) -> Vec<String> {
        assert_eq!(site.nodes.breaches(), [""; 0], "{}", site.namespace);
        let now = secrets(site).await;
        let changed = now.iter().filter(|(name, files)| self.last.get(*name) != Some(files));
        let changed: Vec<String> = changed.map(|(name, _)| name.clone()).collect();
        if have_nodes_moved || !changed.is_empty() {
            self.note(&now);
            let mounts = site.nodes.mounts();
            all_accept_each_other(&now, &mounts);
            all_accept_their_callers(&now, &mounts);
            secured_is_true(site, &now, &mounts).await;
        }
        self.last = now;
        changed
    }

    fn note(&mut self, now: &BTreeMap<String, Files>) {
        let stored = now.get("keys").map(|files| ClusterCredentials::from_text(files.get(KEYS_FILE).unwrap()).unwrap());
        self.folders.extend(stored.as_ref().map(ClusterCredentials::folder_hash));
        if let Some(folder) = now.get("node") {
            assert!(
                stored.is_some() && self.folders.contains(&folder.hash()),
                "the nodes' Secret is ahead of the keys"
            );
            self.hidden.extend(folder.get(KEY).unwrap().lines().nth(2).map(str::to_owned));
        }
        self.admin_tokens.extend(now["admin"].get("accepted").unwrap().lines().map(str::to_owned));
        self.hidden.extend(now.values().filter_map(|files| files.get(TOKEN)).map(str::to_owned));
    }

    /// How many admin tokens there have been.
    pub fn admin_tokens(&self) -> usize {
        self.admin_tokens.len()
    }

    /// Panics if an event or the status shows a token or a key.
    pub async fn nothing_leaked(&self, site: &TestCluster) {
        let events = api_of::<Event>(site).list(&ListParams::default()).await.expect("the events");
        let reported = format!("{events:?} {:?}", site.get().await);
        assert!(self.hidden.len() >= 5 && reported.contains("Secret demo-keys"), "there is nothing to compare");
        assert!(self.hidden.iter().all(|hidden| !reported.contains(hidden)), "{}: a secret was told", site.namespace);
    }
}

/// The Secret counts as a node, because a pod may start with it at any time.
fn all_accept_each_other(secrets: &BTreeMap<String, Files>, mounts: &BTreeMap<String, Mount>) {
    let mut folders: Vec<&Files> =
        mounts.values().filter_map(|it| it.folder.as_ref()).chain(secrets.get("node")).collect();
    folders.sort_by_key(|folder| folder.hash());
    folders.dedup();
    for caller in &folders {
        folders.iter().for_each(|node| assert_eq!(reaches(caller, node), Ok(()), "a node refuses another"));
    }
    let is_required = folders.iter().any(|folder| access(folder).mode == Mode::Required);
    let have_all = mounts.values().all(|mount| mount.folder.is_some());
    assert!(have_all || !is_required, "the mode is Required while a node speaks no TLS");
    assert!(secrets.contains_key("node") || folders.is_empty(), "pods lost the Secret that they mount");
}

fn all_accept_their_callers(secrets: &BTreeMap<String, Files>, mounts: &BTreeMap<String, Mount>) {
    let admin = &secrets["admin"];
    let is_opening = secrets.get("keys").is_some_and(|keys| keys.get(KEYS_FILE).unwrap().contains("\"Disabled\""));
    let stays = |name: &str| access(&secrets["node"]).users.iter().any(|user| user.name == name);
    for (pod, mount) in mounts {
        assert!(mount.accepted.iter().any(|token| Some(token.as_str()) == admin.get(TOKEN)), "{pod} refuses the admin");
        match &mount.folder {
            Some(folder) => assert_eq!(reaches(admin, folder), Ok(()), "the admin refuses {pod}"),
            None => {
                assert!(admin.get(CA).is_none() || admin.get("clear-text").is_some(), "the admin demands TLS of {pod}")
            }
        }
        let users = secrets.iter().filter_map(|(name, files)| Some((name.strip_prefix("user-")?, files)));
        for (name, user) in users.filter(|(name, _)| !is_opening && stays(name)) {
            let folder = mount.folder.as_ref().unwrap_or_else(|| panic!("{name} has a Secret before {pod} speaks TLS"));
            assert_eq!(reaches(user, folder), Ok(()), "{name} refuses {pod}");
            let hash = token_hash(user.get(TOKEN).unwrap().as_bytes());
            let mut tokens = access(folder).users.into_iter().flat_map(|user| user.tokens);
            assert!(tokens.any(|token| token.sha256 == hash), "{pod} refuses {name}");
        }
    }
}

async fn secured_is_true(site: &TestCluster, secrets: &BTreeMap<String, Files>, mounts: &BTreeMap<String, Mount>) {
    let cluster = site.get().await.unwrap();
    let status = cluster.status.unwrap();
    if secured(&status).0 != "True/Closed" || Some(status.observed_generation) != cluster.metadata.generation {
        return;
    }
    assert_eq!(secrets["node"].get(CA).unwrap().matches("BEGIN").count(), 1, "Secured with two CAs");
    assert_eq!(secrets["admin"].get("clear-text"), None);
    for (pod, mount) in mounts {
        assert!(mount.is_required() && mount.folder.as_ref() == secrets.get("node"), "Secured before {pod} confirmed");
        assert!(
            mount.accepted.iter().all(|token| !site.nodes.exposed().contains(token)),
            "{pod} takes an exposed token"
        );
    }
}
