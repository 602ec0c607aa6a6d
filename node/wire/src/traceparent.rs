//! The `traceparent` of W3C Trace Context, which clients and nodes pass on with a request.

use driftkv_core::message::Trace;

/// The name of the header and of the gRPC metadata.
pub const HEADER: &str = "traceparent";
/// The length of `version-trace-span-flags` in characters.
const TEXT_BYTES: usize = 55;
const SAMPLED: u8 = 1;

/// What a caller says about the trace of its request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Caller {
    /// Nothing, or nothing that can be read. Whoever gets the request may start a trace.
    #[default]
    Silent,
    /// The request belongs to this trace, which is recorded.
    Recorded(Trace),
    /// The request belongs to a trace that is not recorded. Nobody may record it.
    NotRecorded,
}

impl Caller {
    /// The trace to record.
    pub fn recorded(self) -> Option<Trace> {
        match self {
            Caller::Recorded(trace) => Some(trace),
            Caller::Silent | Caller::NotRecorded => None,
        }
    }
}

/// Reads a `traceparent`. One that is malformed says nothing.
pub fn parse(text: &str) -> Caller {
    match read(text) {
        Some((trace, flags)) if flags & SAMPLED != 0 => Caller::Recorded(trace),
        Some(_) => Caller::NotRecorded,
        None => Caller::Silent,
    }
}

/// The trace and its flags, or `None` if the text is malformed.
fn read(text: &str) -> Option<(Trace, u8)> {
    let bytes = text.as_bytes();
    let is_whole = bytes.len() == TEXT_BYTES || (bytes.len() > TEXT_BYTES && !text.starts_with("00"));
    let has_dashes = [2, 35, 52].iter().all(|at| bytes.get(*at) == Some(&b'-'));
    let is_hex = |b: &u8| b.is_ascii_digit() || (b'a'..=b'f').contains(b) || *b == b'-';
    if !is_whole || !has_dashes || text.starts_with("ff") || !bytes.iter().take(TEXT_BYTES).all(is_hex) {
        return None;
    }
    let id = u128::from_str_radix(text.get(3..35)?, 16).ok()?;
    let span = u64::from_str_radix(text.get(36..52)?, 16).ok()?;
    let flags = u8::from_str_radix(text.get(53..55)?, 16).ok()?;
    (id != 0 && span != 0).then_some((Trace { id, span }, flags))
}

/// Writes a `traceparent` that says that the trace is recorded.
pub fn format(trace: &Trace) -> String {
    format!("00-{:032x}-{:016x}-{SAMPLED:02x}", trace.id, trace.span)
}

#[cfg(test)]
mod tests {
    use driftkv_core::message::Trace;

    use super::{Caller, format, parse};

    const TEXT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn a_span_is_written_as_it_is_read() {
        let trace = Trace { id: 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736, span: 0x00f0_67aa_0ba9_02b7 };
        assert_eq!((parse(TEXT), format(&trace).as_str()), (Caller::Recorded(trace), TEXT));
        let later = format!("01{}-more", &TEXT[2..]);
        assert_eq!(parse(&later), Caller::Recorded(trace), "a later version may say more");
    }

    #[test]
    fn the_first_flag_alone_says_whether_a_trace_is_recorded() {
        for (flags, is_recorded) in [("00", false), ("02", false), ("fe", false), ("01", true), ("03", true)] {
            let caller = parse(&TEXT.replace("-01", &format!("-{flags}")));
            assert_eq!(caller.recorded().is_some(), is_recorded, "{flags}");
            assert_eq!(caller == Caller::NotRecorded, !is_recorded, "{flags}");
        }
    }

    #[test]
    fn what_is_malformed_says_nothing() {
        let [upper, more] = [TEXT.to_uppercase(), format!("{TEXT}-more")];
        let (no_trace, no_span) = (
            TEXT.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            TEXT.replace("00f067aa0ba902b7", &"0".repeat(16)),
        );
        let (no_version, letters, signs) =
            (format!("ff{}", &TEXT[2..]), TEXT.replace("4b", "4g"), TEXT.replace("-4b", "-+b"));
        let dashes = TEXT.replace("2b7-01", "2b-701");
        for text in [&upper, &more, &no_trace, &no_span, &no_version, &letters, &signs, &dashes, "", "00-", "\u{e9}"] {
            assert_eq!(parse(text), Caller::Silent, "{text:?}");
        }
    }
}
