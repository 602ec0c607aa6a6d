//! `driftkv status`: one line per node, then what deserves a look: full disks, damaged keys, hints that
//! wait, peers that are away, faults.
//! Invariant: a node that does not answer has its line too. The command fails only if no node
//! answers.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

pub use driftkv_admin::health::unanswered;
use driftkv_admin::health::{Divergence, Finding, diagnose, is_apart, is_foreign};
use driftkv_admin::{self as admin, AdminEndpoint, Answer};
use driftkv_proto::v1::{FaultStatus, Layout, StatusReply};
use serde_json::{Value, json};

use crate::args::{Output, StatusArgs};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::layout::{named, progress};
use crate::style::{self, Paint, bytes, count, hex, one_line};
use crate::{leader, region};

mod caches;
mod divergence;
mod health;
mod limits;
mod members;
mod reaping;
mod redis;
mod security;
pub mod store;
pub mod survey;
pub mod watch;

use security::Summary;

const HEADINGS: [&str; 11] =
    ["NODE", "ZONE", "STATE", "BOOT", "KEYS", "PARTITIONS", "PEERS", "HINTS", "BEHIND", "MOVES", "FAULTS"];

/// Runs the command.
pub async fn run(args: &StatusArgs) -> Result<(), Failure> {
    let endpoints = Endpoints::find(&args.connection)?;
    if let Some(interval) = args.watch {
        return watch::watch(interval, async || picture(args.output, &Seen::look(&endpoints).await)).await;
    }
    let seen = Seen::look(&endpoints).await;
    match args.output {
        Output::Json | Output::Yaml => style::print_value(args.output, &seen.json())?,
        Output::Text => style::print(seen.text(Paint::stdout()))?,
    }
    if seen.answers.iter().any(|(_, answer)| answer.is_ok()) {
        return Ok(());
    }
    Err(admin::Error::Nobody(seen.answers.into_iter().filter_map(|(_, answer)| answer.err()).collect()).into())
}

/// One refresh of `--watch`; the text begins with the time. A cluster that does not answer is shown
/// too.
fn picture(output: Output, seen: &Seen) -> Result<String, Failure> {
    match output {
        Output::Json | Output::Yaml => style::one_for_programs(output, &seen.json()),
        Output::Text => {
            let paint = Paint::stdout();
            Ok(format!("{}\n{}\n", paint.dim(&watch::time_of_day()), seen.text(paint)))
        }
    }
}

/// All that was found out at one moment.
pub struct Seen {
    /// The answer of each node.
    pub answers: Vec<Answer<StatusReply>>,
    /// The faults of nodes that answered nothing else. A paused node still reports them.
    pub silent: Silent,
    /// `None` if there is no layout, or if no node reports one.
    pub layout: Option<Layout>,
    /// Whether the replicas agree. `None` if there is no layout to compare them by.
    pub divergence: Option<Divergence>,
}

/// Faults by the name of their node.
pub type Silent = BTreeMap<String, FaultStatus>;

impl Seen {
    async fn look(endpoints: &Endpoints) -> Seen {
        let nodes = endpoints.all_nodes().await;
        let seen = Self::look_at(&nodes).await;
        // The layout of a copy has the addresses of the original cluster.
        if known(&seen.answers).iter().all(|status| status.displacement.is_some() || status.restored_from != 0) {
            return seen;
        }
        // `layout add` may have brought members that `driftkv up` does not run.
        let members = seen
            .layout
            .iter()
            .flat_map(|layout| &layout.members)
            .map(|member| AdminEndpoint::of(&endpoints.connector, member));
        let is_new = |at: &AdminEndpoint| nodes.iter().all(|node| node.name != at.name && node.address != at.address);
        let more: Vec<AdminEndpoint> = members.filter(is_new).collect();
        if more.is_empty() { seen } else { Self::look_at(&[nodes, more].concat()).await }
    }

