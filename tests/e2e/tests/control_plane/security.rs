//! Closes a serving cluster, rotates a token, replaces the CA and opens the cluster again, while each call of the
//! operator fails once. `rules` says what must hold after every pass.
//!
//! With `CALLS=all`, there are more kinds of faults, and each call fails again at each stage of the machines. By
//! default that is so only for writes and for calls about Secrets, and the others fail once in each operation.
//! Not here: what else can happen to a secured cluster (`events`), and what the API server refuses (`admission`).

pub mod admission;
pub mod events;
mod rules;

use std::collections::BTreeMap;
use std::sync::Arc;

use driftkv_operator::controller::security::SECURED;
use driftkv_operator::crd::KVClusterStatus;
use driftkv_proto::security::folder::{CA, TOKEN};
use futures_util::future::join_all;
use kube::Client;
use serde_json::{Value, json};

use crate::nodes::security::reaches;
use crate::plane::Plane;
use crate::site::{IMAGES, Journey, TestCluster};
use crate::storage::settle;
use crate::wire::{Fault, Tried};
use rules::{Rules, secrets};

/// How many stages of the machines an operation may take.
const STAGES_MAX: usize = 60;

/// Runs all trials. Panics if something is wrong.
pub async fn fail_each_call(plane: &Plane) -> String {
    let client = plane.client().await;
    let is_all = std::env::var("CALLS").is_ok_and(|calls| calls == "all");
    let more = [Fault::CrashBefore, Fault::Reset, Fault::Refusal(409)].into_iter().filter(|_| is_all);
    let faults = [Fault::Refusal(500), Fault::CrashAfter].into_iter().chain(more).enumerate();
    join_all(faults.map(|(number, fault)| life(&client, number, fault, is_all))).await.join("\n")
}

/// The status, reason and message of the condition Secured.
fn secured(status: &KVClusterStatus) -> (String, &str) {
    let found = status.conditions.iter().find(|condition| condition.type_ == SECURED);
    found.map(|it| (format!("{}/{}", it.status, it.reason), it.message.as_str())).unwrap_or_default()
}

async fn life(client: &Client, number: usize, fault: Fault, is_all: bool) -> String {
    let mut site = TestCluster::new(client, &format!("closing-{number}")).await;
    site.nodes.guard();
    site.create(IMAGES[0]).await;
    settle(&site).await;
    let mut trial = Trial { site: &site, fault, is_all, rules: Rules::default(), faults: 0 };
    let users = |tokens: Value| json!({"name": "shop", "write": ["carts"], "tokens": tokens});
    let both = json!([users(json!([1])), {"name": "guest"}]);

    trial.perform(json!({"mode": "Optional", "users": both}), "False/TokensOptional", 3).await;
    let optional = secrets(&site).await;
    assert_eq!(names(&optional), "admin keys node user-guest user-shop");
    trial.perform(json!({"mode": "Required"}), "True/Closed", 0).await;
    let closed = secrets(&site).await;
    assert_ne!(closed["admin"].get(TOKEN), optional["admin"].get(TOKEN));
    assert_eq!(closed["user-shop"], optional["user-shop"]);

    trial.perform(json!({"users": [users(json!([1, 2]))]}), "True/Closed", 0).await;
    let rotated = secrets(&site).await;
    assert_eq!(names(&rotated), "admin keys node user-shop");
    assert_ne!(rotated["user-shop"].get(TOKEN), closed["user-shop"].get(TOKEN));

    trial.perform(json!({"users": [users(json!([2]))], "caGeneration": 2}), "True/Closed", 0).await;
    let replaced = secrets(&site).await;
    assert_eq!(replaced["user-shop"].get(TOKEN), rotated["user-shop"].get(TOKEN));
    assert_eq!(replaced["admin"].get(TOKEN), closed["admin"].get(TOKEN), "it is rotated only once");
    for name in ["admin", "node", "user-shop"] {
        assert!(reaches(&replaced[name], &rotated["node"]).is_err(), "{name} still trusts the old CA");
        assert_eq!(reaches(&rotated[name], &replaced["node"]), Ok(()), "{name} from before");
    }

    // The operator never sees Optional in the spec, and must take the nodes through it all the same.
    site.change(json!({"spec": {"security": {"mode": "Optional"}}})).await;
    trial.perform(json!({"mode": "Disabled"}), "False/Open", 3).await;
    let open = secrets(&site).await;
    assert_eq!((names(&open).as_str(), open["admin"].get(CA), open["admin"].0.len()), ("admin", None, 2));
    assert_eq!(trial.rules.admin_tokens(), 2, "the first one, and one for closing");
    // An operator that crashes at every write never gets to its events.
    if fault == Fault::Refusal(500) {
        trial.rules.nothing_leaked(&site).await;
    }
    format!(
        "a cluster was secured, got a new token and a new CA, and was unsecured again, with {} times {fault}",
        trial.faults
    )
}

fn names<T>(secrets: &BTreeMap<String, T>) -> String {
    secrets.keys().cloned().collect::<Vec<_>>().join(" ")
}

struct Trial<'a> {
    site: &'a TestCluster,
    fault: Fault,
    is_all: bool,
    rules: Rules,
    faults: usize,
}

impl Trial<'_> {
    /// Merges `security` into the spec, and runs until nothing is left to do. Then Secured must say `end`, and
    /// `replaced` pods must have been replaced.
    async fn perform(&mut self, security: Value, end: &str, replaced: usize) {
        let (site, tried) = (self.site, Tried::default());
        site.nodes.expect(IMAGES[0]);
        site.change(json!({"spec": {"security": security}})).await;
        for _ in 0..STAGES_MAX {
            let is_quiet = self.stumble(&tried).await;
            site.machines.settle().await;
            let has_moved = site.machines.step().await;
            self.rules.check(site, true).await;
            if is_quiet && !has_moved && site.is_ready().await {
                let status = site.get().await.unwrap().status.unwrap();
                assert_eq!(secured(&status).0, end, "{}, {security}: {}", self.fault, secured(&status).1);
                assert_eq!(site.nodes.deletions().len(), replaced, "{}, {security}", self.fault);
                return;
            }
            tried
                .lock()
                .unwrap()
                .retain(|(call, _)| !self.is_all && !call.is_write() && !call.path.contains("/secrets"));
        }
        panic!("{}, {security}: no end: {:?}", self.fault, site.get().await.unwrap().status);
    }

    /// Makes passes until one has no call left that has not failed. Returns whether they wrote only the status.
    async fn stumble(&mut self, tried: &Tried) -> bool {
        let (site, cluster, mut is_quiet) = (self.site, self.site.get().await.unwrap(), true);
        loop {
            let (operator, mut journey) = (site.stumbling_operator(self.fault, tried), Journey::default());
            let wire = Arc::clone(&operator.wire);
            site.look(operator, &cluster, &mut journey).await;
            assert_eq!(journey.wrong, [""; 0], "{} at {:?}", self.fault, wire.fired());
            is_quiet &= wire.writes(0).iter().all(|call| call.is_dispensable() || call.is_of_the_cluster());
            // The next write of a Secret that has changed is another step, so it fails too.
            for name in self.rules.check(site, false).await {
                tried.lock().unwrap().retain(|(call, _)| !call.is_write() || !call.path.ends_with(&name));
            }
            if wire.fired().is_none() {
                return is_quiet;
            }
            self.faults += 1;
        }
    }
}
