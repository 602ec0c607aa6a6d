//! The wire contract, which is what clients, operators and peers send. These tests decode the bytes
//! and convert the messages.

use bytes::Bytes;
use driftkv_core::id::Key;
use driftkv_node::peers::frames::{Assembly, Framer};
use driftkv_proto::v1::{self, change::What};
use driftkv_wire::{admin, client, from_wire, regions, to_wire};
use proptest::prelude::any;
use proptest::proptest;
use proptest::sample::Index;
use prost::Message as _;

use crate::memory::bounded;
use crate::mutate::{apply, edits};
use crate::talk;

fn requests() -> Vec<Bytes> {
    let options = Some(v1::Options { r: 2, w: 2, timeout_ms: 100 });
    let get = v1::GetRequest {
        bucket: "b".to_owned(),
        key: Bytes::from_static(b"k"),
        mode: 1,
        options,
        ..Default::default()
    };
    let put = v1::PutRequest {
        is_import: false,
        wait_for: vec!["us".to_owned()],
        ttl_ms: Some(5),
        bucket: "b".to_owned(),
        key: Bytes::from_static(b"k"),
        value: Bytes::from(vec![7; 100]),
        context: Bytes::from(vec![1; 40]),
        intent: 1,
        request_id: Bytes::from(vec![5; 16]),
        is_retry: true,
        options,
    };
    let kinds = [What::Put(put.value.clone()), What::Add(-5), What::Remove(true)];
    let changes = kinds.map(|what| v1::Change { name: "name".into(), what: Some(what) }).into();
    let (key, request_id) = (put.key.clone(), put.request_id.clone());
    let update = v1::UpdateRequest { key, changes, request_id, options, ttl_ms: Some(5), ..Default::default() };
    vec![get.encode_to_vec().into(), put.encode_to_vec().into(), update.encode_to_vec().into()]
}

fn bootstrap() -> Bytes {
    let members = talk::layout().members.into_iter().map(|member| v1::Member {
        incarnation: member.incarnation.0,
        name: member.name,
        zone: member.zone,
        capacity: member.capacity,
        client_address: member.client_address,
        peer_address: member.peer_address,
        admin_address: member.admin_address,
    });
    let request = v1::BootstrapRequest {
        mode: v1::Mode::Leader.into(),
        cluster_id: Bytes::from(vec![1; 16]),
        partitions: 64,
        replication_factor: 3,
        members: members.collect(),
    };
    request.encode_to_vec().into()
}

/// One call of each kind that has keys.
fn region_calls() -> Vec<Bytes> {
    use v1::region_call::Request::{Grants, Note, Offer, States};
    let (bucket, key) = (Bytes::from("b"), Bytes::from("k"));
    let note = v1::RegionNote { bucket: bucket.clone(), key: key.clone(), op: 1, step: 3, item_hash: 2 };
    let state = v1::RegionState { bucket: bucket.clone(), key: key.clone(), state: Bytes::from("state") };
    let requests = [
        Offer(v1::RegionHashes { positions: vec![1, 2], item_hashes: vec![3, 4] }),
        States(v1::RegionStates { token: Some(Default::default()), states: vec![state; 2], note: Some(note.clone()) }),
        Grants(v1::RegionGrants { grants: vec![v1::RegionGrant { bucket, key, ..Default::default() }] }),
        Note(note),
    ];
    requests
        .map(|request| {
            v1::RegionCall { op: 1, from: 2, to: 3, level: None, request: Some(request) }.encode_to_vec().into()
        })
        .into()
}

