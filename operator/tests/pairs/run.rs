//! Plays one case. In each step people act, the operator makes a pass over each cluster, and the controllers follow.
//! When nothing moves any more, time passes, and then whatever was broken is repaired.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use driftkv_operator::controller::backup::alone;
use driftkv_operator::controller::clock::Clock;
use driftkv_operator::controller::context::Context;
use driftkv_operator::controller::nodes::Speaker;
use driftkv_operator::controller::reconcile::reconcile;
use driftkv_operator::controller::resources::Defaults;
use driftkv_operator::crd::{KVBackup, KVCluster};
use k8s_openapi::jiff::SignedDuration;
use kube::core::DeserializeGuard;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::api;
use crate::node_model::{Admin, NodeModel};
use crate::operations::{Action, Operation, Script, manifest, restored, users};
use crate::storage::CLASSES;
use crate::world::{BACKUPS, CLUSTERS, NAMESPACE, SNAPSHOTS, World, condition, holds, name, stem, text, uid};

pub const ORIGINAL: &str = "demo";
const STEP: SignedDuration = SignedDuration::from_secs(5);
/// Longer than a hold, and than the pause of the snapshot controller.
const STANDSTILL: SignedDuration = SignedDuration::from_mins(16);
const STEPS_MAX: usize = 200;

/// All that a restore depends on, for each backup that was restored. Most cases make the same backups.
static RESTORED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// What becomes of the first operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Succeeds,
    Fails,
    TakenBack,
    /// It fails, and is taken back.
    GivenUp,
}

#[derive(Clone, Copy)]
pub struct Case {
    pub first: Operation,
    pub fate: Fate,
    pub second: Operation,
    pub step: usize,
    pub seed: u64,
}

/// The cluster that a pair needs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    replicas: usize,
    is_secured: bool,
}

pub struct Run {
    world: Arc<Mutex<World>>,
    operator: Arc<Context>,
    scripts: Vec<Script>,
    trace: Vec<String>,
}

impl Fate {
    pub const ALL: [Fate; 4] = [Fate::Succeeds, Fate::Fails, Fate::TakenBack, Fate::GivenUp];

    pub fn fails(self) -> bool {
        matches!(self, Fate::Fails | Fate::GivenUp)
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}-{:?}-{:?}-{}", self.first, self.fate, self.second, self.step)
    }
}

impl Start {
    pub fn of(first: Operation, second: Operation) -> Start {
        let both = [first, second];
        let security = both.into_iter().find(|it| matches!(it, Operation::Close | Operation::Open | Operation::Rotate));
        let replicas = 3 + both.iter().filter(|it| **it == Operation::Shrink).count();
        Start { replicas, is_secured: security.map_or(both.contains(&Operation::Redis), |it| it != Operation::Close) }
    }
}

/// A clone has a new operator, as after a restart.
impl Clone for Run {
    fn clone(&self) -> Run {
        Run { scripts: self.scripts.clone(), trace: self.trace.clone(), ..Run::new(self.world().clone()) }
    }
}

