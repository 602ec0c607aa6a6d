//! The files of a node and of a user. On Kubernetes they are the keys of a Secret, and elsewhere they lie in a folder.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read};
use std::path::Path;

use ring::digest::{Context, SHA256};

/// The certificates of the CAs that are trusted.
pub const CA: &str = "ca.crt";
/// The nodes' certificate, followed by its chain.
pub const CERTIFICATE: &str = "tls.crt";
/// The key of the nodes' certificate.
pub const KEY: &str = "tls.key";
/// See [`Access`](super::Access).
pub const ACCESS: &str = "access.yaml";
/// A certificate from elsewhere, for names that the nodes' own one lacks.
pub const EXTERNAL_CERTIFICATE: &str = "external.crt";
/// The key of that certificate.
pub const EXTERNAL_KEY: &str = "external.key";
/// The token of a user or of the administrator.
pub const TOKEN: &str = "token";
/// The host at which a user reaches the cluster.
pub const HOST: &str = "host";
/// The client port at that host.
pub const PORT: &str = "port";
/// The files that every node needs.
pub const OF_NODES: [&str; 4] = [CA, CERTIFICATE, KEY, ACCESS];

/// The files with which nodes call another region: the CAs of that region, and the token that it has given to this one.
pub fn of_region(region: &str) -> [String; 2] {
    [CA, TOKEN].map(|name| format!("region-{region}.{name}"))
}

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Texts by the names of their files. `Debug` shows only the names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Files(pub BTreeMap<String, String>);

impl Files {
    /// Reads those of `names` that `folder` has.
    ///
    /// Errors: a sentence that names a file which cannot be read or is no text.
    pub fn read(folder: &Path, names: &[&str]) -> Result<Files, String> {
        let mut files = Files::default();
        for name in names {
            let path = folder.join(name);
            let bytes = match read(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                read => read.map_err(|error| format!("cannot read {}: {error}", path.display()))?,
            };
            let text = driftkv_user_io::text::decode(bytes).map_err(|why| format!("{} {why}", path.display()))?;
            files.0.insert((*name).to_owned(), text);
        }
        Ok(files)
    }

    /// The text of one file.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Names the content of a node's folder. The external certificate has another source, so it does not count.
    /// Neither does the way in which lines end.
    pub fn hash(&self) -> String {
        let mut hash = Context::new(&SHA256);
        for name in OF_NODES {
            for line in self.get(name).unwrap_or_default().trim().lines() {
                hash.update(line.trim_end().as_bytes());
                hash.update(b"\n");
            }
            hash.update(b"\0");
        }
        hex(hash.finish().as_ref().get(..8).unwrap_or_default())
    }
}

impl<const N: usize> From<[(&str, String); N]> for Files {
    fn from(files: [(&str, String); N]) -> Files {
        Files(files.into_iter().map(|(name, text)| (name.to_owned(), text)).collect())
    }
}

impl fmt::Debug for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe would wait for ever.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is no regular file"));
    }
    let mut bytes = Vec::new();
    let mut limited = std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1);
    limited.read_to_end(&mut bytes)?;
    if limited.limit() == 0 { Err(io::Error::other("it is larger than 1 MiB")) } else { Ok(bytes) }
}

/// Two hexadecimal digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}
