//! Decodes MessagePack for serde, with as little code for each type as possible.
//!
//! `rmp_serde` encodes for us, but its decoder compiles every type's visitor for each of MessagePack's forty formats.
//! That would be almost half of this crate's code. Here, one function that isn't generic reads the formats, and a
//! visitor is only compiled for the kinds of value that its type can be read from.

use rmp::Marker;
use serde::de::value::Error;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess, SeqAccess,
    Unexpected, VariantAccess, Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};

type Result<T> = std::result::Result<T, Error>;

/// How deeply arrays and maps may nest. Records need a handful of levels, and corrupt bytes mustn't overflow the stack.
const MAX_DEPTH: usize = 32;

/// Decodes the value at the start of `bytes`, and returns it with the bytes that follow it.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8])> {
    let mut decoder = Decoder { rest: bytes, depth: 0 };
    let value = T::deserialize(&mut decoder)?;
    Ok((value, decoder.rest))
}

/// A scalar value, or the start of a container.
#[derive(Clone, Copy)]
enum Token<'de> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Text(&'de str),
    Bytes(&'de [u8]),
    /// The number of values that follow.
    Array(u32),
    /// The number of pairs that follow.
    Map(u32),
}

impl Token<'_> {
    #[cold]
    fn reject(self, expected: &dyn Expected) -> Error {
        let found = match self {
            Self::Nil => Unexpected::Unit,
            Self::Bool(value) => Unexpected::Bool(value),
            Self::Unsigned(value) => Unexpected::Unsigned(value),
            Self::Signed(value) => Unexpected::Signed(value),
            Self::Float(value) => Unexpected::Float(value),
            Self::Text(text) => Unexpected::Str(text),
            Self::Bytes(bytes) => Unexpected::Bytes(bytes),
            Self::Array(_) => Unexpected::Seq,
            Self::Map(_) => Unexpected::Map,
        };
        Error::invalid_type(found, expected)
    }
}

struct Decoder<'de> {
    rest: &'de [u8],
    depth: usize,
}

impl<'de> Decoder<'de> {
    #[inline(never)]
    fn read_token(&mut self) -> Result<Token<'de>> {
        let [marker] = self.take_array()?;
        Ok(match Marker::from_u8(marker) {
            Marker::Null => Token::Nil,
            Marker::False => Token::Bool(false),
            Marker::True => Token::Bool(true),
            Marker::FixPos(value) => Token::Unsigned(value.into()),
            Marker::U8 => Token::Unsigned(self.read_u8()?.into()),
            Marker::U16 => Token::Unsigned(self.read_u16()?.into()),
            Marker::U32 => Token::Unsigned(self.read_u32()?.into()),
            Marker::U64 => Token::Unsigned(u64::from_be_bytes(self.take_array()?)),
            Marker::FixNeg(value) => Token::Signed(value.into()),
            Marker::I8 => Token::Signed(i8::from_be_bytes(self.take_array()?).into()),
            Marker::I16 => Token::Signed(i16::from_be_bytes(self.take_array()?).into()),
            Marker::I32 => Token::Signed(i32::from_be_bytes(self.take_array()?).into()),
            Marker::I64 => Token::Signed(i64::from_be_bytes(self.take_array()?)),
            Marker::F32 => Token::Float(f32::from_be_bytes(self.take_array()?).into()),
            Marker::F64 => Token::Float(f64::from_be_bytes(self.take_array()?)),
            Marker::FixStr(length) => self.read_text(length.into())?,
            Marker::Str8 => self.read_u8().and_then(|length| self.read_text(length))?,
            Marker::Str16 => self.read_u16().and_then(|length| self.read_text(length))?,
            Marker::Str32 => self.read_u32().and_then(|length| self.read_text(length))?,
            Marker::Bin8 => Token::Bytes(self.read_u8().and_then(|length| self.take(length))?),
            Marker::Bin16 => Token::Bytes(self.read_u16().and_then(|length| self.take(length))?),
            Marker::Bin32 => Token::Bytes(self.read_u32().and_then(|length| self.take(length))?),
            Marker::FixArray(length) => Token::Array(length.into()),
            Marker::Array16 => Token::Array(self.read_u16()?),
            Marker::Array32 => Token::Array(self.read_u32()?),
            Marker::FixMap(length) => Token::Map(length.into()),
            Marker::Map16 => Token::Map(self.read_u16()?),
            Marker::Map32 => Token::Map(self.read_u32()?),
            extension => return Err(Error::custom(format_args!("unsupported format {extension:?}"))),
        })
    }

    fn read_text(&mut self, length: u32) -> Result<Token<'de>> {
        // Lua writes all of its strings as text, including those that hold bytes.
        let bytes = self.take(length)?;
        Ok(str::from_utf8(bytes).map_or(Token::Bytes(bytes), Token::Text))
    }

    fn read_u8(&mut self) -> Result<u32> {
        Ok(u8::from_be_bytes(self.take_array()?).into())
    }

    fn read_u16(&mut self) -> Result<u32> {
        Ok(u16::from_be_bytes(self.take_array()?).into())
    }

    fn read_u32(&mut self) -> Result<u32> {
        Ok(u32::from_be_bytes(self.take_array()?))
    }

    fn take(&mut self, length: u32) -> Result<&'de [u8]> {
        self.rest.split_off(..length as usize).ok_or_else(ends_early)
    }

    fn take_array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or_else(ends_early)?;
        self.rest = rest;
        Ok(*taken)
    }

    /// Reads a nil, if that's the next value.
    fn take_nil(&mut self) -> bool {
        match self.rest {
            [marker, rest @ ..] if *marker == Marker::Null.to_u8() => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// Starts on the contents of an array or a map.
    fn open(&mut self, length: u32) -> Result<Contents<'_, 'de>> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(Error::custom("the value is nested too deeply"));
        }
        Ok(Contents {
            decoder: self,
            left: length,
        })
    }

    fn visit_array<V: Visitor<'de>>(&mut self, length: u32, visitor: V) -> Result<V::Value> {
        let mut contents = self.open(length)?;
        let value = visitor.visit_seq(&mut contents)?;
        contents.close()?;
        Ok(value)
    }

    fn visit_map<V: Visitor<'de>>(&mut self, length: u32, visitor: V) -> Result<V::Value> {
        let mut contents = self.open(length)?;
        let value = visitor.visit_map(&mut contents)?;
        contents.close()?;
        Ok(value)
    }
}

