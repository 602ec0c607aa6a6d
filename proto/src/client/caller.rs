//! Who calls: a token that the node was told to accept, and the term of an operator that holds a lease.
//!
//! Invariant: the token is never shown, neither in errors nor by `Debug`.
//! Not here: what a node makes of them (`node/src/api/admin/`).

use std::fmt;

use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::{Request, Status};

use super::credentials::{Credentials, bearer};
use crate::error::KvError;

/// The name of the metadata that carries the term of an operator.
pub const TERM_METADATA: &str = "driftkv-operator-term";

/// What is sent with each call. The default sends nothing, which is enough for a node without a
/// token file.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Caller {
    bearer: Option<MetadataValue<Ascii>>,
    term: Option<u64>,
    /// Their token is sent if there is no `bearer`.
    credentials: Option<Credentials>,
}

impl Caller {
    /// A caller with this token.
    /// Errors: it has characters that no token has.
    pub fn with_token(token: &str) -> Result<Self, KvError> {
        Ok(Self { bearer: Some(bearer(token)?), ..Self::default() })
    }

    /// The same caller, for an operator in this term.
    pub fn in_term(self, term: Option<u64>) -> Self {
        Self { term, ..self }
    }

    pub(super) fn backed_by(self, credentials: Option<Credentials>) -> Self {
        Self { credentials, ..self }
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").field("has_token", &self.bearer.is_some()).field("term", &self.term).finish()
    }
}

impl Interceptor for Caller {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(bearer) = self.bearer.clone().or_else(|| self.credentials.as_ref()?.bearer()) {
            request.metadata_mut().insert("authorization", bearer);
        }
        if let Some(term) = self.term {
            request.metadata_mut().insert(TERM_METADATA, term.into());
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tonic::Request;
    use tonic::service::Interceptor;

    use super::{Caller, TERM_METADATA};

    #[test]
    fn each_call_says_who_asks_and_debug_does_not() {
        let mut caller = Caller::with_token("s3cret").unwrap().in_term(Some(7));
        let said = caller.call(Request::new(())).unwrap().into_parts().0;
        assert_eq!(said.get("authorization").unwrap(), "Bearer s3cret");
        assert_eq!(said.get(TERM_METADATA).unwrap(), "7");
        assert!(!format!("{caller:?} {said:?}").contains("s3cret"));
        assert!(Caller::default().call(Request::new(())).unwrap().metadata().is_empty());
    }

    #[test]
    fn what_is_no_token_is_refused() {
        for wrong in ["", "two words", "a\nb", "ä"] {
            assert!(Caller::with_token(wrong).is_err(), "{wrong:?}");
        }
    }
}
