//! A namespace with one KVCluster, its machines, and operators that come and go.
//! Invariant: the test changes the KVCluster as a user would, not through the operator's `wire`.
//! Not here: which faults are tried (`trials`), and what must hold afterwards (`verdict`).

use std::sync::Arc;

use driftkv_operator::controller::context::{Context, Guarded};
use driftkv_operator::controller::error::Error;
use driftkv_operator::controller::nodes::Speaker;
use driftkv_operator::controller::reconcile::{on_error, reconcile};
use driftkv_operator::controller::resources::Defaults;
use driftkv_operator::crd::KVCluster;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use kube::core::DeserializeGuard;
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use crate::machines::Machines;
use crate::node_model::Admin;
use crate::nodes::Nodes;
use crate::wire::{Answers, Call, Fault, Tried, Wire};

/// How many passes an operation with a fault may take.
const PASSES_MAX: usize = 60;
/// The two images that clusters switch between.
pub const IMAGES: [&str; 2] = ["driftkv:1", "driftkv:2"];

/// One process of an operator.
pub struct Operator {
    pub wire: Arc<Wire>,
    pub context: Arc<Context>,
}

/// How a pass ended.
pub enum Ended {
    Crashed,
    Done(Result<(), Error>),
}

/// What happened during an operation.
#[derive(Default)]
pub struct Journey {
    /// The calls of all operators, in order.
    pub calls: Vec<Call>,
    /// Whether the last pass succeeded, and no fault happened in it.
    pub was_good: bool,
    /// Whether the fault happened.
    pub has_fired: bool,
    /// What went wrong.
    pub wrong: Vec<String>,
}

pub struct TestCluster {
    pub namespace: String,
    pub client: Client,
    pub nodes: Arc<Nodes>,
    pub machines: Machines,
    pub answers: Answers,
    /// The UID of the first KVCluster here, which is also the id of the cluster's data.
    pub first_uid: Option<String>,
    /// Whether volumes grow here, and snapshots are taken.
    pub has_driver: bool,
}

impl TestCluster {
    /// Makes an empty namespace.
    pub async fn new(client: &Client, namespace: &str) -> TestCluster {
        let metadata = kube::api::ObjectMeta { name: Some(namespace.to_owned()), ..kube::api::ObjectMeta::default() };
        let object = Namespace { metadata, ..Namespace::default() };
        Api::all(client.clone()).create(&PostParams::default(), &object).await.expect("a namespace");
        let nodes = Arc::new(Nodes::new(namespace));
        let machines = Machines::new(client.clone(), namespace, Arc::clone(&nodes));
        let (namespace, client, answers) = (namespace.to_owned(), client.clone(), Answers::default());
        TestCluster { namespace, client, nodes, machines, answers, first_uid: None, has_driver: false }
    }

    pub fn api(&self) -> Api<KVCluster> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Creates the KVCluster as a user.
    pub async fn create(&mut self, image: &str) {
        self.create_with(image, json!({})).await;
    }

