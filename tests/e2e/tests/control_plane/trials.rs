//! Creates, updates and deletes a KVCluster, each time with one fault at one call.
//! Each trial runs `reconcile` pass after pass, as the controller would. So the number of a call
//! means the same in every trial. `whole` tries the controller with its watches.
//!
//! With `CALLS=all`, every fault happens at every call. By default:
//! - The operator crashes after every call, and also before each call that changes something.
//! - The API server returns old answers wherever the KVCluster is read.
//! - It refuses requests wherever zones are read.
//! - The other faults happen at some calls.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kube::Client;

use crate::share::Share;
use crate::site::{Ended, IMAGES, Journey, TestCluster};
use crate::verdict;
use crate::wire::{Call, Fault};

/// How many trials run at a time.
const WORKERS: usize = 6;
/// How many passes over a settled cluster must write nothing.
const QUIET_PASSES: usize = 100;
/// Unless `CALLS=all`, some faults are tried only at one in so many calls.
const STRIDE: usize = 20;

/// What a user does to a KVCluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Create,
    Update,
    /// Deletes the KVCluster, and creates it again over its data.
    Delete,
}

const OPERATIONS: [Operation; 3] = [Operation::Create, Operation::Update, Operation::Delete];

#[derive(Clone, Copy, Debug)]
struct Trial {
    operation: Operation,
    at: usize,
    fault: Fault,
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}, {} at call {}", self.operation, self.fault, self.at)
    }
}

/// The objects after an operation without faults, by operation and image.
pub type References = BTreeMap<(Operation, usize), Vec<String>>;

/// The calls of an operation without faults.
pub type Calls = BTreeMap<Operation, Vec<Call>>;

/// A site, with the index of its current image.
struct Desk {
    site: TestCluster,
    image: usize,
    /// Whether a KVCluster was deleted here. The status of later ones knows less about how the
    /// cluster was formed.
    is_adopted: bool,
}

/// One line of the table.
#[derive(Default)]
struct Row {
    trials: usize,
    fired: usize,
    converged: usize,
    longest: Duration,
}

struct Shared {
    client: Client,
    references: Arc<References>,
    /// How many calls each operation takes without faults.
    calls: BTreeMap<Operation, usize>,
    trials: Mutex<VecDeque<Trial>>,
    rows: Mutex<BTreeMap<(Operation, String), Row>>,
    wrong: Mutex<Vec<String>>,
}

/// Runs all trials. Each must end like the same operation without faults, in `references`.
///
/// `calls`: the calls of each operation.
/// Errors: what went wrong, one line for each trial.
pub async fn all(client: &Client, references: Arc<References>, calls: &Calls) -> Result<String, String> {
    let trials = Mutex::new(plan(calls));
    println!("{} trials", trials.lock().unwrap().len());
    let counts = calls.iter().map(|(operation, calls)| (*operation, calls.len())).collect();
    let shared = Shared {
        client: client.clone(),
        references,
        calls: counts,
        trials,
        rows: Mutex::default(),
        wrong: Mutex::default(),
    };
    let shared = Arc::new(shared);
    let workers: Vec<_> = (0..WORKERS).map(|number| tokio::spawn(work(Arc::clone(&shared), number))).collect();
    for worker in workers {
        worker.await.map_err(|error| error.to_string())?;
    }
    let table = table(calls, &shared.rows.lock().unwrap());
    let wrong = shared.wrong.lock().unwrap();
    if wrong.is_empty() {
        Ok(table)
    } else {
        Err(format!("{table}\n{} trials failed:\n{}", wrong.len(), wrong.join("\n")))
    }
}

