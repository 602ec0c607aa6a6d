//! The folder of an experiment. It holds `spec.yaml` (resolved), `about.json`, the report, and for
//! each run `cells/CELL/seed-N/` with its files and `run.json`.
//! Invariants: `run.json` is there if and only if its run is over and judged. An unfinished run is
//! repeated as a whole. Only one command at a time works in a folder.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::input;
use driftkv_commands::style::shell;
use driftkv_judge::Verdict;
use driftkv_lab::experiment::read::{Changes, Source, TEXT_BYTES_MAX};
use driftkv_lab::experiment::record::{About, RunRecord};
use driftkv_lab::experiment::spec::{Keep, Spec};
use driftkv_lab::experiment::{Experiment, Host};
use driftkv_load::run_dir::RunDir;
use serde_json::{Map, Value};

use super::place::KUBERNETES;

const SPEC: &str = "spec.yaml";
const ABOUT: &str = "about.json";
const RUN: &str = "run.json";
/// The directory for folders if no flag names one.
const PARENT: &str = "lab-runs";

/// The folder of one experiment.
pub struct Folder {
    path: PathBuf,
    about: About,
    /// The locked directory.
    _lock: File,
}

impl Folder {
    /// Creates a new folder at `out`, or in `lab-runs` under the experiment's name and the time.
    pub fn create(out: Option<&Path>, file: &Path, experiment: &Experiment) -> Result<Self, Failure> {
        let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let usual = || Path::new(PARENT).join(format!("{}-{}", experiment.spec.name, started.as_secs()));
        let path = out.map_or_else(usual, Path::to_owned);
        if path.join(SPEC).exists() {
            return Err(bad(format!("{}: it is there already", path.display())).hint(format!(
                "Continue it with `driftkv lab run --resume {}`, or give --out a new directory. Nothing was started.",
                shell(path.as_os_str().as_encoded_bytes())
            )));
        }
        let is_full = fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_some());
        if is_full {
            return Err(bad(format!("{}: the directory is not empty", path.display()))
                .hint("Give --out a new directory. Nothing was started."));
        }
        fs::create_dir_all(&path).map_err(|error| Failure::io(&path, &error))?;
        let lock = lock(&path)?;
        if out.is_none() {
            // The results must not be committed if this directory is inside a repository.
            let ignore = Path::new(PARENT).join(".gitignore");
            if ignore.symlink_metadata().is_err() {
                fs::write(&ignore, "*\n").map_err(|error| Failure::io(&ignore, &error))?;
            }
        }
        let about = About {
            started_unix_ms: u64::try_from(started.as_millis()).unwrap_or(u64::MAX),
            file: file.display().to_string(),
            is_quick: experiment.is_quick,
            environment: environment(&experiment.spec.cluster),
        };
        let folder = Self { path, about, _lock: lock };
        let spec = serde_saphyr::to_string(&experiment.resolved).map_err(|error| Failure::failed(error.to_string()))?;
        folder.write(ABOUT, &serde_json::to_string_pretty(&folder.about).unwrap_or_default())?;
        // Order: `spec.yaml` comes last, because it marks the folder as one that can be continued.
        folder.write(SPEC, &spec)?;
        Ok(folder)
    }

    /// Opens a folder that an earlier run left.
    pub fn open(path: &Path) -> Result<(Experiment, Self), Failure> {
        let file = path.join(SPEC);
        let bad_input = |failure: Failure| {
            Failure { exit: Exit::BadInput, ..failure }.hint("Name a folder that `driftkv lab run` made.")
        };
        let text = input::text(&file, TEXT_BYTES_MAX).map_err(bad_input)?;
        let about = input::text(&path.join(ABOUT), TEXT_BYTES_MAX).map_err(bad_input)?;
        let about =
            serde_json::from_str(&about).map_err(|error| bad(format!("{}: {error}", path.join(ABOUT).display())))?;
        let experiment = Experiment::read(&text, &file.display().to_string(), Changes::default(), WHOLE)
            .map_err(|error| bad(error.to_string()))?;
        Ok((experiment, Self { path: path.to_owned(), about, _lock: lock(path)? }))
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// When, where and from which file the folder was made.
    pub fn about(&self) -> About {
        self.about.clone()
    }

    /// The record of a run, or `None` if the run is not finished.
    pub fn finished(&self, cell: &str, seed: u64) -> Result<Option<RunRecord>, Failure> {
        let path = self.run(cell, seed).join(RUN);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            // Only a missing file means that the run is not finished. If the file cannot be read,
            // the run must not be repeated over its files.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Failure::io(&path, &error)),
        };
        let record = serde_json::from_str(&text);
        record.map(Some).map_err(|error| bad(format!("{}: {error}", path.display())).hint("Delete it to run it again."))
    }

    /// The resolved experiment, for running it elsewhere.
    #[cfg(feature = "kubectl")]
    pub fn spec(&self) -> Result<String, Failure> {
        let path = self.path.join(SPEC);
        fs::read_to_string(&path).map_err(|error| Failure::io(&path, &error))
    }

    /// Makes an empty directory for a run.
    pub fn begin(&self, cell: &str, seed: u64) -> Result<RunDir, Failure> {
        let path = self.run(cell, seed);
        if path.exists() {
            fs::remove_dir_all(&path).map_err(|error| Failure::io(&path, &error))?;
        }
        RunDir::create(&path).map_err(|error| Failure::failed(error.to_string()))
    }

    /// Marks a run as finished, and deletes its history if the experiment does not keep it.
    pub fn finish(&self, record: &RunRecord, dir: &RunDir, spec: &Spec) -> Result<(), Failure> {
        if spec.histories == Keep::Violated && record.outcome == Verdict::Holds {
            let history = dir.history();
            fs::remove_file(&history).map_err(|error| Failure::io(&history, &error))?;
        }
        write_record(record, dir.path())
    }

    fn run(&self, cell: &str, seed: u64) -> PathBuf {
        self.path.join("cells").join(cell).join(format!("seed-{seed}"))
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        driftkv_user_io::file::replace(&path, text).map_err(|error| Failure::io(&path, &error))
    }
}

