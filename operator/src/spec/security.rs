//! `spec.security`: whether a cluster is secured, and who may use it.
//! Its lists are atomic. Server-side apply would merge any other list with its default, and so keep a user or a
//! token that the manifest does not name.

#[cfg(feature = "crd")]
use kube::KubeSchema;
#[cfg(feature = "crd")]
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::MaxBytes;

/// TLS, and users with rights to buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct SecuritySpec {
    /// What callers need. The default is `Required`.
    #[serde(default)]
    pub mode: SecurityMode,
    /// Who may use the cluster, at most 64. Each gets the Secret `CLUSTER-user-NAME`.
    /// The default is one user `app`, who may write every bucket.
    #[serde(default = "users")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 64)),
        x_kube(validation = Rule::new("self.all(user, self.exists_one(other, other.name == user.name))")
            .message("security.users has a name twice"))
    )]
    pub users: Vec<UserSpec>,
    /// More host names or IP addresses for the nodes' certificate, at most 32.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "hosts"))]
    pub names: Vec<String>,
    /// Raise it to replace the CA, which also revokes the nodes' key. The default is 1.
    #[serde(default = "first")]
    #[cfg_attr(
        feature = "crd",
        schemars(range(min = 1, max = 4294967295u32)),
        x_kube(validation = Rule::new("self >= oldSelf")
            .message("security.caGeneration cannot fall, because a replaced CA is gone"))
    )]
    pub ca_generation: u32,
    /// A Secret of the type kubernetes.io/tls, such as one of cert-manager.
    /// The client port shows its certificate to callers who ask for a name that the nodes' own one lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 253)),
        x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')")
            .message("security.externalSecret must be the name of a Secret (a-z and 0-9, with - and . only in between)"))
    )]
    pub external_secret: Option<String>,
}

/// What callers need.
/// `Required`: TLS and a token. This is the default.
/// `Optional`: a caller with a token is held to its rights, and one without may do everything on the client port.
/// `Disabled`: nodes speak no TLS and know no users.
/// A cluster changes to or from `Required` only through `Optional`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[allow(missing_docs)]
pub enum SecurityMode {
    #[default]
    Required,
    Optional,
    Disabled,
}

/// One user. A bucket is given by its name, or by the beginning of names followed by `*`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct UserSpec {
    /// The name, of a-z, 0-9 and -.
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 63)),
        x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')")
            .message("the name of a user must have only a-z and 0-9, with - only in between, because its Secret is named after it"))
    )]
    pub name: String,
    /// The buckets that it may read. Listing all buckets needs `*`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "buckets"))]
    pub read: Vec<String>,
    /// The buckets that it may write and read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "buckets"))]
    pub write: Vec<String>,
    /// The numbers of its valid tokens, one to four. The default is `[1]`.
    /// Its Secret gets the highest one when all nodes accept that. A token whose number is removed is revoked.
    #[serde(default = "tokens")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 4), inner(range(min = 1, max = 4294967295u32))),
        x_kube(validation = Rule::new("self.all(number, self.exists_one(other, other == number))")
            .message("the tokens of a user have a number twice"))
    )]
    pub tokens: Vec<u32>,
    /// How many keys and maps all buckets in `write` may hold together. Without it, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1_000_000_000_000_000u64)))]
    pub max_keys: Option<u64>,
    /// The same for the size of their records, such as 500Mi or 10G. Each key counts once, however many copies it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "super::quota::schema"))]
    pub max_bytes: Option<MaxBytes>,
}

impl Default for SecuritySpec {
    fn default() -> SecuritySpec {
        let mode = SecurityMode::default();
        SecuritySpec { mode, users: users(), names: Vec::new(), ca_generation: first(), external_secret: None }
    }
}

impl UserSpec {
    /// Names what `next` lacks of `users`, as an older manifest would: whole users, and tokens without a successor.
    pub fn dropped(users: &[UserSpec], next: &[UserSpec]) -> Vec<String> {
        let dropped = |user: &UserSpec| {
            let (name, newest) = (&user.name, user.tokens.iter().max()?);
            match next.iter().find(|next| next.name == *name) {
                Some(next) => (next.tokens.iter().max() < Some(newest)).then(|| format!("token {newest} of {name}")),
                None => Some(format!("the user {name}")),
            }
        };
        users.iter().filter_map(dropped).collect()
    }
}

/// The rule that one spec must have security if the other has the mode `Required`.
#[cfg(feature = "crd")]
pub(super) fn no_direct_mode_change(unsecured: &str, secured: &str) -> kube::core::Rule {
    let has_security = format!("has({unsecured}.security) && {unsecured}.security.mode != 'Disabled'");
    let rule = format!("({has_security}) || !has({secured}.security) || {secured}.security.mode != 'Required'");
    kube::core::Rule::new(rule).field_path(".security")
}

#[cfg(feature = "crd")]
fn buckets(_: &mut SchemaGenerator) -> Schema {
    texts(128, "self.matches('^[^*]*[*]?$')", "a bucket may have * only at its end, as in orders-*")
}

#[cfg(feature = "crd")]
fn hosts(_: &mut SchemaGenerator) -> Schema {
    hosts_in("security.names")
}

#[cfg(feature = "crd")]
pub(super) fn http_hosts(_: &mut SchemaGenerator) -> Schema {
    hosts_in("httpHosts")
}

#[cfg(feature = "crd")]
fn hosts_in(field: &str) -> Schema {
    let rule = "isIP(self) || self.matches('^([*][.])?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?[.])*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$')";
    texts(253, rule, &format!("{field} must be host names in small letters, such as kv.example.com, or IP addresses"))
}

/// The schema of at most 32 texts that each obey `rule`.
#[cfg(feature = "crd")]
fn texts(length_max: u32, rule: &str, message: &str) -> Schema {
    json_schema!({
        "type": "array", "maxItems": 32,
        "items": {
            "type": "string", "minLength": 1, "maxLength": length_max,
            "x-kubernetes-validations": [{"rule": rule, "message": message}]
        }
    })
}

fn users() -> Vec<UserSpec> {
    vec![UserSpec {
        name: "app".to_owned(),
        read: Vec::new(),
        write: vec!["*".to_owned()],
        tokens: tokens(),
        max_keys: None,
        max_bytes: None,
    }]
}

fn tokens() -> Vec<u32> {
    vec![first()]
}

fn first() -> u32 {
    1
}
