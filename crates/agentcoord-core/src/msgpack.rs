//! MessagePack decoding that stays small when it's instantiated for hundreds of types.
//!
//! `rmp_serde` encodes every request and record, but its decoder compiles the whole format again for each type it
//! decodes. Here the bytes are parsed in one place, by [`reader`], and [`deserializer`] only hands each type the kind
//! of value it asks for. The tests use `rmp_serde`'s decoder as the oracle.

mod deserializer;
mod error;
mod reader;
#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;

use self::error::DecodeError;
use self::reader::Reader;

/// Decodes the value at the start of `bytes`, and returns it with the bytes that follow it.
pub(crate) fn decode_prefix<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), DecodeError> {
    let mut reader = Reader::new(bytes);
    let value = T::deserialize(&mut reader)?;
    Ok((value, reader.rest()))
}
