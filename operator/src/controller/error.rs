//! What can go wrong in a pass. Each error has a reason for the status and a label for the metrics.
//! Invariant: every call ends by a deadline set here. The client's own retries are off, because
//! they take minutes.

use std::time::Duration;

use tokio::time::timeout;

use super::reason::Reason;

/// How long one call to the API server may take.
pub const CALL_MAX: Duration = Duration::from_secs(10);
/// The first pause after an error, and the longest one.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Why a pass ended early. What it applied before stays, and the next pass starts again.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refuses this request. Sending it again unchanged does not help.
    #[error("{what}: the API server refuses it: {why}")]
    Rejected {
        /// The call that failed.
        what: String,
        /// The answer of the API server.
        why: String,
    },
    /// The service account lacks a right.
    #[error("{what}: the service account lacks the right: {why}")]
    Forbidden {
        /// The call that failed.
        what: String,
        /// The answer of the API server.
        why: String,
    },
    /// Somebody else changed the object at the same time.
    #[error("{what}: somebody else changed it at the same time: {why}")]
    Conflict {
        /// The call that failed.
        what: String,
        /// The answer of the API server.
        why: String,
    },
    /// The API server is overloaded, unreachable or broken.
    #[error("{what}: {why}")]
    Unavailable {
        /// The call that failed.
        what: String,
        /// The answer of the API server, or the error of the connection.
        why: String,
    },
    /// Some nodes did not take their first layout. The next pass asks them again.
    #[error("some nodes did not take their first layout, and are asked again: {why}")]
    Bootstrap {
        /// The answers of these nodes.
        why: String,
    },
    /// An object with a name that the cluster needs belongs to somebody else.
    #[error(
        "{what} exists, but was not made by the operator. Create the KVCluster under another name, or remove that \
         object if nobody needs it."
    )]
    NameTaken {
        /// The kind and name of the object.
        what: String,
    },
    /// The operator will not do what the spec asks for. Nothing was changed, and a person must act.
    #[error("{why}")]
    Declined {
        /// The reason for the status.
        reason: Reason,
        /// What is wrong, and what to do.
        why: String,
    },
    /// A node knows an operator with a newer lease. The node changed nothing.
    #[error("{why}. If somebody deleted the Lease, this operator takes a newer term by itself.")]
    Fenced {
        /// The answer of the node.
        why: String,
    },
    /// The call was not answered within [`CALL_MAX`].
    #[error("{what}: no answer in {} s", CALL_MAX.as_secs())]
    Deadline {
        /// The call that failed.
        what: String,
    },
    /// The API server returned an older KVCluster than before.
    #[error(
        "read the KVCluster: the API server returned generation {read}, older than generation {newest} before; \
         nothing was changed, and the operator reads again"
    )]
    Stale {
        /// The generation that it returned now.
        read: i64,
        /// The newest generation that was read before.
        newest: i64,
    },
    /// An object cannot be written as JSON, or an answer cannot be read. This is a bug, or an
    /// unusual API server.
    #[error("{what}: {why}")]
    Unreadable {
        /// The call that failed.
        what: String,
        /// What is wrong with the object or the answer.
        why: String,
    },
}

impl Error {
    /// The error for a failed call. `what` describes the call.
    pub fn new(what: impl Into<String>, error: kube::Error) -> Error {
        let what = what.into();
        match error {
            kube::Error::Api(status) => {
                let why = status.message.clone();
                match status.code {
                    403 if !is_about_rights(&why) => Error::Rejected { what, why },
                    400 | 404 | 405 | 413 | 415 | 422 => Error::Rejected { what, why },
                    // This is how server-side apply refuses unknown fields and wrong types.
                    500 if why.contains("failed to create typed patch object") => Error::Rejected { what, why },
                    401 | 403 => Error::Forbidden { what, why },
                    409 => Error::Conflict { what, why },
                    _ => Error::Unavailable { what, why },
                }
            }
            kube::Error::SerdeError(error) => Error::Unreadable { what, why: error.to_string() },
            error => Error::Unavailable { what, why: error.to_string() },
        }
    }

    /// The reason that the status gives.
    pub fn reason(&self) -> Reason {
        match self {
            Error::Rejected { .. } | Error::Unreadable { .. } => Reason::ApplyRejected,
            Error::Declined { reason, .. } => *reason,
            Error::Forbidden { .. } => Reason::Forbidden,
            Error::Bootstrap { .. } => Reason::BootstrapRefused,
            Error::NameTaken { .. } => Reason::NameTaken,
            Error::Fenced { .. } => Reason::LeaseLost,
            Error::Conflict { .. } | Error::Unavailable { .. } | Error::Deadline { .. } | Error::Stale { .. } => {
                Reason::ApiUnavailable
            }
        }
    }

