//! All scenarios, in the order in which they run. The scenarios of the chart come last, because
//! they install the operator anew.

use crate::site::Operator;

mod backup;
mod changes;
mod chaos;
mod chart;
mod consents;
mod failures;
mod lab;
mod life;
mod members;
mod plugin;
mod reaping;

/// A scenario. It panics if it fails.
pub type Scenario = fn(&Operator);

/// The scenarios with their names.
pub const ALL: &[(&str, Scenario)] = &[
    ("apply to ready", life::apply_to_ready),
    ("a settled cluster costs no write", life::settled),
    ("two clusters in one namespace", life::two_clusters),
    ("drift is reverted", life::drift),
    ("a killed pod", failures::killed_pod),
    ("all pods killed at once", failures::all_killed),
    ("a drained machine", failures::drained),
    ("members: scaling up and down under load", members::scaling),
    ("members: lost volumes are replaced", members::lost_volumes),
    ("a backup under load, restored", backup::restored),
    ("expired keys wait for a node that is down", reaping::blocked_and_removed),
    ("rolling update and new settings under load", changes::rolling_update),
    ("rolling update of a cluster with a leader", changes::rolling_update_with_leader),
    ("resources changed while a node is in a crash loop", changes::crash_loop),
    ("a broken image and its repair", changes::broken_image),
    ("operator killed in the middle of a rollout", changes::operator_killed),
    ("chaos: every consent, the vocabulary, the token", consents::refusals),
    ("chaos: delay and slow disk in latencies, drops in counters", chaos::timing_and_drops),
    ("chaos: a 2-3 partition in siblings, a pause in hints", chaos::partition_and_pause),
    ("chaos: a kill in a restart, once; ids are used up", chaos::kill_and_ids),
    ("chaos: removed heals; operator dead ends by itself; rollouts wait", chaos::ends),
    ("kubectl driftkv: the plugin", plugin::plugin_commands),
    ("lab run --kubernetes: made, stopped, there, refused", lab::experiments),
    ("deleted and applied again", life::delete_and_reapply),
    ("deleted with the operator down", life::deleted_without_operator),
    ("a namespace deleted", life::namespace_deleted),
    ("helm test", chart::helm_test),
    ("examples", chart::examples),
    ("upgrade of the chart", chart::upgrade),
    ("another release takes ownership", chart::another_release),
];
