//! How to reach the API server: the kubeconfig and the flags, read as kubectl reads them. A pod
//! without a kubeconfig uses its service account.
//! Not here: the way through a proxy (`proxy`), the login with a plugin (`login`).

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use driftkv_commands::error::Failure;
use kube::Config;
use kube::config::{AuthInfo, Cluster, Context, ExecAuthCluster, Kubeconfig, KubeconfigError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::args::{Access, Which};
use super::error::{unusable, with_causes};
use super::{bearer, proxy};

/// The environment variable with the names of the files.
const FILES: &str = "KUBECONFIG";

/// The configuration that `which` chooses. Its user may still have to log in.
///
/// Errors: a file, or a name in one, that does not exist or cannot be used.
pub fn read(which: &Which) -> Result<Config, Failure> {
    let is_named = which.kubeconfig.is_some() || which.context.is_some() || which.access.server.is_some();
    let chosen = load(which).and_then(|kubeconfig| choose(&kubeconfig, which));
    let mut config = match chosen {
        Err(failure) if !is_named => Config::incluster().map_err(|_| failure)?,
        chosen => chosen?,
    };
    sign(&mut config.auth_info, &which.access)?;
    Ok(config)
}

fn unreadable(error: &KubeconfigError) -> Failure {
    unusable(with_causes(error))
}

/// A failure to read `file`. The parser also quotes the lines around a mistake. They may have a
/// token in them, so only its first line is repeated.
fn broken(file: &Path, error: &KubeconfigError) -> Failure {
    let KubeconfigError::Parse(why) = error else { return unreadable(error) };
    let why = why.to_string();
    let first = why.lines().next().unwrap_or_default();
    unusable(format!("{}: {}", file.display(), first.strip_prefix("error: ").unwrap_or(first)))
}

/// All files as one. Of KUBECONFIG, only those that exist count.
fn load(which: &Which) -> Result<Kubeconfig, Failure> {
    if let Some(file) = &which.kubeconfig {
        return Kubeconfig::read_from(file).map_err(|error| broken(file, &error));
    }
    let (mut all, mut missing): (Option<Kubeconfig>, _) = (None, None);
    for file in files() {
        match Kubeconfig::read_from(&file) {
            Ok(mut next) => {
                // An empty name leaves the choice to the next file.
                next.current_context = next.current_context.filter(|name| !name.is_empty());
                let merged = all.unwrap_or_default().merge(next);
                all = Some(merged.map_err(|error| unreadable(&error))?);
            }
            Err(KubeconfigError::ReadConfig(error, file)) if error.kind() == ErrorKind::NotFound => {
                missing = Some(unreadable(&KubeconfigError::ReadConfig(error, file)));
            }
            Err(error) => return Err(broken(&file, &error)),
        }
    }
    match all {
        Some(all) => Ok(all),
        None if which.access.server.is_some() => Ok(Kubeconfig::default()),
        None => Err(missing.unwrap_or_else(|| unusable("there is no home directory to look for it"))),
    }
}

fn files() -> Vec<PathBuf> {
    let named = std::env::var_os(FILES).unwrap_or_default();
    let named: Vec<PathBuf> = std::env::split_paths(&named).filter(|file| !file.as_os_str().is_empty()).collect();
    let usual = || std::env::home_dir().map(|home| home.join(".kube").join("config")).into_iter().collect();
    if named.is_empty() { usual() } else { named }
}

fn choose(kubeconfig: &Kubeconfig, which: &Which) -> Result<Config, Failure> {
    let context = context(kubeconfig, which)?;
    let known = kubeconfig.clusters.iter().find(|named| named.name == context.cluster);
    let mut cluster = match known.and_then(|named| named.cluster.as_ref()) {
        Some(cluster) => cleaned(cluster)?,
        None if which.access.server.is_some() => Cluster::default(),
        None => return Err(unusable(format!("it has no cluster {}, which its context names", context.cluster))),
    };
    if let Some(server) = &which.access.server {
        // The name for the certificate belongs to the server of the file.
        cluster = Cluster { server: Some(server.clone()), tls_server_name: None, ..cluster };
    }
    let name = which.access.user.as_ref().or(context.user.as_ref());
    let known = kubeconfig.auth_infos.iter().find(|named| Some(&named.name) == name);
    let mut user = match known {
        Some(named) => cleaned(&named.auth_info.clone().unwrap_or_default())?,
        None if which.access.user.is_some() => {
            return Err(unusable(format!("it has no user {}", which.access.user.as_deref().unwrap_or_default())));
        }
        None => AuthInfo::default(),
    };
    if let Some(exec) = user.exec.as_mut().filter(|exec| exec.provide_cluster_info) {
        exec.cluster = Some(ExecAuthCluster::try_from(&cluster).map_err(|error| unreadable(&error))?);
    }
    if let Some(oidc) = user.auth_provider.as_mut().filter(|provider| provider.name == "oidc") {
        // Public clients have no secret, and the library asks for one.
        oidc.config.entry("client-secret".to_owned()).or_default();
    }
    let mut config = reach(&cluster, &user)?;
    config.default_namespace = context.namespace.filter(|name| !name.is_empty()).unwrap_or(config.default_namespace);
    config.auth_info = user;
    Ok(config)
}

fn context(kubeconfig: &Kubeconfig, which: &Which) -> Result<Context, Failure> {
    let current = kubeconfig.current_context.as_ref().filter(|name| !name.is_empty());
    let Some(name) = which.context.as_ref().or(current) else {
        let is_enough = which.access.server.is_some();
        return if is_enough { Ok(Context::default()) } else { Err(unusable("it has no current context")) };
    };
    let found = kubeconfig.contexts.iter().find(|named| named.name == *name);
    found.and_then(|named| named.context.clone()).ok_or_else(|| unusable(format!("it has no context {name}")))
}

/// The way to the server of `cluster`.
fn reach(cluster: &Cluster, user: &AuthInfo) -> Result<Config, Failure> {
    let server = cluster.server.clone().ok_or_else(|| unusable("its cluster has no server"))?;
    let known = ExecAuthCluster::try_from(cluster).map_err(|error| unreadable(&error))?.certificate_authority_data;
    let is_insecure = cluster.insecure_skip_tls_verify.unwrap_or(false);
    let has_certificate = user.client_certificate.is_some() || user.client_certificate_data.is_some();
    let is_safe = known.is_some() || is_insecure || has_certificate;
    let server = match server.contains("://") {
        true => server,
        false => format!("{}://{server}", if is_safe { "https" } else { "http" }),
    };
    let server = server.parse().map_err(|error| unusable(format!("the address of its server is wrong: {error}")))?;
    let mut config = Config::new(server);
    config.accept_invalid_certs = is_insecure;
    config.disable_compression = cluster.disable_compression.unwrap_or(false);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.root_cert = known.map(|text| certificates(&text)).transpose()?;
    let variable = |name: &str| std::env::var(name).ok();
    config.proxy_url = proxy::before(&config.cluster_url, cluster.proxy_url.as_deref(), variable).map_err(unusable)?;
    Ok(config)
}

fn certificates(text: &[u8]) -> Result<Vec<Vec<u8>>, Failure> {
    let parts = pem::parse_many(text).map_err(|error| unusable(format!("its certificate-authority: {error}")))?;
    let parts = parts.into_iter().filter(|part| part.tag() == "CERTIFICATE").map(pem::Pem::into_contents);
    let certificates: Vec<Vec<u8>> = parts.collect();
    match certificates.is_empty() {
        true => Err(unusable("its certificate-authority has no certificate")),
        false => Ok(certificates),
    }
}

/// Makes `user` the one that the flags ask for.
fn sign(user: &mut AuthInfo, access: &Access) -> Result<(), Failure> {
    if let Some(token) = &access.token {
        // The library would prefer each of these to a token.
        (user.username, user.password, user.auth_provider, user.exec) = (None, None, None, None);
        (user.token, user.token_file) = (bearer::holder(token)?.token, None);
    }
    bearer::settle(user)?;
    // The groups of the kubeconfig stay, as for kubectl.
    if access.impersonate.is_some() {
        user.impersonate.clone_from(&access.impersonate);
    }
    if !access.impersonate_groups.is_empty() {
        if user.impersonate.is_none() {
            return Err(Failure::usage("--as-group needs --as, the user who is in the group"));
        }
        user.impersonate_groups = Some(access.impersonate_groups.clone());
    }
    Ok(())
}

/// The same as kubectl understands it. Fields that are empty texts mean the same as fields that are
/// missing, and the base64 of a certificate or a key may have several lines.
fn cleaned<T: Serialize + DeserializeOwned>(of: &T) -> Result<T, Failure> {
    let mut value = serde_json::to_value(of).map_err(unusable)?;
    if let Value::Object(fields) = &mut value {
        for (_, field) in fields.iter_mut().filter(|(name, _)| name.ends_with("-data")) {
            if let Value::String(text) = field {
                text.retain(|letter| !matches!(letter, '\n' | '\r'));
            }
        }
        fields.retain(|_, field| *field != "");
    }
    serde_json::from_value(value).map_err(unusable)
}

#[cfg(test)]
mod tests;