    /// The label in the metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Error::Rejected { .. } | Error::Declined { .. } => "rejected",
            Error::Forbidden { .. } => "forbidden",
            Error::Conflict { .. } => "conflict",
            Error::Unavailable { .. } => "unavailable",
            Error::Bootstrap { .. } => "bootstrap",
            Error::NameTaken { .. } => "name_taken",
            Error::Fenced { .. } => "fenced",
            Error::Deadline { .. } => "deadline",
            Error::Stale { .. } => "stale",
            Error::Unreadable { .. } => "unreadable",
        }
    }
}

/// Whether a refusal with the code 403 says that a right is missing.
///
/// Quotas, admission policies and namespaces that are being deleted refuse with the same code. The
/// first text is that of all authorizers, the second one that of the check of owner references.
fn is_about_rights(why: &str) -> bool {
    why.split_once("User \"").is_some_and(|(_, user)| user.contains("\" cannot "))
        || why.contains("a resource you can't ")
}

/// Makes one call to the API server, with a deadline. `what` describes the call for people.
pub async fn call<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    match timeout(CALL_MAX, request).await {
        Ok(answer) => answer.map_err(|error| Error::new(what, error)),
        Err(_) => Err(Error::Deadline { what: what.to_owned() }),
    }
}

/// Like [`call`], but returns `None` if the object does not exist.
pub async fn call_opt<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Result<Option<T>, Error> {
    let or_none = async {
        match request.await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            answer => answer.map(Some),
        }
    };
    call(what, or_none).await
}

/// Makes a dry run that creates an object in place of one that still has its name. Returns why the API
/// server would refuse it.
///
/// The API server looks at the name last, after its validation and all admission.
pub async fn refusal_of_successor<T>(
    what: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<Option<String>, Error> {
    match call(what, request).await {
        Err(Error::Conflict { why, .. }) if why.contains("already exists") => Ok(None),
        Err(Error::Rejected { why, .. }) => Ok(Some(why)),
        answer => answer.map(|_| None),
    }
}

/// How long to wait after an object failed `failures` times in a row, counted from 1.
///
/// `spread` is a random number from 0 to 1. It keeps objects from being retried all at once.
pub fn pause(failures: u32, spread: f64) -> Duration {
    let doubled = PAUSE_MIN.saturating_mul(1 << failures.saturating_sub(1).min(10)).min(PAUSE_MAX);
    doubled.mul_f64(0.75 + 0.5 * spread.clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use kube::core::Status;

    use super::{CALL_MAX, Error, PAUSE_MAX, call, call_opt, pause};

    fn api(code: u16) -> kube::Error {
        refused(code, "words")
    }

    fn refused(code: u16, message: &str) -> kube::Error {
        kube::Error::Api(Status::failure(message, "Reason").with_code(code).boxed())
    }

    #[test]
    fn answers_of_the_server_are_told_apart() {
        let label = |code| Error::new("x", api(code)).label();
        assert_eq!(
            [422, 401, 409, 429, 503].map(label),
            ["rejected", "forbidden", "conflict", "unavailable", "unavailable"]
        );
    }

    #[test]
    fn only_a_missing_right_is_reported_as_one() {
        let label = |message: &str| Error::new("x", refused(403, message)).label();
        for right in [
            r#"statefulsets.apps "demo" is forbidden: User "system:serviceaccount:a:b" cannot patch resource "statefulsets" in API group "apps" in the namespace "db""#,
            r#"secrets "demo-admin" is forbidden: cannot set an ownerRef on a resource you can't delete: , <nil>"#,
        ] {
            assert_eq!(label(right), "forbidden", "{right}");
        }
        for other in [
            r#"pods "demo-0" is forbidden: exceeded quota: compute, requested: pods=1, used: pods=5, limited: pods=5"#,
            r#"services "demo" is forbidden: unable to create new content in namespace db because it is being terminated"#,
            r#"admission webhook "validation.gatekeeper.sh" denied the request: [owner] you cannot create this resource"#,
        ] {
            assert_eq!(label(other), "rejected", "{other}");
        }
    }

    #[test]
    fn pauses_grow_and_are_bounded() {
        assert!(pause(1, 0.5) < pause(2, 0.5) && pause(2, 0.5) < pause(4, 0.5));
        assert!(pause(u32::MAX, 1.0) <= PAUSE_MAX.mul_f64(1.25));
        assert!(pause(1, 0.0) >= Duration::from_millis(300));
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_is_not_answered_ends() {
        let began = tokio::time::Instant::now();
        let error = call::<()>("x", std::future::pending()).await.unwrap_err();
        assert_eq!((error.label(), began.elapsed()), ("deadline", CALL_MAX));
        assert!(call_opt::<()>("x", async { Err(api(404)) }).await.unwrap().is_none());
    }
}
