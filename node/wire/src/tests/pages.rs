//! Tests how the steps of a listing become pages.

use bytes::Bytes;
use driftkv_core::buckets::Buckets;
use driftkv_core::causality::{Kind, Payload};
use driftkv_core::effect::{Listed, Shown};
use driftkv_core::id::{Key, RequestId};
use driftkv_proto::v1::{self, ErrorCode, ListReply, ListRequest};
use prost::Message as _;

use crate::page::Page;

/// A page of a ring with the keys 0 to 39 in two buckets. The value of the key 7 is large.
fn page(request: &ListRequest) -> Result<ListReply, v1::Error> {
    let mut ring: Vec<Key> =
        (0..40).flat_map(|n| ["b", "other"].map(|bucket| Key::new(bucket, n.to_string()))).collect();
    ring.sort();
    let with_value = |key: &Key| {
        let value = Some(vec![0; if key.key() == "7" { 5_000 } else { 100 }].into());
        (
            key.clone(),
            Shown::Values(vec![Payload { request: RequestId(1), value, expires_ms: None, kind: Kind::Plain }]),
        )
    };
    let mut page = Page::new(request.clone(), &Buckets::default()).unwrap();
    while let Some(step) = page.next_step() {
        let keys = ring.iter().filter(|key| key.storage_key() >= step.from && step.filter.takes(key)).map(with_value);
        let keys = keys.map(|(key, shown)| (key, (!step.filter.omits_values).then_some(shown))).collect();
        page.add(Listed { keys, deferred: Vec::new(), next: None }).unwrap();
    }
    page.finish()
}

#[test]
fn a_prefix_chooses_keys_of_one_bucket_across_pages() {
    let mut request = ListRequest { bucket: "b".to_owned(), prefix: "1".into(), limit: 3, ..ListRequest::default() };
    let mut keys = Vec::new();
    for _ in 0..4 {
        let reply = page(&request).unwrap();
        keys.extend(reply.keys.into_iter().map(|listed| listed.key));
        request.page_token = reply.next_page_token;
    }
    keys.sort();
    let expected: Vec<Bytes> = [1].into_iter().chain(10..20).map(|n: u32| n.to_string().into()).collect();
    assert_eq!((keys, request.page_token), (expected, Bytes::new()));
}

#[test]
fn no_reply_is_larger_than_the_client_takes_and_a_key_that_is_can_be_passed() {
    for reply_bytes_max in (330..470).step_by(7) {
        let mut request =
            ListRequest { bucket: "b".to_owned(), with_values: true, reply_bytes_max, ..Default::default() };
        let (mut count, mut passed) = (0, Vec::new());
        while count == 0 || !request.page_token.is_empty() {
            let reply = page(&request).unwrap_or_else(|error| {
                assert_eq!(error.code(), ErrorCode::ReplyTooLarge);
                assert!(error.message.ends_with("limit 1 without values"), "{}", error.message);
                let reply = page(&ListRequest { limit: 1, with_values: false, ..request.clone() }).unwrap();
                passed.push(reply.keys[0].key.clone());
                reply
            });
            assert!(reply.encoded_len() <= reply_bytes_max as usize);
            count += reply.keys.len();
            request.page_token = reply.next_page_token;
        }
        assert_eq!((count, passed), (40, vec![Bytes::from("7")]));
    }
}

#[test]
fn clients_know_the_longest_time_to_live_that_nodes_take() {
    assert_eq!(driftkv_proto::TTL_MS_MAX, driftkv_core::config::TTL_MS_MAX);
}
