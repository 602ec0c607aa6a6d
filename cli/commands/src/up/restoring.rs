//! The restore that `up --restore` carries out, from its beginning until it is done or taken back.
//! Invariant: a restore that was interrupted keeps its name, and any later `up` goes on with it. Some
//! nodes may already have the restored layout.
//! A restore that is refused in the start that began it is taken back, so the directory starts as before.
//! Not here: the restore itself (`backup::restore`).

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_admin::{NodeState, settle};

use super::plan::{NodePlan, Plan};
use crate::cluster_file;
use crate::error::Failure;
use crate::lock;

/// The file with the name of the restore that is under way. Each node has such a file too.
const BEGUN: &str = "restoring";
/// The file in which a node notes the restore that it has finished.
const DONE: &str = "restored";
/// How long the nodes may take to say that they still wait.
const ANSWER_MAX: Duration = Duration::from_secs(4);

/// A restore that is under way.
#[derive(Debug)]
pub struct Restoring {
    /// The name that the nodes get with `--restore`.
    pub name: String,
    file: PathBuf,
    /// `None` if an earlier start began it.
    before: Option<Before>,
}

/// What a start changes besides the logs.
#[derive(Debug)]
struct Before {
    files: Vec<(PathBuf, Vec<u8>)>,
    /// The directories of nodes that had no copy.
    absent: Vec<PathBuf>,
}

impl Restoring {
    /// The restore that is under way in `data`. If there is none and one `is_asked`, it begins.
    /// Order: this comes before anything else is written.
    pub fn find(data: &Path, plan: &Plan, is_asked: bool) -> Result<Option<Restoring>, Failure> {
        let file = data.join(BEGUN);
        let io = |error| Failure::io(&file, &error);
        let name = if file.exists() { fs::read_to_string(&file).map_err(io)? } else { String::new() };
        if !name.is_empty() || !is_asked {
            return Ok((!name.is_empty()).then_some(Restoring { name, file, before: None }));
        }
        let saved = |name| Some((data.join(name), fs::read(data.join(name)).ok()?));
        let files = [cluster_file::NAME, lock::NAME].into_iter().filter_map(saved).collect();
        let first_absent =
            |node: &NodePlan| node.data.ancestors().take_while(|path| is_absent(path)).last().map(Path::to_owned);
        let absent = plan.nodes.iter().filter_map(first_absent).collect();
        let name = format!("up-{:016x}", rand::random::<u64>());
        fs::write(&file, &name).and_then(|()| File::open(&file)?.sync_all()).map_err(io)?;
        Ok(Some(Restoring { name, file, before: Some(Before { files, absent }) }))
    }

    /// Notes that the restore is done.
    pub fn end(&self) -> Result<(), Failure> {
        remove(&self.file).map_err(|error| Failure::io(&self.file, &error))
    }

    /// Whether it is certain that no node has the restored layout. The nodes must not be stopped yet.
    pub async fn has_changed_no_node(&self, plan: &Plan) -> bool {
        let knows_it = |node: &&NodePlan| {
            let has_name = |file| fs::read_to_string(node.data.join(file)).is_ok_and(|note| note.contains(&self.name));
            [BEGUN, DONE].into_iter().any(has_name)
        };
        // The others have ended before they could take part, or have not come so far.
        let nodes: Vec<NodePlan> = plan.nodes.iter().filter(knows_it).cloned().collect();
        let waits =
            |state| matches!(state, NodeState::Restoring | NodeState::Empty | NodeState::Retiring | NodeState::Retired);
        let statuses = settle::gather(&nodes, ANSWER_MAX, |_| true).await;
        statuses.iter().all(|status| status.as_ref().is_some_and(|status| waits(status.state())))
    }

    /// Takes a restore back that has failed, if that is safe, and adds to the `failure` what is left.
    /// The nodes must be stopped.
    pub fn give_up(&self, plan: &Plan, has_changed_no_node: bool, failure: Failure) -> Failure {
        let left = match (&self.before, has_changed_no_node) {
            (Some(before), true) => match self.take_back(plan, before) {
                Ok(()) => "Nothing was restored, and the directory is as it was. If it is no copy, or was restored \
                           before, start it without --restore."
                    .to_owned(),
                Err(error) => {
                    format!("Nothing was restored, but {} is left ({error}). Delete it.", self.file.display())
                }
            },
            (None, true) => format!(
                "An earlier start began this restore, and each start goes on with it. Nothing is restored yet. \
                 If the directory is no copy, delete {} and start it without --restore.",
                self.file.display()
            ),
            (_, false) => Self::UNFINISHED.to_owned(),
        };
        failure.and_hint(&left)
    }

    /// What to say if `up` ends in the middle.
    pub const UNFINISHED: &str = "The restore is not finished. The same command goes on with it.";

    /// Order: our own note goes last, so after a crash the next start goes on with the restore.
    fn take_back(&self, plan: &Plan, before: &Before) -> io::Result<()> {
        for (file, content) in &before.files {
            if fs::read(file)? != *content {
                fs::write(file, content)?;
            }
        }
        before.absent.iter().filter(|path| !is_absent(path)).try_for_each(fs::remove_dir_all)?;
        plan.nodes.iter().try_for_each(|node| remove(&node.data.join(BEGUN)))?;
        remove(&self.file)
    }
}

/// What cannot be looked at, and a link that leads nowhere, are not absent.
fn is_absent(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

fn remove(file: &Path) -> io::Result<()> {
    if is_absent(file) { Ok(()) } else { fs::remove_file(file) }
}
