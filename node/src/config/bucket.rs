//! The settings of one bucket, as a flag and the file declare them.
//! Invariant: both have the same names for them, and refuse a name that is unknown or comes twice.
//! Not here: which values fit the cluster (`driftkv_core::buckets`).

use std::str::FromStr;

use driftkv_core::buckets::{self, Bucket};
use driftkv_core::quota::Quota;
use driftkv_user_io::duration;
use serde::Deserialize;

use super::size::{self, Size};

/// How the flag is written.
const FORM: &str = "NAME[,conflicts=last-write-wins][,default-ttl=1h][,read-quorum=2][,write-quorum=2]\
                    [,max-keys=1000][,max-bytes=1Gi]";

/// One declaration.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a bucket, such as {name: sessions, default-ttl: 1h}"
)]
pub struct Declared {
    name: String,
    conflicts: Option<Conflicts>,
    default_ttl: Option<Ttl>,
    read_quorum: Option<u32>,
    write_quorum: Option<u32>,
    max_keys: Option<u64>,
    max_bytes: Option<Size<u64>>,
}

/// It may also be spelt as in a manifest.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Conflicts(buckets::Conflicts);

/// In milliseconds. 0 is for ever.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Ttl(u64);

impl FromStr for Declared {
    type Err = String;

    fn from_str(text: &str) -> Result<Declared, String> {
        let mut parts = text.split(',').map(str::trim_ascii);
        let name = parts.next().filter(|name| !name.is_empty() && !name.contains('='));
        let name = name.ok_or_else(|| format!("the name of the bucket comes first: write {FORM}"))?;
        let mut bucket = Declared { name: name.to_owned(), ..Declared::default() };
        for part in parts {
            let (setting, value) = part.split_once('=').unwrap_or((part, ""));
            let quorum = || value.parse().map_err(|_| format!("{setting} is `{value}`; allowed is a number of nodes"));
            let keys = || value.parse().map_err(|_| format!("{setting} is `{value}`; allowed is a number of keys"));
            let was_set = match setting {
                "conflicts" => bucket.conflicts.replace(value.to_owned().try_into()?).is_some(),
                "default-ttl" => bucket.default_ttl.replace(value.to_owned().try_into()?).is_some(),
                "read-quorum" => bucket.read_quorum.replace(quorum()?).is_some(),
                "write-quorum" => bucket.write_quorum.replace(quorum()?).is_some(),
                "max-keys" => bucket.max_keys.replace(keys()?).is_some(),
                "max-bytes" => bucket.max_bytes.replace(Size(size::parse(value)?)).is_some(),
                _ => return Err(format!("`{setting}` is no setting of a bucket: write {FORM}")),
            };
            if was_set {
                return Err(format!("{setting} is set twice"));
            }
        }
        Ok(bucket)
    }
}

impl From<&Declared> for Bucket {
    fn from(declared: &Declared) -> Bucket {
        Bucket {
            name: declared.name.clone(),
            conflicts: declared.conflicts.map(|conflicts| conflicts.0).unwrap_or_default(),
            default_ttl_ms: declared.default_ttl.map(|ttl| ttl.0),
            read_quorum: declared.read_quorum,
            write_quorum: declared.write_quorum,
            quota: Quota { keys_max: declared.max_keys, bytes_max: declared.max_bytes.map(u64::from) },
        }
    }
}

impl TryFrom<String> for Conflicts {
    type Error = String;

    fn try_from(word: String) -> Result<Conflicts, String> {
        match word.as_str() {
            "siblings" | "Siblings" => Ok(Conflicts(buckets::Conflicts::Siblings)),
            "last-write-wins" | "LastWriteWins" => Ok(Conflicts(buckets::Conflicts::LastWriteWins)),
            _ => Err(format!("conflicts is `{word}`; allowed are siblings and last-write-wins")),
        }
    }
}

impl TryFrom<String> for Ttl {
    type Error = String;

    /// Zero is refused, because people disagree on whether it means at once or never.
    fn try_from(word: String) -> Result<Ttl, String> {
        match duration::ms(&word) {
            _ if word == "never" => Ok(Ttl(0)),
            Ok(0) => Err("default-ttl is 0; write `never` for values that do not expire".to_owned()),
            read => read.map(Ttl),
        }
    }
}

/// The value of the flag that declares `bucket`.
pub fn written(bucket: &Bucket) -> String {
    let ttl = |ms| if ms == 0 { "never".to_owned() } else { duration::written(ms) };
    let settings = [
        (bucket.conflicts == buckets::Conflicts::LastWriteWins).then(|| "conflicts=last-write-wins".to_owned()),
        bucket.default_ttl_ms.map(|ms| format!("default-ttl={}", ttl(ms))),
        bucket.read_quorum.map(|r| format!("read-quorum={r}")),
        bucket.write_quorum.map(|w| format!("write-quorum={w}")),
        bucket.quota.keys_max.map(|keys| format!("max-keys={keys}")),
        bucket.quota.bytes_max.map(|bytes| format!("max-bytes={bytes}")),
    ];
    settings.into_iter().flatten().fold(bucket.name.clone(), |text, setting| format!("{text},{setting}"))
}
