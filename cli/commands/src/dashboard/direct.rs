//! The cluster of a dashboard whose nodes this machine reaches directly. Its faults take the way of `driftkv chaos`.
//!
//! Invariant: if the nodes are those of a data directory, none is named while nothing runs there, because their
//! ports may then belong to another cluster.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use driftkv_admin::AdminEndpoint;
use driftkv_dashboard::{Cluster, Endpoint, Line, Settings, Trouble, Work};
use driftkv_proto::faults::Experiment;

use super::{PLAN, pairs, trouble};
use crate::args::Connection;
use crate::cluster_file::ClusterFile;
use crate::endpoints::{Endpoints, data_dir};
use crate::error::Failure;
use crate::lock;
use crate::style::shell;
use crate::{chaos, program};

/// The nodes that flags, the environment or a data directory name.
pub struct Direct {
    endpoints: Mutex<Endpoints>,
    /// How the commands on the page name the cluster, if this process may serve the pages of several.
    connection: Option<Connection>,
}

impl Direct {
    /// The cluster at `endpoints`.
    pub fn new(endpoints: Endpoints) -> Direct {
        Direct { endpoints: Mutex::new(endpoints), connection: None }
    }

    /// The same cluster, whose commands have the flags of `connection`. These name its data directory.
    pub fn named_by(self, connection: Connection) -> Direct {
        Direct { connection: Some(connection), ..self }
    }

    /// The settings of its dashboard on `port`.
    pub fn settings(&self, name: String, port: u16) -> Settings {
        let Endpoints { connector, file, .. } = self.last();
        let quorums = file.map(|file| [file.read_quorum, file.write_quorum]);
        Settings { name, port, others: Some(connector), quorums, context_flag: program::context_flag() }
    }

    fn line(&self, words: &str) -> String {
        let own = self.connection.as_ref().map(|connection| format!("driftkv {words}{}", program::flags(connection)));
        own.unwrap_or_else(|| program::command(words))
    }

    /// The flag that gives another command the same credentials, after a space. It is empty if there are none.
    fn credentials_flag(&self) -> String {
        let Some(own) = &self.connection else { return program::credentials_flag() };
        let credentials = self.last().file.and_then(|file| Some(data_dir(own.data.as_deref()).join(file.credentials?)));
        program::flags(&Connection { credentials, ..Connection::default() })
    }

    fn last(&self) -> Endpoints {
        self.endpoints.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The endpoints of now. `up` may have been started again with other nodes, ports or keys.
    ///
    /// Errors: nothing runs on the data directory.
    fn now(&self) -> Result<Endpoints, Failure> {
        let mut endpoints = self.last();
        let Some(data) = endpoints.data.clone() else { return Ok(endpoints) };
        let Some(file) = ClusterFile::read(&data)? else {
            return Err(Failure::unavailable(format!("{} has no cluster any more", data.display())));
        };
        lock::check_runs(&data, &file)?;
        if endpoints.file.as_ref() != Some(&file) {
            endpoints = endpoints.renewed(&data, file)?;
            *self.endpoints.lock().unwrap_or_else(PoisonError::into_inner) = endpoints.clone();
        }
        Ok(endpoints)
    }

    async fn inject(&self, nodes: &[AdminEndpoint], text: &str, experiment: &Experiment) -> Result<(), Failure> {
        chaos::check(experiment, &self.now()?, nodes, Path::new(PLAN))?;
        if chaos::is_begun(nodes, experiment).await? {
            return Ok(());
        }
        chaos::apply(nodes, text, experiment).await.1
    }
}

impl Cluster for Direct {
    fn nodes(&self) -> Work<'_, Vec<Endpoint>> {
        Box::pin(async { Ok(self.now().map(|endpoints| pairs(&endpoints)).unwrap_or_default()) })
    }

    fn check_nodes(&self) -> Result<(), Trouble> {
        self.now().map(drop).map_err(trouble)
    }

    fn apply<'a>(&'a self, nodes: &'a [AdminEndpoint], text: &'a str, experiment: &'a Experiment) -> Work<'a, ()> {
        Box::pin(async { self.inject(nodes, text, experiment).await.map_err(trouble) })
    }

    fn clear<'a>(&'a self, nodes: &'a [AdminEndpoint], id: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            self.now().map_err(trouble)?;
            chaos::cleared(chaos::clear(nodes, id).await, id).map_err(trouble)
        })
    }

    fn command(&self, line: Line<'_>) -> String {
        match line {
            Line::Request(words, Endpoint { client: Some(address), .. }) => {
                format!("driftkv {words} --endpoint {}{}", shell(address), self.credentials_flag())
            }
            Line::Cluster(words) | Line::Request(words, _) => self.line(words),
            Line::Apply(plan) => format!("echo {} | {}", shell(plan), self.line("chaos apply -f -")),
            Line::Load(flags) => self.line(&format!("lab load {flags}")),
        }
    }
}
