//! The Secrets of a secured cluster: what they hold, and waiting until its pods have them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use driftkv_client::Credentials;
use serde_json::{Value, json};

use crate::kube::{apply, eventually, look, try_kubectl};
use crate::site::{PATIENCE, TestCluster};

const HASTEN_EVERY: Duration = Duration::from_secs(3);

/// The texts of the Secret `CLUSTER-PART` by their keys. Empty: it does not exist.
pub fn read(site: &TestCluster, part: &str) -> BTreeMap<String, String> {
    let secret = look(&format!("/api/v1/namespaces/{}/secrets/{}-{part}", site.namespace, site.cluster));
    let data = secret.and_then(|secret| secret["data"].as_object().cloned()).unwrap_or_default();
    let text = |value: Value| String::from_utf8(STANDARD.decode(value.as_str().unwrap()).unwrap()).unwrap();
    data.into_iter().map(|(key, value)| (key, text(value))).collect()
}

/// The CA and the token that the Secret `CLUSTER-PART` has now.
pub fn credentials(site: &TestCluster, part: &str) -> Credentials {
    let secret = read(site, part);
    Credentials::new(&secret["ca.crt"], Some(&secret["token"])).expect("credentials")
}

/// The name under which pods of `site` can mount the Secret of the user `app` of `target`. For another namespace,
/// that is a copy. `None`: there is no such user.
pub fn of_app(site: &TestCluster, target: &TestCluster) -> Option<String> {
    let secret = Some(read(target, "user-app")).filter(|secret| !secret.is_empty())?;
    if site.namespace == target.namespace {
        return Some(format!("{}-user-app", target.cluster));
    }
    let copy =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": target.namespace}, "stringData": secret});
    apply(&site.namespace, &copy.to_string());
    Some(target.namespace.clone())
}

/// The tokens and the page key that the cluster has now, and the first line of each private key.
pub fn all(site: &TestCluster) -> BTreeSet<String> {
    fn collect(value: &Value, is_secret: bool, found: &mut BTreeSet<String>) {
        match value {
            Value::String(text) if is_secret => {
                found.extend(text.lines().find(|line| !line.starts_with("-----")).map(str::to_owned));
            }
            Value::Array(items) => items.iter().for_each(|item| collect(item, is_secret, found)),
            Value::Object(fields) => {
                for (name, value) in fields {
                    collect(value, is_secret || ["key", "pageKey", "tokens"].contains(&name.as_str()), found);
                }
            }
            _ => {}
        }
    }
    let mut found: BTreeSet<String> = read(site, "admin")["accepted"].split_whitespace().map(str::to_owned).collect();
    collect(&serde_json::from_str(&read(site, "keys")["keys.json"]).expect("keys"), false, &mut found);
    assert!(found.len() >= 5, "two tokens, the page key and two private keys");
    found
}

/// Like [`eventually`], for something that waits until pods have a new Secret.
///
/// A kubelet refreshes the volumes of a pod about once a minute, and whenever the pod changes. So this changes an
/// annotation of all pods again and again, which saves time and alters nothing else.
pub fn hastened<T>(site: &TestCluster, what: &str, mut look: impl FnMut() -> Result<T, String>) -> (T, Duration) {
    let mut last: Option<Instant> = None;
    eventually(what, 2 * PATIENCE, || {
        look().inspect_err(|_| {
            if last.is_none_or(|last| last.elapsed() >= HASTEN_EVERY) {
                let mark = format!("e2e/refresh={}", SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis());
                try_kubectl(&["annotate", "pods", "--all", "--overwrite", "-n", &site.namespace, &mark]);
                last = Some(Instant::now());
            }
        })
    })
}

/// Succeeds if the condition `Secured` is about the newest spec, and has this status.
pub fn is_secured(site: &TestCluster, status: &str) -> Result<(), String> {
    let seen = site.seen();
    let conditions = seen["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let secured = conditions.into_iter().find(|condition| condition["type"] == "Secured").unwrap_or_default();
    let is_so = secured["status"] == status && secured["observedGeneration"] == seen["metadata"]["generation"];
    if is_so { Ok(()) } else { Err(secured.to_string()) }
}

/// Waits until the cluster is `Secured` with its newest spec. Returns how long that took.
pub fn secured(site: &TestCluster) -> Duration {
    hastened(site, "the cluster is Secured", || is_secured(site, "True")).1
}