#[cold]
fn ends_early() -> Error {
    Error::custom("the value is incomplete")
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    #[inline(never)]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::Unsigned(value) => visitor.visit_u64(value),
            Token::Signed(value) => visitor.visit_i64(value),
            Token::Float(value) => visitor.visit_f64(value),
            Token::Text(text) => visitor.visit_borrowed_str(text),
            Token::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Array(length) => self.visit_array(length, visitor),
            Token::Map(length) => self.visit_map(length, visitor),
        }
    }

    // These only have a few visitors, which all of our types share.
    forward_to_deserialize_any! {
        bool u8 u16 u32 u64 i8 i16 i32 i64 f32 f64 char str string bytes byte_buf unit map ignored_any
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.take_nil() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    #[inline(never)]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Array(length) => self.visit_array(length, visitor),
            other => Err(other.reject(&visitor)),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _length: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _name: &str, _length: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _name: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _name: &str, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Nil | Token::Array(0) => visitor.visit_unit(),
            other => Err(other.reject(&visitor)),
        }
    }

    #[inline(never)]
    fn deserialize_struct<V: Visitor<'de>>(self, _name: &str, _fields: &[&str], visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Array(length) => self.visit_array(length, visitor),
            Token::Map(length) => self.visit_map(length, visitor),
            other => Err(other.reject(&visitor)),
        }
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Text(name) => visitor.visit_borrowed_str(name),
            other => Err(other.reject(&visitor)),
        }
    }

    /// A variant is either its name, or a map from its name to its value.
    #[inline(never)]
    fn deserialize_enum<V: Visitor<'de>>(self, _name: &str, _variants: &[&str], visitor: V) -> Result<V::Value> {
        let has_value = self.rest.first() == Some(&Marker::FixMap(1).to_u8());
        if has_value {
            self.rest = &self.rest[1..];
        }
        visitor.visit_enum(Variant {
            decoder: self,
            has_value,
        })
    }
}

/// The values of an array, or the pairs of a map.
struct Contents<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    left: u32,
}

impl Contents<'_, '_> {
    fn close(self) -> Result<()> {
        self.decoder.depth -= 1;
        match self.left {
            0 => Ok(()),
            left => Err(Error::custom(format_args!("the value has {left} too many parts"))),
        }
    }
}

