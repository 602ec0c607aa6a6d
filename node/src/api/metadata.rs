//! Reads the pass, the connection, the trace and the deadline from the head of a request of gRPC or plain HTTP.
//! The header `grpc-timeout` has at most 8 digits and a unit, as the specification of gRPC over HTTP/2 says.

use axum::http::{Extensions, HeaderMap};
use driftkv_wire::traceparent;

use super::entry::CallInfo;
use crate::connections::ConnectInfo;
use crate::security::AuthContext;

const TIMEOUT_HEADER: &str = "grpc-timeout";
const DIGITS_MAX: usize = 8;
/// We answer a little before the client's deadline, so that our report of what was missing still
/// arrives. This is a tenth of the time, but at most this long.
const GRACE_MS_MAX: u64 = 50;

/// Describes the call with this head. A header that cannot be read is ignored, as gRPC demands.
pub fn call_info(headers: &HeaderMap, mut extensions: Extensions) -> CallInfo {
    let text = |name: &'static str| headers.get(name).and_then(|value| value.to_str().ok());
    CallInfo {
        pass: take_pass(&mut extensions),
        client: extensions.remove::<ConnectInfo>().map(|connection| connection.client),
        trace: text(traceparent::HEADER).map(traceparent::parse).unwrap_or_default(),
        left_ms: text(TIMEOUT_HEADER).and_then(milliseconds).map(without_grace),
    }
}

/// The pass that the guard has given to a call. An unsecured node has no guard.
pub fn take_pass(extensions: &mut Extensions) -> AuthContext {
    extensions.remove().unwrap_or_default()
}

/// Whether a proxy says that it has sent this call before. Istio repeats calls by default, and the client never knows.
pub fn is_repeated(headers: &HeaderMap) -> bool {
    let count = headers.get("x-envoy-attempt-count").and_then(|count| count.to_str().ok());
    count.and_then(|count| count.parse::<u32>().ok()).is_some_and(|count| count > 1)
}

fn without_grace(header_ms: u64) -> u32 {
    let left_ms = header_ms.saturating_sub((header_ms / 10).min(GRACE_MS_MAX)).max(1);
    u32::try_from(left_ms).unwrap_or(u32::MAX)
}

fn milliseconds(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if number.is_empty() || number.len() > DIGITS_MAX || !number.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let number: u64 = number.parse().ok()?;
    Some(match unit {
        "H" => number * 3_600_000,
        "M" => number * 60_000,
        "S" => number * 1_000,
        "m" => number,
        "u" => number / 1_000,
        "n" => number / 1_000_000,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use axum::http::{Extensions, HeaderMap, HeaderValue};

    use super::call_info;

    fn timeout_ms(options_ms: u32, metadata: &HeaderMap) -> u32 {
        call_info(metadata, Extensions::new()).timeout_ms(options_ms)
    }

    fn with_header(options_ms: u32, header: &str) -> u32 {
        let mut metadata = HeaderMap::new();
        metadata.insert("grpc-timeout", header.parse().unwrap());
        timeout_ms(options_ms, &metadata)
    }

    #[test]
    fn the_shorter_of_options_and_header_counts() {
        assert_eq!(timeout_ms(70, &HeaderMap::new()), 70);
        assert_eq!(with_header(70, "1S"), 70);
        assert_eq!(with_header(5_000, "1S"), 950);
        assert_eq!(with_header(0, "1S"), 950);
    }

    #[test]
    fn every_unit_is_read_and_a_little_is_kept_back() {
        let left = ["2H", "3M", "4S", "500m", "20000u", "9000000n"].map(|header| with_header(0, header));
        assert_eq!(left, [7_199_950, 179_950, 3_950, 450, 18, 9]);
        assert_eq!(with_header(0, "1n"), 1);
        assert_eq!(with_header(0, "99999999H"), u32::MAX);
    }

    #[test]
    fn a_header_that_cannot_be_read_counts_as_none() {
        for header in ["", "S", "10", "1.5S", "-1S", "123456789m", "5s", "5é"] {
            let mut metadata = HeaderMap::new();
            let Ok(value) = HeaderValue::try_from(header) else { continue };
            metadata.insert("grpc-timeout", value);
            assert_eq!(timeout_ms(70, &metadata), 70, "{header:?}");
        }
    }
}