impl Run {
    fn new(world: World) -> Run {
        let world = Arc::new(Mutex::new(world));
        let (admin, timed) = (Arc::new(Admin(Arc::clone(&world), Speaker::default())), Arc::clone(&world));
        let mut operator = Context::new(api::client(Arc::clone(&world)), admin, Defaults::new("driftkv"));
        operator.allows_chaos = true;
        operator.clock = Clock::new(move || timed.lock().unwrap().now);
        Run { world, operator: Arc::new(operator), scripts: Vec::new(), trace: Vec::new() }
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// A cluster that serves, and has one scheduled backup.
    pub async fn settled(start: Start) -> Run {
        let now = "2030-03-01T12:00:00Z".parse().unwrap();
        let mut world = World { now, nodes: NodeModel::new(NAMESPACE), ..World::default() };
        for class in CLASSES {
            world.create("storageclasses", json!({"metadata": {"name": class}, "provisioner": class}));
        }
        world.create(
            "namespaces",
            json!({"metadata": {"name": NAMESPACE, "labels": {"chaos.driftkv.io/allowed": "true"}}}),
        );
        let mode = if start.is_secured { "Required" } else { "Disabled" };
        let spec = json!({"replicas": start.replicas, "partitions": 8, "image": "driftkv",
            "storage": {"className": CLASSES[0]}, "backups": {"schedule": "@yearly", "keep": 1},
            "security": {"mode": mode, "caGeneration": 1, "users": users(1)},
            "allowFaults": true, "redis": {"databases": [{"number": 1, "bucket": "sessions", "allow": []}]}});
        world.create(CLUSTERS, manifest("KVCluster", ORIGINAL, &spec));
        let mut run = Run::new(world);
        assert_eq!(run.converge().await, Ok(()), "{}", run.trace.join("\n"));
        run.world().now += STANDSTILL;
        Run { trace: Vec::new(), ..run }
    }

    /// The state before each step of the first operation, and after its last.
    pub async fn steps_of(mut self, case: Case) -> Vec<Run> {
        let (fails, mut steps) = (case.fate.fails(), Vec::new());
        self.world().seed = case.seed;
        self.world().outage = case.first.outage(case.seed).filter(|_| fails);
        let script = case.first.script(&self.world(), ORIGINAL, "first", fails);
        self.scripts.push(script);
        self.act();
        for _ in 0..=usize::from(fails) {
            steps.push(self.clone());
            while self.step().await && steps.len() < STEPS_MAX {
                steps.push(self.clone());
            }
            self.wait(STANDSTILL);
        }
        steps
    }

    /// Begins the second operation, and runs both to their ends. Errors: the rule that was broken.
    pub async fn interrupt(mut self, case: Case, is_traced: bool) -> Result<(), String> {
        // Before a restore has made its claims, a changed spec is simply one that does not fit the backup.
        let has_copy = !self.world().claims_of("first").is_empty();
        let is_on_copy = has_copy && case.second != Operation::Retention && self.world().draw(&case.to_string(), 3) > 0;
        let script = case.second.script(&self.world(), if is_on_copy { "first" } else { ORIGINAL }, "second", false);
        self.scripts.push(script);
        if matches!(case.fate, Fate::TakenBack | Fate::GivenUp) {
            self.scripts[0].finally.clear();
            let delay = vec![Action::Wait; self.world().draw(&case.to_string(), 4) as usize];
            self.scripts[0].actions = [delay, self.scripts[0].undo.clone()].concat();
        }
        let outcome = self.converge().await.and(self.stays_quiet().await);
        if is_traced {
            println!("{}", self.trace.join("\n"));
        }
        let is_storage_broken = case.fate.fails() && matches!(case.first, Operation::Backup | Operation::Retention);
        let may_fail = is_storage_broken || case.first == Operation::Replace || is_on_copy;
        match self.world().get(BACKUPS, "second").filter(|backup| !may_fail && !holds(backup, "Ready")) {
            Some(backup) => outcome.and(Err(format!("without a cause: {}", backup["status"]["message"]))),
            None => outcome,
        }
    }

    async fn converge(&mut self) -> Result<(), String> {
        self.rest().await?;
        if self.world().unfinished().is_some() {
            self.wait(STANDSTILL);
            self.rest().await?;
            self.world().judge_standstill();
        }
        self.world().outage = None;
        self.scripts.iter_mut().for_each(|script| script.actions.append(&mut script.finally));
        for time in [STEP, STANDSTILL, SignedDuration::from_hours(24), STANDSTILL] {
            self.wait(time);
            self.world().follow_advice();
            self.rest().await?;
            if self.world().unfinished().is_none() && self.scripts.iter().all(|script| script.actions.is_empty()) {
                return Ok(());
            }
        }
        Err(format!("not converged: {}", self.world().unfinished().unwrap_or("an action still waits".to_owned())))
    }

    /// After its operations, the operator writes nothing, and has no metric of a condition or cluster that is gone.
    async fn stays_quiet(&mut self) -> Result<(), String> {
        let writes = self.world().writes;
        self.wait(STANDSTILL);
        self.operate().await;
        if self.world().writes != writes {
            return Err("the operator still writes".to_owned());
        }
        let clusters = self.world().all(CLUSTERS);
        for cluster in clusters {
            let label = format!("cluster=\"{}\"", name(&cluster));
            let find = |is_stale: &dyn Fn(&str) -> bool| {
                let page = self.operator.metrics.page().unwrap();
                page.lines()
                    .find(|line| line.contains(&label) && is_stale(line))
                    .map_or(Ok(()), |line| Err(format!("left: {line}")))
            };
            for kind in ["Degraded", "Progressing", "ChaosActive", "Shared"] {
                let is_gone = condition(&cluster, kind).is_null();
                find(&|line| {
                    let is_wrong = match line.contains("reason=") {
                        true => !line.contains(&format!("reason={}", condition(&cluster, kind)["reason"])),
                        false => line.ends_with(" 1") != (kind == "Shared"),
                    };
                    line.contains(&format!("type=\"{kind}\"")) && (is_gone || is_wrong)
                })?;
            }
            self.world().delete(CLUSTERS, name(&cluster));
            self.pass(&cluster).await;
            find(&|_| true)?;
        }
        Ok(())
    }

    async fn pass(&self, cluster: &Value) {
        let object = Arc::new(DeserializeGuard(Ok(KVCluster::deserialize(cluster).unwrap())));
        // The status has the error of a pass.
        let _ = Box::pin(reconcile(object, Arc::clone(&self.operator))).await;
    }

    fn wait(&mut self, time: SignedDuration) {
        self.trace.push(format!("-- {time:#} later"));
        self.world().now += time;
        if time >= STANDSTILL {
            self.world().resync_snapshots();
        }
    }

    /// Runs until nothing moves.
    pub async fn rest(&mut self) -> Result<(), String> {
        for _ in 0..STEPS_MAX {
            let has_moved = self.step().await;
            let backups = self.world().all(BACKUPS);
            for backup in backups.iter().filter(|backup| holds(backup, "Ready")) {
                self.try_restore(name(backup))
                    .await
                    .map_err(|why| format!("{} is Completed, but {why}", name(backup)))?;
            }
            if let Some(breach) = self.world().breaches.first() {
                return Err(breach.clone());
            }
            if !has_moved {
                return Ok(());
            }
        }
        Err("the operator never comes to rest".to_owned())
    }

    /// Performs the next action of each script. Returns whether there was one.
    fn act(&mut self) -> bool {
        let before = self.trace.len();
        for Script { cluster, actions, .. } in &mut self.scripts {
            if actions.first().is_some_and(|action| self.world.lock().unwrap().perform(cluster, action)) {
                self.trace.push(format!("-- {cluster}: {:.150}", format!("{:?}", actions.remove(0))));
            }
        }
        self.trace.len() > before
    }

    /// Returns whether anything has moved.
    async fn step(&mut self) -> bool {
        let state = |world: &World| (world.version, world.nodes.clone());
        let (has_acted, before) = (self.act(), state(&self.world()));
        self.operate().await;
        let mut world = self.world();
        let controllers = [
            World::run_nodes,
            World::collect_garbage,
            World::run_pods,
            World::run_sets,
            World::run_volumes,
            World::run_snapshots,
        ];
        // In half of the steps, one controller is late. It catches up if nothing else happens.
        let late = world.draw("late", 2 * controllers.len() as u64) as usize;
        controllers.iter().enumerate().filter(|(at, _)| *at != late).for_each(|(_, run)| run(&mut world));
        if let Some(run) = controllers.get(late).filter(|_| state(&world) == before) {
            run(&mut world);
        }
        world.now += STEP;
        has_acted || state(&world) != before
    }

    async fn operate(&mut self) {
        let clusters = self.world().all(CLUSTERS);
        for cluster in &clusters {
            self.pass(cluster).await;
            self.world().judge_pass(name(cluster));
            let after = self.world().get(CLUSTERS, name(cluster)).unwrap();
            let [ready, secured] = ["Ready", "Secured"].map(|kind| condition(&after, kind));
            self.trace.push(format!(
                "{} {} {}: {}",
                name(cluster),
                secured["reason"],
                ready["reason"],
                ready["message"]
            ));
        }
        let backups = self.world().all(BACKUPS);
        for backup in backups.iter().filter(|backup| !holds(backup, "Ready")) {
            self.trace.push(format!("  {}", text(&backup["status"]["message"])));
            alone::look(Arc::new(KVBackup::deserialize(&**backup).unwrap()), Arc::clone(&self.operator)).await.unwrap();
        }
    }

    /// Restores a backup in a world that has nothing else left.
    async fn try_restore(&self, backup: &str) -> Result<(), String> {
        let (mut world, mut facts) = (self.world().clone(), Vec::new());
        for snapshot in world.all(SNAPSHOTS).iter().filter(|snapshot| stem(name(snapshot)) == backup) {
            let ((class, disk), noted) = (&world.copies[uid(snapshot)], &snapshot["metadata"]["annotations"]);
            let is_held = disk.hold.is_some_and(|hold| noted["driftkv.io/hold"] == format!("{:016x}", hold.id));
            let members = disk.layout.as_ref().map(|layout| layout.members.len());
            facts.push(json!([
                noted["driftkv.io/spec"],
                noted["driftkv.io/storage-class"],
                noted["driftkv.io/without"],
                class,
                is_held,
                members,
                disk.has_data,
                disk.is_secured
            ]));
        }
        let facts = json!(facts).to_string();
        if RESTORED.lock().unwrap().contains(&facts) {
            return Ok(());
        }
        world.set_sickness(None);
        world.nodes.may_accept_loss = world.lacks_member(backup);
        world.objects.retain(|kind, _| [SNAPSHOTS, "storageclasses"].contains(&kind.as_str()));
        (world.outage, world.nodes.processes, world.breaches) = Default::default();
        world.create(CLUSTERS, restored(&world, backup, ORIGINAL));
        let mut drill = Run::new(world);
        while drill.step().await && drill.trace.len() < STEPS_MAX {}
        let world = drill.world();
        let serving =
            world.nodes.processes.keys().filter(|pod| world.nodes.serves(pod) && world.nodes.disk(pod).has_data);
        if world.get(CLUSTERS, ORIGINAL).unwrap()["spec"]["replicas"] != serving.count() {
            return Err(format!("its restore ends with {}", drill.trace.last().unwrap()));
        }
        RESTORED.lock().unwrap().insert(facts);
        world.breaches.first().cloned().map_or(Ok(()), Err)
    }
}
