//! The people who run the regions. They link them, change their members, lose disks and whole regions, and restore
//! backups. They follow the manual, each region in its own time.

use std::collections::BTreeMap;

use driftkv_core::buckets::Conflicts;
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::AdminRequest;
use driftkv_core::layout::{Duty, Edit, MOVE_RATE_DEFAULT, Member, Order, Restored, Stage};
use driftkv_core::regions::Declaration;
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{ACT_MS, chance};
use crate::world::backups::Snapshot;
use crate::world::buckets::BUCKET;
use crate::world::clusters::Region;
use crate::world::machine::Machine;
use crate::world::{PARTITIONS, World, incarnation, member};

/// The names of the regions.
pub const NAMES: [&str; 3] = ["a", "b", "c"];
/// The nodes of a cluster, and its copies of each key.
const SIZES: [(u32, u32); 6] = [(3, 3), (3, 3), (4, 3), (2, 1), (1, 1), (1, 1)];
/// How often an order is repeated until it has had its effect.
const AGAIN_MS: u64 = 150;
/// Members are only added while the run has had fewer machines.
const GROWN: usize = 14;

/// What happens to the regions of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Plot {
    /// One more is added.
    Join,
    /// One is destroyed.
    Loss,
    /// One is given up, but goes on running.
    Split,
    /// A restored copy runs beside its original.
    TrialRestore,
    /// One is set back to its backup, which the others must refuse.
    Restore,
    /// All are destroyed. One is restored, and a new one fills from it.
    Disaster,
}

/// The disks of all members at one moment.
pub struct Backup {
    /// The cluster that they will make.
    copy: usize,
    snapshots: Vec<Snapshot>,
}

/// The schedule of changes.
pub struct Operator {
    plot: Option<(Time, Plot)>,
    backup_at: Time,
    backup: Option<Backup>,
    /// When the members change next.
    change_at: Time,
    /// For each cluster, when its operator looks next.
    look_at: BTreeMap<usize, Time>,
    /// For each cluster that has lost a disk, that node and the one that replaces it.
    lost: BTreeMap<usize, (usize, usize)>,
}

impl Operator {
    /// Starts the first regions.
    pub fn new(world: &mut World) -> Operator {
        use Plot::{Disaster, Join, Loss, Restore, Split, TrialRestore};
        let plot = [Join, Join, Loss, Loss, Split, TrialRestore, Restore, Disaster].choose(&mut world.rng).copied();
        let (plot, at) = (plot.filter(|_| chance(world, 50)), world.rng.random_range(500..ACT_MS - 800));
        let count = if plot == Some(Join) || chance(world, 60) { 2 } else { 3 };
        NAMES[..count].iter().for_each(|name| add_region(world, name));
        let change_at = Time(if chance(world, 35) { world.rng.random_range(300..ACT_MS) } else { u64::MAX });
        let backup_at = Time(world.rng.random_range(400..at));
        Operator {
            plot: plot.map(|plot| (Time(at), plot)),
            backup_at,
            backup: None,
            change_at,
            look_at: BTreeMap::new(),
            lost: BTreeMap::new(),
        }
    }

    pub fn act(&mut self, world: &mut World) {
        let restores =
            self.plot.is_some_and(|(_, plot)| matches!(plot, Plot::TrialRestore | Plot::Restore | Plot::Disaster));
        if restores && self.backup.is_none() && world.now >= self.backup_at && !self.lost.contains_key(&0) {
            self.backup = back_up(world, 0);
        }
        if let Some((_, plot)) = self.plot.take_if(|(at, _)| *at <= world.now) {
            self.play(world, plot);
        }
        if world.now >= self.change_at {
            self.change_at = world.now.plus(world.rng.random_range(100..1_200));
            self.change_members(world);
        }
        self.reconcile(world);
    }

