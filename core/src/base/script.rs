//! The interface to the interpreter of scripts, which the driver brings. Core has none, because that needs C.

use bytes::Bytes;

use super::frame::Frame;

/// Runs a script with its key. It reaches that only through the last argument, which takes
/// the words of a command.
pub type Interpreter = fn(&Script, &Bytes, &mut dyn FnMut(Vec<Bytes>) -> Frame) -> Result<Frame, Interrupt>;

/// Why a transaction ends without any effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Interrupt {
    /// It has met a limit that Redis does not have. The text names that.
    Limit(String),
    /// Scripts have had their share of the node's time for the moment.
    Busy,
}

/// A script with its arguments. Its text travels, so only listeners keep scripts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// In Lua 5.1.
    pub text: Bytes,
    /// How often it has declared its one key. With 0 it reaches none.
    pub key_count: u32,
    /// Its `ARGV`.
    pub arguments: Vec<Bytes>,
}
