//! What a node answers to every call while it opens its data, which may take an hour if it converts them.
//! The answer is the error NOT_READY, so that callers of every release wait or go elsewhere. Its message
//! begins with fixed words, which are part of the contract.

use std::fmt;

const UNDER_WAY: &str = "still starting: ";
const CANNOT_CONVERT: &str = "cannot convert its data: ";

/// Why a node takes no calls yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Opening {
    /// It works on its data. The text says how far it is, and changes when it gets on.
    UnderWay(String),
    /// It lacks the disk or the memory to convert its data, has changed nothing, and will end. The text says
    /// what it needs.
    CannotConvert(String),
}

impl Opening {
    /// The exit code of a node that cannot convert its data.
    pub const EXIT_CANNOT_CONVERT: u8 = 4;

    /// What the text of an error says about the opening, whatever callers have put in front of it.
    pub fn in_error(text: &str) -> Option<Opening> {
        let after = |mark| text.split_once(mark).map(|(_, rest)| rest.to_owned());
        after(CANNOT_CONVERT).map(Opening::CannotConvert).or_else(|| after(UNDER_WAY).map(Opening::UnderWay))
    }
}

impl fmt::Display for Opening {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Opening::UnderWay(progress) => write!(f, "{UNDER_WAY}{progress}"),
            Opening::CannotConvert(why) => write!(f, "{CANNOT_CONVERT}{why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Opening;

    #[test]
    fn it_is_found_behind_what_callers_put_in_front() {
        for opening in [Opening::UnderWay("copying: 4%".to_owned()), Opening::CannotConvert("no room".to_owned())] {
            assert_eq!(Opening::in_error(&format!("10.0.0.1:7402: not ready: {opening}")), Some(opening));
        }
        assert_eq!(Opening::in_error("10.0.0.1:7402: no answer in 3 s"), None);
    }
}