    fn play(&mut self, world: &mut World, plot: Plot) {
        world.note(|| format!("the plot is {plot:?}"));
        let all = world.wanted();
        let copy = self.backup.take().and_then(|backup| restore(world, backup));
        match (plot, copy) {
            (Plot::Join, _) => add_region(world, NAMES[2]),
            (Plot::Loss | Plot::Split | Plot::Restore, _) => {
                give_up(world, 0, plot != Plot::Split);
                world.wan.addresses.extend(copy.map(|copy| (NAMES[0], copy)));
                if plot != Plot::Restore && chance(world, 70) {
                    add_region(world, NAMES[0]);
                }
            }
            (Plot::Disaster, Some(copy)) => {
                all.iter().for_each(|cluster| give_up(world, *cluster, true));
                world.clusters[copy].is_wanted = true;
                world.wan.addresses.insert(NAMES[0], copy);
                add_region(world, NAMES[1]);
            }
            (Plot::TrialRestore | Plot::Disaster, _) => {}
        }
        for cluster in all {
            self.look_at.insert(cluster, world.now.plus(world.rng.random_range(0..1_200)));
        }
    }

    fn change_members(&mut self, world: &mut World) {
        let cluster = *world.wanted().choose(&mut world.rng).expect("a region is left");
        let (node, layout) = (world.any_member(cluster), world.layout(cluster).clone());
        if world.count() >= GROWN {
            return;
        }
        let newcomer = world.install(cluster, Machine::default());
        let is_whole = layout.is_settled() && world.oracle.counts.events[2] == 0 && !self.lost.contains_key(&cluster);
        if layout.replication_factor > 1 && is_whole && chance(world, 50) {
            world.oracle.counts.events[1] += 1;
            self.lost.insert(cluster, (node, newcomer));
            match world.rng.random_range(0..3) {
                // The node is declared lost while it lives on.
                0 => {}
                1 if world.roll_back(node) => {}
                _ => world.destroy(node),
            }
            world.judge_of_mut(node).facts.lost = Some(node);
            return;
        }
        world.oracle.counts.events[0] += 1;
        let leaves = Edit { incarnation: incarnation(node), duty: Some(Duty::Leave), ..Edit::default() };
        let edits = chance(world, 70).then_some(leaves).into_iter().collect();
        propose(world, cluster, Order { edits, newcomers: vec![member(newcomer)], ..Order::default() });
    }

    /// Orders what each cluster still lacks. This goes on when the faults have ended.
    pub fn reconcile(&mut self, world: &mut World) {
        for cluster in 0..world.clusters.len() {
            let look_at =
                self.look_at.entry(cluster).or_insert_with(|| world.now.plus(world.rng.random_range(20..300)));
            if !world.clusters[cluster].is_wanted || world.now < *look_at {
                continue;
            }
            *look_at = world.now.plus(AGAIN_MS);
            let layout = world.layout(cluster).clone();
            for node in world.members_of(cluster).into_iter().filter(|_| layout.version == 1) {
                world.operate(node, AdminRequest::Bootstrap(layout.clone()));
            }
            let lost = self.lost.get(&cluster).filter(|(lost, _)| world.members_of(cluster).contains(lost));
            let replacement = lost.map(|&(lost, heir)| Order {
                lost: vec![incarnation(lost)],
                newcomers: vec![Member { incarnation: incarnation(heir), ..member(lost) }],
                accepts_loss: true,
                ..Order::default()
            });
            if let Some(order) = replacement.or_else(|| order_for(world, cluster)) {
                propose(world, cluster, order);
            }
            world.switch_off_spent();
        }
    }
}

fn add_region(world: &mut World, name: &'static str) {
    let (size, skew_ms) = (*SIZES.choose(&mut world.rng).expect("there are sizes"), world.rng.random_range(0..3) * 200);
    let conflicts = if world.rng.random_ratio(1, 6) { Conflicts::LastWriteWins } else { Conflicts::default() };
    let sloppy = world.rng.random();
    start_region(world, Region { name, skew_ms, conflicts }, size, sloppy);
}

/// Starts an empty cluster of `nodes`, with `copies` of each key. The address of its region then leads to it.
pub fn start_region(world: &mut World, region: Region, (nodes, copies): (u32, u32), sloppy: bool) -> usize {
    let config = ClusterConfig {
        replicas: nodes,
        replication_factor: copies,
        read_quorum: copies / 2 + 1,
        write_quorum: copies / 2 + 1,
        partitions: PARTITIONS,
        sloppy,
        ..ClusterConfig::default()
    };
    world.wan.addresses.insert(region.name, world.clusters.len());
    world.add_cluster(config, region)
}

