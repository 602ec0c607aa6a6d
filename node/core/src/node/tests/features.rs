//! What is served beside a member of an earlier release. The levels are written out, because released nodes send them.

use super::*;
use crate::base::feature::Feature;
use crate::base::regions::Declaration;
use crate::placement::layout::Order;

const LEVEL_OF_0_3_0: u32 = 4;
const LEVEL_OF_0_4_0: u32 = 5;

/// Three nodes, of which n0 has heard that n2 has this level.
fn beside(level: u32) -> Net {
    let mut net = Net::new(3, ClusterConfig { partitions: 16, ..ClusterConfig::default() });
    net.pass(1_500);
    let process = net.nodes[2].process();
    net.input(0, Input::LinkUp { peer: Incarnation(3), process, synced: CommitNo(0), level });
    net
}

#[test]
fn released_features_keep_their_levels() {
    use Feature::*;
    assert_eq!([LayoutChanges, Reaping, Expiry].map(Feature::level), [2, 3, 3]);
    assert_eq!([Maps, LastWriteWins].map(Feature::level), [LEVEL_OF_0_3_0; 2]);
    let of_0_4_0 = [MapCompaction, Imports, UserQuotas, Redis, Regions, ClockTicks];
    assert_eq!(of_0_4_0.map(Feature::level), [LEVEL_OF_0_4_0; 6]);
}

#[test]
fn redis_keys_are_refused_beside_0_3_0_and_served_beside_0_4_0() {
    let failures = [LEVEL_OF_0_3_0, LEVEL_OF_0_4_0].map(|level| {
        let mut net = beside(level);
        let get = Get {
            key: Key::redis(b"b", "k"),
            mode: ReadMode::Eventual,
            max_age_ms: 0,
            r: 3,
            timeout_ms: 0,
            wanted: Default::default(),
        };
        net.input(0, Input::Client { token: 1, has_priority: false, at: net.now, request: Request::Get(get) });
        net.replies.remove(&1).unwrap().err()
    });
    let why = "n2 runs a release without Redis keys; upgrade all nodes first";
    assert_eq!(failures, [Some(Failure::InvalidArgument(why.to_owned())), None]);
}

#[test]
fn a_script_cannot_store_decimal_places_beside_0_4_0() {
    let mut net = beside(LEVEL_OF_0_4_0);
    net.nodes[2].shared.settings.level = LEVEL_OF_0_4_0;
    let process = net.nodes[2].process();
    net.input(1, Input::LinkUp { peer: Incarnation(3), process, synced: CommitNo(0), level: LEVEL_OF_0_4_0 });
    // A new first owner refuses its first request, and asks the members.
    for token in [1, 2] {
        let put = Put { request: RequestId(token.into()), ..quotas::script(&mut net, "INCRBYFLOAT k 0.5") };
        net.put(0, token, put);
        net.pass(100);
    }
    let why = net.replies[&2].as_ref().unwrap_err().to_string();
    assert!(why.contains("INCRBYFLOAT is not available yet: the node n2 runs an older release"), "{why}");
}

#[test]
fn regions_are_refused_beside_0_3_0_and_declared_beside_0_4_0() {
    let [refused, accepted] = [LEVEL_OF_0_3_0, LEVEL_OF_0_4_0].map(|level| {
        let regions = Some(Declaration { name: "eu".to_owned(), ..Declaration::default() });
        beside(level).order(Order { regions, ..Order::default() })
    });
    let AdminReply::Refused(why) = refused else { panic!("{refused:?}") };
    assert_eq!(why, "n2 runs a release without regions; upgrade all nodes first");
    assert!(matches!(accepted, AdminReply::Proposed { is_new: true, .. }), "{accepted:?}");
}
