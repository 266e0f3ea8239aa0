//! Typed records, whose members have names. Mirrors `lua/key_table.lua`.
//!
//! A record is stored as a JSON object in a [`KeyRecord`]'s `key`, with its members sorted and without nulls, so that
//! Rust and Lua write the same bytes. A missing member reads as its default. One that the struct doesn't have is kept
//! when the record is rewritten.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::{DeserializeOwned, IntoDeserializer};
use serde_json::{Map, Value};

use super::KeyKind;
use crate::error::{Error, Result};
use crate::request::KeyRecord;
use crate::time::LeaseMs;

/// Lua's numbers are doubles, which are only exact below this.
const NUMBER_LIMIT: u64 = 1 << 53;

/// A struct that's listed as a [`KeyKind`].
///
/// Its members may be booleans, whole numbers, strings or lists of those, and may be optional. Don't have serde skip
/// any. Every write is copied into the event log, so anything large or private belongs in a blob.
pub(crate) trait TypedRecord: Default + Serialize + DeserializeOwned {
    const KIND: KeyKind;
}

/// Reads what's stored under `key`.
pub(crate) fn decode<T: TypedRecord>(key: &str, stored: Option<KeyRecord>, now: LeaseMs) -> Result<Option<T>> {
    let Some(stored) = read_members(key, stored, now)? else {
        return Ok(None);
    };

    let mut members = list_members(key, serde_json::to_value(T::default()))?;
    members.extend(stored);
    T::deserialize(members.into_deserializer())
        .map(Some)
        .map_err(|error| Error::corrupt(key, error))
}

/// Returns what to store under `key`, in place of `earlier`.
pub(crate) fn encode<T: TypedRecord>(
    key: &str,
    record: &T,
    earlier: Option<KeyRecord>,
    now: LeaseMs,
    expires: LeaseMs,
) -> Result<KeyRecord> {
    encode_members(key, serde_json::to_value(record), earlier, now, expires)
}

fn encode_members(
    key: &str,
    record: serde_json::Result<Value>,
    earlier: Option<KeyRecord>,
    now: LeaseMs,
    expires: LeaseMs,
) -> Result<KeyRecord> {
    let mut members = BTreeMap::from_iter(read_members(key, earlier, now)?.unwrap_or_default());
    members.extend(list_members(key, record)?);
    members.retain(|_, value| !value.is_null());

    if let Some((name, value)) = members.iter().find(|(_, value)| !is_storable(value)) {
        let allowed = "a boolean, a whole number below 2^53, a string or a list of those";
        return Err(Error::invalid("member", format!("{name} = {value}"), allowed));
    }
    Ok(KeyRecord {
        key: serde_json::to_string(&members).map_err(|error| Error::corrupt(key, error))?,
        digest: String::new(),
        expires,
    })
}

/// An expired record counts as missing, even before a transaction has deleted it.
fn read_members(key: &str, stored: Option<KeyRecord>, now: LeaseMs) -> Result<Option<Map<String, Value>>> {
    match stored {
        Some(stored) if stored.expires > now => {
            let members = serde_json::from_str(&stored.key).map_err(|error| Error::corrupt(key, error))?;
            Ok(Some(members))
        }
        _ => Ok(None),
    }
}

fn list_members(key: &str, record: serde_json::Result<Value>) -> Result<Map<String, Value>> {
    record
        .and_then(serde_json::from_value)
        .map_err(|error| Error::corrupt(key, error))
}

/// Returns whether Lua would write the value back unchanged. It can't tell an empty object from an empty list.
fn is_storable(value: &Value) -> bool {
    match value {
        Value::Bool(_) | Value::String(_) => true,
        Value::Number(number) => number
            .as_i64()
            .is_some_and(|number| number.unsigned_abs() < NUMBER_LIMIT),
        Value::Array(items) => items.iter().all(is_storable),
        Value::Null | Value::Object(_) => false,
    }
}

/// The record that the tests store.
#[cfg(test)]
#[derive(Debug, Default, PartialEq, Serialize, serde::Deserialize)]
pub(crate) struct Sample {
    pub(crate) text: String,
    pub(crate) count: i64,
    pub(crate) is_set: bool,
    pub(crate) list: Vec<String>,
    pub(crate) note: Option<String>,
}