    /// Asks `nodes`, which must be all nodes of the cluster.
    pub async fn look_at(nodes: &[AdminEndpoint]) -> Seen {
        let (answers, faults) = tokio::join!(admin::statuses(nodes), admin::faults(nodes));
        let awake = admin::awake(&answers);
        let layout = admin::layout(&awake).await.ok();
        let divergence = match &layout {
            Some(layout) => Some(divergence::find(&awake, layout.partitions, layout.replication_factor).await),
            None => None,
        };
        let reported = faults.into_iter().zip(&answers).filter(|(_, (_, answer))| answer.is_err());
        let silent = reported.filter_map(|((node, faults), _)| Some((node.name, faults.ok()?))).collect();
        Seen { answers, silent, layout, divergence }
    }

    fn text(&self, paint: Paint) -> String {
        let table = table(paint, &self.answers, &self.silent, self.layout.as_ref());
        let known = known(&self.answers);
        heading(paint, &known) + &table + Summary::of(&known).unsecured_line() + &self.remarks(paint, "", usize::MAX)
    }

    /// The lines below the table: which nodes did not answer, which hints wait, whether the
    /// replicas agree, and which experiments are active. Leaves out the experiment `skipped`, and
    /// wraps at `width` columns.
    pub fn remarks(&self, paint: Paint, skipped: &str, width: usize) -> String {
        let mut out = concerns(paint, &self.answers, width);
        for line in self.layout.iter().flat_map(|layout| members::remarks(layout, &known(&self.answers))) {
            out += &format!("{}\n", wrapped(&line, width));
        }
        for line in self.layout.iter().flat_map(|layout| region::status::lines(layout, &known(&self.answers))) {
            out += &format!("{}\n", wrapped(&line, width));
        }
        for line in survey::remarks(&known(&self.answers)) {
            out += &format!("{}\n", paint.yellow(&wrapped(&line, width)));
        }
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        let security = Summary::of(&known(&self.answers)).remarks(now_ms);
        let limits = [limits::clients, limits::quotas].into_iter().flat_map(|lines| lines(&known(&self.answers)));
        let caches = self.layout.iter().flat_map(|layout| caches::remarks(layout, &known(&self.answers)));
        let limits = limits.chain(caches).chain(survey::way_back(&known(&self.answers)));
        for line in reaping::remarks(&known(&self.answers)).into_iter().chain(security).chain(limits) {
            out += &format!("{}\n", wrapped(&line, width));
        }
        out += &self.divergence.as_ref().map(|found| divergence::line(found, paint)).unwrap_or_default();
        for line in experiments(&self.faults(), skipped) {
            out += &format!("{}\n", paint.yellow(&wrapped(&line, width)));
        }
        out
    }

    /// The faults of each node that reports them, with its name.
    fn faults(&self) -> Vec<(&str, &FaultStatus)> {
        let mut reported = Vec::new();
        for (node, answer) in &self.answers {
            match answer {
                Ok(status) => reported.extend(status.faults.as_ref().map(|faults| (status.name.as_str(), faults))),
                Err(_) => reported.extend(self.silent.get(&node.name).map(|faults| (node.name.as_str(), faults))),
            }
        }
        reported
    }

    /// All of it, for programs.
    pub fn json(&self) -> Value {
        let divergence = self.divergence.as_ref().map(divergence::json);
        let node = |answer| answer_json(answer, &self.silent);
        let nodes: Vec<Value> = self.answers.iter().map(node).collect();
        let moves = self.layout.as_ref().map(|layout| members::json(layout, &known(&self.answers)));
        let differing =
            self.layout.iter().flat_map(|layout| members::different_settings(layout, &known(&self.answers)));
        let differing: Vec<&str> = differing.map(|(flag, _)| flag).collect();
        let mut all = json!({
            "nodes": nodes, "divergence": divergence, "moves": moves, "differentSettings": differing,
            "security": Summary::of(&known(&self.answers)).json(),
        });
        if let Some((fields, layout)) = all.as_object_mut().zip(self.layout.as_ref().filter(|it| it.regions.is_some()))
        {
            fields.insert("regions".to_owned(), region::status::regions_json(layout, &known(&self.answers)));
        }
        all
    }
}

