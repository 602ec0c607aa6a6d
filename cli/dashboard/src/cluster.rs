//! What the program around the dashboard provides: the nodes, the way to inject faults, and command lines.
//! `driftkv` and `kubectl driftkv` differ in these, and in nothing else.

use std::pin::Pin;

use driftkv_admin::AdminEndpoint;
use driftkv_client::Connector;
use driftkv_proto::faults::Experiment;

/// Work that the program does for the dashboard.
pub type Work<'a, T> = Pin<Box<dyn Future<Output = Result<T, Trouble>> + Send + 'a>>;

/// One cluster, as a program reaches it.
pub trait Cluster: Send + Sync {
    /// The nodes that the program knows now. It is asked every two seconds while somebody watches. A node whose
    /// endpoints stay equal keeps its connections. After a failure, the last nodes are watched further. With an
    /// empty list nobody is asked any more, because the addresses may now be those of another cluster.
    fn nodes(&self) -> Work<'_, Vec<Endpoint>>;

    /// Fails if the nodes that were named last may be another cluster's by now. It is called before each request,
    /// so it must not wait.
    fn check_nodes(&self) -> Result<(), Trouble> {
        Ok(())
    }

    /// Injects `experiment`, whose text is `text`, with all checks and opt-ins of `chaos apply`. It returns when
    /// the experiment has begun or was refused. `members` are the admin ports of the members, under their names.
    fn apply<'a>(&'a self, members: &'a [AdminEndpoint], text: &'a str, experiment: &'a Experiment) -> Work<'a, ()>;

    /// Ends the experiment `id`, or all if `id` is empty.
    fn clear<'a>(&'a self, members: &'a [AdminEndpoint], id: &'a str) -> Work<'a, ()>;

    /// A command line that a person can paste into a shell.
    fn command(&self, line: Line<'_>) -> String;
}

/// What a command line is to do. All words are quoted for a shell already, and flags may follow them.
#[derive(Clone, Copy, Debug)]
pub enum Line<'a> {
    /// A command for the whole cluster, such as `status`, `inspect cart` or `chaos clear`.
    Cluster(&'a str),
    /// A request such as `put cart milk -w 2`, through this node.
    Request(&'a str, &'a Endpoint),
    /// Injects this plan. It is one line of YAML, and is not quoted.
    Apply(&'a str),
    /// Runs `lab load` with these flags.
    Load(&'a str),
}

/// The ports of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Its admin port. The connector reaches the client port too. The name may be an address.
    pub admin: AdminEndpoint,
    /// `HOST:PORT` of its client port. `None`: the one in the layout, if [`Settings::others`] is set.
    pub client: Option<String>,
}

/// Why the program could not do something. The page shows it, so it must not contain a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// What went wrong.
    pub message: String,
    /// What a person can do about it. It may be empty.
    pub advice: String,
}

/// What does not change while a dashboard runs.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The name of the cluster, for the heading.
    pub name: String,
    /// The port on 127.0.0.1. With 0, the system chooses one.
    pub port: u16,
    /// Reaches the members that only the layout names. `None`: their addresses mean nothing on this machine.
    pub others: Option<Connector>,
    /// R and W, for nodes of releases that do not report them.
    pub quorums: Option<[u32; 2]>,
    /// The flag that takes a causal context, such as `--context`.
    pub context_flag: String,
}
