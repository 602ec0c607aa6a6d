//! The wire form of the messages that carry digests: batched reads and forwards.

use bytes::Bytes;
use driftkv_core::id::RequestId;
use driftkv_core::message::{BatchAnswer, BatchQuestion, ForwardDigest, Message};
use driftkv_core::time::Time;
use driftkv_proto::v1;
use v1::batch_answer::Kind;

use super::Malformed;

pub(super) fn questions_to_wire(op: u64, questions: Vec<BatchQuestion>) -> v1::FetchBatch {
    let one = |BatchQuestion { place, request, wants_state }| v1::BatchQuestion {
        storage_key: place,
        request_id: request.map(|id| Bytes::copy_from_slice(&id.0.to_be_bytes())).unwrap_or_default(),
        wants_state,
    };
    v1::FetchBatch { op, questions: questions.into_iter().map(one).collect() }
}

pub(super) fn questions_from_wire(v1::FetchBatch { op, questions }: v1::FetchBatch) -> Result<Message, Malformed> {
    let one = |v1::BatchQuestion { storage_key, request_id, wants_state }| {
        let request = (!request_id.is_empty()).then(|| request_id[..].try_into()).transpose();
        let request = request.map_err(|_| Malformed("fetch batch: a request id has 16 bytes"))?;
        Ok(BatchQuestion { place: storage_key, request: request.map(u128::from_be_bytes).map(RequestId), wants_state })
    };
    Ok(Message::FetchBatch { op, questions: questions.into_iter().map(one).collect::<Result<_, _>>()? })
}

pub(super) fn answers_to_wire(op: u64, answers: Vec<BatchAnswer>) -> v1::FetchBatchReply {
    let kind = |answer| match answer {
        BatchAnswer::Digest(digest) => Some(Kind::Digest(digest)),
        BatchAnswer::State(state) => Some(Kind::State(state)),
        BatchAnswer::Large => Some(Kind::IsLarge(true)),
        BatchAnswer::Declined => None,
    };
    v1::FetchBatchReply { op, answers: answers.into_iter().map(|it| v1::BatchAnswer { kind: kind(it) }).collect() }
}

pub(super) fn answers_from_wire(v1::FetchBatchReply { op, answers }: v1::FetchBatchReply) -> Message {
    let one = |answer: v1::BatchAnswer| match answer.kind {
        Some(Kind::Digest(digest)) => BatchAnswer::Digest(digest),
        Some(Kind::State(state)) => BatchAnswer::State(state),
        Some(Kind::IsLarge(true)) => BatchAnswer::Large,
        Some(Kind::IsLarge(false)) | None => BatchAnswer::Declined,
    };
    Message::FetchBatchReply { op, answers: answers.into_iter().map(one).collect() }
}

pub(super) fn forward_from_wire(
    v1::Forward { op, put, remaining_ms, receiver, digest, digest_after }: v1::Forward,
) -> Message {
    let digest = digest.map(|digest| ForwardDigest { digest, after: Time(digest_after) });
    Message::Forward { op, put, remaining_ms, receiver, digest }
}
