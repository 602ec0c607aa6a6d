//! Refuses changes by an operator that has lost its lease. Each change carries the term of the
//! operator's lease, and an older term than the newest one is refused.
//! Invariant: once a call of term t was accepted, no call of a smaller term is.
//! The newest term is kept in memory only. After a restart of this node, an old operator can do
//! nothing that it could not have done before the restart.
//! A caller without a term is accepted, because it is not an operator with a lease. It may be a
//! person or the laboratory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use driftkv_proto::client::TERM_METADATA;
use tonic::Status;
use tonic::metadata::MetadataMap;

/// The newest term since the node started. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Fence(Arc<AtomicU64>);

impl Fence {
    /// Accepts a call or refuses it.
    ///
    /// Errors: the term is not a number, or it is older than the newest one, which the error's
    /// metadata then has.
    pub fn admit(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let Some(said) = metadata.get(TERM_METADATA) else { return Ok(()) };
        let term: Option<u64> = said.to_str().ok().and_then(|text| text.parse().ok());
        let Some(term) = term else {
            return Err(Status::invalid_argument(format!("{TERM_METADATA} is {said:?}; it must be a decimal number")));
        };
        let newest = self.0.fetch_max(term, Ordering::SeqCst);
        if term >= newest {
            return Ok(());
        }
        let message = format!(
            "an operator of term {newest} has acted here, but this call is from term {term}: its lease is lost, nothing was changed"
        );
        let mut refusal = Status::failed_precondition(message);
        refusal.metadata_mut().insert(TERM_METADATA, newest.into());
        Err(refusal)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tonic::Code;
    use tonic::metadata::MetadataMap;

    use super::{Fence, TERM_METADATA};

    fn metadata(term: &str) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        metadata.insert(TERM_METADATA, term.parse().unwrap());
        metadata
    }

    #[test]
    fn an_older_term_is_refused_and_no_term_is_not() {
        let fence = Fence::default();
        for term in ["3", "3", "7"] {
            fence.admit(&metadata(term)).unwrap();
        }
        let refused = fence.clone().admit(&metadata("6")).unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(refused.message().contains("term 7") && refused.message().contains("term 6"), "{}", refused.message());
        assert_eq!(refused.metadata().get(TERM_METADATA).unwrap(), "7");
        fence.admit(&metadata("7")).unwrap();
        fence.admit(&MetadataMap::new()).unwrap();
        assert_eq!(fence.admit(&metadata("seven")).unwrap_err().code(), Code::InvalidArgument);
    }
}
