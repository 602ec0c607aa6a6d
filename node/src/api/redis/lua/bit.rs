//! The library `bit` of scripts, with the interface of Lua BitOp. All results are signed numbers of 32 bits.

use mlua::Value;

use super::library::{Arguments, Native, Problem};

pub(super) const FUNCTIONS: &[(&str, Native)] = &[
    ("tobit", |arguments| bits(arguments, 1).map(number)),
    ("bnot", |arguments| Ok(number(!bits(arguments, 1)?))),
    ("bswap", |arguments| Ok(number(bits(arguments, 1)?.swap_bytes()))),
    ("band", |arguments| fold(arguments, |a, b| a & b)),
    ("bor", |arguments| fold(arguments, |a, b| a | b)),
    ("bxor", |arguments| fold(arguments, |a, b| a ^ b)),
    ("lshift", |arguments| shift(arguments, u32::wrapping_shl)),
    ("rshift", |arguments| shift(arguments, u32::wrapping_shr)),
    ("arshift", |arguments| shift(arguments, |bits, by| bits.cast_signed().wrapping_shr(by).cast_unsigned())),
    ("rol", |arguments| shift(arguments, u32::rotate_left)),
    ("ror", |arguments| shift(arguments, u32::rotate_right)),
    ("tohex", to_hex),
];

/// Adding 2^52 + 2^51 rounds a number, and moves it to the low bits of the mantissa.
fn bits(arguments: &Arguments, place: usize) -> Result<u32, Problem> {
    Ok((arguments.number(place)? + (3_u64 << 51) as f64).to_bits() as u32)
}

fn number(bits: u32) -> Value {
    Value::Number(bits.cast_signed().into())
}

fn fold(arguments: &Arguments, combine: fn(u32, u32) -> u32) -> Result<Value, Problem> {
    let next = |all, place| Ok(combine(all, bits(arguments, place)?));
    (2..=arguments.count).try_fold(bits(arguments, 1)?, next).map(number)
}

fn shift(arguments: &Arguments, apply: fn(u32, u32) -> u32) -> Result<Value, Problem> {
    Ok(number(apply(bits(arguments, 1)?, bits(arguments, 2)?)))
}

/// A negative number of digits asks for capitals.
fn to_hex(arguments: &Arguments) -> Result<Value, Problem> {
    let value = bits(arguments, 1)?;
    let digits = if arguments.count < 2 { 8 } else { bits(arguments, 2)?.cast_signed() };
    let mut all = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    let last = all.split_off(8 - digits.unsigned_abs().min(8) as usize);
    Ok(Value::String(arguments.lua.create_string(last)?))
}
