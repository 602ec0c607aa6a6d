//! Gives the digests of this node's records, for batched reads and forwards.
//! Invariant: only what is synced is given, so no answer waits for the disk.

use bytes::Bytes;

use crate::base::data_kind::DataKind;
use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Found, RecordId, Store, StoreError};
use crate::data::applied::Covered;
use crate::data::record::Stored;
use crate::shared::Shared;
use crate::shared::message::{BatchAnswer, BatchQuestion, Message};
use crate::shared::outbox::Release;

/// No further state joins an answer that has so many bytes.
const STATE_BYTES_MAX: u64 = 1 << 20;

/// The digest of the record `id`, unless that is damaged or has a change that is not synced.
pub(crate) fn synced_digest(store: &dyn Store, shared: &Shared, id: RecordId) -> Option<u64> {
    (shared.read_gate(store, id) <= shared.outbox.synced).then(|| digest_of(store, id))?
}

/// The digest of the record `id`, unless that is damaged.
pub(crate) fn digest_of(store: &dyn Store, id: RecordId) -> Option<u64> {
    store.entry(id).map_or(Some(0), |entry| (!entry.is_damaged).then_some(entry.description.item_hash))
}

/// The records whose states the answer to these questions may have.
pub(crate) fn records_to_show(store: &dyn Store, questions: &[BatchQuestion]) -> Vec<RecordId> {
    let ids = questions.iter().filter(|question| question.wants_state).map(|question| store.id_of(&question.place));
    let entries = ids.filter(|id| !store.is_paged(*id)).filter_map(|id| store.entry(id)).filter(|it| !it.is_damaged);
    let fitting = entries.scan(0, |bytes, entry| {
        (std::mem::replace(bytes, *bytes + u64::from(entry.bytes)) < STATE_BYTES_MAX).then_some(entry.id)
    });
    fitting.collect()
}

/// Answers a `FetchBatch` that `from` has sent under the layout `version`.
pub(crate) fn answer_batch(
    store: &dyn Store,
    (shared, covered): (&mut Shared, &Covered),
    (from, version): (Incarnation, u64),
    op: u64,
    questions: &[BatchQuestion],
) -> Result<(), StoreError> {
    // Its keys have many rows, and only equal layouts are certain to agree on all of them.
    let is_same_layout = version == shared.outbox.layout_version || planted(Bug::DigestOfOtherLayout);
    let (mut answers, mut bytes) = (Vec::with_capacity(questions.len()), 0);
    if is_same_layout && shared.not_ready().is_none() && shared.leader().is_none() {
        for question in questions {
            answers.push(answer(store, (shared, covered), question, &mut bytes)?);
        }
    }
    shared.outbox.send(Release::Now, from, Message::FetchBatchReply { op, answers });
    Ok(())
}

/// `bytes` counts the records that were read for the answers so far.
fn answer(
    store: &dyn Store,
    (shared, covered): (&Shared, &Covered),
    BatchQuestion { place, request, wants_state }: &BatchQuestion,
    bytes: &mut u64,
) -> Result<BatchAnswer, StoreError> {
    let id = store.id_of(place);
    let partition = PartitionId::at((id.position >> 32) as u32, shared.settings.cluster.partitions);
    let may_remember = request.is_some_and(|request| covered.may_have_of(DataKind::at(place), request));
    if !shared.is_primary(partition, shared.me()) || (may_remember && !planted(Bug::BatchIgnoresDedupRecords)) {
        return Ok(BatchAnswer::Declined);
    }
    Ok(match synced_digest(store, shared, id) {
        _ if store.is_paged(id) => BatchAnswer::Large,
        Some(digest) if !wants_state => BatchAnswer::Digest(digest),
        Some(_) if *bytes < STATE_BYTES_MAX => match store.record(place)? {
            Found::Whole(record) => {
                *bytes += record.len() as u64;
                BatchAnswer::State(Stored::read(place, record)?.state)
            }
            Found::Absent => BatchAnswer::State(Bytes::new()),
            Found::Damaged(_) => BatchAnswer::Declined,
        },
        _ => BatchAnswer::Declined,
    })
}
