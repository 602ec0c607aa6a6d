//! `driftkv up`: runs a manifest as processes on this machine, until a signal comes.
//! Order: manifest, data directory and its lock, ports and node program are checked before anything
//! starts, so that a mistake leaves nothing behind. Then come start, wait, bootstrap or adoption,
//! the dashboard, and the watch over the nodes.
//! Not here: what each step does (`plan`, `data_dir`, `secured`, `group`, `restoring`, `resume`, `resize`,
//! `regions`), a file with several regions (`several`), and the throwaway node of `--single` (`single`).

pub mod anew;
pub mod caches;
#[cfg_attr(not(feature = "dashboard"), path = "up/no_dashboard.rs")]
mod dashboard;
pub mod data_dir;
pub mod group;
mod manifest_file;
mod opening;
mod original;
pub mod plan;
pub mod process;
pub mod regions;
mod resize;
mod restoring;
mod resume;
#[cfg_attr(not(feature = "secure"), path = "up/unsecured.rs")]
pub mod secured;
mod several;
mod single;

use std::fs;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use driftkv_client::Connector;
use driftkv_operator::manifest::Manifest;
use tokio::time::timeout;

use crate::args::UpArgs;
use crate::cluster_file::{self, ClusterFile};
use crate::connector::credentials;
use crate::endpoints;
use crate::error::Failure;
use crate::guard;
use crate::lock;
use crate::signals::Signals;
use crate::style::{self, Paint, count, duration};
use data_dir::DataDir;
use group::{Event, Group};
use manifest_file::Source;
use plan::Plan;
use process::End;
use restoring::Restoring;
use resume::Resumed;
use secured::Security;
use several::Company;

const BASE_PORT_DEFAULT: u16 = driftkv_proto::CLIENT_PORT;
/// How long `up` waits for the order of its regions before it says that it serves. The order then goes on.
const ORDER_AWAITED: Duration = Duration::from_secs(5);
const DRY_RUN: &str = "dry run: nothing was started\n";
const UNSECURED: &str = "the cluster is unsecured: every account on this machine can read and write\n";

/// Runs the command until a signal comes.
pub async fn run(args: &UpArgs) -> Result<(), Failure> {
    match &args.guard {
        Some(directory) => guard::watch(directory),
        None if args.single => single::run(args).await,
        None => match args.file.as_deref().map(manifest_file::sources).transpose()?.unwrap_or_default().as_slice() {
            sources @ ([] | [_]) => Start::new(args.clone(), sources.first())?.run_alone().await,
            sources => several::run(args, sources).await,
        },
    }
}

/// One cluster that is about to start.
struct Start {
    args: UpArgs,
    /// Its data directory.
    path: PathBuf,
    manifest: Manifest,
    warnings: Vec<String>,
    /// The data directories of the regions in the same file, by their names.
    siblings: Vec<(String, PathBuf)>,
}

impl Start {
    /// Without a `source`, the cluster is that of the example.
    fn new(args: UpArgs, source: Option<&Source>) -> Result<Start, Failure> {
        let path = endpoints::data_dir(args.data.as_deref());
        // `make_plan` reads the file again under the lock, and reports it if it is damaged.
        let copies = ClusterFile::read(&path).ok().flatten().map(|before| before.replication_factor);
        let (manifest, warnings) = match source {
            Some(source) => manifest_file::read_source(source, copies)?,
            None => (plan::example()?, Vec::new()),
        };
        if args.region_delay.is_some() && manifest.spec.region.is_none() {
            return Err(Failure::usage("--region-delay needs a manifest with `spec.region`")
                .hint("examples/regions.yaml has two regions. Nothing was started."));
        }
        Ok(Start { args, path, manifest, warnings, siblings: Vec::new() })
    }

    async fn run_alone(&self) -> Result<(), Failure> {
        if self.args.dry_run { style::print_text(&(self.preview().await? + DRY_RUN)) } else { self.run(None).await }
    }

    /// What would run, as it is known without the lock.
    fn plan(&self) -> Result<Plan, Failure> {
        make_plan(&self.args, &self.manifest, &self.path).map(|(plan, _)| plan)
    }