/// A remark without control characters, wrapped at `width` columns.
fn wrapped(line: &str, width: usize) -> String {
    style::wrap(&one_line(line), width, 2).trim_end().to_owned()
}

/// A title and the faults of each active experiment but `skipped`, for all nodes together.
fn experiments(known: &[(&str, &FaultStatus)], skipped: &str) -> Vec<String> {
    let mut active: BTreeMap<&str, (u64, BTreeMap<&str, Vec<&str>>)> = BTreeMap::new();
    for (name, faults) in known {
        for experiment in
            faults.experiments.iter().filter(|experiment| experiment.state == "active" && experiment.id != skipped)
        {
            let (left_ms, faults) = active.entry(&experiment.id).or_default();
            *left_ms = experiment.remaining_ms.max(*left_ms);
            for fault in &experiment.faults {
                let nodes = faults.entry(&fault.fault).or_default();
                nodes.extend(fault.applies_here.then_some(*name));
            }
        }
    }
    let fault = |(fault, nodes): (&str, Vec<&str>)| match nodes.len() {
        0 => format!("  {fault} at no node that answers"),
        all if all == known.len() => format!("  {fault}"),
        _ => format!("  {fault} at {}", nodes.join(", ")),
    };
    let lines = |(id, (left_ms, faults)): (&str, (u64, BTreeMap<&str, Vec<&str>>))| {
        let title = format!("experiment {id}, {} left", style::duration(left_ms));
        [title].into_iter().chain(faults.into_iter().map(fault)).collect::<Vec<_>>()
    };
    active.into_iter().flat_map(lines).collect()
}

fn known(answers: &[Answer<StatusReply>]) -> Vec<&StatusReply> {
    answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).collect()
}

/// The table, and what deserves a look.
pub fn text(paint: Paint, answers: &[Answer<StatusReply>]) -> String {
    heading(paint, &known(answers))
        + &table(paint, answers, &Silent::new(), None)
        + &concerns(paint, answers, usize::MAX)
}

/// A line for each failure, each full or damaged disk, each node that is away or that hints wait for, and each
/// allowance that Redis clients lack.
fn concerns(paint: Paint, answers: &[Answer<StatusReply>], width: usize) -> String {
    let (mut out, mut known) = (String::new(), known(answers));
    known.retain(|status| !is_apart(status));
    for failure in answers.iter().filter_map(|(_, answer)| answer.as_ref().err()).map(Failure::from) {
        out += &format!("{}\n", paint.red(&wrapped(&failure.message, width)));
    }
    let lines = [
        full(&known),
        store::aside(&known),
        store::damage(&known),
        indexes(&known),
        health::lines(&known),
        away(&known),
        hints(&known),
    ];
    for line in lines.concat().into_iter().chain(redis::refusals(&known)) {
        out += &format!("{}\n", paint.yellow(&wrapped(&line, width)));
    }
    out + &redis::notices(paint, &known, width)
}

/// One line for each node that refuses puts for want of space.
fn full(known: &[&StatusReply]) -> Vec<String> {
    let line = |(name, finding): (&str, Finding<'_>)| {
        let Finding::DiskFull(disk) = finding else { return None };
        let left = match disk.bytes_free {
            // A node says this, too, if the volume takes no new files.
            0 => "no space or no inodes are left".to_owned(),
            free => format!("{} are left", bytes(free)),
        };
        let needed = bytes(disk.bytes_reserved);
        Some(format!("{name} refuses puts: {left} on the volume of {}, and puts need {needed}", disk.path))
    };
    diagnose(known).into_iter().filter_map(line).collect()
}