/// Locks the folder. A second command would take the current run for an abandoned one, and delete its files.
fn lock(path: &Path) -> Result<File, Failure> {
    let directory = File::open(path).map_err(|error| Failure::io(path, &error))?;
    match directory.try_lock() {
        Err(TryLockError::WouldBlock) => Err(bad(format!("{}: another `lab run` still works in it", path.display()))
            .hint("Wait for its end, or stop it. Nothing was started.")),
        // Some file systems cannot lock a directory.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(directory),
    }
}

/// Reads the spec of a folder, which was checked before the folder was made.
pub const WHOLE: Host<'_> = Host { given: &whole, check: &|_| Ok(()) };

/// The spec of a folder already has all fields of its cluster.
fn whole(source: Source<'_>) -> Result<Map<String, Value>, String> {
    match source {
        Source::Manifest(name) => Err(format!("{name}: the spec.yaml of a folder cannot name a manifest")),
        Source::Kubernetes(_) => Ok(Map::new()),
    }
}

/// Writes `run.json` as a whole or not at all.
pub fn write_record(record: &RunRecord, dir: &Path) -> Result<(), Failure> {
    let text = serde_json::to_string(record).map_err(|error| Failure::failed(error.to_string()))?;
    let (path, new) = (dir.join(RUN), dir.join("run.json.new"));
    fs::write(&new, text).map_err(|error| Failure::io(&new, &error))?;
    fs::rename(&new, &path).map_err(|error| Failure::io(&path, &error))
}

fn bad(message: impl Into<String>) -> Failure {
    Failure::new(Exit::BadInput, message)
}

/// Facts that affect the numbers: about this machine, or about Kubernetes if the nodes and the load
/// run there.
fn environment(cluster: &Map<String, Value>) -> Vec<(String, String)> {
    let program = ("driftkv", Some(env!("CARGO_PKG_VERSION").to_owned()));
    let Some(place) = cluster.get(KUBERNETES) else { return facts(&[&[program][..], &machine()[..]].concat()) };
    let field = |name: &str| place.get(name).and_then(Value::as_str).map(str::to_owned);
    let usual = |name: &str, usual: &str| Some(field(name).unwrap_or_else(|| usual.to_owned()));
    facts(&[
        program,
        ("nodes and load", Some("pods on Kubernetes".to_owned())),
        ("context", usual("context", "the current one")),
        ("namespace", usual("namespace", "that of the context")),
        ("KVCluster", usual("cluster", "made for the experiment")),
    ])
}

fn facts(facts: &[(&str, Option<String>)]) -> Vec<(String, String)> {
    facts.iter().filter_map(|(name, value)| Some(((*name).to_owned(), value.clone()?))).collect()
}

fn machine() -> [(&'static str, Option<String>); 5] {
    let first_line = |path: &str| fs::read_to_string(path).ok().and_then(|text| text.lines().next().map(str::to_owned));
    let cores = std::thread::available_parallelism().map_or_else(|_| "unknown".to_owned(), |cores| cores.to_string());
    let cpu = fs::read_to_string("/proc/cpuinfo").ok().and_then(|text| {
        let line = text.lines().find(|line| line.starts_with("model name"))?;
        Some(line.split_once(':')?.1.trim().to_owned())
    });
    [
        ("system", Some(format!("{} {}", std::env::consts::OS, std::env::consts::ARCH))),
        ("kernel", first_line("/proc/sys/kernel/osrelease")),
        ("processor", cpu),
        ("cores", Some(cores)),
        ("load average at the start", first_line("/proc/loadavg")),
    ]
}