    /// Finds what would stop this start, before another region of the file has started.
    fn check(&self, plan: &Plan) -> Result<(), Failure> {
        data_dir::check_ours(&self.path)?;
        Security::prepare(plan)?;
        // If its nodes run, the start itself says more about that than the ports do.
        if self.args.dry_run || plan.check_idle().is_err() { Ok(()) } else { plan.check_ports() }
    }

    async fn preview(&self) -> Result<String, Failure> {
        data_dir::check_ours(&self.path)?;
        let (plan, before) = make_plan(&self.args, &self.manifest, &self.path)?;
        Security::prepare(&plan)?;
        manifest_file::warn(&self.warnings);
        Ok(match before {
            Some(before) => resize::preview(&plan, &before).await,
            None => format!("{} would be a new cluster of {}\n", plan.name, count(plan.spec.replicas.into(), "node")),
        })
    }

    async fn run(&self, company: Option<&Company>) -> Result<(), Failure> {
        let Start { args, path, manifest, .. } = self;
        if args.restore && ClusterFile::read(path)?.is_none() {
            return Err(Failure::usage(format!("{}: there is no cluster to restore", path.display()))
                .hint("Give --data the copy of a whole data directory. Nothing was started."));
        }
        if !path.join(lock::NAME).exists() {
            // Opening would create the directory and its lock, which a refusal must not leave behind.
            self.plan()?.check_ports()?;
            process::find_program()?;
        }
        let data = DataDir::open(path)?;
        let (mut plan, before) = make_plan(args, manifest, data.path())?;
        // Order: nodes that still run have taken the ports, and other ports would not help.
        plan.check_idle()?;
        plan.check_ports()?;
        if let Some(before) = before.as_ref().filter(|_| !args.restore) {
            original::check_absent(&plan, before).await?;
        }
        let mut security = Security::prepare(&plan)?.beside(&self.siblings);
        let program = process::find_program()?;
        let mut stop = Stop { signals: Signals::new()?, company };
        let has_data = !data_dir::nodes_in(data.path()).is_empty();
        let restore = Restoring::find(data.path(), &plan, args.restore)?;
        plan.make_dirs()?;
        security.apply(&mut plan)?;
        plan.delay_regions(args.region_delay.unwrap_or_default());
        if let Some(Restoring { name, .. }) = &restore {
            plan.nodes.iter_mut().for_each(|node| node.arguments.extend(["--restore".into(), name.into()]));
        }
        // A cluster can start again on a full disk, if there is nothing new to write.
        let cluster = plan.cluster_file();
        if before.as_ref() != Some(&cluster) {
            cluster.write(data.path())?;
        }
        let claim = data.claim()?;
        style::print_text(&plan.headline(before.is_some()))?;
        manifest_file::warn(&self.warnings);
        let outcome = run_nodes(args, &plan, &mut security, &program, &mut stop, restore.as_ref()).await;
        let (Err(failure), None) = (&outcome, restore) else { return outcome };
        let Some(before) = before else { return Err(give_up_first(data.path(), has_data, failure.clone())) };
        // After a start that has failed, the next one must still see what the manifest and the flags change.
        if before != cluster {
            before.write(data.path())?;
        }
        data.unclaim(&claim)?;
        if before.base_port == cluster.base_port {
            return outcome;
        }
        let advice = "The directory keeps its old ports. Start it without --base-port, and fix this there first.\n\
                      If it is a copy, add --restore instead.";
        Err(failure.clone().and_hint(advice))
    }
}

/// What ends a cluster that runs: a signal, or another region of the same file that cannot start.
struct Stop<'a> {
    signals: Signals,
    company: Option<&'a Company>,
}

impl Stop<'_> {
    async fn next(&mut self) {
        let Some(company) = self.company else { return self.signals.next().await };
        tokio::select! {
            biased;
            () = self.signals.next() => {}
            () = company.failure() => {}
        }
    }

    /// How messages call the nodes that stop.
    fn nodes(&self, plan: &Plan) -> String {
        if self.company.is_some() { format!("all nodes of {}", plan.name) } else { "all nodes".to_owned() }
    }
}

