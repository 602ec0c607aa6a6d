//! Finds the nodes: by flags, else the environment, else the address in the credentials, else the
//! `cluster.json` that `driftkv up` wrote.
//! Invariant: the credentials in a data directory are used only for the nodes of its `cluster.json`.
//! A node is named by its client address. Its admin port is the client port + 2 unless --admin says
//! otherwise.
//! Not here: talking to the nodes (`kv`, `driftkv_admin`).

use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_admin::AdminEndpoint;
use driftkv_admin::view::View;
use driftkv_client::{Client, Connector, Credentials};
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT};

use crate::args::Connection;
use crate::cluster_file::ClusterFile;
use crate::connector::{connector, credentials};
use crate::error::{Failure, Refusal};
use crate::lock;
use crate::program;

/// The data directory of `up` unless `--data` names another.
pub const DATA_DEFAULT: &str = ".driftkv";

/// The nodes a command may talk to. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    /// How they are reached, and who asks.
    pub connector: Connector,
    /// Client addresses, as `HOST:PORT`.
    pub client: Vec<String>,
    /// Admin addresses, with the nodes' names where they are known.
    pub admin: Vec<AdminEndpoint>,
    /// What `up` wrote about the cluster, if the endpoints came from there.
    pub file: Option<ClusterFile>,
    /// The data directory with that file.
    pub data: Option<PathBuf>,
}

impl Endpoints {
    /// Finds the nodes by flags, else by `DRIFTKV_ENDPOINTS`, else in the data directory.
    ///
    /// Errors: among others, nothing runs on that directory. Its ports may then be those of another cluster.
    pub fn find(connection: &Connection) -> Result<Self, Failure> {
        program::reach(connection);
        let connector = connector(connection)?;
        let environment = std::env::var("DRIFTKV_ENDPOINTS").unwrap_or_default();
        let found = Self::choose(connection, &environment, connector)?;
        if let Some((data, file)) = found.data.as_ref().zip(found.file.as_ref()) {
            lock::check_runs(data, file)?;
        }
        Ok(found)
    }

    /// The admin ports that the flags or `DRIFTKV_ENDPOINTS` name. There may be none, and they have no credentials.
    #[cfg(feature = "secure")]
    pub fn named_admins(endpoint: &[String], admin: &[String]) -> Result<Vec<AdminEndpoint>, Failure> {
        let environment = std::env::var("DRIFTKV_ENDPOINTS").unwrap_or_default();
        if endpoint.is_empty() && admin.is_empty() && several(&environment) == [""] {
            return Ok(Vec::new());
        }
        let connection = Connection { endpoint: endpoint.to_vec(), admin: admin.to_vec(), ..Connection::default() };
        Ok(Self::choose(&connection, &environment, Connector::default())?.admin)
    }

    fn choose(connection: &Connection, environment: &str, connector: Connector) -> Result<Self, Failure> {
        let is_named = !connection.endpoint.is_empty() || !connection.admin.is_empty();
        let address = connector.credentials().and_then(Credentials::address);
        let listed: Vec<&str> = match is_named {
            true => connection.endpoint.iter().flat_map(|word| several(word)).collect(),
            false if connection.data.is_some() => Vec::new(),
            false if environment.trim().is_empty() => address.as_deref().into_iter().collect(),
            false => several(environment).into_iter().filter(|text| !text.is_empty()).collect(),
        };
        if !is_named && listed.is_empty() {
            return Self::from_data(connection, connector);
        }
        let client = listed.into_iter().map(|text| parse(text, CLIENT_PORT)).collect::<Result<Vec<_>, _>>()?;
        let admin = match connection.admin.is_empty() {
            true => client.iter().map(|address| beside(address)).collect::<Result<Vec<_>, _>>()?,
            false => {
                let listed = connection.admin.iter().flat_map(|word| several(word));
                listed.map(|text| parse(text, ADMIN_PORT)).collect::<Result<Vec<_>, _>>()?
            }
        };
        let unnamed = |address: &String| AdminEndpoint::new(&connector, address, address);
        let admin = admin.iter().map(unnamed).collect();
        Ok(Self { connector, client, admin, file: None, data: None })
    }

