//! Turns a picture into the parts of a snapshot that the page draws.

use driftkv_admin::health::is_apart;
use driftkv_admin::{applications, ring, view};
use driftkv_proto::BUCKET_DEFAULT;
use driftkv_proto::v1::{self, Layout, StatusReply};

use crate::api::{Bucket, Disk, Duty, Facts, Hints, Mode, Move, Node, Notice, Plan, Ring, Store};
use crate::differences::Differences;
use crate::picture::{ClusterView, Poll, WatchedNode};
use crate::sentence::HEAL;
use crate::{Cluster, Line, plans};

pub const NO_FAULTS: &str = "This cluster does not allow faults, and does not show what single nodes hold. That needs \
                             allowFaults: true in the manifest, or the flag --allow-faults of driftkv-node.";

pub fn facts(picture: &ClusterView, name: &str, cluster: &dyn Cluster) -> Facts {
    let quorums = picture.quorums().filter(|_| picture.mode() == Some(v1::Mode::Leaderless));
    let is_closed = |status: &StatusReply| status.security.as_ref().is_some_and(|security| security.is_required);
    Facts {
        name: name.to_owned(),
        region: picture.layout.as_ref().and_then(|layout| Some(layout.regions.as_ref()?.name.clone())),
        mode: picture.mode().map(|mode| match mode {
            v1::Mode::Leaderless => Mode::Leaderless,
            v1::Mode::Leader => Mode::Leader,
            v1::Mode::UnsafeLeader => Mode::UnsafeLeader,
        }),
        n: picture.layout.as_ref().map(|layout| layout.replication_factor),
        r: quorums.map(|[_, r, _]| r),
        w: quorums.map(|[_, _, w]| w),
        is_sloppy: picture.setting("--sloppy").and_then(|word| word.parse().ok()),
        is_closed: picture.nodes.iter().filter_map(WatchedNode::last).map(is_closed).min().unwrap_or(false),
        buckets: buckets(picture.setting("--bucket").unwrap_or_default()),
        allows_faults: picture.allows_faults() == Some(true),
        why_no_faults: match picture.allows_faults() {
            Some(true) => None,
            Some(false) => Some(NO_FAULTS),
            None => Some("No member answers."),
        },
        heal_command: cluster.command(Line::Cluster(HEAL)),
    }
}

/// The buckets in the setting `--bucket`. Of very many, nodes report only a sentence with a hash.
fn buckets(setting: &str) -> Vec<Bucket> {
    let bucket = |declared: &str| {
        let value = |name| declared.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        Bucket {
            name: declared.split(',').next().unwrap_or_default().to_owned(),
            is_last_write_wins: value("conflicts") == Some("last-write-wins"),
            r: value("read-quorum").and_then(|word| word.parse().ok()),
            w: value("write-quorum").and_then(|word| word.parse().ok()),
        }
    };
    let declared = setting.split(';').filter(|it| !it.is_empty() && !it.starts_with("a list of "));
    let mut all: Vec<Bucket> = declared.chain([BUCKET_DEFAULT]).map(bucket).collect();
    all.sort_by(|a, b| (a.name != BUCKET_DEFAULT, &a.name).cmp(&(b.name != BUCKET_DEFAULT, &b.name)));
    all.dedup_by(|a, b| a.name == b.name);
    all
}

pub fn notices(picture: &ClusterView) -> Vec<Notice> {
    let notices = applications::notices(&Vec::from_iter(picture.answers()));
    notices.into_iter().map(|it| Notice { text: it.text, is_urgent: it.is_urgent }).collect()
}

pub fn node(picture: &ClusterView, watched_node: &WatchedNode) -> Node {
    let empty = Layout::default();
    let layout = picture.layout.as_deref().unwrap_or(&empty);
    let (index, member) = (0..).zip(&layout.members).find(|(_, member)| member.name == watched_node.name).unzip();
    let (status, leadership) = (watched_node.last(), watched_node.last().and_then(|status| status.leadership.as_ref()));
    let incarnation = status.map(|it| it.incarnation).or(member.map(|it| it.incarnation));
    let is_among = |all: &[u64]| member.is_some_and(|member| all.contains(&member.incarnation));
    let hints = status.filter(|it| !is_apart(it)).into_iter().flat_map(|it| &it.hints).filter(|it| it.hints > 0);
    let faults = picture.plans.iter().flat_map(|plan| &plan.experiment.faults);
    Node {
        name: watched_node.name.clone(),
        zone: status.map(|it| &it.zone).or(member.map(|it| &it.zone)).cloned().unwrap_or_default(),
        incarnation: incarnation.map(|it| format!("{it:016x}")),
        is_member: watched_node.answer().map_or(member.is_some(), |it| view::has(layout, it.incarnation)),
        state: watched_node.state().to_owned(),
        is_answering: watched_node.answer().is_some(),
        age_ms: watched_node.status.as_ref().map(|it| picture.now_ms.saturating_sub(it.at_ms)),
        error: if let Poll::Failed(error) = &watched_node.poll { Some(error.to_string()) } else { None },
        version: status.map(|it| it.version.clone()),
        boot: status.map(|it| it.boot),
        keys: status.map(|it| it.keys),
        disk: status.and_then(disk),
        store: status.and_then(|it| it.store.as_ref()).map(store),
        partitions: layout.owners.iter().filter(|owner| Some(**owner) == index).count(),
        duty: is_among(&layout.leaving)
            .then_some(Duty::Leaving)
            .or(is_among(&layout.draining).then_some(Duty::Draining)),
        // A leader that has fallen silent is replaced within seconds, so its last word would mislead.
        leads: watched_node.answer().is_some() && leadership.is_some_and(|it| it.leads),
        term: leadership.map(|it| it.term),
        behind_ms: leadership.filter(|it| !it.leads).and_then(|it| it.age_ms),
        unreached: watched_node.unreached().map(str::to_owned).collect(),
        hints: hints.map(|it| Hints { target: it.name.clone(), count: it.hints, bytes: it.bytes }).collect(),
        faults: faults.filter(|fault| fault.matches_node(&watched_node.name)).map(|fault| fault.kind()).collect(),
    }
}

