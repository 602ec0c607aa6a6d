//! Interrupts each operation of the operator with each other one, in a model of Kubernetes and of the nodes.
//! The whole reconciliation runs, through its usual client, and the model has its own clock.
//!
//! `make test T=pairs` runs each ordered pair once. `SEED` chooses the step at which the second operation begins,
//! and whether the first one fails, is taken back, both or neither. `PAIRS=all` runs all of these.
//! A failure prints a value for `PAIRS` that runs only that case, with a trace. Any part of it may be `all`.
//!
//! Reading order:
//! - `operations` are what people do, and `run` plays two of them until the cluster has converged.
//! - `scenes` are single stories that no pair tells.
//! - `rules` says what must hold on the way and in the end, and `sickness` what must hold beside a sick pod.
//! - `world` is the state of the model, and `api` its API server.
//! - `workloads` and `storage` play the controllers and the storage driver.
//! - `node_model` plays the nodes, and `nodes` connects them to the world.
//!
//! Not here: calls that fail, and the validation of objects (`tests/e2e/tests/control_plane`).
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod api;
#[path = "../node_model/mod.rs"]
mod node_model;
mod nodes;
mod operations;
mod rules;
mod run;
mod scenes;
mod sickness;
mod storage;
mod workloads;
mod world;

use std::collections::BTreeMap;

use operations::Operation;
use run::{Case, Fate, Run, Start};
use twox_hash::XxHash3_64;

/// Whether the first `parts` of the name of `case` are as `chosen` says. A part that is `all` or missing fits any.
fn is_named(chosen: &str, case: Case, parts: usize) -> bool {
    chosen.split('-').zip(case.to_string().split('-')).take(parts).all(|(asked, part)| asked == "all" || asked == part)
}

/// Runs the pairs that begin with `first`.
async fn pairs_of(first: Operation) {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().expect("SEED is a number"));
    let chosen = std::env::var("PAIRS").ok();
    let (mut starts, mut steps) = (BTreeMap::new(), BTreeMap::new());
    let (mut count, mut failures) = (0, Vec::new());
    for (second, fate) in Operation::ALL.into_iter().flat_map(|second| Fate::ALL.map(|fate| (second, fate))) {
        let lot = XxHash3_64::oneshot_with_seed(seed, format!("{first:?}{second:?}").as_bytes()) as usize;
        let (case, start) = (Case { first, fate, second, step: 0, seed }, Start::of(first, second));
        let is_chosen = match chosen.as_deref() {
            None => fate == Fate::ALL[lot % Fate::ALL.len()],
            Some(chosen) => is_named(chosen, case, 3),
        };
        if !is_chosen || (first.is_sickness() && second.is_sickness()) {
            continue;
        }
        let key = (start, fate.fails());
        let known = match steps.remove(&key) {
            Some(known) => known,
            None => {
                let settled = match starts.remove(&start) {
                    Some(settled) => settled,
                    None => Run::settled(start).await,
                };
                starts.entry(start).or_insert(settled).clone().steps_of(case).await
            }
        };
        let known: &Vec<Run> = steps.entry(key).or_insert(known);
        for (step, run) in known.iter().enumerate() {
            let case = Case { step, ..case };
            let is_traced = chosen == Some(case.to_string());
            if chosen.as_ref().map_or(step == lot / Fate::ALL.len() % known.len(), |chosen| is_named(chosen, case, 4)) {
                let outcome = run.clone().interrupt(case, is_traced).await;
                failures.extend(outcome.err().map(|why| format!("SEED={seed} PAIRS={case}: {why}")));
                count += 1;
            }
        }
    }
    println!("{first:?}: {count} cases");
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
}

macro_rules! pairs {
    ($($name:ident: $first:ident,)+) => {$(
        #[tokio::test]
        async fn $name() {
            pairs_of(Operation::$first).await;
        }
    )+};
}

pairs! {
    anything_can_interrupt_a_rollout: Rollout,
    anything_can_interrupt_growing: Grow,
    anything_can_interrupt_shrinking: Shrink,
    anything_can_interrupt_the_replacement_of_a_node: Replace,
    anything_can_interrupt_a_move_to_another_class: Move,
    anything_can_interrupt_a_backup: Backup,
    anything_can_interrupt_retention: Retention,
    anything_can_interrupt_a_restore: Restore,
    anything_can_interrupt_sleep: Sleep,
    anything_can_interrupt_closing: Close,
    anything_can_interrupt_opening: Open,
    anything_can_interrupt_a_rotation: Rotate,
    anything_can_interrupt_an_experiment: Experiment,
    anything_can_interrupt_a_new_database: Redis,
    anything_can_interrupt_linking: Link,
    anything_can_interrupt_a_new_cache: Cache,
    anything_can_happen_beside_a_pending_pod: Pending,
    anything_can_happen_beside_a_crashing_pod: Crashing,
    anything_can_happen_beside_a_full_node: Full,
    anything_can_happen_beside_a_cut_off_node: CutOff,
}

/// Each of these has shown a fault, so it runs whatever the seed chooses.
macro_rules! regressions {
    ($($name:ident: $first:ident $fate:ident $second:ident $step:literal, seed $seed:literal;)+) => {$(
        #[tokio::test]
        async fn $name() {
            let (first, second) = (Operation::$first, Operation::$second);
            let case = Case { first, fate: Fate::$fate, second, step: $step, seed: $seed };
            let run = Run::settled(Start::of(first, second)).await.steps_of(case).await.swap_remove(case.step);
            assert_eq!(run.interrupt(case, true).await, Ok(()));
        }
    )+};
}

regressions! {
    a_failed_backup_does_not_stop_a_move: Backup Fails Move 3, seed 1;
    retention_spares_a_backup_that_is_being_restored: Restore Fails Retention 2, seed 1;
    a_backup_before_a_move_records_the_old_class: Move Succeeds Backup 0, seed 1;
    a_backup_during_opening_records_closed_volumes: Open Fails Backup 3, seed 1;
    a_restore_ends_before_its_cluster_grows: Restore Fails Grow 4, seed 1;
    a_restore_ends_before_its_cluster_shrinks: Restore Fails Shrink 4, seed 1;
    a_move_releases_the_volume_of_a_node_that_leaves: Move Succeeds Shrink 4, seed 1;
    the_closed_claim_of_a_node_that_has_left_is_named: Shrink TakenBack Open 5, seed 1;
    a_revocation_does_not_wait_for_a_sick_pod: Crashing Succeeds Rotate 1, seed 1;
    a_full_node_that_stays_ready_stops_evictions: Full Fails Backup 1, seed 1;
    the_operator_rests_after_an_experiment: Experiment Succeeds Backup 0, seed 1;
    a_url_waits_for_its_database: Pending Succeeds Redis 1, seed 1;
    a_restored_user_keeps_its_database: Redis Fails Backup 4, seed 1;
    retention_keeps_the_last_backup_with_all_members: Crashing Succeeds Retention 1, seed 1;
}