    fn from_data(connection: &Connection, mut connector: Connector) -> Result<Self, Failure> {
        let data = &data_dir(connection.data.as_deref());
        let Some(file) = ClusterFile::read(data)? else {
            if let Some(failure) = crate::up::data_dir::refuse_regions(data) {
                return Err(failure);
            }
            let path = data.join(crate::cluster_file::NAME);
            return Err(Failure::usage(format!("no cluster: there is no {}", path.display())).hint(
                "Start one with `driftkv up`, or name its nodes:\n\
                 --data DIR of `driftkv up`, --endpoint HOST:PORT, or DRIFTKV_ENDPOINTS=HOST:PORT,HOST:PORT",
            ));
        };
        if let Some(folder) = file.credentials.as_ref().filter(|_| connector.credentials().is_none()) {
            let folder = data.join(folder);
            let hint = "This cluster is secured. Only the account that runs `driftkv up` can read that folder.\n\
                        Others give --credentials a copy of users/NAME.";
            let found = credentials(&folder).map_err(|failure| failure.hint(hint))?;
            program::use_credentials(&folder);
            // A token in the environment is that of another cluster, because `up` has made this one's.
            let chosen = if connection.admin_token_file.is_some() { connector } else { Connector::default() };
            connector = chosen.with_credentials(found);
        }
        Ok(Self::of_file(data, file, connector))
    }

    /// The nodes in the `file` of the directory `data`.
    pub fn of_file(data: &Path, file: ClusterFile, connector: Connector) -> Self {
        let client = file.nodes.iter().map(|node| node.client.clone()).collect();
        let admin = file.nodes.iter().map(|node| AdminEndpoint::new(&connector, &node.name, &node.admin)).collect();
        Self { connector, client, admin, file: Some(file), data: Some(data.to_owned()) }
    }

    /// The nodes of the same directory `data` after its `file` has changed. Security may have been turned on or off.
    #[cfg(feature = "dashboard")]
    pub fn renewed(self, data: &Path, file: ClusterFile) -> Result<Self, Failure> {
        let connector = match &file.credentials {
            folder if self.file.as_ref().is_some_and(|before| before.credentials == *folder) => self.connector,
            Some(folder) => {
                program::use_credentials(&data.join(folder));
                Connector::default().with_credentials(credentials(&data.join(folder))?)
            }
            None => Connector::default(),
        };
        Ok(Self::of_file(data, file, connector))
    }

    /// The client addresses.
    ///
    /// Errors: only admin addresses were named.
    pub fn clients(&self) -> Result<&[String], Failure> {
        match self.client.is_empty() {
            true => Err(Failure::usage("--admin alone names no client port").hint("Add --endpoint HOST:PORT.")),
            false => Ok(&self.client),
        }
    }

    /// A client of all these nodes.
    pub fn connect(&self) -> Result<Client, Failure> {
        self.connector.client(self.clients()?).map_err(|error| Failure::kv(&error))
    }

    /// All nodes of the cluster. Unless `up` has listed them, the nodes are asked for their names
    /// and for further members.
    pub async fn all_nodes(&self) -> Vec<AdminEndpoint> {
        match self.file {
            Some(_) => self.admin.clone(),
            None => driftkv_admin::all_nodes(&self.connector, &self.admin).await,
        }
    }

    /// Looks at the cluster before a change.
    pub async fn view(&self) -> Result<View, Failure> {
        // The addresses of pods mean nothing on the machine of the plugin.
        let others = (!program::is_plugin()).then_some(&self.connector);
        Ok(View::of(&self.admin, others).await?)
    }
}

/// How the laboratory finds its nodes.
impl Endpoints {
    /// Like [`Self::find`], but returns `None` if no nodes were named and `up` left no cluster in
    /// the default directory. The nodes need not run, so they may only be counted.
    pub fn find_any(connection: &Connection) -> Result<Option<Self>, Failure> {
        let connector = connector(connection)?;
        let environment = std::env::var("DRIFTKV_ENDPOINTS").unwrap_or_default();
        let has_address = connector.credentials().and_then(Credentials::address).is_some();
        match Self::are_named(connection) || has_address || ClusterFile::read(&data_dir(None))?.is_some() {
            true => Self::choose(connection, &environment, connector).map(Some),
            false => Ok(None),
        }
    }