/// Adds to the `failure` of a start without a `cluster.json` what is left. If the directory `had_data`, the
/// manifest may not be the one of that data, and the new file would keep the right one out.
fn give_up_first(data: &Path, had_data: bool, failure: Failure) -> Failure {
    let file = data.join(cluster_file::NAME);
    let left = match had_data.then(|| fs::remove_file(&file)) {
        None => {
            format!("{} is left, with nodes that have no keys. The same command goes on with them.", data.display())
        }
        Some(Ok(())) => "The nodes keep their data. Give -f the manifest that it was made with.".to_owned(),
        Some(Err(error)) => format!("{} is left ({error}). Delete it.", file.display()),
    };
    failure.and_hint(&left)
}

/// Starts the nodes, and stops them when a signal comes or they cannot become a cluster.
async fn run_nodes(
    args: &UpArgs,
    plan: &Plan,
    security: &mut Security,
    program: &Path,
    stop: &mut Stop<'_>,
    restore: Option<&Restoring>,
) -> Result<(), Failure> {
    let mut group = Group::start(plan, program);
    let outcome = tokio::select! {
        resumed = resume::resume(plan, &mut group, restore.map(|_| args.accept_loss)) => {
            resumed.and_then(|resumed| restore.map_or(Ok(()), Restoring::end).map(|()| Some(resumed)))
        }
        () = stop.next() => Ok(None),
    };
    let mut has_changed_no_node = false;
    let outcome = match (outcome, restore) {
        (Ok(Some(resumed)), _) => {
            let (_dashboard, address) = dashboard::beside(args, plan).await;
            let message = format!("{}\n{}{address}", resumed.message, security.message(plan));
            let resumed = Resumed { message: message.trim_end().to_owned(), ..resumed };
            tokio::select! {
                () = watch(plan, &mut group, stop, resumed) => {}
                () = security.follow(plan, args.file.as_deref()) => {}
            }
            Ok(())
        }
        (Ok(None), None) => Ok(()),
        (Ok(None), Some(_)) => {
            style::note(Restoring::UNFINISHED);
            Ok(())
        }
        (Err(failure), None) => Err(failure),
        (Err(failure), Some(restore)) => {
            has_changed_no_node = restore.has_changed_no_node(plan).await;
            Err(failure)
        }
    };
    let killed = group.stop(&mut stop.signals).await;
    let late = killed.iter().map(|name| format!("{name} did not stop in time and was killed\n"));
    say(&format!("{}{} stopped\n", late.collect::<String>(), stop.nodes(plan)));
    match restore {
        Some(restore) => outcome.map_err(|failure| restore.give_up(plan, has_changed_no_node, failure)),
        None => outcome,
    }
}

/// Prints for whoever still reads it. The nodes must not stop because a terminal is gone, or because
/// the disk with our output is full.
fn say(text: &str) {
    let _ = style::print(text);
}

/// What to run in the directory `data`, and the cluster that it has had before.
fn make_plan(args: &UpArgs, manifest: &Manifest, data: &Path) -> Result<(Plan, Option<ClusterFile>), Failure> {
    let before = ClusterFile::read(data)?;
    let base_port = args.base_port.or(before.as_ref().map(|file| file.base_port)).unwrap_or(BASE_PORT_DEFAULT);
    let mut plan = Plan::new(manifest, data, base_port)?;
    if let Some(before) = &before {
        plan.check_resumes(before)?;
        plan.keep_surplus(before)?;
        plan.note_zones(before);
        // Until the new credentials are written, only nodes of the last start are asked. A copy may lack their
        // credentials.
        if let Some(Ok(found)) = before.credentials.as_ref().map(|folder| credentials(&data.join(folder))) {
            plan.reach_with(&Connector::default().with_credentials(found));
        }
    } else {
        check_names(data, &plan)?;
    }
    Ok((plan, before))
}

