//! Decides whether a program may draw on a stream, use colours there, and outlive its terminal.
//! `TERM`, `NO_COLOR` and `nohup` say so for all programs at once.

use std::ffi::OsString;
use std::io::IsTerminal;

/// Whether the stream is a terminal that knows colours and can move its cursor. `TERM=dumb` says
/// that it cannot.
pub fn can_draw(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && knows_codes(std::env::var_os("TERM"))
}

/// Whether text on the stream gets colours: only if it can be drawn on, and without `NO_COLOR`.
pub fn has_colours(stream: &impl IsTerminal) -> bool {
    can_draw(stream) && wants_colours(std::env::var_os("NO_COLOR"))
}

/// Whether this process was started so that it ignores the end of its terminal. Only Linux tells.
pub fn ignores_hangup() -> bool {
    std::fs::read_to_string("/proc/self/status").is_ok_and(|status| has_hangup(&status))
}

/// Whether SIGHUP, which is signal 1, is in the set `SigIgn` of `status`.
fn has_hangup(status: &str) -> bool {
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.and_then(|set| u64::from_str_radix(set.trim(), 16).ok()).is_some_and(|set| set & 1 == 1)
}

fn knows_codes(term: Option<OsString>) -> bool {
    term.is_none_or(|name| name != "dumb")
}

fn wants_colours(no_color: Option<OsString>) -> bool {
    no_color.is_none_or(|value| value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::{has_hangup, knows_codes, wants_colours};

    #[test]
    fn the_environment_turns_codes_and_colours_off() {
        assert!(!knows_codes(Some("dumb".into())) && knows_codes(Some("xterm".into())) && knows_codes(None));
        assert!(!wants_colours(Some("1".into())) && wants_colours(Some("".into())) && wants_colours(None));
    }

    #[test]
    fn the_end_of_the_terminal_is_ignored_only_if_the_system_says_so() {
        assert!(has_hangup("Name:\tdriftkv\nSigIgn:\t0000000000001001\n"));
        for status in ["", "SigIgn:\t0000000000001000\n", "SigCgt:\t0000000000000001\n", "SigIgn:\tx\n"] {
            assert!(!has_hangup(status), "{status:?}");
        }
    }
}
