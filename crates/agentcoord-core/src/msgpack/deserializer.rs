//! Connects the reader to serde.
//!
//! Each method calls only the visitor methods that fit the requested type. Forwarding a common type to
//! `deserialize_any` would work too, but would compile every visitor method for every such type.

use serde::de::{DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::error::DecodeError;
use super::reader::{Reader, Token};

type Result<T> = std::result::Result<T, DecodeError>;

/// Implements `Deserializer` methods by calling another one.
macro_rules! forward {
    ($($method:ident)+ => $target:ident) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.$target(visitor)
        })+
    };
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = DecodeError;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::Unsigned(value) => visitor.visit_u64(value),
            Token::Signed(value) => visitor.visit_i64(value),
            Token::Float(value) => visitor.visit_f64(value),
            Token::Bytes(bytes) => match str::from_utf8(bytes) {
                Ok(text) => visitor.visit_borrowed_str(text),
                Err(_) => visitor.visit_borrowed_bytes(bytes),
            },
            Token::Array(length) => visit_array(self, length, visitor),
            Token::Map(length) => visit_map(self, length, visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Bool(value) => visitor.visit_bool(value),
            token => Err(token.mismatch(&visitor)),
        }
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Unsigned(value) => visitor.visit_u64(value),
            Token::Signed(value) => visitor.visit_i64(value),
            token => Err(token.mismatch(&visitor)),
        }
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let value = self.read_i128(&visitor)?;
        visitor.visit_i128(value)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let value = self.read_i128(&visitor)?;
        visitor.visit_u128(value.cast_unsigned())
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let text = self.read_str(&visitor)?;
        visitor.visit_borrowed_str(text)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Array(length) => visit_array(self, length, visitor),
            token => Err(token.mismatch(&visitor)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.skip_nil() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _name: &'static str, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Nil | Token::Array(0) => visitor.visit_unit(),
            token => Err(token.mismatch(&visitor)),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _name: &'static str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.read_token()? {
            Token::Array(length) => visit_array(self, length, visitor),
            token => Err(token.mismatch(&visitor)),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _length: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _name: &'static str, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    /// Accepts named fields as well as fields in order. Lua writes a struct with no fields set as an empty array.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.read_token()? {
            Token::Array(length) => visit_array(self, length, visitor),
            Token::Map(length) => visit_map(self, length, visitor),
            token => Err(token.mismatch(&visitor)),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        let has_data = self.skip_variant_header();
        visitor.visit_enum(Variant { reader: self, has_data })
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.skip_value()?;
        visitor.visit_unit()
    }

    forward!(deserialize_u8 deserialize_u16 deserialize_u32 => deserialize_u64);
    forward!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 => deserialize_u64);
    forward!(deserialize_char deserialize_string deserialize_identifier => deserialize_str);
    forward!(deserialize_byte_buf => deserialize_bytes);
    forward_to_deserialize_any!(f32 f64 unit map);
}

fn visit_array<'de, V: Visitor<'de>>(reader: &mut Reader<'de>, length: u32, visitor: V) -> Result<V::Value> {
    reader.enter()?;
    let mut entries = Entries { reader, unread: length };
    let value = visitor.visit_seq(&mut entries)?;
    entries.reader.leave(entries.unread)?;
    Ok(value)
}

fn visit_map<'de, V: Visitor<'de>>(reader: &mut Reader<'de>, length: u32, visitor: V) -> Result<V::Value> {
    reader.enter()?;
    let mut entries = Entries { reader, unread: length };
    let value = visitor.visit_map(&mut entries)?;
    entries.reader.leave(entries.unread)?;
    Ok(value)
}

/// The remaining entries of an array or a map.
struct Entries<'a, 'de> {
    reader: &'a mut Reader<'de>,
    unread: u32,
}

impl<'de> SeqAccess<'de> for &mut Entries<'_, 'de> {
    type Error = DecodeError;

    // Called for every field of every struct, so one copy for each field type is much smaller than inlining it.
    #[inline(never)]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.unread == 0 {
            return Ok(None);
        }
        self.unread -= 1;
        seed.deserialize(&mut *self.reader).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        // Every entry takes at least one byte, so a corrupt length can't cause a large allocation.
        Some(self.reader.rest().len().min(self.unread as usize))
    }
}

impl<'de> MapAccess<'de> for &mut Entries<'_, 'de> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        self.next_element_seed(seed)
    }

    // See `next_element_seed`.
    #[inline(never)]
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.reader)
    }
}

/// An enum variant: either just its name, or a map from its name to its data.
struct Variant<'a, 'de> {
    reader: &'a mut Reader<'de>,
    has_data: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    /// Returns the reader, positioned at the variant's data.
    fn data(self) -> Result<&'a mut Reader<'de>> {
        if self.has_data {
            Ok(self.reader)
        } else {
            Err(DecodeError::new(format_args!("an enum variant has no data")))
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        let name = seed.deserialize(&mut *self.reader)?;
        Ok((name, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;

    fn unit_variant(self) -> Result<()> {
        if self.has_data && !self.reader.skip_nil() {
            return Err(DecodeError::new(format_args!("an enum variant has unexpected data")));
        }
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.data()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _length: usize, visitor: V) -> Result<V::Value> {
        self.data()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value> {
        self.data()?.deserialize_struct("", fields, visitor)
    }
}
