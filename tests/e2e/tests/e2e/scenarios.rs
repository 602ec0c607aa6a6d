//! All scenarios, in the order in which they begin.

use crate::operator::Operator;

mod backup;
mod buckets;
mod caches;
mod changes;
mod chaos;
mod chart;
mod consents;
mod credentials;
mod csi;
mod dashboard;
mod failures;
mod lab;
mod life;
mod members;
mod notes;
mod plugin;
mod reaping;
mod regions;
pub mod released;
mod restorable;
mod s3;
mod scheduled;
mod secured;
mod sessions;
mod shop;
mod sickness;
mod volumes;

/// A scenario. It panics if it fails.
pub type Scenario = fn(&Operator);

/// The scenarios that run alone, because they change the operator or a machine, count all writes, or
/// compare latencies. Each leaves the operator as it found it.
pub const ALONE: &[(&str, Scenario)] = &[
    ("a settled cluster costs no write", life::settled),
    ("deleted with the operator down", life::deleted_without_operator),
    ("deleted while its StatefulSet is made again", life::deleted_without_stateful_set),
    ("chaos: every consent, the vocabulary, the token", consents::refusals),
    ("chaos: nodes end a fault while the operator is dead", chaos::without_operator),
    ("operator killed in the middle of a rollout", changes::operator_killed),
    ("upgrade of the chart, with Helm 3", chart::upgrade),
    ("another release takes ownership", chart::another_release),
    ("a drained machine that has the volume", failures::drained_with_volume),
    ("a drained machine whose pod can move", failures::drained_and_moved),
    ("chaos: delay and slow disk in latencies, drops in counters", chaos::timing_and_drops),
    ("rolling update of a cluster with a leader", changes::rolling_update_with_leader),
];

/// The scenarios that need the programs of an earlier release. They run alone, too.
pub const RELEASED: &[(&str, Scenario)] = &[("upgrade from the released operator and chart", released::upgrade)];

/// The scenarios that need the CSI driver of `tests/e2e/run --csi`. They run alone, too.
pub const CSI: &[(&str, Scenario)] = &[
    ("csi: a backup under load, restored", csi::restored),
    ("csi: volumes grow under load", csi::grown),
    ("csi: two clusters on a schedule, and drills in other namespaces", scheduled::two_clusters),
    ("csi: a failed backup, a move, and a name that comes back", restorable::around_a_move),
    ("csi: retention during a restore", restorable::retention_during_a_restore),
    ("csi: shrunk during a move", restorable::shrunk_during_a_move),
    ("csi: a retained backup outlives its namespace", restorable::after_the_namespace),
    ("csi: sick nodes leave the Service while the operator is away", sickness::without_operator),
];

/// The scenarios with that driver that keep to their own namespaces.
pub const CSI_SIDE_BY_SIDE: &[(&str, Scenario)] = &[
    ("csi: a revocation, a backup and its restore beside a sick pod", sickness::unable_to_start),
    ("csi: sick links cut one node off, and then all", sickness::cut_off),
    ("csi: a node that leaves fails no client of the Service", sickness::shrinking),
];

/// What ends every run, whichever scenarios were chosen.
pub const LAST: &[(&str, Scenario)] = &[("no metric of a deleted cluster is left", life::metrics_end)];

/// The scenarios of `tests/e2e/run --closed`, which wait for many Secrets to reach their pods. They run alone, too.
pub const CLOSED: &[(&str, Scenario)] = &[
    ("keys: closed, all changed under load, and opened again", credentials::changed),
    ("keys: shrunk, opened, and grown on the claim that was left", credentials::grown_on_an_old_claim),
];

/// The scenario that needs the second Kubernetes of `tests/e2e/run --regions`, and ends it.
pub const APART: &[(&str, Scenario)] =
    &[("two Kubernetes clusters: a cut, rollouts, new CAs and a loss", regions::apart::in_two_kubernetes)];

/// The scenarios that keep to their own namespaces. The long ones come first, so that all end at
/// about the same time.
pub const SIDE_BY_SIDE: &[(&str, Scenario)] = &[
    ("chaos: a 2-3 partition in siblings, a pause in hints, a new token", chaos::partition_and_pause),
    ("lab run --kubernetes: made, stopped, there, refused", lab::experiments),
    ("a secured cluster: users, plugin, laboratory, backup", secured::used),
    ("regions in two namespaces: linked, cut and given up", regions::in_two_namespaces),
    ("the shop: no item is lost in a cut and two rollouts", shop::shopping),
    ("Django keeps its sessions in a rolling update", sessions::kept_in_a_rollout),
    ("caches follow the spec", caches::follow_the_spec),
    ("members: scaling up and down under load", members::scaling),
    ("an export under load to S3, imported in another namespace", s3::exported_and_imported),
    ("rolling update and new settings under load", changes::rolling_update),
    ("a broken image and its repair", changes::broken_image),
    ("resources changed while a node is in a crash loop", changes::crash_loop),
    ("a backup under load, restored", backup::restored),
    ("a copy in another namespace waits, and moves in when the original is gone", backup::copied_to_another_namespace),
    ("volumes: moved to another StorageClass under load", volumes::moved_to_another_class),
    ("members: lost volumes are replaced", members::lost_volumes),
    ("members: a machine is gone with its volume", members::lost_machine),
    ("chaos: a kill in a restart, once; ids are used up", chaos::kill_and_ids),
    ("chaos: the short annotations delay, drop and end", chaos::short_annotations),
    ("chaos: removed heals; rollouts wait", chaos::ends),
    ("kubectl driftkv: the plugin and its dashboard", plugin::plugin_commands),
    ("examples", chart::examples),
    ("expired keys wait for a node that is down", reaping::blocked_and_removed),
    ("buckets with settings, and counters", buckets::declared_and_counted),
    ("volumes: asleep, and woken with its data", volumes::asleep_and_woken),
    ("deleted and applied again", life::delete_and_reapply),
    ("all pods killed at once", failures::all_killed),
    ("a killed pod", failures::killed_pod),
    ("the NetworkPolicy keeps other pods from the admin port", consents::network_policy),
    ("the notes of the chart, pasted into a shell", notes::pasted),
    ("helm test", chart::helm_test),
    ("two clusters in one namespace", life::two_clusters),
    ("apply to ready", life::apply_to_ready),
    ("a namespace deleted", life::namespace_deleted),
    ("drift is reverted", life::drift),
];
