//! The reply to a Redis command, whichever version of RESP carries it, and its bytes between nodes.
//! Not here: RESP itself, which the listener of a node writes.

use std::fmt::Display;

use bytes::{BufMut, Bytes, BytesMut};

use super::codec::{Malformed, Reader, put_bytes};

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// No value.
    Nil,
    /// No array. `EXEC` answers so if a watched key has changed.
    NilArray,
    /// One line, such as `OK`.
    Status(Bytes),
    /// One line, whose first word says the kind of the error.
    Error(Bytes),
    /// A number.
    Integer(i64),
    /// Any bytes.
    Bulk(Bytes),
    /// Text that people should see as it is.
    Verbatim(Bytes),
    /// Replies with an order.
    Array(Vec<Frame>),
    /// Replies without one.
    Set(Vec<Frame>),
    /// Names and values in turn.
    Map(Vec<Frame>),
    /// The text of a floating-point number.
    Double(Bytes),
    /// Members and their scores or values in turn. RESP3 makes an array of each pair.
    Pairs(Vec<Frame>),
    /// What a subscriber gets without asking. After the replies of a transaction, it is a channel and a message that a
    /// script has published.
    Push(Vec<Frame>),
}

impl Frame {
    /// The reply to most writes.
    pub const OK: Frame = Frame::Status(Bytes::from_static(b"OK"));
    /// How deep the reply of a script may be nested.
    pub const DEPTH_MAX: usize = 32;

    /// An error of the general kind, `ERR`.
    pub fn error(why: impl Display) -> Frame {
        Frame::Error(format!("ERR {why}").into())
    }

    /// The error for a command with too few or too many words.
    pub fn wrong_arity(command: &str) -> Frame {
        Frame::error(format_args!("wrong number of arguments for '{}' command", command.to_ascii_lowercase()))
    }

    /// The error for options that make no sense.
    pub fn syntax_error() -> Frame {
        Frame::error("syntax error")
    }

    /// A value, or nil.
    pub fn bulk(value: Option<&Bytes>) -> Frame {
        value.cloned().map_or(Frame::Nil, Frame::Bulk)
    }

    /// A count.
    pub fn count(count: usize) -> Frame {
        Frame::Integer(count as i64)
    }

    /// About how much memory it takes, if it shares no bytes.
    pub fn size(&self) -> usize {
        size_of::<Frame>()
            + match self {
                Frame::Nil | Frame::NilArray | Frame::Integer(_) => 0,
                Frame::Status(bytes)
                | Frame::Error(bytes)
                | Frame::Bulk(bytes)
                | Frame::Verbatim(bytes)
                | Frame::Double(bytes) => bytes.len(),
                Frame::Array(items)
                | Frame::Set(items)
                | Frame::Map(items)
                | Frame::Pairs(items)
                | Frame::Push(items) => items.iter().map(Frame::size).sum(),
            }
    }

    pub(crate) fn write_all(frames: &[Frame], out: &mut BytesMut) {
        out.put_u32(frames.len() as u32);
        for frame in frames {
            out.put_u8(frame.kind());
            match frame {
                Frame::Nil | Frame::NilArray => {}
                Frame::Integer(number) => out.put_i64(*number),
                Frame::Status(bytes)
                | Frame::Error(bytes)
                | Frame::Bulk(bytes)
                | Frame::Verbatim(bytes)
                | Frame::Double(bytes) => put_bytes(out, bytes),
                Frame::Array(items)
                | Frame::Set(items)
                | Frame::Map(items)
                | Frame::Pairs(items)
                | Frame::Push(items) => Frame::write_all(items, out),
            }
        }
    }

    fn kind(&self) -> u8 {
        match self {
            Frame::Nil => 0,
            Frame::NilArray => 1,
            Frame::Status(_) => 2,
            Frame::Error(_) => 3,
            Frame::Integer(_) => 4,
            Frame::Bulk(_) => 5,
            Frame::Array(_) => 6,
            Frame::Set(_) => 7,
            Frame::Map(_) => 8,
            Frame::Verbatim(_) => 9,
            Frame::Double(_) => 10,
            Frame::Pairs(_) => 11,
            Frame::Push(_) => 12,
        }
    }

    pub(crate) fn read_all(r: &mut Reader, depth: usize) -> Result<Vec<Frame>, Malformed> {
        if depth > Frame::DEPTH_MAX {
            return Err(Malformed("a reply is nested too deeply"));
        }
        let read = |r: &mut Reader| {
            Ok(match r.u8()? {
                0 => Frame::Nil,
                1 => Frame::NilArray,
                2 => Frame::Status(r.bytes()?),
                3 => Frame::Error(r.bytes()?),
                4 => Frame::Integer(r.u64()?.cast_signed()),
                5 => Frame::Bulk(r.bytes()?),
                6 => Frame::Array(Frame::read_all(r, depth + 1)?),
                7 => Frame::Set(Frame::read_all(r, depth + 1)?),
                8 => Frame::Map(Frame::read_all(r, depth + 1)?),
                9 => Frame::Verbatim(r.bytes()?),
                10 => Frame::Double(r.bytes()?),
                11 => Frame::Pairs(Frame::read_all(r, depth + 1)?),
                12 => Frame::Push(Frame::read_all(r, depth + 1)?),
                _ => return Err(Malformed("unknown kind of reply")),
            })
        };
        (0..r.count(1)?).map(|_| read(r)).collect()
    }
}

impl From<bool> for Frame {
    fn from(is_true: bool) -> Frame {
        Frame::Integer(is_true.into())
    }
}
