//! One database of the Redis API, as a flag and the file declare it.
//! Invariant: `allow` has no default, because libraries hide the errors of a command that is refused.
//! Not here: which numbers and buckets fit the cluster (`driftkv_config::redis`).

use std::collections::BTreeSet;
use std::str::FromStr;

use driftkv_config::redis::{Allowance, Database, UnknownAllowance};
use driftkv_user_io::duration;
use serde::Deserialize;

/// How the flag is written.
const FORM: &str = "NUMBER,bucket=NAME,allow=Conditions+Counters[,default-expiry=1d]";
/// How the flag says that a database allows nothing more.
const NONE: &str = "none";

/// One declaration.
#[derive(Clone, Debug, Deserialize)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a database, such as {number: 0, bucket: sessions, allow: [Conditions]}"
)]
pub struct DeclaredDatabase {
    number: u32,
    bucket: String,
    allow: Vec<Allowed>,
    default_expiry: Option<Expiry>,
}

/// In milliseconds.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Expiry(u64);

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Allowed(Allowance);

impl FromStr for DeclaredDatabase {
    type Err = String;

    fn from_str(text: &str) -> Result<DeclaredDatabase, String> {
        let mut parts = text.split(',').map(str::trim_ascii);
        let number = parts.next().and_then(|number| number.parse().ok());
        let number = number.ok_or_else(|| format!("the number of the database comes first: write {FORM}"))?;
        let (mut bucket, mut allow, mut default_expiry) = (None, None, None);
        for part in parts {
            let (setting, value) = part.split_once('=').unwrap_or((part, ""));
            let was_set = match setting {
                "bucket" => bucket.replace(value.to_owned()).is_some(),
                "allow" => allow.replace(allowed(value)?).is_some(),
                "default-expiry" => default_expiry.replace(value.to_owned().try_into()?).is_some(),
                _ => return Err(format!("`{setting}` is no setting of a database: write {FORM}")),
            };
            if was_set {
                return Err(format!("{setting} is set twice"));
            }
        }
        let bucket = bucket.ok_or_else(|| format!("bucket is missing: write {FORM}"))?;
        let allow = allow.ok_or_else(|| format!("allow is missing: write {FORM}, or allow={NONE}"))?;
        Ok(DeclaredDatabase { number, bucket, allow, default_expiry })
    }
}

impl From<&DeclaredDatabase> for Database {
    fn from(declared: &DeclaredDatabase) -> Database {
        let allow: BTreeSet<Allowance> = declared.allow.iter().map(|allowed| allowed.0).collect();
        Database {
            number: declared.number,
            bucket: declared.bucket.clone(),
            allow,
            default_expiry_ms: declared.default_expiry.map(|expiry| expiry.0),
        }
    }
}

impl TryFrom<String> for Expiry {
    type Error = String;

    fn try_from(word: String) -> Result<Expiry, String> {
        duration::ms(&word).map(Expiry)
    }
}

impl TryFrom<String> for Allowed {
    type Error = UnknownAllowance;

    fn try_from(word: String) -> Result<Allowed, UnknownAllowance> {
        word.parse().map(Allowed)
    }
}

/// The value of the flag that declares `database`.
pub fn written(database: &Database) -> String {
    let names: Vec<&str> = database.allow.iter().map(|allowance| allowance.name()).collect();
    let allow = if names.is_empty() { NONE.to_owned() } else { names.join("+") };
    let expiry =
        database.default_expiry_ms.map(|ms| format!(",default-expiry={}", duration::written(ms))).unwrap_or_default();
    format!("{},bucket={},allow={allow}{expiry}", database.number, database.bucket)
}

fn allowed(value: &str) -> Result<Vec<Allowed>, String> {
    match value {
        NONE => Ok(Vec::new()),
        "" => Err(format!("allow is empty: write allow={NONE}, or allowances with + between them")),
        _ => value.split('+').map(|word| word.parse().map(Allowed).map_err(|error| error.to_string())).collect(),
    }
}
