//! The credentials of a test's secured cluster. It plays the operator, and gives each node a folder of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use driftkv_client::{Connector, Credentials};
use driftkv_operator::credentials::{ClusterCredentials, Report, Uses, secret};
use driftkv_operator::spec::SecuritySpec;
use driftkv_proto::security::folder::{CA, Files, TOKEN};
use tempfile::TempDir;

use super::{Cluster, NodeProcess, Shape, eventually};

/// Credentials and the folders that follow from them. Dropping it deletes those.
pub struct Keyring {
    /// What the next step aims at.
    pub spec: SecuritySpec,
    /// The credentials after the last step.
    pub current: ClusterCredentials,
    /// The token of the administrator.
    pub admin_token: String,
    home: TempDir,
}

impl Keyring {
    /// The credentials of a new cluster.
    pub fn new(spec: SecuritySpec) -> Keyring {
        Keyring::made_at(spec, now())
    }

    /// The credentials of a cluster that was new at this time, in seconds since 1970.
    pub fn made_at(spec: SecuritySpec, time: u64) -> Keyring {
        let current = ClusterCredentials::next(None, &spec, &[], time, &[]).expect("credentials");
        let keyring = Keyring { spec, current, admin_token: secret(), home: TempDir::new().expect("a directory") };
        keyring.hand_to_users();
        keyring
    }

    /// The same shape, but its nodes are secured. The cluster calls them as the administrator.
    pub fn secure(&self, shape: Shape) -> Shape {
        (0..shape.nodes).for_each(|index| self.hand_to(&format!("n{index}")));
        let shape = self.guard_admin_port(shape);
        Shape { folders: Some(self.home.path().to_owned()), connector: self.connector("admin"), ..shape }
    }

    /// The same shape, but its nodes ask for the admin token. They stay open.
    pub fn guard_admin_port(&self, shape: Shape) -> Shape {
        let connector = Connector::default().with_credentials(self.credentials("admin").or_clear_text());
        let file = self.folder("admin").join(TOKEN);
        Shape { connector, ..shape.with("--admin-token-file", &file.display().to_string()) }
    }

    /// The folder of a node, of a user, or of `admin`.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn credentials(&self, name: &str) -> Credentials {
        Credentials::from_folder(self.folder(name)).expect("credentials")
    }

    /// Calls as this user, or as `admin`, and follows their folder.
    pub fn connector(&self, name: &str) -> Connector {
        Connector::default().with_credentials(self.credentials(name))
    }

    /// The token in the folder of a user.
    pub fn token(&self, user: &str) -> String {
        fs::read_to_string(self.folder(user).join(TOKEN)).expect("a token")
    }

    /// Writes the folder of one node.
    pub fn hand_to(&self, node: &str) {
        write(&self.folder(node), &self.current.node_files());
    }

    fn hand_to_users(&self) {
        write(&self.folder("admin"), &Files::from([(CA, self.current.ca_pem()), (TOKEN, self.admin_token.clone())]));
        for (name, files) in self.current.user_files("localhost", 7400) {
            write(&self.folder(&name), &files);
        }
    }

    /// Takes the next step without handing it to any node. Returns whether there was one.
    pub async fn step(&mut self, cluster: &Cluster) -> bool {
        let mut reports = Vec::new();
        for node in &cluster.nodes {
            let security = eventually(&format!("{} answers", node.name), async || node.status().await).await.security;
            let (name, has_folder) = (node.name.clone(), security.is_some());
            reports.push(Report { name, has_folder, uses: Uses::Folder(security.unwrap_or_default().folder_hash) });
        }
        let next =
            ClusterCredentials::next(Some(&self.current), &self.spec, &[], now(), &reports).expect("credentials");
        let has_changed = std::mem::replace(&mut self.current, next) != self.current;
        self.hand_to_users();
        has_changed
    }

    /// Takes all steps to `spec`. Half of the nodes get each one only when the others have confirmed it, so that
    /// nodes with different folders work together for a while.
    pub async fn settle(&mut self, cluster: &Cluster) {
        while self.step(cluster).await {
            for half in cluster.nodes.chunks(cluster.nodes.len().div_ceil(2)) {
                half.iter().for_each(|node| self.hand_to(&node.name));
                for node in half {
                    self.confirmed_by(node).await;
                }
            }
        }
    }

    /// Waits until `node` uses the newest folder.
    pub async fn confirmed_by(&self, node: &NodeProcess) {
        let hash = self.current.folder_hash();
        let confirms = async || node.status().await?.security.filter(|security| security.folder_hash == hash);
        eventually(&format!("{} confirms its folder", node.name), confirms).await;
    }
}

/// Seconds since 1970.
pub fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("a clock after 1970").as_secs()
}

/// Replaces each of `files` in `folder` at once.
pub fn write(folder: &Path, files: &Files) {
    fs::create_dir_all(folder).expect("a folder");
    for (name, text) in &files.0 {
        fs::write(folder.join("draft"), text).expect("a file");
        fs::rename(folder.join("draft"), folder.join(name)).expect("a file");
    }
}