proptest! {
    #[test]
    fn what_other_regions_send(which in any::<Index>(), edits in edits()) {
        let bytes = apply(&region_calls(), which, &edits);
        let _ = bounded(|| v1::RegionReply::decode(bytes.clone()).map(regions::reply_from_wire));
        if let Ok(Ok(call)) = bounded(|| v1::RegionCall::decode(bytes).map(regions::call_from_wire)) {
            assert_eq!(regions::call_from_wire(regions::call_to_wire(call.clone())), Ok(call));
        }
    }

    #[test]
    fn what_clients_and_operators_send(which in any::<Index>(), edits in edits()) {
        let bytes = apply(&requests(), which, &edits);
        bounded(|| {
            let _ = v1::GetRequest::decode(bytes.clone()).map(client::get);
            let _ = v1::PutRequest::decode(bytes.clone()).map(client::put);
            let _ = v1::DeleteRequest::decode(bytes.clone()).map(client::delete);
            let _ = v1::GetRequest::decode(bytes.clone()).map(client::get_map);
            let _ = v1::UpdateRequest::decode(bytes.clone()).map(client::update);
        });
        let bytes = apply(&[bootstrap()], which, &edits);
        let _ = bounded(|| v1::BootstrapRequest::decode(bytes).map(admin::bootstrap));
    }

    #[test]
    fn what_peers_send(which in any::<Index>(), edits in edits()) {
        let envelopes: Vec<Bytes> =
            talk::envelopes().iter().map(|one| to_wire(one.clone()).encode_to_vec().into()).collect();
        let bytes = apply(&envelopes, which, &edits);
        if let Ok(Ok(envelope)) = bounded(|| v1::Envelope::decode(bytes).map(from_wire)) {
            assert_eq!(from_wire(to_wire(envelope.clone())), Ok(envelope));
        }
    }

    #[test]
    fn frames_and_fragments(picks in proptest::collection::vec((any::<Index>(), edits()), 1..6)) {
        let mut large = talk::envelopes()[0].clone();
        large.message = driftkv_core::message::Message::Swim(Bytes::from(vec![3; 3 << 20]));
        let sent = talk::envelopes().iter().take(20).cloned().chain([large]).collect();
        let frames: Vec<Bytes> = Framer::default().frames(sent).iter().map(|frame| frame.encode_to_vec().into()).collect();
        let mut assembly = Assembly::default();
        for (which, edits) in picks {
            let bytes = apply(&frames, which, &edits);
            if let Ok(frame) = v1::PeerFrame::decode(bytes) {
                let _ = bounded(|| assembly.take(frame));
            }
        }
    }
}

/// Flipped bits seldom make a message whose lists do not fit together, so this test makes them.
#[test]
fn leaves_of_hash_trees_without_their_indices_are_refused() {
    for (indices, leaves) in [(0, 1), (1, 0), (1, 2), (2, 1), (3, 3)] {
        let message = v1::TreeLeaves { index: vec![1; indices], leaf: vec![7; leaves], ..v1::TreeLeaves::default() };
        let envelope = v1::Envelope {
            layout_version: 1,
            boot: 1,
            synced_commit: 1,
            message: Some(v1::envelope::Message::TreeLeaves(message)),
            ..v1::Envelope::default()
        };
        assert_eq!(from_wire(envelope).is_ok(), indices == leaves, "{indices} and {leaves}");
    }
}

/// fjall panics on keys longer than 65,535 bytes, so no message of a peer may bring one in.
#[test]
fn keys_longer_than_a_store_takes_are_refused() {
    let long = |bytes: usize| Bytes::from(vec![b'k'; bytes]);
    let fetch = |key: Bytes| v1::Envelope {
        layout_version: 1,
        boot: 1,
        synced_commit: 1,
        message: Some(v1::envelope::Message::Fetch(v1::Fetch { key, ..v1::Fetch::default() })),
        ..v1::Envelope::default()
    };
    let longest = driftkv_core::config::KEY_BYTES_CEILING as usize;
    assert!(from_wire(fetch(long(longest))).is_ok());
    assert!(from_wire(fetch(long(longest + 1))).is_err());
    let stored = |bytes: usize| Key::new(long(bytes), long(bytes)).storage_key();
    assert!(stored(longest).len() + 8 < 1 << 16, "there must be room for a hint's target before the key");
    assert!(Key::from_storage_key(&stored(longest)).is_some());
    assert!(Key::from_storage_key(&stored(longest + 1)).is_none());
}

#[test]
fn a_map_with_the_longest_bucket_and_key_reaches_its_replicas() {
    let long = |more: usize| Bytes::from(vec![b'k'; driftkv_core::config::KEY_BYTES_CEILING as usize + more]);
    let is_taken = |key: &Key| {
        let fetch = v1::Fetch { bucket: key.bucket().clone(), key: key.key().clone(), ..v1::Fetch::default() };
        let message = Some(v1::envelope::Message::Fetch(fetch));
        from_wire(v1::Envelope { message, ..v1::Envelope::default() }).is_ok()
    };
    let longest = Key::map(long(0), long(0));
    assert!(is_taken(&longest) && Key::from_storage_key(&longest.storage_key()) == Some(longest));
    assert!(!is_taken(&Key::map(long(1), "k")) && !is_taken(&Key::new(long(1), "k")));
}
