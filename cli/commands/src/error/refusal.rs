//! Says which credentials are needed where a node and this command do not accept each other.

pub use driftkv_admin::Refusal;

use crate::program;

/// What to do about `refusal`.
pub fn refusal_hint(refusal: Refusal) -> String {
    if program::is_plugin() {
        let status = program::command("status");
        return format!("A change of the credentials may not have reached all pods yet. `{status}` shows that.");
    }
    let Some(folder) = program::credentials().map(|folder| folder.display()) else {
        return "A secured cluster needs --credentials DIR: users/NAME or admin of `driftkv secure` or `driftkv up`, \
                    or a mounted Secret.\nAn unsecured cluster with an admin token needs --admin-token-file FILE."
            .to_owned();
    };
    match refusal {
        Refusal::Unauthenticated => format!(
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
                               If the cluster should be secured, this node lacks --security-dir."
            .to_owned(),
    }
}
