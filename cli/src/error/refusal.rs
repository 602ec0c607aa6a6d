//! Recognises the failures that only other credentials can mend, and says which ones are needed.
//! A handshake that fails has no code of its own, so it is known by the words of `driftkv_proto::security::tls`.

use driftkv_admin::Error;
use driftkv_proto::error::{KvError, from_status};
use driftkv_proto::v1::ErrorCode;
use tonic::Code;

use crate::program;

/// Why a node and this command do not accept each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The node wants TLS or a token that it knows.
    Stranger,
    /// The token is valid, but its user may not do this.
    NoRight,
    /// The node's certificate is not of our CA, or not valid now.
    Certificate,
    /// We have credentials, and the node speaks no TLS.
    NoTls,
}

impl Refusal {
    /// The refusal in `error`, if it is one.
    pub fn of(error: &KvError) -> Option<Refusal> {
        match error.code {
            ErrorCode::Unauthenticated => Some(Refusal::Stranger),
            ErrorCode::PermissionDenied => Some(Refusal::NoRight),
            ErrorCode::Unspecified if error.grpc == Code::Unauthenticated => Some(Refusal::Stranger),
            ErrorCode::Unspecified if error.message.contains("certificate is not accepted") => {
                Some(Refusal::Certificate)
            }
            ErrorCode::Unspecified if error.message.contains("speaks no TLS") => Some(Refusal::NoTls),
            _ => None,
        }
    }

    /// The same for a call to an admin port.
    pub fn of_admin(error: &Error) -> Option<Refusal> {
        let Error::Call { status, .. } = error else { return None };
        Refusal::of(&from_status(status, false))
    }

    /// What to do about it.
    pub fn hint(self) -> String {
        if program::is_plugin() {
            let status = program::command("status");
            return format!("A change of the keys may not have reached all pods yet. `{status}` shows that.");
        }
        let Some(folder) = program::credentials().map(|folder| folder.display()) else {
            return "A closed cluster needs --credentials DIR: users/NAME or admin of `driftkv secure` or `driftkv up`, \
                    or a mounted Secret.\nAn open cluster with an admin token needs --admin-token-file FILE."
                .to_owned();
        };
        match self {
            Refusal::Stranger => format!(
                "The token in {folder} was revoked, or is newer than the nodes' files. Fetch that folder again.\n\
                 Admin ports take only the folder admin, and --admin-token-file or DRIFTKV_ADMIN_TOKEN replaces its token."
            ),
            Refusal::NoRight => format!(
                "`security.users` in the manifest gives the user of {folder} its buckets, and --bucket names one.\n\
                 The folder admin has all rights, and only it may look at the nodes or change them."
            ),
            Refusal::Certificate => format!(
                "Is {folder} of this cluster? Give --credentials the folder that was made for it.\n\
                 If the certificate has ended, `driftkv secure` renews it."
            ),
            Refusal::NoTls => "Leave out --credentials, and unset DRIFTKV_CREDENTIALS. No token was sent.\n\
                               If the cluster should be closed, this node lacks --security-dir."
                .to_owned(),
        }
    }
}
