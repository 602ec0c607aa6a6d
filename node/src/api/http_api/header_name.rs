//! The headers that the HTTP API obeys, and how the value of one is read.

use axum::http::HeaderMap;

use super::Problem;

/// A header that changes what a request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Header {
    Context,
    IfMatch,
    IfNoneMatch,
    IdempotencyKey,
    Retry,
    Since,
}

impl Header {
    /// Its name, which has no fixed case.
    pub fn name(self) -> &'static str {
        match self {
            Header::Context => "Driftkv-Context",
            Header::IfMatch => "If-Match",
            Header::IfNoneMatch => "If-None-Match",
            Header::IdempotencyKey => "Idempotency-Key",
            Header::Retry => "Driftkv-Retry",
            Header::Since => "Driftkv-Since",
        }
    }

    pub(super) fn get(self, headers: &HeaderMap) -> Result<Option<&str>, Problem> {
        let mut all = headers.get_all(self.name()).into_iter();
        match (all.next().map(|value| value.to_str().map(str::trim)), all.next()) {
            (None, _) => Ok(None),
            (Some(Ok(text)), None) if !text.is_empty() => Ok(Some(text)),
            (_, None) => Err(self.wrong("it is empty, or not ASCII")),
            (_, Some(_)) => Err(self.wrong("it is given twice")),
        }
    }

    pub(super) fn wrong(self, why: &str) -> Problem {
        Problem::invalid(format!("{}: {why}", self.name()))
    }
}