impl<'de> SeqAccess<'de> for Contents<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left as usize)
    }
}

impl<'de> MapAccess<'de> for Contents<'_, 'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.decoder)
    }
}

/// A variant of an enum.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_value: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    fn into_value(self) -> Result<&'a mut Decoder<'de>> {
        if self.has_value {
            Ok(self.decoder)
        } else {
            Err(Error::invalid_type(Unexpected::UnitVariant, &"a variant with a value"))
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        if self.has_value {
            <()>::deserialize(self.decoder)
        } else {
            Ok(())
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.into_value()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _length: usize, visitor: V) -> Result<V::Value> {
        self.into_value()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value> {
        self.into_value()?.deserialize_struct("", fields, visitor)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use agentcoord_testkit::random::Random;
    use serde::Serialize;
    use serde_bytes::ByteBuf;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Empty;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Name(String);

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Value {
        Unit,
        Empty(Empty),
        Unsigned(u64),
        Signed(i64),
        Floats(f32, f64),
        Text { name: Name, flag: Option<bool> },
        Bytes(ByteBuf),
        List(Vec<Value>),
        Map(BTreeMap<u32, ()>),
    }

    /// Returns a value that has each format, at both ends of its range. No container is longer than `max_length`.
    fn build_sample(max_length: u32) -> Value {
        let mut values = vec![Value::Unit, Value::Empty(Empty), Value::Floats(1.5, 0.1)];
        for bits in [0, 5, 7, 8, 15, 16, 31, 32, 62] {
            let edge = 1_i64 << bits;
            values.extend([edge - 1, edge].map(|number| Value::Unsigned(number.unsigned_abs())));
            values.extend([-edge - 1, -edge].map(Value::Signed));
        }
        values.extend([Value::Unsigned(u64::MAX), Value::Signed(i64::MIN)]);

        for length in [0, 1, 15, 16, 31, 32, 255, 256, 65_535, 65_536] {
            let length = length.min(max_length);
            let name = Name("x".repeat(length as usize));
            let flag = [None, Some(false), Some(true)][length as usize % 3];
            values.push(Value::Text { name, flag });
            values.push(Value::Bytes(ByteBuf::from(vec![0xff; length as usize])));
            values.push(Value::List((0..length).map(|_| Value::Unit).collect()));
            values.push(Value::Map((0..length).map(|key| (key, ())).collect()));
        }
        Value::List(values)
    }

    fn encode_both_ways(value: &Value) -> [Vec<u8>; 2] {
        [rmp_serde::to_vec(value), rmp_serde::to_vec_named(value)].map(|bytes| bytes.expect("the value encodes"))
    }

    #[test]
    fn every_format_comes_back_with_the_bytes_after_it() {
        let value = build_sample(u32::MAX);
        for bytes in encode_both_ways(&value) {
            let bytes = [&bytes[..], b"more"].concat();
            let (decoded, rest) = decode_prefix::<Value>(&bytes).expect("the value decodes");
            assert!(decoded == value && rest == b"more");
        }
    }

    #[test]
    fn incomplete_value_is_an_error() {
        for bytes in encode_both_ways(&build_sample(2)) {
            for length in 0..bytes.len() {
                assert!(decode_prefix::<Value>(&bytes[..length]).is_err(), "{length}");
            }
        }
    }

    #[test]
    fn damaged_value_is_refused_or_read_as_rmp_serde_reads_it() {
        let mut random = Random::new(1);
        let mut accepted = 0;
        for intact in encode_both_ways(&build_sample(2)) {
            for _ in 0..500 {
                let mut bytes = intact.clone();
                bytes[random.below(intact.len())] = random.below(256) as u8;

                if let Ok((value, _)) = decode_prefix::<Value>(&bytes) {
                    let expected = rmp_serde::from_slice::<Value>(&bytes);
                    // A NaN isn't equal to itself.
                    assert_eq!(format!("{:?}", Some(value)), format!("{:?}", expected.ok()));
                    accepted += 1;
                }
            }
        }
        assert!((1..1000).contains(&accepted), "{accepted}");
    }

    #[test]
    fn tuple_with_a_part_too_many_is_an_error() {
        assert_eq!(decode_prefix::<(u8, u8)>(b"\x92\x01\x02"), Ok(((1, 2), &[][..])));
        assert!(decode_prefix::<(u8, u8)>(b"\x93\x01\x02\x03").is_err());
    }
}
