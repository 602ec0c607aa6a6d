//! `spec.security`: whether a cluster is closed, and who may use it.

#[cfg(feature = "crd")]
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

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
    pub users: Vec<UserSpec>,
    /// More host names or IP addresses for the nodes' certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// Raise it to replace the CA, which also revokes the nodes' key. The default is 1.
    #[serde(default = "first")]
    pub ca_generation: u32,
    /// A Secret of the type kubernetes.io/tls, such as one of cert-manager.
    /// The client port shows its certificate to callers who ask for a name that the nodes' own one lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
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
    pub name: String,
    /// The buckets that it may read. Listing all buckets needs `*`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// The buckets that it may write and read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    /// The numbers of its valid tokens. The default is [1].
    /// Its Secret gets the highest one when all nodes accept that. A token whose number is removed is revoked.
    #[serde(default = "tokens")]
    pub tokens: Vec<u32>,
}

impl Default for SecuritySpec {
    fn default() -> SecuritySpec {
        let mode = SecurityMode::default();
        SecuritySpec { mode, users: users(), names: Vec::new(), ca_generation: first(), external_secret: None }
    }
}

fn users() -> Vec<UserSpec> {
    vec![UserSpec { name: "app".to_owned(), read: Vec::new(), write: vec!["*".to_owned()], tokens: tokens() }]
}

fn tokens() -> Vec<u32> {
    vec![first()]
}

fn first() -> u32 {
    1
}