/// Prints what happens until a signal comes.
async fn watch(plan: &Plan, group: &mut Group, stop: &mut Stop<'_>, resumed: Resumed) {
    let paint = Paint::stdout();
    if !resumed.needs_resize && plan.nodes.iter().any(|node| node.is_zone_new) {
        end_changes(plan, group);
    }
    // Commands that follow the last line should find the regions and the caches in the layout.
    let (mut order, mut caches) = (pin!(regions::order(plan)), pin!(caches::order(plan, say)));
    let (remarks, declared) = tokio::join!(timeout(ORDER_AWAITED, &mut order), timeout(ORDER_AWAITED, &mut caches));
    let (remarks, mut is_declaring) = (remarks.ok(), declared.is_err());
    let mut is_ordering = remarks.is_none();
    let next_steps = stop.company.map_or_else(|| plan.next_steps(), |company| company.serves(plan));
    say(&plan.table(paint, group.pids()));
    say(&style::lines(&format!("{}\n{}{next_steps}", resumed.message, remarks.unwrap_or_default())));
    let (mut resize, mut is_resizing) = (pin!(resize::run(plan)), resumed.needs_resize);
    loop {
        tokio::select! {
            () = stop.next() => return say(&format!("\nstopping {}; Ctrl-C again kills them\n", stop.nodes(plan))),
            event = group.next() => say(&(describe(paint, plan, &event) + "\n")),
            () = &mut caches, if is_declaring => is_declaring = false,
            remarks = &mut order, if is_ordering => {
                is_ordering = false;
                say(&format!("{remarks}the regions of {} are ordered\n", plan.name));
            }
            outcome = &mut resize, if is_resizing => {
                is_resizing = false;
                end_changes(plan, group);
                say(&outcome);
            }
        }
    }
}

/// Notes that the layout is that of the manifest, and stops the nodes that have left. If `cluster.json` cannot
/// be written, the next `up` starts and stops them again.
fn end_changes(plan: &Plan, group: &Group) {
    group.truncate(plan.wanted().len());
    if let Err(failure) = plan.note_settled() {
        say(&format!("{failure}\n"));
    }
    for node in plan.surplus() {
        say(&format!("{} has left and is stopped; its directory may be deleted\n", node.name));
    }
}

/// An event in words. For a node that ended by itself, the log says why.
fn describe(paint: Paint, plan: &Plan, event: &Event) -> String {
    let why = |name: &str, end: &End| match plan.log(name).filter(|_| !end.is_killed) {
        Some(log) => {
            format!("\n  {}\n  see {}", process::last_line(log), style::name(log.as_os_str().as_encoded_bytes()))
        }
        None => String::new(),
    };
    match event {
        Event::Started { name, pid } => paint.green(&format!("{name} runs again, process {pid}")),
        Event::Ended { name, end, wait: Some(wait) } => {
            let wait = duration(wait.as_millis() as u64);
            let line = format!("{name} ended ({}); starting it again on its data in {wait}", end.how);
            paint.yellow(&line) + &paint.dim(&why(name, end))
        }
        Event::Ended { name, end, wait: None } if end.cannot_convert() => {
            paint.red(&format!("{name} ended ({}); it is not started again", end.how)) + &paint.dim(&why(name, end))
        }
        Event::Ended { name, end, wait: None } => {
            let line = format!("{name} ended ({}); it is not started again", end.how);
            let replace = plan.command(&format!("layout replace {name}"));
            paint.red(&line)
                + &paint.dim(&why(name, end))
                + &style::lines(&format!("\n  if its data is lost: {replace}"))
        }
        Event::NotStarted { name, failure } => paint.red(&format!("{name} cannot be started: {failure}")),
    }
}

/// Refuses to make a new cluster beside the nodes of one that has lost its `cluster.json`.
fn check_names(data: &Path, plan: &Plan) -> Result<(), Failure> {
    let names = data_dir::nodes_in(data);
    if names.is_empty() || plan.nodes.iter().any(|node| names.contains(&node.name)) {
        return Ok(());
    }
    let message =
        format!("{} holds the nodes of another cluster than {}: {}", data.display(), plan.name, names.join(", "));
    Err(Failure::usage(message).hint("Give -f their manifest, or use another --data DIR. Nothing was started."))
}
