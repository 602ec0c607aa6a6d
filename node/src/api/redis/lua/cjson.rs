//! The library `cjson` of scripts, with the default settings of Lua CJSON.
//!
//! `serde_json` parses. The text is written here, because scripts store and compare it: Lua CJSON writes any bytes,
//! escapes slashes, and gives numbers 14 digits.
//! Invariant: a text that only Lua CJSON can read ends the script, so `pcall` cannot take it for a malformed one.

use std::cell::Cell;
use std::fmt;

use mlua::{Table, Value};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::library::{Arguments, Native, Problem};
use super::{MEMORY_BYTES_MAX, NO_MEMORY};

pub(super) const FUNCTIONS: &[(&str, Native)] = &[("encode", encode), ("decode", decode)];

/// `serde_json` reads no deeper.
const DEPTH_MAX: usize = 127;
/// An array that is longer than this must be at least half full.
const SPARSE_LENGTH_MAX: usize = 10;

struct Encoder<'a> {
    arguments: &'a Arguments<'a>,
    out: Vec<u8>,
}

/// Makes the values directly in Lua, whose memory is limited.
#[derive(Clone, Copy)]
struct Decoder<'a> {
    arguments: &'a Arguments<'a>,
    exhausted: &'a Cell<Option<mlua::Error>>,
}

fn encode(arguments: &Arguments) -> Result<Value, Problem> {
    check_count(arguments)?;
    let mut encoder = Encoder { arguments, out: Vec::new() };
    encoder.value(arguments.value(1)?, 0)?;
    Ok(Value::String(arguments.lua.create_string(encoder.out)?))
}

fn decode(arguments: &Arguments) -> Result<Value, Problem> {
    check_count(arguments)?;
    let (text, exhausted) = (arguments.string(1)?, &Cell::new(None));
    let text = with_numbers_as_bits(&text.as_bytes(), arguments)?;
    let mut json = serde_json::Deserializer::from_slice(&text);
    let value = Decoder { arguments, exhausted }.deserialize(&mut json).and_then(|value| json.end().map(|()| value));
    value.map_err(|error| exhausted.take().map_or_else(|| problem_of(&error), Problem::Exhausted))
}

fn check_count(arguments: &Arguments) -> Result<(), Problem> {
    if arguments.count == 1 { Ok(()) } else { Err(arguments.bad(1, "expected 1 argument")) }
}

/// Replaces each number by the bits of its value, and ends the text at a zero byte. Lua CJSON reads numbers as C does,
/// while `serde_json` refuses `007` and `nan`, and rounds long ones differently.
fn with_numbers_as_bits(mut text: &[u8], arguments: &Arguments) -> Result<Vec<u8>, Problem> {
    let mut encoder = Encoder { arguments, out: Vec::with_capacity(text.len()) };
    let is_in_word = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    loop {
        let length = match text {
            [] | [0, ..] => return Ok(encoder.out),
            [b'"', rest @ ..] => {
                let mut is_escaped = false;
                let is_end = |byte: &u8| {
                    let is_end = *byte == b'"' && !is_escaped;
                    is_escaped = *byte == b'\\' && !is_escaped;
                    is_end
                };
                rest.iter().position(is_end).ok_or_else(|| malformed("a string has no end"))? + 2
            }
            _ => text.iter().take_while(is_in_word).count().max(1),
        };
        let (token, rest) = text.split_at(length);
        match str::from_utf8(token).ok().and_then(number_of_c) {
            Some(number) => encoder.write(number.to_bits().to_string().as_bytes())?,
            None => encoder.write(token)?,
        }
        text = rest;
    }
}

fn number_of_c(word: &str) -> Option<f64> {
    match word.split_once(['x', 'X']) {
        Some((zero @ ("0" | "+0" | "-0"), digits)) => {
            Some((u128::from_str_radix(digits, 16).ok()? as f64).copysign(zero.parse().ok()?))
        }
        _ => word.parse().ok().filter(|_| !word.starts_with('.')),
    }
}

fn problem_of(error: &serde_json::Error) -> Problem {
    let why = error.to_string();
    if why.starts_with("recursion limit") {
        Problem::Unsupported("cjson.decode of more than 127 levels")
    } else if why.starts_with("invalid unicode code point") || why.starts_with("control character") {
        Problem::Unsupported("cjson.decode of a string with raw control characters or invalid UTF-8")
    } else {
        // The position is not one of the script's text.
        malformed(why.split(" at line ").next().unwrap_or_default())
    }
}

fn malformed(why: &str) -> Problem {
    Problem::Mistake(format!("Expected JSON, but found an error: {why}"))
}

fn unfit(kind: &str, why: &str) -> Problem {
    Problem::Mistake(format!("Cannot serialise {kind}: {why}"))
}

