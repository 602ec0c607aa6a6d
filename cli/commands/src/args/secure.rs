//! The flags of `driftkv secure`.

use std::path::PathBuf;

use clap::Args as ClapArgs;

#[derive(Debug, ClapArgs)]
pub struct SecureArgs {
    /// The manifest, which describes one KVCluster with `security`
    #[arg(short, long, value_name = "FILE")]
    pub file: PathBuf,
    /// Directory for keys.json and the folders node, admin and users/NAME, created if absent
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Client addresses of nodes, separated by commas; repeatable. Leave it out only for a cluster
    /// that does not run yet [default: DRIFTKV_ENDPOINTS]
    #[arg(long, value_name = "HOST[:PORT]")]
    pub endpoint: Vec<String>,
    /// Admin addresses of nodes, separated by commas; repeatable [default: the client port + 2]
    #[arg(long, value_name = "HOST[:PORT]")]
    pub admin: Vec<String>,
    /// Where applications reach the cluster. It goes into the users' folders and the certificate,
    /// and later runs keep it [default: 127.0.0.1:7400]
    #[arg(long, value_name = "HOST[:PORT]")]
    pub address: Option<String>,
    /// For the first run on an unsecured cluster: the file whose first line is its admin token. That
    /// token then stays valid until the cluster is secured
    #[arg(long, value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
}
