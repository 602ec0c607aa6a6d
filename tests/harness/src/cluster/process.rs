//! One `driftkv-node` process of a test, with its ports, its directory and its log.

use std::fs::{self, File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use driftkv_proto::client::Connector;

use super::{REDIS_DATABASE, Shape, free_address, node_binary};

/// How long a node may take to stop after SIGTERM.
const STOP_MAX: Duration = Duration::from_secs(15);

/// A node of a test's cluster, running or not.
pub struct NodeProcess {
    /// `n0`, `n1` …
    pub name: String,
    /// Address for clients.
    pub client: SocketAddr,
    /// Address for peers.
    pub peer: SocketAddr,
    /// The address that other nodes are given for it. It is `peer`, unless a test puts a proxy in
    /// between.
    pub announced: SocketAddr,
    /// Address for operators.
    pub admin: SocketAddr,
    /// Address for metrics and HTTP health.
    pub metrics: SocketAddr,
    /// Address for Redis clients, if its flags declare a database.
    pub redis: SocketAddr,
    /// Its data directory from its next start on.
    pub data: PathBuf,
    /// The program that it runs from its next start on. With `None` it is that of this build.
    pub program: Option<PathBuf>,
    /// Its folder with keys from its next start on. With `None` it is open.
    pub folder: Option<PathBuf>,
    pub(super) connector: Connector,
    log: PathBuf,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    files_max: Option<u64>,
    child: Option<Child>,
}

impl NodeProcess {
    pub(super) fn new(home: &Path, index: usize, shape: &Shape) -> NodeProcess {
        let name = format!("n{index}");
        let [client, peer, admin, metrics, redis] = std::array::from_fn(|_| free_address());
        let data = home.join(&name);
        let mut arguments = Vec::new();
        let mut flag = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        flag("--name", name.clone());
        flag("--listen-client", client.to_string());
        flag("--listen-peer", peer.to_string());
        flag("--listen-admin", admin.to_string());
        flag("--listen-metrics", metrics.to_string());
        flag("--replicas", shape.nodes.to_string());
        flag("--partitions", shape.partitions.to_string());
        arguments.extend(shape.flags.iter().cloned());
        let log = home.join(format!("{name}.log"));
        NodeProcess {
            folder: shape.folders.as_ref().map(|folders| folders.join(&name)),
            connector: shape.connector.clone(),
            name,
            client,
            peer,
            announced: peer,
            admin,
            metrics,
            redis,
            data,
            program: shape.program.clone(),
            log,
            arguments,
            variables: shape.variables.clone(),
            files_max: shape.files_max,
            child: None,
        }
    }

    /// Starts the node on its data directory.
    pub fn start(&mut self) {
        let log = OpenOptions::new().create(true).append(true).open(&self.log).expect("a log file");
        let errors: File = log.try_clone().expect("a second handle");
        // Older releases do not know the flag, so only a node with a database gets it.
        let has_redis = self.arguments.iter().any(|argument| argument.starts_with(REDIS_DATABASE));
        let child = self
            .command()
            .args([Path::new("--data"), &self.data])
            .args(&self.arguments)
            .args(has_redis.then(|| format!("--listen-redis={}", self.redis)))
            .args(self.folder.iter().flat_map(|folder| [Path::new("--security-dir"), folder]))
            .env("NO_COLOR", "1")
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .spawn()
            .expect("the node starts");
        self.child = Some(child);
    }

    /// Starts the node with these flags too, now and from now on.
    pub fn start_with(&mut self, flags: &[&str]) {
        self.arguments.extend(flags.iter().map(ToString::to_string));
        self.start();
    }

    /// The command that starts the node. To limit its open files from its first moment on, a shell
    /// sets the limit and then becomes the node.
    fn command(&self) -> Command {
        let program = self.program.clone().unwrap_or_else(node_binary);
        let Some(files_max) = self.files_max else { return Command::new(program) };
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &format!("ulimit -n {files_max}; exec \"$0\" \"$@\"")]).arg(program);
        shell
    }

    /// Gives it one more flag from its next start on.
    pub fn add_flag(&mut self, flag: &str) {
        self.arguments.push(flag.to_owned());
    }

    /// Whether there is a process. A node that crashed counts as running until `ended` or `kill`
    /// has waited for it.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// The node's process id. Panics if there is no process.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().map(Child::id).expect("a running node")
    }

    /// Sends SIGKILL but does not wait for the end. `kill` waits.
    pub fn strike(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
        }
    }

    /// Kills the node with SIGKILL and waits for its end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Stops the node with SIGTERM and waits for its end.
    pub fn stop(&mut self) -> ExitStatus {
        let pid = self.pid();
        let asked = Command::new("kill").args(["-TERM", &pid.to_string()]).status().expect("kill runs");
        assert!(asked.success(), "{} could not be asked to stop", self.name);
        self.ended(STOP_MAX)
    }

    /// Waits until the node ends by itself. After `limit` the test fails with the node's log.
    pub fn ended(&mut self, limit: Duration) -> ExitStatus {
        let deadline = Instant::now() + limit;
        let child = self.child.as_mut().expect("a running node");
        loop {
            if let Some(status) = child.try_wait().expect("a child of ours") {
                self.child = None;
                return status;
            }
            assert!(Instant::now() < deadline, "{} did not end in {limit:?}:\n{}", self.name, self.log());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Everything that the node has logged.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- log of {}\n{}", self.name, self.log());
        }
    }
}