/// One line for each node whose index takes more than three quarters of its limit.
fn indexes(known: &[&StatusReply]) -> Vec<String> {
    let line = |(name, finding): (&str, Finding<'_>)| {
        let (verb, index) = match finding {
            Finding::IndexFull(index) => ("refuses", index),
            Finding::IndexNearlyFull(index) => ("will soon refuse", index),
            _ => return None,
        };
        let (takes, limit) = (bytes(index.bytes), bytes(index.bytes_max));
        Some(format!("{name} {verb} new keys: its index takes {takes} of memory, and its limit is {limit}"))
    };
    diagnose(known).into_iter().filter_map(line).collect()
}

/// One line for each node that others do not reach.
fn away(known: &[&StatusReply]) -> Vec<String> {
    let mut seekers: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, finding) in diagnose(known) {
        if let Finding::PeerUnreachable(peer) = finding {
            seekers.entry(peer).or_default().push(name);
        }
    }
    seekers.into_iter().map(|(name, seekers)| format!("{name} is not reached by {}", seekers.join(", "))).collect()
}

/// One line for each node that hints wait for.
fn hints(known: &[&StatusReply]) -> Vec<String> {
    let mut waiting: BTreeMap<&str, (u64, u64, Vec<String>)> = BTreeMap::new();
    for (name, finding) in diagnose(known) {
        if let Finding::HintsWaiting(hint) = finding {
            let target = if hint.name.is_empty() { "the heirs of a former member" } else { &hint.name };
            let (hints, size, holders) = waiting.entry(target).or_default();
            *hints += hint.hints;
            *size += hint.bytes;
            holders.push(format!("{} at {name}", hint.hints));
        }
    }
    let line = |(name, (hints, size, holders)): (&str, (u64, u64, Vec<String>))| {
        let verb = if hints == 1 { "waits" } else { "wait" };
        format!("{} ({}) {verb} for {name}: {}", count(hints, "hint"), bytes(size), holders.join(", "))
    };
    waiting.into_iter().map(line).collect()
}

/// The table, with one line per node.
fn table(paint: Paint, answers: &[Answer<StatusReply>], silent: &Silent, layout: Option<&Layout>) -> String {
    style::table(paint, &HEADINGS, &answers.iter().map(|answer| row(answer, silent, layout)).collect::<Vec<_>>())
}

fn heading(paint: Paint, known: &[&StatusReply]) -> String {
    let Some(first) = known.iter().find(|status| !status.cluster_id.is_empty()) else {
        return String::new();
    };
    let others = known.iter().filter(|status| is_foreign(status, &first.cluster_id));
    let versions =
        known.iter().filter(|status| status.cluster_id == first.cluster_id).map(|status| status.layout_version);
    let mut out = format!("cluster {}, layout {}\n", hex(&first.cluster_id), versions.max().unwrap_or_default());
    for other in others {
        out += &format!("{} belongs to another cluster, {}\n", one_line(&other.name), hex(&other.cluster_id));
    }
    out + &leader::lines(paint, known)
}

fn row((node, answer): &Answer<StatusReply>, silent: &Silent, layout: Option<&Layout>) -> Vec<String> {
    let Ok(status) = answer else {
        let mut row = vec![one_line(&node.name), String::new(), unanswered(answer).to_owned()];
        row.resize(HEADINGS.len() - 2, String::new());
        let role = layout.and_then(|layout| Some(progress::role(layout, named(layout, &node.name)?.incarnation)));
        row.push(role.unwrap_or_default());
        row.extend(silent.get(&node.name).map(|reported| faults(Some(reported))));
        return row;
    };
    if is_apart(status) {
        return vec![one_line(&status.name), one_line(&status.zone), one_line(&status.state), status.boot.to_string()];
    }
    let reachable = status.peers.iter().filter(|peer| peer.is_reachable).count();
    let hints: u64 = status.hints.iter().map(|hint| hint.hints).sum();
    vec![
        one_line(&status.name),
        one_line(&status.zone),
        one_line(&status.state),
        status.boot.to_string(),
        status.keys.to_string(),
        partitions(status),
        format!("{reachable}/{}", status.peers.len()),
        hints.to_string(),
        leader::behind(status),
        layout.map(|layout| progress::role(layout, status.incarnation)).unwrap_or_default(),
        faults(status.faults.as_ref()),
    ]
}

