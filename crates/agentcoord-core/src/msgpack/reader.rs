//! Splits MessagePack bytes into tokens. Nothing here depends on the type being decoded, so it's compiled once.

use rmp::Marker;
use serde::de::{Error as _, Expected, Unexpected};

use super::error::DecodeError;

/// How deeply arrays and maps may nest. Records need a handful of levels; corrupt bytes must not overflow the stack.
const MAX_DEPTH: usize = 128;

/// A scalar, or the header of an array or a map with its number of entries.
#[derive(Clone, Copy, Debug)]
pub(super) enum Token<'de> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    /// A string or a byte string. Lua has one type for both, so they're interchangeable.
    Bytes(&'de [u8]),
    Array(u32),
    Map(u32),
}

impl Token<'_> {
    /// Returns the error for finding this token where a value of another type belongs.
    #[cold]
    pub(super) fn mismatch(self, expected: &dyn Expected) -> DecodeError {
        let found = match self {
            Self::Nil => Unexpected::Unit,
            Self::Bool(value) => Unexpected::Bool(value),
            Self::Unsigned(value) => Unexpected::Unsigned(value),
            Self::Signed(value) => Unexpected::Signed(value),
            Self::Float(value) => Unexpected::Float(value),
            Self::Bytes(bytes) => str::from_utf8(bytes).map_or(Unexpected::Bytes(bytes), Unexpected::Str),
            Self::Array(_) => Unexpected::Seq,
            Self::Map(_) => Unexpected::Map,
        };
        DecodeError::invalid_type(found, expected)
    }
}

/// A position in MessagePack bytes.
pub(super) struct Reader<'de> {
    rest: &'de [u8],
    depth: usize,
}

impl<'de> Reader<'de> {
    pub(super) fn new(bytes: &'de [u8]) -> Self {
        Self { rest: bytes, depth: 0 }
    }