/// Runs every operation without a fault. Returns the objects in the end, and the calls.
pub async fn references(client: &Client) -> Result<(References, Calls), String> {
    let mut desk = Desk { site: TestCluster::new(client, "reference").await, image: 0, is_adopted: false };
    let (mut references, mut calls) = (References::new(), BTreeMap::new());
    for operation in [
        Operation::Create,
        Operation::Update,
        Operation::Update,
        Operation::Delete,
        Operation::Update,
        Operation::Delete,
    ] {
        let journey = desk.perform(operation, None).await;
        let end = verdict::end_state(&desk.site).await;
        let mut wrong = journey.wrong;
        wrong.extend(verdict::wrong(&desk.site, &end, operation.replaced()).await);
        if !wrong.is_empty() {
            return Err(format!("{operation:?} without a fault: {}", wrong.join("; ")));
        }
        references.entry((operation, desk.image)).or_insert(end);
        // Keep the shortest run. A slow Kubernetes causes additional passes, which a trial may
        // never reach.
        let known = calls.entry(operation).or_insert_with(|| journey.calls.clone());
        if journey.calls.len() < known.len() {
            *known = journey.calls;
        }
    }
    quiet(&desk.site).await?;
    Ok((references, calls))
}

/// Checks that passes over a settled cluster read, but do not write. They read neither volumes nor
/// events, which only explain what is wrong.
async fn quiet(site: &TestCluster) -> Result<(), String> {
    let operator = site.operator(None);
    let cluster = site.get().await.expect("the KVCluster");
    for pass in 1..=QUIET_PASSES {
        if let Ended::Crashed | Ended::Done(Err(_)) = operator.pass(&cluster).await {
            return Err(format!("pass {pass} over a settled cluster failed"));
        }
    }
    let writes = operator.wire.writes(0);
    println!(
        "{QUIET_PASSES} passes over a settled cluster: {} calls, {} writes",
        operator.wire.calls().len(),
        writes.len()
    );
    let calls = operator.wire.calls();
    let idle = ["/persistentvolumeclaims", "/events"];
    if let Some(call) = calls.iter().find(|call| idle.iter().any(|part| call.path.contains(part))) {
        return Err(format!("a pass over a settled cluster asked for more than it needs: {call}"));
    }
    match writes.first() {
        Some(first) => Err(format!("{} writes to a settled cluster, the first: {first}", writes.len())),
        None if operator.wire.calls().len() < QUIET_PASSES => Err("the passes read nothing".to_owned()),
        None => Ok(()),
    }
}

/// Lists the trials, the slow ones first.
fn plan(calls: &Calls) -> VecDeque<Trial> {
    let is_all = std::env::var("CALLS").is_ok_and(|calls| calls == "all");
    let others = [Fault::Refusal(409), Fault::Refusal(429), Fault::Refusal(500), Fault::Reset, Fault::Stale];
    let (share, mut trials) = (Share::chosen(), VecDeque::new());
    for operation in OPERATIONS {
        let count = calls[&operation].len();
        let hangs: Vec<usize> = if is_all { (1..=count).collect() } else { vec![count / 5, count / 2] };
        trials.extend(hangs.into_iter().map(|at| Trial { operation, at, fault: Fault::Hang }));
    }
    for operation in OPERATIONS {
        for (at, call) in (1..).zip(&calls[&operation]).filter(|(at, _)| share.has(*at)) {
            trials.push_back(Trial { operation, at, fault: Fault::CrashAfter });
            // A read changes nothing, so a crash before it is the same as a crash after it.
            if is_all || call.is_write() || call.path.starts_with("bootstrap") {
                trials.push_back(Trial { operation, at, fault: Fault::CrashBefore });
            }
            // Old answers matter most where the spec is read. Refusals matter most where zones are
            // read, because a first layout keeps them for good.
            let matters = |fault: Fault| match fault {
                Fault::Stale => call.is_of_the_cluster() && !call.is_write(),
                _ => call.path.starts_with("/api/v1/nodes/"),
            };
            let is_chosen =
                |index: usize, fault: Fault| is_all || matters(fault) || (at + index * 4).is_multiple_of(STRIDE);
            let chosen = others.iter().enumerate().filter(|(index, fault)| is_chosen(*index, **fault));
            trials.extend(chosen.map(|(_, fault)| Trial { operation, at, fault: *fault }));
        }
    }
    trials
}

