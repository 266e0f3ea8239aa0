//! The stored form of a record: a MessagePack array of its fields in order, without their names.
//!
//! A record may also have *rare* fields, which cost nothing while they're absent. Those that are present follow the
//! others in one more array, each as its number and then its value. They're numbered from 1, in their declared order.

use serde::de::{Error as _, SeqAccess};
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// A record's fields, in the order in which they're stored.
pub trait Shape {
    /// The field names.
    const FIELDS: &'static [&'static str];
    /// How many of them are always stored. The rest are rare.
    const USUAL: usize;

    /// Encodes this record for storage.
    ///
    /// # Errors
    /// `Backend` if it can't be encoded.
    fn stored(&self) -> crate::Result<Vec<u8>>;
}

/// Returns the header of a MessagePack array with this many values.
pub(crate) fn array_header(length: usize) -> Vec<u8> {
    match u8::try_from(length) {
        // Use the short form, as MessagePack libraries do. Rust and Lua must store the same bytes.
        Ok(length @ 0..16) => vec![0x90 | length],
        _ => {
            let length = u16::try_from(length).unwrap_or(u16::MAX).to_be_bytes();
            vec![0xdc, length[0], length[1]]
        }
    }
}

/// Encodes a record's fields one by one.
pub(crate) struct RecordEncoder(pub(crate) Vec<u8>);

impl RecordEncoder {
    pub(crate) fn new(length: usize) -> Self {
        // Most records fit, which saves growing the buffer several times.
        let mut bytes = Vec::with_capacity(256);
        bytes.extend(array_header(length));
        Self(bytes)
    }

    // One copy for each field type, instead of one for each field of each record.
    #[inline(never)]
    pub(crate) fn push<T: Serialize>(&mut self, field: &T) -> crate::Result<()> {
        rmp_serde::encode::write_named(&mut self.0, field)
            .map_err(|error| Error::backend("could not encode a value", error))
    }
}

/// Reads a required field of a record that's being decoded.
pub(crate) fn required_field<'de, A: SeqAccess<'de>, T: Deserialize<'de>>(
    fields: &mut A,
    name: &'static str,
) -> Result<T, A::Error> {
    fields.next_element()?.ok_or_else(|| A::Error::missing_field(name))
}

/// Reads the array of a record's rare fields, if it has one.
macro_rules! read_rare_fields {
    ($fields:ident, $record:ident, $name:ident: $($rare:ident),+) => {
        struct RareFields<'r>(&'r mut $name);

        impl<'de> serde::de::DeserializeSeed<'de> for RareFields<'_> {
            type Value = ();

            fn deserialize<D: serde::Deserializer<'de>>(self, deserializer: D) -> std::result::Result<(), D::Error> {
                deserializer.deserialize_seq(self)
            }
        }

        impl<'de> serde::de::Visitor<'de> for RareFields<'_> {
            type Value = ();

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("the numbers and values of rare fields")
            }

            fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut pairs: A) -> std::result::Result<(), A::Error> {
                let mut found = pairs.next_element::<u8>()?;
                let mut number = 0;
                $(
                    number += 1;
                    if found == Some(number) {
                        self.0.$rare = Some($crate::table::required_field(&mut pairs, stringify!($rare))?);
                        found = pairs.next_element()?;
                    }
                )+
                match found {
                    Some(_) => Err(serde::de::Error::custom("a rare field is unknown or out of order")),
                    None => Ok(()),
                }
            }
        }

        $fields.next_element_seed(RareFields(&mut $record))?;
    };
}
pub(crate) use read_rare_fields;

/// Declares a record. The required fields come first, then a `;` and the optional ones, then another `;` and the ones
/// that are rarely present.
macro_rules! record {
    ($(#[$doc:meta])* $name:ident {
        $($(#[$fdoc:meta])* $field:ident: $ty:ty),+ $(,)?;
        $($(#[$odoc:meta])* $opt:ident: $oty:ty),* $(,)?
        $(; $($(#[$rdoc:meta])* $rare:ident: $rty:ty),+ $(,)?)?
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the record's doc comment explains any fields that need it")]
        pub struct $name {
            $($(#[$fdoc])* pub $field: $ty,)+
            $($(#[$odoc])* pub $opt: Option<$oty>,)*
            $($($(#[$rdoc])* pub $rare: Option<$rty>,)+)?
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
                struct FieldsVisitor;

                impl<'de> serde::de::Visitor<'de> for FieldsVisitor {
                    type Value = $name;

                    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        f.write_str("the fields of a record in their order")
                    }

                    fn visit_seq<A: serde::de::SeqAccess<'de>>(
                        self,
                        mut fields: A,
                    ) -> std::result::Result<$name, A::Error> {
                        #[allow(unused_mut, reason = "only a record with rare fields changes")]
                        let mut record = $name {
                            $($field: $crate::table::required_field(&mut fields, stringify!($field))?,)+
                            $($opt: fields.next_element()?.flatten(),)*
                            $($($rare: None,)+)?
                        };
                        $($crate::table::read_rare_fields!(fields, record, $name: $($rare),+);)?
                        while fields.next_element::<serde::de::IgnoredAny>()?.is_some() {}
                        Ok(record)
                    }
                }

                deserializer.deserialize_seq(FieldsVisitor)
            }
        }

        impl $crate::table::Shape for $name {
            const FIELDS: &'static [&'static str] =
                &[$(stringify!($field),)+ $(stringify!($opt),)* $($(stringify!($rare),)+)?];
            const USUAL: usize = [$(stringify!($field),)+ $(stringify!($opt),)*].len();

            fn stored(&self) -> $crate::Result<Vec<u8>> {
                let rare_count = 0 $($(+ usize::from(self.$rare.is_some()))+)?;
                let mut fields = $crate::table::RecordEncoder::new(Self::USUAL + usize::from(rare_count > 0));
                $(fields.push(&self.$field)?;)+
                $(fields.push(&self.$opt)?;)*
                $(if rare_count > 0 {
                    fields.0.extend($crate::table::array_header(2 * rare_count));
                    let mut number = 0_u8;
                    $(
                        number += 1;
                        if let Some(value) = &self.$rare {
                            fields.push(&number)?;
                            fields.push(value)?;
                        }
                    )+
                })?
                Ok(fields.0)
            }
        }
    };
}
pub(crate) use record;
