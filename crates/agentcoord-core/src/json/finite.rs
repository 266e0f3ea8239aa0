//! Searches any `Serialize` value for NaN and the infinities.
//!
//! serde can only walk a value through a [`Serializer`], which has dozens of methods. Only the two for floats check
//! anything here. Macros generate the rest, which either succeed or pass a nested value back to the same check.

use std::fmt::Display;

use serde::ser::{self, Serialize, Serializer};

/// A serializer that writes nothing, and stops at the first number that isn't finite.
#[derive(Clone, Copy)]
pub(super) struct FiniteCheck;

/// Why the search stopped.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    #[error("{0} is not finite")]
    NotFinite(f64),
    /// For example, a value that wraps an iterator can only be serialized once.
    #[error("the value could not be serialized")]
    Unserializable,
}

impl ser::Error for Stop {
    fn custom<T: Display>(_message: T) -> Self {
        Self::Unserializable
    }
}

/// Implements methods whose arguments can't contain a float, so that they always succeed.
///
/// The input is the return value and its type, followed by each method's name and argument types. For example,
/// `accept!(Self => Self: serialize_tuple(usize))` expands to:
///
/// ```text
/// fn serialize_tuple(self, _: usize) -> Result<Self, Stop> {
///     Ok(Self)
/// }
/// ```
macro_rules! accept {
    ($output:expr => $type:ty: $($method:ident($($argument:ty),*)),+ $(,)?) => {
        $(fn $method(self, $(_: $argument),*) -> Result<$type, Stop> {
            Ok($output)
        })+
    };
}

/// Implements methods whose last argument is a nested value, so that they check that value.
///
/// The input is the type of `self`, followed by each method's name and the types of the arguments before the value. For
/// example, `descend!(Self: serialize_newtype_struct(&str))` expands to:
///
/// ```text
/// fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<(), Stop> {
///     value.serialize(FiniteCheck)
/// }
/// ```
macro_rules! descend {
    ($receiver:ty: $($method:ident($($argument:ty),*)),+ $(,)?) => {
        $(fn $method<T: Serialize + ?Sized>(self: $receiver, $(_: $argument,)* value: &T) -> Result<(), Stop> {
            value.serialize(FiniteCheck)
        })+
    };
}

/// Implements the traits for sequences, maps and structs. The listed methods check each element, and `end` succeeds.
macro_rules! containers {
    ($($trait:ident { $($methods:tt)+ })+) => {
        $(impl ser::$trait for FiniteCheck {
            type Ok = ();
            type Error = Stop;

            descend!(&mut Self: $($methods)+);
            accept!(() => (): end());
        })+
    };
}

impl Serializer for FiniteCheck {
    type Ok = ();
    type Error = Stop;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f32(self, number: f32) -> Result<(), Stop> {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Result<(), Stop> {
        if number.is_finite() {
            Ok(())
        } else {
            Err(Stop::NotFinite(number))
        }
    }

    // These values aren't floats, and have nothing inside them.
    accept! { () => ():
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128),
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_none(), serialize_unit(), serialize_unit_struct(&str), serialize_unit_variant(&str, u32, &str),
    }

    // These start a container. serde passes its elements to the value that's returned, through the traits below.
    accept! { Self => Self:
        serialize_seq(Option<usize>),
        serialize_tuple(usize),
        serialize_tuple_struct(&str, usize),
        serialize_tuple_variant(&str, u32, &str, usize),
        serialize_map(Option<usize>),
        serialize_struct(&str, usize),
        serialize_struct_variant(&str, u32, &str, usize),
    }

    // These wrap a single value.
    descend! { Self:
        serialize_some(),
        serialize_newtype_struct(&str),
        serialize_newtype_variant(&str, u32, &str),
    }
}

containers! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key(), serialize_value() }
    SerializeStruct { serialize_field(&str) }
    SerializeStructVariant { serialize_field(&str) }
}
