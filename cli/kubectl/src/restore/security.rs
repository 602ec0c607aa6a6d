//! Gives a restored cluster the users and the CA of its kept credentials, which are usually newer than the backup.
//! Invariant: the person is told whose users the cluster gets, before anything is created. If nothing shows
//! which are newer, the person must choose, because the older ones may include what was revoked.

use driftkv_commands::error::Failure;
use driftkv_commands::style::{note, one_line};
use driftkv_operator::credentials::{ClusterCredentials, KEYS_FILE};
use driftkv_operator::spec::{MaxBytes, SecurityMode, SecuritySpec, UserSpec};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::args::UsersFrom;
use crate::site::{NOT_ALLOWED, Site, call_opt};

/// Brings `spec` in line with the Secret `CLUSTER-keys` if that was kept, and says what the users get.
pub(super) async fn follow_kept_credentials(
    site: &Site,
    cluster: &str,
    chosen: Option<UsersFrom>,
    spec: &mut Map<String, Value>,
) -> Result<(), Failure> {
    let (name, secrets) = (format!("{cluster}-keys"), Api::<Secret>::namespaced(site.client.clone(), &site.namespace));
    let recorded = spec.get("security").and_then(|security| SecuritySpec::deserialize(security).ok());
    let recorded = recorded.filter(|security| security.mode != SecurityMode::Disabled);
    let (secret, tokens) = match call_opt(&format!("read the Secret {name}"), secrets.get(&name)).await {
        Err(failure) if failure.message.contains(NOT_ALLOWED) => {
            (None, "You may not read whether their tokens were kept.")
        }
        secret => (secret?, "Their tokens and the CA are new."),
    };
    // Credentials with an owner belong to a deleted KVCluster, and are about to go with it.
    let file = secret.filter(|it| it.owner_references().is_empty()).and_then(|it| it.data?.remove(KEYS_FILE));
    let Some(file) = file else {
        if chosen == Some(UsersFrom::Keys) {
            return Err(Failure::usage(format!("there is no Secret {name} without an owner that you may read"))
                .hint("Create it from its saved copy, or leave --users-from out."));
        }
        if let Some(recorded) = recorded {
            note(&one_line(&format!("{cluster} gets the users of the backup: {}. {tokens}", list(&recorded.users))));
        }
        return Ok(());
    };
    let hint = "Put its newest copy there. Or delete it, and the cluster gets a new CA and new tokens.";
    let credentials = ClusterCredentials::from_text(&String::from_utf8_lossy(&file.0))
        .map_err(|error| Failure::failed(format!("the Secret {name}: {error}")).hint(hint))?;
    let open = SecuritySpec { mode: credentials.mode(), users: credentials.users(), ..SecuritySpec::default() };
    let mut security = recorded.unwrap_or(open);
    if credentials.ca_generation() < security.ca_generation {
        let message = format!("the Secret {name} is a copy from before the CA was replaced, so nothing was created");
        return Err(Failure::conflict(message).hint(hint));
    }
    let (then, kept) = (list(&security.users), list(&credentials.users()));
    let message = match chosen.or_else(|| newer(&security, &credentials)) {
        Some(UsersFrom::Keys) => {
            security.users = credentials.users();
            format!("{cluster} gets the users of the Secret {name}: {kept}.")
        }
        Some(UsersFrom::Backup) => {
            format!("{cluster} gets the users of the backup: {then}. The Secret {name} has {kept}.")
        }
        None => {
            let message =
                format!("the Secret {name} and the backup differ in users, rights or quotas, so nothing was created");
            return Err(Failure::conflict(message).hint(format!(
                "Choose the newer ones, because the others may bring back what you have revoked:\n  \
                 --users-from keys: {kept}\n  --users-from backup: {then}"
            )));
        }
    };
    security.ca_generation = credentials.ca_generation();
    note(&one_line(&format!(
        "{message} It keeps its CA, and only a caGeneration above {} replaces that.",
        security.ca_generation
    )));
    if credentials.mode() == SecurityMode::Required {
        security.mode = SecurityMode::Required;
    }
    spec.insert("security".to_owned(), json!(security));
    Ok(())
}

/// Which side has the newer users, as the numbers of CAs and tokens show it. Equal users count as those of the
/// credentials.
fn newer(recorded: &SecuritySpec, credentials: &ClusterCredentials) -> Option<UsersFrom> {
    let (kept, mut signs) = (credentials.users(), vec![credentials.ca_generation().cmp(&recorded.ca_generation)]);
    let mut are_equal = kept.len() == recorded.users.len();
    for mut then in recorded.users.iter().cloned() {
        then.tokens.sort_unstable();
        then.max_bytes = then.max_bytes.and_then(|size| Some(MaxBytes::Number(size.bytes()?.try_into().ok()?)));
        are_equal &= kept.contains(&then);
        if let Some(UserSpec { tokens, .. }) = kept.iter().find(|user| user.name == then.name) {
            signs.extend([tokens.first().cmp(&then.tokens.first()), tokens.last().cmp(&then.tokens.last())]);
        }
    }
    match (signs.iter().any(|sign| sign.is_gt()), signs.iter().any(|sign| sign.is_lt())) {
        (true, false) => Some(UsersFrom::Keys),
        (false, true) => Some(UsersFrom::Backup),
        _ => are_equal.then_some(UsersFrom::Keys),
    }
}

fn list(users: &[UserSpec]) -> String {
    let message = |UserSpec { name, read, write, tokens, .. }: &UserSpec| {
        format!("{name} (tokens {tokens:?}, read {read:?}, write {write:?})")
    };
    if users.is_empty() { "none".to_owned() } else { users.iter().map(message).collect::<Vec<_>>().join(", ") }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{ClusterCredentials, SecuritySpec, UsersFrom, json, newer};

    #[test]
    fn users_that_differ_are_taken_only_from_the_side_that_is_known_to_be_newer() {
        let spec = |generation: u32, name: &str, tokens: &[u32], bucket: &str| -> SecuritySpec {
            let user = json!({"name": name, "write": [bucket], "tokens": tokens, "maxBytes": "1Ki"});
            serde_json::from_value(json!({"caGeneration": generation, "users": [user]})).unwrap()
        };
        let credentials = ClusterCredentials::next(None, &spec(2, "shop", &[2, 3], "*"), &[], 1 << 30, &[]).unwrap();
        for (recorded, expected) in [
            (spec(2, "shop", &[3, 2], "*"), Some(UsersFrom::Keys)),
            (spec(1, "other", &[1], "*"), Some(UsersFrom::Keys)),
            (spec(2, "shop", &[2], "*"), Some(UsersFrom::Keys)),
            (spec(2, "shop", &[3], "*"), Some(UsersFrom::Backup)),
            (spec(2, "shop", &[2, 3], "carts"), None),
            (spec(2, "other", &[1], "*"), None),
            (spec(1, "shop", &[4], "*"), None),
        ] {
            assert_eq!(newer(&recorded, &credentials), expected, "{recorded:?}");
        }
    }
}
