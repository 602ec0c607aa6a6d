//! Shows the status again and again, until Ctrl-C or until nobody reads it. A terminal is refreshed
//! in place. Elsewhere, and on a terminal that cannot move its cursor, one block follows another.
//! Invariants: a terminal is never empty, because each picture is drawn over the last. To be
//! stopped is success, and so is a reader that goes away.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::sleep;

use crate::error::Failure;
use crate::signals::Signals;
use crate::style;

/// Moves the cursor to the top. The new picture clears the rest of each line, and then all lines
/// below.
const HOME: &str = "\x1b[H";
const REST_OF_LINE: &str = "\x1b[K";
const REST_OF_SCREEN: &str = "\x1b[J";
const CLEAR: &str = "\x1b[2J";

/// Prints what `look` returns, every `interval`.
pub async fn watch(interval: Duration, mut look: impl AsyncFnMut() -> Result<String, Failure>) -> Result<(), Failure> {
    let mut signals = Signals::new()?;
    let is_drawn = style::can_draw(&std::io::stdout());
    if is_drawn {
        style::print(CLEAR)?;
    }
    loop {
        let text = tokio::select! {
            text = look() => text?,
            () = signals.next() => return Ok(()),
        };
        if !style::print_to_reader(if is_drawn { in_place(&text) } else { text })? {
            return Ok(());
        }
        tokio::select! {
            () = sleep(interval) => {}
            () = signals.next() => return Ok(()),
        }
    }
}

/// The text, with the codes that draw it over the last one.
fn in_place(text: &str) -> String {
    format!("{HOME}{}{REST_OF_SCREEN}", text.replace('\n', &format!("{REST_OF_LINE}\n")))
}

/// `12:34:56 UTC`.
pub fn time_of_day() -> String {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs()) % 86_400;
    format!("{:02}:{:02}:{:02} UTC", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::in_place;

    #[test]
    fn a_shorter_picture_leaves_nothing_of_a_longer_one() {
        assert_eq!(in_place("one\ntwo\n"), "\x1b[Hone\x1b[K\ntwo\x1b[K\n\x1b[J");
    }
}