async fn work(shared: Arc<Shared>, number: usize) {
    let mut desk: Option<Desk> = None;
    let mut made = 0;
    loop {
        let Some(trial) = shared.trials.lock().unwrap().pop_front() else { return };
        let fits = |desk: &Desk| trial.operation == Operation::Delete || !desk.is_adopted;
        if trial.operation == Operation::Create || !desk.as_ref().is_some_and(fits) {
            made += 1;
            let site = TestCluster::new(&shared.client, &format!("trial-{number}-{made}")).await;
            let mut fresh = Desk { site, image: 0, is_adopted: false };
            if trial.operation != Operation::Create {
                fresh.perform(Operation::Create, None).await;
            }
            desk = Some(fresh);
        }
        let Some(at_hand) = desk.as_mut() else { return };
        if !attempt(&shared, at_hand, trial).await {
            desk = None;
        }
    }
}

/// Runs one trial. Returns whether it succeeded.
async fn attempt(shared: &Shared, desk: &mut Desk, trial: Trial) -> bool {
    let began = Instant::now();
    let journey = desk.perform(trial.operation, Some((trial.at, trial.fault))).await;
    let took = began.elapsed();
    let mut wrong = journey.wrong;
    match shared.references.get(&(trial.operation, desk.image)) {
        Some(expected) => wrong.extend(verdict::wrong(&desk.site, expected, trial.operation.replaced()).await),
        None => wrong.push("no run without faults to compare with".to_owned()),
    }
    // If Kubernetes is quick, the last calls never happen. Any other fault that did not happen
    // means that the trial tested nothing.
    if !journey.has_fired && trial.at * 10 <= shared.calls[&trial.operation] * 9 {
        wrong.push("the operator never made that call".to_owned());
    }
    let mut rows = shared.rows.lock().unwrap();
    let row = rows.entry((trial.operation, trial.fault.to_string())).or_default();
    row.trials += 1;
    row.fired += usize::from(journey.has_fired);
    row.converged += usize::from(wrong.is_empty());
    row.longest = row.longest.max(took);
    let is_well = wrong.is_empty();
    if !is_well {
        let words = format!("{trial} ({}): {}", desk.site.namespace, wrong.join("; "));
        eprintln!("{words}");
        shared.wrong.lock().unwrap().push(words);
    }
    is_well
}

impl Operation {
    /// How many pods the operation replaces.
    pub fn replaced(self) -> usize {
        if self == Operation::Update { 3 } else { 0 }
    }
}

impl Desk {
    /// Does the operation as a user, and then runs the operator until everything has settled.
    async fn perform(&mut self, operation: Operation, armed: Option<(usize, Fault)>) -> Journey {
        let mut journey = Journey::default();
        self.site.answers.lock().unwrap().clear();
        if armed.is_some_and(|(_, fault)| fault == Fault::Stale) && operation != Operation::Create {
            // This pass leaves answers behind that are old by the time of the trial.
            let before = self.site.get().await.expect("the KVCluster");
            let _ = self.site.operator(None).pass(&before).await;
        }
        let mut operator = self.site.operator(armed);
        match operation {
            Operation::Create => self.site.create(IMAGES[0]).await,
            Operation::Update => {
                self.image = 1 - self.image;
                self.site.update(IMAGES[self.image]).await;
            }
            Operation::Delete => {
                self.is_adopted = true;
                operator = self.site.replace(operator, IMAGES[self.image], &mut journey).await;
            }
        }
        self.site.converge(operator, &mut journey).await;
        journey
    }
}

fn table(calls: &Calls, rows: &BTreeMap<(Operation, String), Row>) -> String {
    let mut lines = vec![format!(
        "{:<10} {:>6} {:<14} {:>7} {:>6} {:>10} {:>9}",
        "operation", "calls", "fault", "trials", "fired", "converged", "longest"
    )];
    for ((operation, fault), row) in rows {
        lines.push(format!(
            "{:<10} {:>6} {fault:<14} {:>7} {:>6} {:>10} {:>7.1} s",
            format!("{operation:?}").to_lowercase(),
            calls[operation].len(),
            row.trials,
            row.fired,
            row.converged,
            row.longest.as_secs_f64(),
        ));
    }
    lines.join("\n")
}
