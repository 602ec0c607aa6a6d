//! The credentials of a cluster of `up`: they are made or renewed before the nodes start, and follow the manifest file
//! while the nodes run. All nodes read the one folder `node` in the data directory.
//!
//! Invariant: security is turned off only by way of `Optional`, so an old manifest cannot do it.
//! Not here: the steps and the files, which `driftkv secure` has too (`secure/`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_client::Connector;
use driftkv_operator::credentials::{RedisEndpoint, Regions};
use driftkv_operator::manifest::{Manifest, TEXT_BYTES_MAX, parse_local_manifest};
use driftkv_operator::spec::{KVClusterSpec, RegionSpec, SecurityMode, SecuritySpec};
use tokio::time::sleep;

use super::manifest_file::{self, Source};
use super::plan::Plan;
use super::say;
use crate::connector::credentials;
use crate::error::Failure;
use crate::lock;
use crate::secure::found::{Found, Node};
use crate::secure::nodes;
use crate::secure::regions::{self, REGIONS};
use crate::secure::state::{Rotation, State, now};
use crate::secure::store::{self, ACCEPTED, ADMIN, NODE, USERS};
use crate::{input, style};

const TICK: Duration = Duration::from_secs(1);
/// How long running commands get to read a new admin token, before the old one is withdrawn.
const SWITCH: Duration = Duration::from_secs(3);

/// The credentials of one start.
pub struct Security {
    spec: SecuritySpec,
    /// The regions that get tokens.
    regions: Vec<RegionSpec>,
    /// The data directories of regions on this machine, by their names. Their tokens for us are taken from there.
    siblings: Vec<(String, PathBuf)>,
    /// `None`: the directory has no credentials, and needs none.
    state: Option<State>,
    /// Whether the credentials were made in this start.
    is_new: bool,
}

impl Security {
    /// Takes the credentials in the directory of `plan` to its manifest. It writes nothing.
    ///
    /// Errors: the manifest would turn security off, or the credentials are lost.
    pub fn prepare(plan: &Plan) -> Result<Security, Failure> {
        let (spec, regions, siblings) = (wanted(&plan.spec), plan.spec.regions.clone(), Vec::new());
        let stored = store::load(plan.data(), &plan.name, &spec);
        if spec.mode == SecurityMode::Disabled {
            // An unsecured cluster needs no credentials, so it does not miss them.
            let state = stored.ok().flatten();
            let is_required = state.as_ref().is_some_and(|state| state.keys.mode() == SecurityMode::Required);
            if is_required || plan.has_secured_node() {
                let message = format!(
                    "{} holds a secured cluster, and this manifest would turn security off",
                    plan.data().display()
                );
                return Err(Failure::usage(message).hint(
                    "Give -f the manifest that has `security`. To turn security off, first run it once with\n\
                     `mode: Optional` under `security`. Nothing was started.",
                ));
            }
            // Credentials that stay behind in the mode `Optional` serve again when the cluster is secured.
            return Ok(Security { spec, regions, siblings, state: None, is_new: false });
        }
        let stored = stored?;
        let is_new = stored.is_none();
        let mut state = stored.map_or_else(|| State::first(&plan.name, &spec, &[]), Ok)?;
        state.port = plan.base_port();
        // Users get their files before the mode is `Required`, which can take a step of its own.
        let callers = Regions { declared: &regions, in_layout: None };
        state = state.next(&spec, callers, &[], now())?;
        if state.keys.mode() != spec.mode {
            state = state.next(&spec, callers, &[], now())?;
        }
        Ok(Security { spec, regions, siblings, state: Some(state), is_new })
    }

    /// The same credentials, which also follow what these other regions give to this one.
    pub fn beside(self, siblings: &[(String, PathBuf)]) -> Security {
        Security { siblings: siblings.to_vec(), ..self }
    }

