//! Sizes of the configuration, in bytes.
//! Not here: how people write sizes (`driftkv_user_io::size`).

use std::fmt;

use driftkv_user_io::size::bytes;
use serde::de::{self, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

/// Reads the size of a flag, whose setting has the type `T`.
pub fn parse<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    T::try_from(bytes(text)?).map_err(|_| format!("`{text}` is too large"))
}

/// A size in a file: a number of bytes, or a text with a unit.
#[derive(Clone, Copy, Debug)]
pub struct Size<T>(pub T);

impl From<Size<u32>> for u32 {
    fn from(size: Size<u32>) -> u32 {
        size.0
    }
}

impl From<Size<u64>> for u64 {
    fn from(size: Size<u64>) -> u64 {
        size.0
    }
}

impl From<Size<u64>> for Option<u64> {
    fn from(size: Size<u64>) -> Option<u64> {
        Some(size.0)
    }
}

impl<'de, T: TryFrom<u64>> Deserialize<'de> for Size<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = deserializer.deserialize_any(ReadSize)?;
        T::try_from(bytes).map(Size).map_err(|_| de::Error::custom(format!("`{bytes}` is too large")))
    }
}

struct ReadSize;

impl Visitor<'_> for ReadSize {
    type Value = u64;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a number of bytes, or one with a unit, such as 64KiB")
    }

    fn visit_u64<E: de::Error>(self, bytes: u64) -> Result<u64, E> {
        Ok(bytes)
    }

    fn visit_i64<E: de::Error>(self, bytes: i64) -> Result<u64, E> {
        u64::try_from(bytes).map_err(|_| E::invalid_value(Unexpected::Signed(bytes), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<u64, E> {
        bytes(text).map_err(E::custom)
    }
}
