//! What the plugin shows to nodes: the `token` and the `ca.crt` of the Secret `CLUSTER-admin`, or of a user's Secret.
//! Invariants: a token stays in memory, is sent only to nodes, and is never shown. TLS ends in this process, so a
//! port-forward adds no token to what others send through it. The client port of an unsecured cluster needs no Secret.

use std::collections::BTreeMap;

use driftkv_client::{Caller, Connector, Credentials};
use driftkv_commands::connector::CLEAR_TEXT;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::program;
use driftkv_operator::spec::{SecurityMode, SecuritySpec};
use driftkv_proto::security::folder::{CA, TOKEN};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::cluster::Cluster;
use super::site::{NOT_ALLOWED, Site, call_max, call_opt, check_name};

/// The port that a command needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The one for data.
    Client,
    /// The one for the state of nodes and for the layout.
    Admin,
}

/// The texts of a Secret by their keys.
type Content = BTreeMap<String, String>;

/// A connector for `port` of the nodes of `cluster`. It calls as `user`, or else as the administrator.
///
/// Errors: the Secret that is needed may not be read, or is missing or damaged.
pub async fn connector(site: &Site, cluster: &Cluster, port: Port, user: Option<&str>) -> Result<Connector, Failure> {
    if let Some(user) = user {
        return of_user(site, cluster, user).await;
    }
    let name = admin_secret(&cluster.name);
    if port == Port::Client && !cluster.has_keys() {
        return Ok(Connector::default());
    }
    let required = cluster.security().filter(|security| security.mode == SecurityMode::Required);
    match (read_admin(site, &name).await, required) {
        (Ok(content), Some(_)) if !content.contains_key(CA) => {
            let message =
                format!("{} is secured, but the Secret {name} has no {CA}, so no node was asked", cluster.name);
            Err(Failure::new(Exit::Unavailable, message).hint(format!("`{}` shows why.", program::command("status"))))
        }
        (Ok(content), _) => of_secret(&name, &content),
        (Err(failure), _) if port == Port::Admin || !failure.message.contains(NOT_ALLOWED) => Err(failure),
        (Err(_), None) => Ok(Connector::default()),
        (Err(failure), Some(security)) => Err(failure.hint(format!(
            "{0} is secured, so you need a token. If you may read the Secret {0}-user-NAME, add --as-user NAME.\n\
             Otherwise ask for the right to get one of these Secrets. {1}",
            cluster.name,
            users(&security)
        ))),
    }
}

async fn of_user(site: &Site, cluster: &Cluster, user: &str) -> Result<Connector, Failure> {
    check_name("a user", user)?;
    let Some(security) = cluster.security() else {
        return Err(
            Failure::usage(format!("{} is unsecured and has no users", cluster.name)).hint("Leave --as-user out.")
        );
    };
    if !security.users.iter().any(|known| known.name == user) {
        return Err(Failure::usage(format!("{} has no user {user}", cluster.name)).hint(users(&security)));
    }
    let name = user_secret(&cluster.name, user);
    match read(site, &name, &format!("the token of {user}")).await? {
        Some(content) if content.contains_key(CA) => of_secret(&name, &content),
        _ => Err(Failure::new(Exit::Unavailable, format!("the operator has not made the Secret {name} yet"))
            .hint(format!("`{}` shows what the condition Secured waits for.", program::command("status")))),
    }
}

fn users(security: &SecuritySpec) -> String {
    let names: Vec<&str> = security.users.iter().map(|user| user.name.as_str()).collect();
    match names.is_empty() {
        true => "spec.security.users is empty.".to_owned(),
        false => format!("Its users are: {}.", names.join(", ")),
    }
}

fn of_secret(name: &str, content: &Content) -> Result<Connector, Failure> {
    let wrong = |error: driftkv_client::KvError| Failure::failed(format!("the Secret {name}: {}", error.message));
    let token = content.get(TOKEN).map(|token| token.trim());
    let Some(ca) = content.get(CA) else {
        let caller = token.map(Caller::with_token).transpose().map_err(wrong)?;
        return Ok(Connector::default().with_caller(caller.unwrap_or_default()));
    };
    let credentials = Credentials::new(ca, token).map_err(wrong)?;
    let credentials = if content.contains_key(CLEAR_TEXT) { credentials.or_clear_text() } else { credentials };
    // The handshake has to wait until the API server has opened the port-forward.
    Ok(Connector::default().with_credentials(credentials).with_connect_timeout(call_max()))
}

/// Every admin token of `cluster`, so that none of them appears in a report.
pub async fn admin_tokens(site: &Site, cluster: &str) -> Result<Vec<String>, Failure> {
    let content = read_admin(site, &admin_secret(cluster)).await?;
    let texts = content.iter().filter(|(key, _)| ![CA, CLEAR_TEXT].contains(&key.as_str()));
    Ok(texts.flat_map(|(_, text)| text.split_whitespace().map(str::to_owned)).collect())
}