    /// Returns the bytes that haven't been read yet.
    pub(super) fn rest(&self) -> &'de [u8] {
        self.rest
    }

    pub(super) fn read_token(&mut self) -> Result<Token<'de>, DecodeError> {
        let [marker] = self.read_array()?;

        Ok(match Marker::from_u8(marker) {
            Marker::Null => Token::Nil,
            Marker::True => Token::Bool(true),
            Marker::False => Token::Bool(false),
            Marker::FixPos(value) => Token::Unsigned(value.into()),
            Marker::U8 => Token::Unsigned(self.read_u8()?.into()),
            Marker::U16 => Token::Unsigned(self.read_u16()?.into()),
            Marker::U32 => Token::Unsigned(self.read_u32()?.into()),
            Marker::U64 => Token::Unsigned(u64::from_be_bytes(self.read_array()?)),
            Marker::FixNeg(value) => Token::Signed(value.into()),
            Marker::I8 => Token::Signed(i8::from_be_bytes(self.read_array()?).into()),
            Marker::I16 => Token::Signed(i16::from_be_bytes(self.read_array()?).into()),
            Marker::I32 => Token::Signed(i32::from_be_bytes(self.read_array()?).into()),
            Marker::I64 => Token::Signed(i64::from_be_bytes(self.read_array()?)),
            Marker::F32 => Token::Float(f32::from_be_bytes(self.read_array()?).into()),
            Marker::F64 => Token::Float(f64::from_be_bytes(self.read_array()?)),
            Marker::FixStr(length) => self.read_bytes(length.into())?,
            Marker::Str8 | Marker::Bin8 => self.read_u8().and_then(|length| self.read_bytes(length.into()))?,
            Marker::Str16 | Marker::Bin16 => self.read_u16().and_then(|length| self.read_bytes(length.into()))?,
            Marker::Str32 | Marker::Bin32 => self.read_u32().and_then(|length| self.read_bytes(length))?,
            Marker::FixArray(length) => Token::Array(length.into()),
            Marker::Array16 => Token::Array(self.read_u16()?.into()),
            Marker::Array32 => Token::Array(self.read_u32()?),
            Marker::FixMap(length) => Token::Map(length.into()),
            Marker::Map16 => Token::Map(self.read_u16()?.into()),
            Marker::Map32 => Token::Map(self.read_u32()?),
            // Neither Rust nor Lua writes extension types.
            other => {
                return Err(DecodeError::new(format_args!(
                    "unsupported MessagePack marker {other:?}"
                )));
            }
        })
    }

    /// Reads a string, and fails for anything else.
    pub(super) fn read_str(&mut self, expected: &dyn Expected) -> Result<&'de str, DecodeError> {
        match self.read_token()? {
            token @ Token::Bytes(bytes) => str::from_utf8(bytes).map_err(|_| token.mismatch(expected)),
            token => Err(token.mismatch(expected)),
        }
    }

    /// Reads a 128-bit integer, which `rmp_serde` writes as 16 big-endian bytes.
    pub(super) fn read_i128(&mut self, expected: &dyn Expected) -> Result<i128, DecodeError> {
        match self.read_token()? {
            Token::Unsigned(value) => Ok(value.into()),
            Token::Signed(value) => Ok(value.into()),
            token @ Token::Bytes(bytes) => bytes
                .try_into()
                .map(i128::from_be_bytes)
                .map_err(|_| token.mismatch(expected)),
            token => Err(token.mismatch(expected)),
        }
    }

    /// Consumes the next value if it's nil, and returns whether it was.
    pub(super) fn skip_nil(&mut self) -> bool {
        self.skip_marker(Marker::Null)
    }

    /// Consumes the header of a map with one entry, which is how an enum variant with data begins.
    pub(super) fn skip_variant_header(&mut self) -> bool {
        self.skip_marker(Marker::FixMap(1))
    }

    /// Skips one value, including everything nested in it.
    pub(super) fn skip_value(&mut self) -> Result<(), DecodeError> {
        let mut values_left: u64 = 1;
        while values_left > 0 {
            let nested = match self.read_token()? {
                Token::Array(length) => u64::from(length),
                Token::Map(length) => 2 * u64::from(length),
                _ => 0,
            };
            values_left = (values_left - 1).saturating_add(nested);
        }
        Ok(())
    }

    /// Notes that the entries of an array or a map come next.
    pub(super) fn enter(&mut self) -> Result<(), DecodeError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(DecodeError::new(format_args!(
                "values are nested more than {MAX_DEPTH} levels deep"
            )));
        }
        Ok(())
    }

    /// Ends an array or a map. Entries left unread would be mistaken for the values that follow it.
    pub(super) fn leave(&mut self, unread: u32) -> Result<(), DecodeError> {
        self.depth -= 1;
        if unread > 0 {
            return Err(DecodeError::new(format_args!(
                "an array or a map has too many entries ({unread} left over)"
            )));
        }
        Ok(())
    }

    fn skip_marker(&mut self, marker: Marker) -> bool {
        let Some(rest) = self.rest.strip_prefix(&[marker.to_u8()]) else {
            return false;
        };
        self.rest = rest;
        true
    }

    fn read_bytes(&mut self, length: u32) -> Result<Token<'de>, DecodeError> {
        let (bytes, rest) = self.rest.split_at_checked(length as usize).ok_or_else(truncated)?;
        self.rest = rest;
        Ok(Token::Bytes(bytes))
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(truncated)?;
        self.rest = rest;
        Ok(*bytes)
    }

    fn read_u8(&mut self) -> Result<u8, DecodeError> {
        self.read_array().map(u8::from_be_bytes)
    }

    fn read_u16(&mut self) -> Result<u16, DecodeError> {
        self.read_array().map(u16::from_be_bytes)
    }

    fn read_u32(&mut self) -> Result<u32, DecodeError> {
        self.read_array().map(u32::from_be_bytes)
    }
}

fn truncated() -> DecodeError {
    DecodeError::new(format_args!("the data ends in the middle of a value"))
}