    /// Whether flags or the environment name nodes.
    pub fn are_named(connection: &Connection) -> bool {
        let is_flag = !connection.endpoint.is_empty() || !connection.admin.is_empty() || connection.data.is_some();
        is_flag
            || connection.credentials.is_some()
            || std::env::var("DRIFTKV_ENDPOINTS").is_ok_and(|words| !words.trim().is_empty())
    }

    /// Nodes at these client addresses, with their admin ports at client port + 2.
    pub fn of_clients(client: Vec<String>, credentials: Option<PathBuf>) -> Result<Self, Failure> {
        let connection = Connection { endpoint: client, credentials, ..Connection::default() };
        Self::find(&connection)
    }
}

/// Waits for `work`, which waits until `nodes` answer. Fails as soon as one refuses our credentials, because
/// waiting would not change that.
pub async fn unless_refused<T>(nodes: &[AdminEndpoint], work: impl Future<Output = T>) -> Result<T, Failure> {
    let refusal = async {
        loop {
            let answers = driftkv_admin::statuses_soon(nodes, driftkv_admin::GRACE).await;
            let mut errors = answers.into_iter().filter_map(|(_, answer)| answer.err());
            if let Some(error) = errors.find(|error| Refusal::of_admin(error).is_some()) {
                return Failure::from(error);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        done = work => Ok(done),
        failure = refusal => Err(failure),
    }
}

/// The data directory of `up`: the one that the flag names, else the default.
pub fn data_dir(flag: Option<&Path>) -> PathBuf {
    flag.map_or_else(|| PathBuf::from(DATA_DEFAULT), Path::to_owned)
}

/// The endpoints in one word, which people separate by commas, semicolons or blanks. An empty word
/// is one empty endpoint, so that a script that lost its variable reaches no other cluster.
fn several(word: &str) -> Vec<&str> {
    let is_between = |c: char| c == ',' || c == ';' || c.is_whitespace();
    let found: Vec<&str> = word.split(is_between).filter(|text| !text.is_empty()).collect();
    if found.is_empty() { vec![""] } else { found }
}

/// Turns what a person wrote into `HOST:PORT`. A leading `http://` is removed, and `port` is added
/// if there is none.
pub fn parse(text: &str, port: u16) -> Result<String, Failure> {
    let wrong = |why: &str| {
        Err(Failure::usage(format!("endpoint `{text}`: {why}")).hint("An endpoint is HOST, HOST:PORT or [IPV6]:PORT."))
    };
    let rest = match text.trim().split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
        Some(_) => return wrong("only http is supported; for TLS, leave out the scheme and give --credentials"),
        None => text.trim(),
    };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let (host, written) = match rest.strip_prefix('[').map(|inside| inside.split_once(']')) {
        Some(Some((inside, _))) if !is_ipv6(inside) => return wrong("only an IPv6 address has brackets"),
        Some(Some((inside, ""))) => (format!("[{inside}]"), None),
        Some(Some((inside, after))) => (format!("[{inside}]"), after.strip_prefix(':').or(Some(""))),
        Some(None) => return wrong("the bracket is not closed"),
        None if rest.parse::<Ipv6Addr>().is_ok() => return wrong("an IPv6 address needs brackets"),
        None if rest.matches(':').count() > 1 => {
            return wrong(
                "there is more than one colon; commas separate endpoints, and an IPv6 address needs brackets",
            );
        }
        None => match rest.split_once(':') {
            Some((host, port)) => (host.to_owned(), Some(port)),
            None => (rest.to_owned(), None),
        },
    };
    if host.is_empty() {
        return wrong("there is no host");
    }
    if !host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]%".contains(c)) {
        return wrong("a host has only the letters a to z, digits, and - . _");
    }
    match written.map_or(Some(port), |text| text.parse().ok().filter(|port| *port != 0)) {
        Some(port) => Ok(format!("{host}:{port}")),
        None => wrong("the port is not a number from 1 to 65535"),
    }
}

/// Whether the text between brackets is an IPv6 address. After `%`, it may name a network interface.
fn is_ipv6(text: &str) -> bool {
    text.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
}