    /// Writes the credentials, and has the nodes of `plan` use them.
    pub fn apply(&self, plan: &mut Plan) -> Result<(), Failure> {
        let Some(state) = &self.state else {
            plan.reach_with(&Connector::default());
            return Ok(());
        };
        save(plan, state, &self.spec)?;
        self.take_from_siblings(plan)?;
        crate::secure::note_external(&self.spec);
        state.keys.ineffective_default(plan.spec.databases()).iter().for_each(|why| style::note(why));
        plan.reach_with(&Connector::default().with_credentials(credentials(&plan.data().join(ADMIN))?));
        let folder = plan.data().join(NODE);
        let flags =
            ["--security-dir".into(), folder.clone().into(), "--admin-token-file".into(), folder.join(ACCEPTED).into()];
        plan.nodes.iter_mut().for_each(|node| node.arguments.extend(flags.clone()));
        Ok(())
    }

    /// Says whether the cluster is unsecured or secured, and where the credentials are.
    pub fn message(&self, plan: &Plan) -> String {
        let Some(state) = &self.state else {
            return super::UNSECURED.to_owned();
        };
        let what = match state.keys.mode() {
            SecurityMode::Required => "the cluster is secured: callers need TLS and a token",
            _ => "the cluster is not secured yet (Optional): callers without a token can read and write",
        };
        let users: Vec<String> =
            state.keys.user_files("", 0).into_keys().map(|name| format!("{USERS}/{name}")).collect();
        let users =
            if users.is_empty() { String::new() } else { format!("; applications need {}", users.join(" or ")) };
        let new = if self.is_new { "new " } else { "" };
        let apart = state.keys.regions().filter(|name| self.siblings.iter().all(|(sibling, _)| sibling != name));
        let given: String = apart
            .map(|name| format!("region {name} needs the files of {REGIONS}/{name} in its folder {NODE}\n"))
            .collect();
        let data = plan.data().display();
        style::lines(&format!("{what}\n{new}credentials in {data}: commands use {ADMIN}{users}\n{given}"))
    }

    /// Follows `security` in the manifest `file`, and renews the certificate. It never returns.
    pub async fn follow(&mut self, plan: &Plan, file: Option<&Path>) {
        let mut file = file.filter(|file| *file != Path::new(input::STDIN) && file.is_file()).map(Watched::new);
        let (mut is_awaited, mut said) = (false, String::new());
        loop {
            let is_switching =
                self.state.as_ref().is_some_and(|state| matches!(state.rotation, Some(Rotation::Switched(_))));
            sleep(if is_switching { SWITCH } else { TICK }).await;
            match file.as_mut().and_then(|file| file.change(plan, self.state.is_some())) {
                Some(Ok(spec)) => (self.spec, self.regions) = (wanted(&spec), spec.regions),
                Some(Err(why)) => say(&style::lines(&format!("the credentials stay as they are: {why}\n"))),
                None => {}
            }
            let message = match self.step(plan, &mut is_awaited).await {
                Ok(message) => message,
                Err(failure) => format!("the credentials cannot be changed yet: {failure}\n"),
            };
            if message != said {
                say(&style::lines(&message));
                said = message;
            }
        }
    }

    /// Takes the next step, if there is one. Returns what is worth saying.
    async fn step(&mut self, plan: &Plan, is_awaited: &mut bool) -> Result<String, Failure> {
        let Some(last) = &self.state else { return Ok(String::new()) };
        self.take_from_siblings(plan)?;
        let in_layout = nodes::regions(last, &self.regions, &plan.admin_endpoints()).await;
        let callers = Regions { declared: &self.regions, in_layout: in_layout.as_ref() };
        // The nodes are left alone while their answers could change nothing.
        if !*is_awaited && last.next(&self.spec, callers, &[], now())? == *last {
            return Ok(String::new());
        }
        let nodes = ask(last, plan).await?;
        let next = last.next(&self.spec, callers, &nodes, now())?;
        let awaited: Vec<&str> =
            nodes.iter().filter(|node| !next.is_used_by(node)).map(|node| node.name.as_str()).collect();
        let is_same = next == *last;
        // Order: a step counts once it may be on disk, and its files are written until that succeeds.
        *is_awaited = true;
        let changed = save(plan, self.state.insert(next), &self.spec)?;
        *is_awaited = !is_same || !awaited.is_empty();
        Ok(match *is_awaited {
            true if !changed.is_empty() => format!("credentials have changed in {}\n", changed.join(", ")),
            true if awaited.is_empty() => String::new(),
            true => format!("waiting until the new credentials are in use at {}\n", awaited.join(", ")),
            false => {
                self.is_new = false;
                self.message(plan) + "all nodes use the newest credentials\n"
            }
        })
    }