    /// Creates the KVCluster as a user, with `more` in its spec.
    pub async fn create_with(&mut self, image: &str, more: Value) {
        self.nodes.expect(image);
        let mut spec = json!({"replicas": 3, "partitions": 4, "image": image});
        spec.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap());
        let cluster: KVCluster = serde_json::from_value(json!({
            "apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "demo"}, "spec": spec,
        }))
        .expect("a KVCluster");
        let made = self.api().create(&PostParams::default(), &cluster).await.expect("a KVCluster");
        self.first_uid.get_or_insert(made.uid().expect("a UID"));
    }

    /// Changes the image as a user.
    pub async fn update(&self, image: &str) {
        self.nodes.expect(image);
        self.change(json!({"spec": {"image": image}})).await;
    }

    /// Merges `patch` into the KVCluster as a user.
    pub async fn change(&self, patch: Value) {
        self.api().patch("demo", &PatchParams::default(), &Patch::Merge(patch)).await.expect("a change");
    }

    /// Deletes the KVCluster as a user.
    pub async fn delete(&self) {
        self.api().delete("demo", &DeleteParams::background()).await.expect("a deletion");
    }

    pub async fn get(&self) -> Option<KVCluster> {
        self.api().get_opt("demo").await.expect("the KVCluster")
    }

    /// Whether all pods have the image that the KVCluster asks for.
    pub async fn is_rolled_out(&self) -> bool {
        let Some(cluster) = self.get().await else { return false };
        self.machines.images().await.iter().all(|image| Some(image) == cluster.spec.image.as_ref())
    }

    /// Starts a new operator process. `armed`: at which call which fault happens.
    pub fn operator(&self, armed: Option<(usize, Fault)>) -> Operator {
        Self::run(self.wire(armed))
    }

    /// Starts a new operator process, in which `fault` happens at the first call that is not among those `tried`.
    pub fn stumbling_operator(&self, fault: Fault, tried: &Tried) -> Operator {
        Self::run(self.wire(None).stumbling(fault, tried))
    }

    fn wire(&self, armed: Option<(usize, Fault)>) -> Wire {
        Wire::new(self.client.clone(), Arc::clone(&self.nodes), Arc::clone(&self.answers), armed)
    }

    fn run(wire: Wire) -> Operator {
        let wire = Arc::new(wire);
        let defaults = Defaults::new(IMAGES[0]);
        let admin = Arc::new(Admin(Arc::clone(&wire), Speaker::default()));
        let context = Arc::new(Context::new(wire.client(), admin, defaults));
        Operator { wire, context }
    }

    /// Deletes the KVCluster and creates another one of the same name at once. The new one must
    /// adopt the data.
    pub async fn replace(&mut self, mut operator: Operator, image: &str, journey: &mut Journey) -> Operator {
        let old = self.get().await.expect("the KVCluster");
        self.delete().await;
        operator = self.look(operator, &old, journey).await;
        self.create(image).await;
        let new = self.get().await.expect("the KVCluster");
        operator = self.look(operator, &new, journey).await;
        self.machines.forget_all_but(new.uid().as_deref()).await;
        operator
    }

    /// Makes one pass. Returns the operator that runs afterwards, which is a new one after a crash.
    pub async fn look(&self, operator: Operator, cluster: &KVCluster, journey: &mut Journey) -> Operator {
        journey.was_good = false;
        let had_fired = operator.wire.fired().is_some();
        let ended = operator.pass(cluster).await;
        let is_new = !had_fired && operator.wire.fired().is_some();
        journey.has_fired |= is_new;
        match ended {
            Ended::Crashed => {
                journey.calls.extend(operator.wire.calls());
                return self.operator(None);
            }
            Ended::Done(outcome) if is_new => journey.wrong.extend(self.unsaid(&operator, outcome).await),
            Ended::Done(Err(error)) => self.excuse(&operator, &error, journey),
            Ended::Done(Ok(())) => journey.was_good = true,
        }
        operator
    }

    /// Alternates between passes and stages of the machines until nothing is left to do.
    ///
    /// If `operator` crashes, a new one takes its place.
    pub async fn converge(&self, mut operator: Operator, journey: &mut Journey) {
        let cluster = self.get().await.expect("the KVCluster");
        self.machines.settle().await;
        for _ in 0..PASSES_MAX {
            let first = operator.wire.calls().len();
            let process = Arc::clone(&operator.wire);
            operator = self.look(operator, &cluster, journey).await;
            let writes = process.writes(first);
            if writes.iter().any(|call| !call.is_dispensable() && !call.is_of_the_cluster()) {
                self.machines.settle().await;
            }
            if !Arc::ptr_eq(&process, &operator.wire) {
                continue;
            }
            let has_driven = self.has_driver && crate::driver::step(self).await;
            let is_quiet = journey.was_good && writes.is_empty() && !has_driven;
            if !self.machines.step().await && is_quiet && self.is_ready().await {
                journey.calls.extend(operator.wire.calls());
                return;
            }
        }
        let cluster = self.get().await;
        let status = serde_json::to_string(&cluster.and_then(|cluster| cluster.status)).unwrap_or_default();
        journey.wrong.push(format!("not converged in {PASSES_MAX} passes: {status}"));
    }

    /// Runs until the cluster is Ready, and has `fault` happen at one call after the other before the
    /// machines take their next step. Returns the calls at which it happened.
    ///
    /// This costs much less than one whole operation for each call.
    pub async fn stumble(&self, fault: Fault) -> Vec<Call> {
        let (cluster, mut fired) = (self.get().await.expect("the KVCluster"), Vec::new());
        let mut written = Vec::new();
        for _ in 0..PASSES_MAX {
            let mut at = 0;
            loop {
                at += 1;
                let (operator, mut journey) =
                    (Self::run(self.wire(Some((at, fault))).sparing_keys()), Journey::default());
                let wire = Arc::clone(&operator.wire);
                self.look(operator, &cluster, &mut journey).await;
                let wrong = [journey.wrong, self.nodes.breaches()].concat();
                assert!(wrong.is_empty(), "{}: {fault} at {:?}: {}", self.namespace, wire.fired(), wrong.join("; "));
                let Some(call) = wire.fired() else { break };
                // After a new write, the next pass does something else, so the count begins again.
                let is_done = |write: &Call| *write != call || fault == Fault::CrashAfter;
                for write in wire.writes(0).into_iter().filter(|write| is_done(write) && !write.is_dispensable()) {
                    if !written.contains(&write) {
                        written.push(write);
                        at = 0;
                    }
                }
                fired.push(call);
            }
            self.machines.settle().await;
            if !self.machines.step().await && self.is_ready().await {
                return fired;
            }
        }
        panic!("{}: not Ready in spite of {fault}: {:?}", self.namespace, self.get().await.and_then(|it| it.status));
    }

    /// Records an error of a pass in which no fault happened, because such a pass must not fail.
    fn excuse(&self, operator: &Operator, error: &Error, journey: &mut Journey) {
        let fired = operator.wire.fired();
        let words = fired.map_or("no fault".to_owned(), |call| format!("a fault at {call}, in an earlier pass"));
        journey.wrong.push(format!("a pass failed with {words}: {error}"));
    }

    /// Says what is missing if the status does not report a fault that it could report.
    async fn unsaid(&self, operator: &Operator, outcome: Result<(), Error>) -> Option<String> {
        let call = operator.wire.fired()?;
        let fault = operator.wire.fault()?;
        match outcome {
            // The operator cannot recognise an old answer. Other checks look for the damage that it
            // must not do.
            _ if fault == Fault::Stale => None,
            Err(_) if call.is_of_the_cluster() => None,
            Err(error) => {
                let conditions = self.get().await.and_then(|cluster| cluster.status).unwrap_or_default().conditions;
                let words = error.to_string();
                let is_said =
                    conditions.iter().any(|c| c.type_ == "Degraded" && c.status == "True" && c.message == words);
                (!is_said).then(|| format!("the status does not say: {words}"))
            }
            Ok(()) if call.is_dispensable() => None,
            Ok(()) => Some(format!("a pass succeeded in spite of {fault} at {call}")),
        }
    }

    /// Whether the status says that the newest spec is true.
    pub async fn is_ready(&self) -> bool {
        let Some(cluster) = self.get().await else { return false };
        let status = cluster.status.unwrap_or_default();
        let holds = |kind: &str| status.conditions.iter().any(|c| c.type_ == kind && c.status == "True");
        holds("Ready") && !holds("Degraded") && Some(status.observed_generation) == cluster.metadata.generation
    }
}

impl Operator {
    /// Makes one pass over `cluster`, as the controller would.
    pub async fn pass(&self, cluster: &KVCluster) -> Ended {
        let object: Arc<Guarded> = Arc::new(DeserializeGuard(Ok(cluster.clone())));
        let outcome = tokio::select! {
            outcome = reconcile(Arc::clone(&object), Arc::clone(&self.context)) => outcome,
            () = self.wire.crashed() => return Ended::Crashed,
        };
        if let Err(error) = &outcome {
            on_error(object, error, Arc::clone(&self.context));
        }
        Ended::Done(outcome.map(drop))
    }
}
