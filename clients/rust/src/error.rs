//! Why a call on a bucket failed.
//!
//! Invariant: the store has changed only if `maybe_applied` says that it may have.

use crate::v1::ErrorCode;
use crate::{Bytes, KvError};

/// Any error of the application. `?` makes one in the functions that [`Bucket::update`](crate::Bucket::update) takes.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a call on a bucket failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Clients have written at the same time, and the call needs one value. Nothing was written.
    #[error(
        "the key `{}` has {} siblings; merge them with `update_merging` or `get_merging`, or read them with \
         `siblings`; if one value may replace another, declare the bucket with `LastWriteWins`",
        key.escape_ascii(),
        values.len()
    )]
    Siblings {
        /// The key.
        key: Bytes,
        /// Its values, in the order of their bytes.
        values: Vec<Bytes>,
    },
    /// The request was refused, or no node answered. Retries have been made where they could help.
    #[error(transparent)]
    Request(#[from] KvError),
    /// The application's `change` or `merge` failed. Nothing was written.
    #[error("the call was given up: {0}")]
    Aborted(#[source] BoxError),
}

impl Error {
    /// Why a request was refused. It is `Unspecified` if no node answered, and `None` for the other errors.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Request(error) => Some(error.code),
            Self::Siblings { .. } | Self::Aborted(_) => None,
        }
    }

    /// Whether the write may be visible despite the error, or become so later.
    pub fn maybe_applied(&self) -> bool {
        matches!(self, Self::Request(error) if error.maybe_applied)
    }
}

/// The one value of a key. Equal siblings stay apart, because two updates that each add 1 write the same value.
pub(crate) fn only_value(key: &Bytes, values: impl IntoIterator<Item = Bytes>) -> Result<Option<Bytes>, Error> {
    let mut values = Vec::from_iter(values);
    values.sort();
    if values.len() > 1 { Err(Error::Siblings { key: key.clone(), values }) } else { Ok(values.pop()) }
}