/// The name of the administrator's Secret.
pub fn admin_secret(cluster: &str) -> String {
    format!("{cluster}-admin")
}

/// The name of a user's Secret.
pub fn user_secret(cluster: &str, user: &str) -> String {
    format!("{cluster}-user-{user}")
}

async fn read_admin(site: &Site, name: &str) -> Result<Content, Failure> {
    Ok(read(site, name, "the admin token").await?.unwrap_or_default())
}

async fn read(site: &Site, name: &str, what: &str) -> Result<Option<Content>, Failure> {
    let secrets: Api<Secret> = Api::namespaced(site.client.clone(), &site.namespace);
    let what = format!("read {what}, Secret {name} of namespace {}", site.namespace);
    let content = |secret: Secret| {
        let entries = secret.data.unwrap_or_default().into_iter();
        entries.map(|(key, bytes)| (key, String::from_utf8_lossy(&bytes.0).into_owned())).collect()
    };
    Ok(call_opt(&what, secrets.get(name)).await?.map(content))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_operator::credentials::ClusterCredentials;
    use serde_json::{Value, json};

    use super::{Caller, Cluster, Connector, Credentials, Exit, Failure, Port, SecuritySpec, connector};
    use crate::fake::{Fake, path};
    use driftkv_commands::token::of_bytes;

    fn put(fake: &Fake, name: &str, content: &[(&str, &str)]) {
        let data: Value = content.iter().map(|(key, text)| (*key, of_bytes(text.as_bytes()))).collect();
        fake.put(&path("api/v1", "secrets", name), json!({"metadata": {"name": name}, "data": data}));
    }

    async fn ask(fake: &Fake, mode: Option<&str>, port: Port, user: Option<&str>) -> Result<Connector, Failure> {
        let object = json!({"spec": {"security": mode.map(|mode| json!({"mode": mode}))}});
        connector(&fake.site(), &Cluster { name: "demo".to_owned(), object }, port, user).await
    }

    #[tokio::test]
    async fn the_secret_decides_about_tls_and_only_its_mark_allows_clear_text() {
        let (fake, ca) = (
            Fake::default(),
            ClusterCredentials::next(None, &SecuritySpec::default(), &[], 1 << 30, &[]).unwrap().ca_pem(),
        );
        let shown = async |user| ask(&fake, Some("Required"), Port::Client, user).await.unwrap().credentials().cloned();
        let of = |token| Credentials::new(&ca, Some(token)).unwrap();
        put(&fake, "demo-admin", &[("token", "a\n")]);
        let open = Connector::default().with_caller(Caller::with_token("a").unwrap());
        assert_eq!(ask(&fake, None, Port::Admin, None).await.unwrap(), open);
        for port in [Port::Admin, Port::Client] {
            assert!(ask(&fake, Some("Required"), port, None).await.unwrap_err().message.contains("has no ca.crt"));
        }
        put(&fake, "demo-admin", &[("token", "a"), ("ca.crt", &ca), ("clear-text", "")]);
        assert_eq!(shown(None).await, Some(of("a").or_clear_text()));
        put(&fake, "demo-admin", &[("token", "a"), ("ca.crt", &ca)]);
        put(&fake, "demo-user-app", &[("token", "u"), ("ca.crt", &ca)]);
        assert_eq!([shown(None).await, shown(Some("app")).await], [Some(of("a")), Some(of("u"))]);
    }

    #[tokio::test]
    async fn data_needs_the_right_to_a_secret_only_if_the_cluster_requires_a_token() {
        let fake = Fake::default();
        fake.forbid("secrets");
        for mode in [None, Some("Disabled"), Some("Optional")] {
            assert_eq!(ask(&fake, mode, Port::Client, None).await.unwrap(), Connector::default(), "{mode:?}");
        }
        let failure = ask(&fake, Some("Required"), Port::Client, None).await.unwrap_err();
        assert!(failure.message.contains("demo-admin") && failure.hint.contains("--as-user NAME"), "{failure:?}");
    }

    #[tokio::test]
    async fn a_user_without_a_secret_is_told_why() {
        for (mode, user, exit, message) in [
            (None, "app", Exit::Usage, "Leave --as-user out"),
            (Some("Required"), "shop", Exit::Usage, "Its users are: app."),
            (Some("Optional"), "app", Exit::Unavailable, "Secured"),
        ] {
            let failure = ask(&Fake::default(), mode, Port::Client, Some(user)).await.unwrap_err();
            assert!(failure.exit == exit && failure.hint.contains(message), "{failure:?}");
        }
    }
}
