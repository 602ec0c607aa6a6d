//! Keeps [`Security`] equal to its folder and to the file of admin tokens, which are read every second.
//!
//! Invariants:
//! - A content counts once it was read twice, so a folder that is being copied is never used in half.
//! - A part that cannot be used leaves the last good one in place, and stops no other part. So a bad
//!   certificate delays no revocation.
//! - The hash of a folder is reported only when all of it is in use, the links have followed, and the data
//!   directory says whether it is secured.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use driftkv_proto::security::folder::{
    ACCESS, CA, CERTIFICATE, EXTERNAL_CERTIFICATE, EXTERNAL_KEY, Files, KEY, OF_NODES,
};
use driftkv_proto::security::{Access, admins, tls};
use rustls::sign::CertifiedKey;
use tokio::sync::watch;

use super::rules::{self, Rules};
use super::trust::{Trust, flaw, untimely};
use super::{Era, Report, Security, Shared, State, lock};
use crate::api::admin::Gate;
use crate::config::Config;

/// The file in a data directory that says that its node must not start unsecured.
pub const SECURED_MARKER: &str = "closed";
const READ_EVERY: Duration = Duration::from_secs(1);
const EXTERNAL: [&str; 2] = [EXTERNAL_CERTIFICATE, EXTERNAL_KEY];
const OWN: [&str; 3] = [CA, CERTIFICATE, KEY];

/// Follows the files.
pub struct Reloader {
    security: Security,
    folder: PathBuf,
    data: PathBuf,
    gate: Gate,
    last_read: Reading,
    /// The newest content that was read twice.
    wanted: Reading,
    /// The files as they are in use, and what was made of them.
    used: Files,
    access: Access,
    admins: Vec<Vec<u8>>,
    external: Option<Arc<CertifiedKey>>,
    past_eras: Vec<Weak<()>>,
}

/// The files that could be read, and what is wrong with each of the others.
#[derive(Clone, Default, PartialEq, Eq)]
struct Reading {
    files: Files,
    unreadable: Vec<(&'static str, String)>,
}

/// Reads the folder for the first time. An unsecured node gets `None`.
///
/// Errors: the folder cannot be used, or the data needs one and there is none. Nothing was changed.
pub fn start(config: &Config, gate: &Gate) -> Result<Option<Reloader>, String> {
    if let Some(folder) = &config.security_dir {
        let reloader = Reloader::new(folder, &config.data, gate).map_err(|why| {
            format!("--security-dir {}: {why}; it must be the folder `node` of `driftkv secure`, or the Secret CLUSTER-node", folder.display())
        })?;
        return Ok(Some(reloader));
    }
    if config.data.join(SECURED_MARKER).exists() {
        return Err(format!(
            "the data in {} belongs to a secured cluster, so the node needs --security-dir \
             (spec.security in a manifest). To turn security off, run it in the mode Optional first",
            config.data.display()
        ));
    }
    if ![config.listen_client, config.listen_peer, config.listen_admin].iter().all(|port| port.ip().is_loopback()) {
        tracing::warn!(
            "this node is unsecured: anyone who reaches it can read and write everything; --security-dir secures it"
        );
    }
    Ok(None)
}

impl Reloader {
    fn new(folder: &Path, data: &Path, gate: &Gate) -> Result<Reloader, String> {
        let reading = Reading::of(folder);
        let files = reading.part(&OF_NODES)?;
        let access = rules::parse(files.get(ACCESS).unwrap_or_default())?;
        let (admins, mut used) = (admin_tokens(gate, &[]).unwrap_or_default(), files.clone());
        let external = reading.part(&EXTERNAL).and_then(external).unwrap_or_else(|_| {
            used.0.retain(|name, _| !EXTERNAL.contains(&name.as_str()));
            None
        });
        let trust = Arc::new(Trust::new(files, external.clone())?);
        let state = watch::Sender::new(State { trust, rules: Rules::new(&access, &admins, None), era: Era::default() });
        let shared = Shared {
            state,
            quotas: watch::Sender::new(rules::quotas(&access)),
            report: Mutex::default(),
            anonymous: Mutex::default(),
            outdated_cas: Mutex::default(),
            audit: Default::default(),
        };
        Ok(Reloader {
            security: Security(Arc::new(shared)),
            folder: folder.to_owned(),
            data: data.to_owned(),
            gate: gate.clone(),
            last_read: reading.clone(),
            wanted: reading,
            used,
            access,
            admins,
            external,
            past_eras: Vec::new(),
        })
    }