impl Encoder<'_> {
    fn value(&mut self, value: Value, depth: usize) -> Result<(), Problem> {
        match value {
            Value::Nil | Value::LightUserData(_) => self.write(b"null"),
            Value::Boolean(is_true) => self.write(if is_true { b"true" } else { b"false" }),
            Value::Integer(_) | Value::Number(_) => self.number(value),
            Value::String(text) => self.string(&text.as_bytes()),
            Value::Table(_) if depth >= DEPTH_MAX => Err(Problem::Unsupported("cjson.encode of more than 127 levels")),
            Value::Table(table) => match self.array_length(&table)? {
                0 => self.object(&table, depth + 1),
                length => self.array(&table, length, depth + 1),
            },
            other => Err(unfit(other.type_name(), "type not supported")),
        }
    }

    fn number(&mut self, number: Value) -> Result<(), Problem> {
        let is_finite = number.as_number().is_none_or(f64::is_finite);
        let text = self.arguments.lua.coerce_string(number)?.filter(|_| is_finite);
        self.write(&text.ok_or_else(|| unfit("number", "must not be NaN or Inf"))?.as_bytes())
    }

    fn string(&mut self, text: &[u8]) -> Result<(), Problem> {
        self.out.push(b'"');
        for piece in text.chunks(4 << 10) {
            self.check_budgets()?;
            for &byte in piece {
                match byte {
                    b'"' | b'\\' | b'/' => self.out.extend([b'\\', byte]),
                    b'\t' | b'\n' | b'\r' => self.out.extend(byte.escape_ascii()),
                    0x08 => self.out.extend(b"\\b"),
                    0x0c => self.out.extend(b"\\f"),
                    _ if byte.is_ascii_control() => self.out.extend(format!("\\u{byte:04x}").bytes()),
                    _ => self.out.push(byte),
                }
            }
        }
        self.write(b"\"")
    }

    /// The highest index, or 0 if the table is no array.
    fn array_length(&self, table: &Table) -> Result<usize, Problem> {
        let (mut length, mut count) = (0, 0);
        for pair in table.pairs::<Value, Value>() {
            self.check_budgets()?;
            let (Value::Integer(index @ 1..), _) = pair? else { return Ok(0) };
            (length, count) = (length.max(index as usize), count + 1);
        }
        if length > SPARSE_LENGTH_MAX.max(2 * count) {
            return Err(unfit("table", "excessively sparse array"));
        }
        Ok(length)
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> Result<(), Problem> {
        for index in 1..=length {
            self.out.push(if index == 1 { b'[' } else { b',' });
            self.value(table.raw_get(index)?, depth)?;
        }
        self.write(b"]")
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<(), Problem> {
        self.out.push(b'{');
        for (index, pair) in table.pairs::<Value, Value>().enumerate() {
            let (key, value) = pair?;
            self.out.extend((index > 0).then_some(b','));
            match key {
                Value::String(name) => self.string(&name.as_bytes())?,
                Value::Integer(_) | Value::Number(_) => {
                    self.out.push(b'"');
                    self.number(key)?;
                    self.out.push(b'"');
                }
                other => return Err(unfit(other.type_name(), "table key must be a number or string")),
            }
            self.out.push(b':');
            self.value(value, depth)?;
        }
        self.write(b"}")
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Problem> {
        self.out.extend_from_slice(bytes);
        Ok(self.check_budgets()?)
    }

    /// One table can stand in another many times, so a small value can have a huge text.
    fn check_budgets(&self) -> mlua::Result<()> {
        if self.out.len() > MEMORY_BYTES_MAX {
            return Err(mlua::Error::runtime(NO_MEMORY));
        }
        self.arguments.check_time()
    }
}

impl Decoder<'_> {
    /// Keeps an error of Lua, because those of serde hold only text.
    fn checked<T, E: de::Error>(self, result: mlua::Result<T>) -> Result<T, E> {
        result.map_err(|error| {
            self.exhausted.set(Some(error));
            E::custom("a budget is used up")
        })
    }
}

impl<'de> DeserializeSeed<'de> for Decoder<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        self.checked(self.arguments.check_time()).and_then(|()| json.deserialize_any(self))
    }
}

impl<'de> Visitor<'de> for Decoder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::NULL)
    }

    fn visit_bool<E>(self, is_true: bool) -> Result<Value, E> {
        Ok(Value::Boolean(is_true))
    }

    fn visit_u64<E>(self, bits: u64) -> Result<Value, E> {
        Ok(Value::Number(f64::from_bits(bits)))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        self.checked(self.arguments.lua.create_string(text).map(Value::String))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let table = self.checked(self.arguments.lua.create_table())?;
        while let Some(item) = items.next_element_seed(self)? {
            self.checked(table.raw_push(item))?;
        }
        Ok(Value::Table(table))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let table = self.checked(self.arguments.lua.create_table())?;
        while let Some((name, value)) = fields.next_entry_seed(self, self)? {
            self.checked(table.raw_set(name, value))?;
        }
        Ok(Value::Table(table))
    }
}
