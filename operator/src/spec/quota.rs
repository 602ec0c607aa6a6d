//! The field `maxBytes` of buckets and users. Like a quantity of Kubernetes, it is a number or a text with a unit.

use serde::{Deserialize, Serialize};

/// What messages say is allowed.
pub(crate) const ALLOWED: &str = "a number of bytes from 1 on, or up to six digits with a unit, such as 500Mi or 10G";

/// A size as it was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "a number of bytes, or a size such as 500Mi")]
#[allow(missing_docs)]
pub enum MaxBytes {
    Number(i64),
    Text(String),
}

impl MaxBytes {
    /// The bytes, or `None` if the CRD refuses this.
    pub fn bytes(&self) -> Option<u64> {
        let text = match self {
            MaxBytes::Number(bytes) => return u64::try_from(*bytes).ok().filter(|bytes| *bytes > 0),
            MaxBytes::Text(text) => text,
        };
        let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
        let digits_max = match unit {
            "" => 18,
            "k" | "M" | "G" | "T" | "Ki" | "Mi" | "Gi" | "Ti" => 6,
            _ => 0,
        };
        let is_allowed = (1..=digits_max).contains(&(text.len() - unit.len())) && !text.starts_with('0');
        driftkv_user_io::size::bytes(text).ok().filter(|_| is_allowed)
    }
}

#[cfg(feature = "crd")]
pub(super) fn schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "x-kubernetes-int-or-string": true,
        "minimum": 1,
        "pattern": "^[1-9]([0-9]{0,17}|[0-9]{0,5}([kMGT]|[KMGT]i))$",
    })
}