    /// What it keeps up to date.
    pub fn security(&self) -> Security {
        self.security.clone()
    }

    /// Takes what has changed while the data was opened, and then follows the files on a thread of its own.
    /// The data directory must be locked.
    pub fn follow(mut self) -> io::Result<()> {
        self.look();
        self.look();
        let follow = move || {
            // The node has ended when nobody else needs the rules.
            while Arc::strong_count(&self.security.0) > 1 {
                std::thread::sleep(READ_EVERY);
                self.look();
            }
        };
        std::thread::Builder::new().name("driftkv-rights".to_owned()).spawn(follow).map(drop)
    }

    fn look(&mut self) {
        let read = Reading::of(&self.folder);
        if std::mem::replace(&mut self.last_read, read.clone()) == read {
            self.wanted = read;
        }
        let mut problems = self.adopt();
        let marked = mark(&self.data, self.security.is_required());
        problems.extend(
            marked
                .as_ref()
                .err()
                .map(|error| format!("cannot update the file `{SECURED_MARKER}` of the data: {error}")),
        );
        problems.extend(self.security.0.state.borrow().trust.problems());
        self.past_eras.retain(|era| era.strong_count() > 0);
        self.report(marked.is_ok() && self.past_eras.is_empty(), problems.join("; "));
    }

    /// Puts to use what can be used. Returns what is wrong with the rest.
    fn adopt(&mut self) -> Vec<String> {
        let (ca, mode) = (self.used.get(CA).map(str::to_owned), self.access.mode);
        let (before, wanted, mut problems) = (self.used.clone(), self.wanted.clone(), Vec::new());
        problems.extend(wanted.part(&[ACCESS]).and_then(|files| self.adopt_access(files)).err());
        problems.extend(wanted.part(&EXTERNAL).and_then(|files| self.adopt_external(files)).err());
        let trust = wanted.part(&OWN).and_then(|files| self.adopt_certificate(files));
        let trust = trust.map_err(|why| problems.push(why)).ok().flatten();
        let admins = admin_tokens(&self.gate, &self.admins).map_err(|why| problems.push(why));
        let admins = admins.unwrap_or_else(|()| self.admins.clone());
        if self.used == before && self.admins == admins {
            return problems;
        }
        self.admins = admins;
        let trust = trust.or_else(|| Trust::new(&self.used, self.external.clone()).ok());
        let is_new_era = self.used.get(CA) != ca.as_deref() || self.access.mode != mode;
        self.security.0.state.send_modify(|state| {
            state.rules = Rules::new(&self.access, &self.admins, Some(&state.rules));
            state.trust = trust.map_or_else(|| Arc::clone(&state.trust), Arc::new);
            if is_new_era {
                self.past_eras.push(Arc::downgrade(&std::mem::take(&mut state.era).0));
            }
        });
        problems
    }

    fn adopt_access(&mut self, wanted: &Files) -> Result<(), String> {
        if self.lacks(wanted, &[ACCESS]) {
            self.access = rules::parse(wanted.get(ACCESS).unwrap_or_default())?;
            let quotas = rules::quotas(&self.access);
            self.security.0.quotas.send_if_modified(|old| std::mem::replace(old, quotas) != *old);
            self.take(wanted, &[ACCESS]);
        }
        Ok(())
    }

