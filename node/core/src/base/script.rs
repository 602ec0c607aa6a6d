//! The interface to the interpreter of scripts, which the driver brings. Core has none, because that needs C.

use bytes::Bytes;

use super::frame::Frame;

/// Runs a script. It reaches its key only through the last argument, which takes the words of a command.
pub type Interpreter = fn(&Script, Invocation, &mut dyn FnMut(Vec<Bytes>) -> Frame) -> Result<Frame, Interrupt>;

/// For whom a script runs.
#[derive(Clone, Copy, Debug)]
pub struct Invocation<'a> {
    /// The key of its transaction.
    pub key: &'a Bytes,
    /// It is empty on an unsecured cluster.
    pub user: &'a Bytes,
    /// Whether no script of its transaction has run before it. They all share one budget of time.
    pub is_first: bool,
}

/// Why a transaction ends without any effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Interrupt {
    /// It has met a limit that Redis does not have. The text names that.
    Limit(String),
    /// The user's scripts have had their share of the node's time for the moment.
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