fn partitions(status: &StatusReply) -> String {
    let built = format!("{}/{}", status.partitions_built, status.partitions_owned);
    if status.partitions_dirty == 0 { built } else { format!("{built}, {} dirty", status.partitions_dirty) }
}

fn faults(reported: Option<&FaultStatus>) -> String {
    match reported {
        Some(faults) if faults.is_allowed => {
            let active = faults.experiments.iter().filter(|experiment| experiment.state == "active").count();
            if active == 0 { "allowed".to_owned() } else { format!("{active} active") }
        }
        _ => "off".to_owned(),
    }
}

fn answer_json((node, answer): &Answer<StatusReply>, silent: &Silent) -> Value {
    match answer {
        Ok(status) => node_json(status),
        Err(error) => json!({
            "name": node.name, "admin": node.address, "error": Failure::from(error).message,
            "faults": silent.get(&node.name).map(|reported| faults(Some(reported))),
        }),
    }
}

fn node_json(status: &StatusReply) -> Value {
    let peers = status.peers.iter().map(|peer| {
        json!({
            "name": peer.name, "isConnected": peer.is_connected, "isReachable": peer.is_reachable,
            "health": peer.health().word(), "rumour": peer.rumour, "missedDeadlines": peer.missed_deadlines,
            "antiEntropyRounds": peer.anti_entropy_rounds,
        })
    });
    let hints = status.hints.iter().map(|h| json!({ "name": h.name, "hints": h.hints, "bytes": h.bytes }));
    let disk = status.disk.as_ref().map(|disk| {
        json!({
            "path": disk.path, "bytesTotal": disk.bytes_total, "bytesFree": disk.bytes_free,
            "bytesReserved": disk.bytes_reserved, "isFull": disk.is_full,
        })
    });
    let moves = status.moves.as_ref().map(|moves| {
        json!({
            "partitionsCopying": moves.partitions_copying, "partitionsDeleting": moves.partitions_deleting,
            "bytesCopied": moves.bytes_copied, "bytesStored": moves.bytes_stored, "blockedBy": moves.blocked_by,
        })
    });
    let index = status.index.map(|it| json!({ "bytes": it.bytes, "bytesMax": it.bytes_max, "isFull": it.is_full }));
    let hold = status.hold.map(|hold| json!({ "id": format!("{:016x}", hold.id), "untilMs": hold.until_ms }));
    json!({
        "name": status.name, "zone": status.zone, "version": status.version, "state": status.state,
        "health": status.health().word(),
        "incarnation": format!("{:016x}", status.incarnation), "clusterId": hex(&status.cluster_id),
        "layoutVersion": status.layout_version, "boot": status.boot, "syncedCommit": status.synced_commit,
        "keys": status.keys, "partitionsOwned": status.partitions_owned, "partitionsBuilt": status.partitions_built,
        "leadership": leader::json(status), "partitionsDirty": status.partitions_dirty, "syncs": status.syncs, "recordsSynced": status.records_synced,
        "bytesSynced": status.bytes_synced, "disk": disk, "moves": moves, "hold": hold, "settings": status.settings,
        "reaping": status.reaping.as_ref().map(reaping::json), "index": index,
        "quotas": limits::quotas_json(status), "caches": caches::json(status), "clients": limits::clients_json(status),
        "redisRefusals": redis::refusals_json(status), "redisErrors": redis::errors_json(status),
        "sharedPops": redis::shared_pops_json(status),
        "largeKeys": redis::large_keys_json(status),
        "store": status.store.as_ref().map(store::json),
        "levels": survey::levels_json(status), "clockOffsetsMs": survey::clocks_json(status),
        "security": status.security.as_ref().map(security::json),
        "operationsInFlight": status.operations_in_flight, "faults": faults(status.faults.as_ref()),
        "peers": peers.collect::<Vec<_>>(), "hints": hints.collect::<Vec<_>>(), "counters": status.counters,
    })
}

#[cfg(test)]
mod tests;