    fn adopt_external(&mut self, wanted: &Files) -> Result<(), String> {
        if self.lacks(wanted, &EXTERNAL) {
            self.external = external(wanted)?;
            self.take(wanted, &EXTERNAL);
        }
        Ok(())
    }

    fn adopt_certificate(&mut self, wanted: &Files) -> Result<Option<Trust>, String> {
        if !self.lacks(wanted, &OWN) {
            return Ok(None);
        }
        let trust = Trust::new(wanted, self.external.clone())?;
        if let Some(why) = untimely(trust.own.cert.first()) {
            return Err(format!("the new {CERTIFICATE} {why}"));
        }
        self.take(wanted, &OWN);
        Ok(Some(trust))
    }

    fn lacks(&self, wanted: &Files, names: &[&str]) -> bool {
        names.iter().any(|name| self.used.get(name) != wanted.get(name))
    }

    fn take(&mut self, wanted: &Files, names: &[&str]) {
        self.used.0.retain(|name, _| !names.contains(&name.as_str()));
        self.used.0.extend(names.iter().filter_map(|name| Some(((*name).to_owned(), wanted.get(name)?.to_owned()))));
    }

    fn report(&self, is_settled: bool, problem: String) {
        let before = lock(&self.security.0.report).clone();
        // A mixture of two folders has a hash that nobody waits for.
        let folder_hash = if is_settled { self.used.hash() } else { String::new() };
        if is_settled && folder_hash != before.folder_hash {
            let (mode, users) = (self.access.mode, self.access.users.len());
            tracing::info!(target: "driftkv::audit", folder = folder_hash, %mode, users, outcome = "adopted", "audit");
        }
        if !problem.is_empty() && problem != before.problem {
            tracing::error!(folder = ?self.folder, problem, "some of the security folder is not in use");
        }
        *lock(&self.security.0.report) = Report { folder_hash, problem };
    }
}

impl Reading {
    fn of(folder: &Path) -> Reading {
        let mut reading = Reading::default();
        for name in OF_NODES.into_iter().chain(EXTERNAL) {
            match Files::read(folder, &[name]) {
                Ok(read) if read.0.is_empty() && OF_NODES.contains(&name) => {
                    reading.unreadable.push((name, format!("there is no {name}")));
                }
                Ok(read) => reading.files.0.extend(read.0),
                Err(why) => reading.unreadable.push((name, why)),
            }
        }
        reading
    }

    /// The files, if all of `names` could be read.
    fn part(&self, names: &[&str]) -> Result<&Files, String> {
        let unreadable = self.unreadable.iter().find(|(name, _)| names.contains(name));
        unreadable.map_or(Ok(&self.files), |(_, why)| Err(why.clone()))
    }
}

fn admin_tokens(gate: &Gate, known: &[Vec<u8>]) -> Result<Vec<Vec<u8>>, String> {
    let tokens = gate.lines().map_or(Ok(Vec::new()), |lines| admins::tokens(lines?, known));
    tokens.map_err(|why| format!("the file of admin tokens cannot be used: {why}"))
}

fn external(files: &Files) -> Result<Option<Arc<CertifiedKey>>, String> {
    if EXTERNAL.iter().all(|name| files.get(name).is_none()) {
        return Ok(None);
    }
    let [chain, key] = EXTERNAL.map(|name| files.get(name).unwrap_or_default());
    let identity = tls::identity(chain, key).map_err(|why| format!("{EXTERNAL_CERTIFICATE} {why}"))?;
    flaw(&identity).map_or(Ok(Some(identity)), |why| Err(format!("{EXTERNAL_CERTIFICATE} {why}")))
}

/// Makes the data directory say whether it is secured.
fn mark(data: &Path, is_secured: bool) -> io::Result<()> {
    let path = data.join(SECURED_MARKER);
    match (path.try_exists()?, is_secured) {
        (false, true) => File::create(path)?.sync_all()?,
        (true, false) => fs::remove_file(path)?,
        _ => return Ok(()),
    }
    File::open(data)?.sync_all()
}
