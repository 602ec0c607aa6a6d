//! The same for reads that share a batch.

use super::*;

fn written() -> (Net, Vec<usize>, Vec<usize>) {
    let (mut net, owners, fallbacks) = super::written();
    net.nodes.iter_mut().for_each(|node| node.shared.settings.is_traced = false);
    (net, owners, fallbacks)
}

fn is_batched(net: &Net) -> bool {
    net.sent.iter().any(|(.., message)| matches!(message, Message::FetchBatch { .. }))
}

fn overwrite() -> Request {
    Request::Put(put_of("w", 2).with_intent(Intent::OverwriteAll))
}

#[test]
fn over_time_each_owner_gets_its_share_and_some_gets_of_one_owner_ask_all() {
    let (mut net, owners, fallbacks) = written();
    for (node, r, few, all) in [(owners[0], 2, 1, 2), (fallbacks[0], 2, 2, 3), (fallbacks[0], 1, 1, 3)] {
        let (mut shares, mut asking_all) = ([0_usize; 5], 0);
        for _ in 0..400 {
            net.pass(60);
            let asked = net.send(node, Request::Get(get_of(r)));
            assert!(net.is_answered_by_owners() && net.nodes[node].read_batches.count() == 0);
            assert_eq!(asked.len(), if is_batched(&net) { few } else { all });
            asking_all += usize::from(asked.len() == all);
            asked.into_iter().for_each(|owner| shares[owner] += 1);
        }
        assert!(if r == 1 { (4..30).contains(&asking_all) } else { asking_all == 0 }, "{asking_all}");
        assert!(owners.iter().all(|owner| *owner == node || shares[*owner] > 100), "{shares:?}");
    }
}

#[test]
fn after_silence_or_a_lost_link_a_read_begins_anew_alone() {
    for is_link_lost in [false, true] {
        let (mut net, owners, _) = written();
        net.cut.insert(owners[0]);
        let [silent] = net.send(owners[0], overwrite())[..] else { panic!("{:?}", net.asked()) };
        net.cut = [silent].into();
        net.tick_after(owners[0], 9);
        assert!(is_batched(&net) && net.replies.is_empty() && !net.nodes[owners[0]].is_idle());
        if is_link_lost {
            net.cut(silent);
        }
        net.tick_after(owners[0], u64::from(!is_link_lost));
        assert!(net.replies[&2].is_ok());
        for _ in 0..7 {
            net.now = net.now.plus(64);
            assert!(!net.send(owners[0], Request::Get(get_of(2))).contains(&silent), "a late owner is avoided");
        }
    }
}

#[test]
fn digests_that_differ_lead_to_read_repair() {
    let mut net = crate::node::tests::five();
    let (owners, _) = net.owners();
    net.write_alone(owners[0]);
    net.send(owners[0], Request::Get(get_of(2)));
    assert!(is_batched(&net) && net.is_answered_by_owners() && owners.iter().all(|owner| net.holds_value(*owner)));
}

#[test]
fn no_read_is_batched_while_any_member_has_an_older_level() {
    let (mut net, owners, fallbacks) = written();
    let (process, synced) = (net.nodes[fallbacks[0]].process(), net.nodes[fallbacks[0]].shared.outbox.synced);
    net.cut.insert(fallbacks[0]);
    net.input(owners[0], Input::LinkUp { peer: id_of(fallbacks[0]), process, synced, level: 5 });
    assert_eq!(net.send(owners[0], overwrite()), owners[1..]);
    assert!(!is_batched(&net));
}