/// Asks any member for a change. It may fail unnoticed.
fn propose(world: &mut World, cluster: usize, order: Order) {
    let node = world.any_member(cluster);
    world.propose(node, order);
}

/// Nobody counts on this cluster any more.
pub fn give_up(world: &mut World, cluster: usize, is_destroyed: bool) {
    world.oracle.counts.events[3] += 1;
    world.clusters[cluster].is_wanted = false;
    world.present_in(cluster).into_iter().filter(|_| is_destroyed).for_each(|node| world.destroy(node));
}

/// What makes a cluster name just the wanted regions, unless it does.
pub fn order_for(world: &World, cluster: usize) -> Option<Order> {
    let others: Vec<usize> = world.wanted().into_iter().filter(|other| *other != cluster).collect();
    order_to_share(world, cluster, &others)
}

/// The same for any other clusters.
pub fn order_to_share(world: &World, cluster: usize, others: &[usize]) -> Option<Order> {
    let (name, layout) = (world.clusters[cluster].region.name, world.layout(cluster));
    let accepted = layout.regions.others.values().filter_map(|region| region.identity);
    let regions_gone: Vec<_> = accepted
        .map(|it| it.cluster)
        .filter(|id| others.iter().all(|other| world.layout(*other).cluster_id != *id))
        .collect();
    let names: std::collections::BTreeSet<String> =
        others.iter().map(|other| world.clusters[*other].region.name.to_owned()).collect();
    let stages: BTreeMap<String, Stage> =
        layout.regions.buckets.get(BUCKET).map(|it| it.stages.clone()).unwrap_or_default();
    if regions_gone.is_empty() && stages.keys().eq(&names) {
        // The only node that knew of a chosen layout may be gone. The next change finishes that one first.
        let has_it = |node: &usize| world.layout_version(*node) == Some(layout.version);
        let is_forgotten = !world.present_in(cluster).iter().any(has_it);
        return is_forgotten.then(|| Order { move_rate: Some(MOVE_RATE_DEFAULT + world.now.0), ..Order::default() });
    }
    let regions = Declaration {
        name: name.to_owned(),
        addresses: names.iter().map(|name| (name.clone(), format!("{name}:7400"))).collect(),
        buckets: (!names.is_empty()).then(|| (BUCKET.to_owned(), names)).into_iter().collect(),
    };
    Some(Order { regions_gone, regions: Some(regions), ..Order::default() })
}

/// Copies the disks of all members, unless one of them has no layout yet.
pub fn back_up(world: &mut World, cluster: usize) -> Option<Backup> {
    let members = world.members_of(cluster);
    if members.iter().any(|node| world.judge_of(*node).facts.version_on_disk(*node) == 0) {
        return None;
    }
    let snapshots = members.into_iter().map(|node| world.take_snapshot(node)).collect();
    Some(Backup { copy: world.add_copy_of(cluster), snapshots })
}

/// Starts a cluster from a backup, unless that is refused.
pub fn restore(world: &mut World, Backup { copy, snapshots }: Backup) -> Option<usize> {
    let layout = world.layout(copy).clone();
    let newest = world.count() + snapshots.iter().position(|snapshot| snapshot.layout.version == layout.version)?;
    let nodes: Vec<Restored> = snapshots.into_iter().map(|snapshot| world.start_from(copy, snapshot)).collect();
    let Ok(restored) = layout.restored(&nodes, true) else {
        world.present_in(copy).into_iter().for_each(|node| world.destroy(node));
        return None;
    };
    let judge = &mut world.clusters[copy].judge;
    judge.restores(restored.version, judge.promises());
    world.recover();
    world.oracle.counts.events[4] += 1;
    world.restore(newest, nodes, true);
    // No fault begins meanwhile, because a restore that is interrupted would have to be repeated.
    let has_ended = |world: &World| world.present_in(copy).into_iter().all(|node| world.is_serving(node));
    let until = world.now.plus(ACT_MS);
    while !has_ended(world) && world.now < until && world.advance() {}
    Some(copy)
}
