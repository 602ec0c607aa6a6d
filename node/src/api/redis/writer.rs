//! Writes replies as RESP2 or RESP3.

use driftkv_core::redis::Frame;

/// The version of RESP that a connection has chosen with `HELLO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Resp2 = 2,
    Resp3 = 3,
}

pub(super) fn write(out: &mut Vec<u8>, frame: &Frame, protocol: Protocol) {
    let is_new = protocol == Protocol::Resp3;
    let (sign, count, items) = match frame {
        Frame::Nil | Frame::NilArray if is_new => return out.extend_from_slice(b"_\r\n"),
        Frame::Nil => return out.extend_from_slice(b"$-1\r\n"),
        Frame::NilArray => return out.extend_from_slice(b"*-1\r\n"),
        Frame::Status(text) => return line(out, b'+', text),
        Frame::Error(text) => return line(out, b'-', text),
        Frame::Integer(value) => return number(out, ':', *value),
        Frame::Double(text) if is_new => return line(out, b',', text),
        Frame::Bulk(bytes) | Frame::Verbatim(bytes) | Frame::Double(bytes) => {
            let (sign, format) = if is_new && matches!(frame, Frame::Verbatim(_)) { ('=', "txt:") } else { ('$', "") };
            number(out, sign, (format.len() + bytes.len()) as i64);
            out.extend_from_slice(format.as_bytes());
            out.extend_from_slice(bytes);
            return out.extend_from_slice(b"\r\n");
        }
        Frame::Set(items) if is_new => ('~', items.len(), items),
        Frame::Map(items) if is_new => ('%', items.len() / 2, items),
        Frame::Push(items) if is_new => ('>', items.len(), items),
        Frame::Pairs(items) if is_new => {
            number(out, '*', items.len() as i64 / 2);
            for pair in items.chunks(2) {
                number(out, '*', 2);
                pair.iter().for_each(|item| write(out, item, protocol));
            }
            return;
        }
        Frame::Array(items) | Frame::Set(items) | Frame::Map(items) | Frame::Pairs(items) | Frame::Push(items) => {
            ('*', items.len(), items)
        }
    };
    number(out, sign, count as i64);
    items.iter().for_each(|item| write(out, item, protocol));
}

/// The text may have words of the client, which must not end the line and pass for another reply.
fn line(out: &mut Vec<u8>, sign: u8, text: &[u8]) {
    out.push(sign);
    out.extend(text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }));
    out.extend_from_slice(b"\r\n");
}

fn number(out: &mut Vec<u8>, sign: char, value: i64) {
    out.push(sign as u8);
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
    out.extend_from_slice(b"\r\n");
}
