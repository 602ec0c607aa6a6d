//! What a client needs for a secured cluster: the CA that it trusts, and its token.
//!
//! Invariants: the token is never shown. A folder is read again at most once a second, and while it cannot be
//! used, the last good content stays.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tonic::metadata::{Ascii, MetadataValue};

use crate::error::KvError;
use crate::security::folder::{CA, Files, HOST, PORT, TOKEN};
use crate::security::tls::{self, Tls};

pub(super) const READ_EVERY: Duration = Duration::from_secs(1);

/// The CA of a cluster and the token of one user. Clones share them.
#[derive(Clone)]
pub struct Credentials {
    source: Arc<Source>,
    may_fall_back: bool,
}

struct Source {
    folder: Option<PathBuf>,
    /// What was read last, and when.
    known: Mutex<(Arc<Content>, Instant)>,
}

struct Content {
    files: Files,
    tls: Tls,
    bearer: Option<MetadataValue<Ascii>>,
}

impl Credentials {
    /// Reads `ca.crt` and `token` from a folder, such as a user's mounted Secret. When they change, clients
    /// and open sessions follow by themselves.
    ///
    /// Errors: one of the two is missing or damaged.
    pub fn from_folder(folder: impl AsRef<Path>) -> Result<Credentials, KvError> {
        let folder = folder.as_ref();
        let files = read(folder).map_err(KvError::invalid_argument)?;
        let content = Content::new(files).map_err(|why| format!("{}: {why}", folder.display()));
        Ok(Credentials::of(Some(folder.to_owned()), content.map_err(KvError::invalid_argument)?))
    }

    /// Trusts the CAs in the PEM text `ca`, and sends `token` if there is one.
    ///
    /// Errors: `ca` has no certificate, or `token` has characters that no token has.
    pub fn new(ca: &str, token: Option<&str>) -> Result<Credentials, KvError> {
        let mut files = Files::from([(CA, ca.to_owned())]);
        files.0.extend(token.map(|token| (TOKEN.to_owned(), token.to_owned())));
        Ok(Credentials::of(None, Content::new(files).map_err(KvError::invalid_argument)?))
    }

    fn of(folder: Option<PathBuf>, content: Content) -> Credentials {
        let known = Mutex::new((Arc::new(content), Instant::now()));
        Credentials { source: Arc::new(Source { folder, known }), may_fall_back: false }
    }

    /// The same credentials, but a node that speaks no TLS is dialled again in clear text, and gets the token
    /// that way. Anyone on the network can provoke this, so use it only while a cluster is being secured or unsecured.
    pub fn or_clear_text(self) -> Credentials {
        Credentials { may_fall_back: true, ..self }
    }

    /// The cluster's `host:port`, if the folder has both files.
    pub fn address(&self) -> Option<String> {
        let content = self.content();
        let (host, port) = (content.files.get(HOST)?.trim(), content.files.get(PORT)?.trim());
        Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
    }

    pub(super) fn tls(&self) -> Tls {
        self.content().tls.clone().falling_back(self.may_fall_back)
    }

    pub(super) fn bearer(&self) -> Option<MetadataValue<Ascii>> {
        self.content().bearer.clone()
    }

    pub(super) fn token(&self) -> String {
        self.content().files.get(TOKEN).unwrap_or_default().trim().to_owned()
    }

    fn content(&self) -> Arc<Content> {
        let mut known = self.source.known.lock().unwrap_or_else(PoisonError::into_inner);
        let (content, read_at) = &mut *known;
        if let Some(folder) = self.source.folder.as_ref().filter(|_| read_at.elapsed() >= READ_EVERY) {
            *read_at = Instant::now();
            let changed = read(folder).ok().filter(|files| *files != content.files);
            if let Some(Ok(new)) = changed.map(Content::new) {
                *content = Arc::new(new);
            }
        }
        Arc::clone(content)
    }
}

fn read(folder: &Path) -> Result<Files, String> {
    let files = Files::read(folder, &[CA, TOKEN, HOST, PORT])?;
    match [CA, TOKEN].into_iter().find(|name| files.get(name).is_none()) {
        None => Ok(files),
        Some(name) => Err(format!(
            "there is no {}; credentials are a folder with {CA} and {TOKEN}, such as users/NAME or a user's mounted Secret",
            folder.join(name).display()
        )),
    }
}

impl Content {
    fn new(files: Files) -> Result<Content, String> {
        let roots = tls::roots(files.get(CA).unwrap_or_default()).map_err(|why| format!("{CA} {why}"))?;
        let tls = Tls::new(roots, None).map_err(|error| error.to_string())?;
        let bearer = files.get(TOKEN).map(|token| bearer(token.trim())).transpose().map_err(|error| error.message)?;
        Ok(Content { files, tls, bearer })
    }
}

/// Credentials are equal if they have the same folder, or else the same content.
impl PartialEq for Credentials {
    fn eq(&self, other: &Credentials) -> bool {
        self.may_fall_back == other.may_fall_back
            && self.source.folder == other.source.folder
            && (self.source.folder.is_some() || self.content().files == other.content().files)
    }
}

impl Eq for Credentials {}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("folder", &self.source.folder).finish_non_exhaustive()
    }
}

/// The value of the header `authorization`.
pub(super) fn bearer(token: &str) -> Result<MetadataValue<Ascii>, KvError> {
    let wrong = || KvError::invalid_argument("a token is one line of visible ASCII characters");
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(wrong());
    }
    let mut bearer: MetadataValue<Ascii> = format!("Bearer {token}").parse().map_err(|_| wrong())?;
    bearer.set_sensitive(true);
    Ok(bearer)
}