fn disk(status: &StatusReply) -> Option<Disk> {
    let v1::DiskStatus { bytes_total, bytes_free, is_full, .. } = *status.disk.as_ref()?;
    Some(Disk { bytes_stored: status.moves.as_ref().map(|moves| moves.bytes_stored), bytes_total, bytes_free, is_full })
}

fn store(reported: &v1::StoreStatus) -> Store {
    Store {
        live_bytes: reported.live_bytes,
        garbage_bytes: reported.garbage_bytes,
        compacted_bytes: reported.compacted_bytes,
        compacted_segments: reported.compacted_segments,
        scrubbed_bytes: reported.scrubbed_bytes,
        last_scrub_ms: Some(reported.last_scrub_ms).filter(|at_ms| *at_ms > 0),
        damage_found: reported.damage_found,
        keys_damaged: reported.keys_damaged,
        keys_lost: reported.keys_lost,
        aside_bytes: reported.aside.iter().map(|folder| folder.bytes).sum(),
    }
}

pub fn ring(picture: &ClusterView, differences: &Differences) -> Option<Ring> {
    let layout = picture.layout.as_ref()?;
    let place = |member: &v1::Member| picture.nodes.iter().position(|node| node.name == member.name);
    let places: Vec<usize> = layout.members.iter().map(place).collect::<Option<_>>()?;
    let of = |incarnation| places.get(layout.members.iter().position(|it| it.incarnation == incarnation)?).copied();
    let owners = |partition| ring::owners(layout, partition).iter().filter_map(|it| places.get(*it as usize).copied());
    let moving = |it: &v1::SlotMove| {
        Some(Move { partition: it.partition, from: of(it.from), to: of(it.to)?, is_copied: it.is_copied })
    };
    Some(Ring {
        version: layout.version,
        owners: (0..layout.partitions).map(|partition| owners(partition).collect()).collect(),
        differing: differences.differing.clone(),
        not_compared: differences.not_compared.clone(),
        moves: layout.moves.iter().filter_map(moving).collect(),
        copies_left: layout.slots_left,
    })
}

pub fn plans(picture: &ClusterView, cluster: &dyn Cluster) -> Vec<Plan> {
    let members = picture.member_names();
    let plan = |plans::Active { id, remaining_ms, experiment }: &plans::Active| Plan {
        id: id.clone(),
        text: plans::describe(experiment, &members),
        remaining_ms: *remaining_ms,
        faults: experiment.faults.iter().map(|fault| plans::planned(fault, &members)).collect(),
        command: cluster.command(Line::Apply(&plans::text(experiment))),
    };
    picture.plans.iter().map(plan).collect()
}

#[cfg(test)]
mod tests {
    use super::{Differences, buckets, node, ring};
    use crate::picture::scene::Scene;

    #[test]
    fn owners_are_indices_into_the_nodes_in_their_natural_order() {
        let mut scene = Scene::new(12, 16);
        scene.layout.members.reverse();
        let picture = scene.next();
        let owners = &ring(&picture, &Differences::default()).unwrap().owners[0];
        assert_eq!(owners, &[11, 10, 9]);
        let last = node(&picture, &picture.nodes[11]);
        assert_eq!((last.name.as_str(), last.partitions), ("n11", 4));
        assert_eq!(last.incarnation.unwrap(), "fffffffffffffff4", "a number would be rounded");
    }

    #[test]
    fn buckets_are_read_from_the_setting_of_the_nodes() {
        let read =
            |setting| buckets(setting).into_iter().map(|it| (it.name, it.is_last_write_wins, it.w)).collect::<Vec<_>>();
        let found = read("carts,conflicts=last-write-wins;default,write-quorum=3");
        assert_eq!(found, [("default".to_owned(), false, Some(3)), ("carts".to_owned(), true, None)]);
        assert_eq!(read("a list of 40 with the hash 00"), [("default".to_owned(), false, None)]);
    }
}
