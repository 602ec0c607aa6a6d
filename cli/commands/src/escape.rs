//! Escapes the control characters in a message. Both `error` and `style` build on it.

use driftkv_user_io::shell::one_line;

/// Text of several lines for a terminal. Tabs become spaces.
pub fn lines(text: &str) -> String {
    text.split('\n').map(|line| one_line(&line.replace('\t', "    "))).collect::<Vec<_>>().join("\n")
}