/// The admin port that belongs to a client port.
fn beside(client: &str) -> Result<String, Failure> {
    let port = client.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    match port.and_then(|(host, port)| Some((host, port.checked_add(ADMIN_PORT - CLIENT_PORT)?))) {
        Some((host, port)) => Ok(format!("{host}:{port}")),
        None => {
            Err(Failure::usage(format!("endpoint `{client}` leaves no admin port; name it with --admin HOST:PORT")))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Connection, Connector, Endpoints, parse};
    use crate::error::{Exit, Failure};

    fn choose(connection: &Connection, environment: &str) -> Result<Endpoints, Failure> {
        Endpoints::choose(connection, environment, Connector::default())
    }

    #[test]
    fn an_endpoint_is_a_host_with_or_without_a_port() {
        for (text, expected) in [
            ("localhost", "localhost:7400"),
            ("10.0.0.1:99", "10.0.0.1:99"),
            ("http://demo-0.demo:7400/", "demo-0.demo:7400"),
            ("[::1]", "[::1]:7400"),
            ("[::1]:80", "[::1]:80"),
            ("[fe80::1%eth0]:80", "[fe80::1%eth0]:80"),
            ("HTTP://10.0.0.1:99", "10.0.0.1:99"),
        ] {
            assert_eq!(parse(text, 7400).unwrap(), expected);
        }
    }

    #[test]
    fn what_is_no_endpoint_says_so_and_how_to_write_one() {
        for text in ["", ":7400", "a:b", "a:0", "a:70000", "https://a", "::1", "[::1", "[]:1", "a b", "a/b", "[::1]x"] {
            let failure = parse(text, 7400).unwrap_err();
            assert_eq!(failure.exit, Exit::Usage, "{text}");
            assert!(failure.message.contains(&format!("`{text}`")), "{}", failure.message);
            assert!(failure.hint.contains("HOST:PORT"));
        }
        for (text, why) in [
            ("[10.0.0.1:7400]", "only an IPv6 address has brackets"),
            ("\"a:1\"", "a host has only the letters a to z, digits, and - . _"),
            (":7400", "there is no host"),
        ] {
            assert!(parse(text, 7400).unwrap_err().message.ends_with(why), "{text}");
        }
    }

    #[test]
    fn flags_win_over_the_environment_and_the_admin_port_is_beside() {
        let flags = Connection { endpoint: vec!["a:1".to_owned()], ..Connection::default() };
        let found = choose(&flags, "b:2").unwrap();
        assert_eq!(found.client, ["a:1"]);
        assert_eq!(found.admin.first().unwrap().address, "a:3");
        let found = choose(&Connection::default(), "b:2, c").unwrap();
        assert_eq!(found.client, ["b:2", "c:7400"]);
    }

    #[test]
    fn one_word_may_name_several_nodes() {
        for word in ["a:1,b:2", "a:1 b:2", "a:1;b:2", " a:1 ,\n b:2; ", "http://a:1/,http://b:2"] {
            let flags = Connection {
                endpoint: vec![word.to_owned(), "[::1]:3".to_owned()],
                admin: vec!["x,y;z".to_owned()],
                ..Connection::default()
            };
            let found = choose(&flags, "").unwrap();
            assert_eq!(found.client, ["a:1", "b:2", "[::1]:3"], "{word:?}");
            let admin: Vec<&str> = found.admin.iter().map(|node| node.address.as_str()).collect();
            assert_eq!(admin, ["x:7402", "y:7402", "z:7402"]);
            assert_eq!(choose(&Connection::default(), word).unwrap().client, ["a:1", "b:2"], "{word:?}");
        }
    }

    #[test]
    fn an_empty_word_names_no_other_cluster() {
        for word in ["", " ", ","] {
            let flags = Connection { endpoint: vec![word.to_owned()], ..Connection::default() };
            assert_eq!(choose(&flags, "b:2").unwrap_err().exit, Exit::Usage, "{word:?}");
        }
    }

    #[test]
    fn without_any_the_failure_tells_all_three_ways() {
        let data = std::env::temp_dir().join("driftkv-no-such-directory");
        let failure = choose(&Connection { data: Some(data), ..Connection::default() }, "b:2").unwrap_err();
        for way in ["driftkv up", "--endpoint", "DRIFTKV_ENDPOINTS"] {
            assert!(failure.hint.contains(way));
        }
    }
}