    fn take_from_siblings(&self, plan: &Plan) -> Result<(), Failure> {
        let Some(own) = &plan.spec.region else { return Ok(()) };
        self.siblings.iter().try_for_each(|(other, theirs)| regions::take(plan.data(), own, other, theirs))
    }
}

/// Returns the folders that have changed.
fn save(plan: &Plan, state: &State, spec: &SecuritySpec) -> Result<Vec<String>, Failure> {
    let changed = store::save(plan.data(), state, spec, redis(plan))?;
    Ok([changed, regions::save(plan.data(), state, plan.spec.region.as_deref())?].concat())
}

fn wanted(spec: &KVClusterSpec) -> SecuritySpec {
    spec.security.clone().unwrap_or(SecuritySpec { mode: SecurityMode::Disabled, ..SecuritySpec::default() })
}

/// Users reach the Redis API at the first node, as they do the client port.
fn redis(plan: &Plan) -> RedisEndpoint<'_> {
    let port = plan.nodes.first().and_then(|node| node.redis_port).unwrap_or_default();
    RedisEndpoint { port, databases: plan.spec.databases() }
}

async fn ask(state: &State, plan: &Plan) -> Result<Vec<Node>, Failure> {
    let mut nodes = nodes::ask(state, &plan.admin_endpoints(), 0).await?;
    for node in nodes.iter_mut().filter(|node| matches!(node.found, Found::Unknown(_))) {
        if plan.nodes.iter().any(|ours| ours.name == node.name && !lock::is_in_use(&ours.data)) {
            node.found = Found::Stopped;
        }
    }
    Ok(nodes)
}

/// The only manifest in `text`, or that of the region of `plan`.
fn own_manifest(text: String, file: &str, plan: &Plan) -> Result<Manifest, String> {
    let parse = |source: Source| parse_local_manifest(&source.text, file, None).map(|local| local.manifest);
    let manifests: Result<Vec<Manifest>, _> = manifest_file::split(text, file).into_iter().map(parse).collect();
    let manifests = manifests.map_err(|error| error.to_string())?;
    let is_only = manifests.len() == 1;
    let own = manifests.into_iter().find(|manifest| is_only || manifest.spec.region == plan.spec.region);
    own.ok_or_else(|| format!("{file} no longer has the region of {}", plan.name))
}

/// The manifest file. A content counts once it was read twice, because an editor may be writing it.
struct Watched {
    path: PathBuf,
    read: Option<Result<String, Failure>>,
    is_reported: bool,
}

impl Watched {
    fn new(path: &Path) -> Watched {
        Watched { path: path.to_owned(), read: None, is_reported: false }
    }

    /// What a new content asks for, or why it cannot be followed. `has_keys`: the nodes run with a folder.
    fn change(&mut self, plan: &Plan, has_keys: bool) -> Option<Result<KVClusterSpec, String>> {
        let read = input::text(&self.path, TEXT_BYTES_MAX);
        if self.read.as_ref() != Some(&read) {
            (self.read, self.is_reported) = (Some(read), false);
            return None;
        }
        if std::mem::replace(&mut self.is_reported, true) {
            return None;
        }
        let file = self.path.display().to_string();
        let manifest = read.map_err(|failure| failure.message).and_then(|text| own_manifest(text, &file, plan));
        Some(manifest.and_then(|manifest| match wanted(&manifest.spec) {
            _ if manifest.metadata.name != plan.name => Err(format!("{file} is now of another cluster")),
            spec if (spec.mode != SecurityMode::Disabled) == has_keys => Ok(manifest.spec),
            _ if has_keys => {
                Err(format!("{file} would turn security off, which needs `mode: Optional` and then a restart"))
            }
            _ => Err(format!("{file} turns TLS on, which needs a restart of `driftkv up`")),
        }))
    }
}
