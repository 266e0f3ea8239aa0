//! Identifiers and numeric newtypes.
//!
//! IDs are client-generated UUIDs, written as 32 hex digits. A record's *key* is the shortest unused prefix of its ID
//! that has at least [`SHORT_ID`] digits. Keys are what users type in commands, and what the tables are keyed by.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
pub use crate::numbers::{
    Csn, Epoch, RequestNo, TOKEN_LEAP, TOKEN_LIMIT, TOKENS_OF_EPOCH, TOKENS_OF_MS, TOKENS_OF_TIME, Token,
};

/// The minimum length of a record's key, in hex digits.
pub const SHORT_ID: usize = 8;

/// The lengths that a record's key can have.
pub(crate) const KEY_LENGTHS: RangeInclusive<usize> = SHORT_ID..=2 * SHORT_ID;

/// Lists the keys under which a record whose ID starts with `digits` may be stored, in the order to try them.
///
/// The digits themselves come first. A key has to find its own record, even if another record's ID also starts with it.
pub(crate) fn candidate_keys(digits: &str) -> impl Iterator<Item = &str> {
    let exact = KEY_LENGTHS.contains(&digits.len()).then_some(digits);
    let shorter = KEY_LENGTHS.take_while(|length| *length < digits.len());
    exact.into_iter().chain(shorter.map(|length| &digits[..length]))
}

/// A random 128-bit ID in its canonical form: 32 lowercase hex digits.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Id(String);

impl Id {
    /// Generates a random ID (UUIDv4).
    #[must_use]
    pub fn random() -> Self {
        Self(uuid::Uuid::new_v4().simple().to_string())
    }

    /// Generates an ID whose last 12 digits follow the clock, so that SQLite can store what's created together in the
    /// same pages. The rest is random, including the short ID.
    #[must_use]
    pub fn ordered() -> Self {
        const TIME_MASK: u128 = (1 << 48) - 1;
        let micros = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        let bits = (uuid::Uuid::new_v4().as_u128() & !TIME_MASK) | (micros & TIME_MASK);
        Self(uuid::Uuid::from_u128(bits).simple().to_string())
    }

    /// Returns the ID as 32 lowercase hex digits.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Id {
    /// Returns the nil ID, which is all zeros.
    fn default() -> Self {
        Self("0".repeat(32))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for Id {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        uuid::Uuid::try_parse(text)
            .map(|uuid| Self(uuid.simple().to_string()))
            .map_err(|_| Error::invalid("id", text, "a UUID, as 32 hex digits with or without hyphens"))
    }
}

/// A record's ID as a user typed it: the short ID, a longer prefix or the full ID.
///
/// Hyphens, spaces and `#` are ignored, and letters are converted to lowercase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdPrefix(String);

pub(crate) fn is_ignored_in_id(c: char) -> bool {
    matches!(c, '-' | '#' | ' ')
}

impl IdPrefix {
    /// Validates and normalizes an ID that a user typed. `field` identifies it in error messages.
    pub fn parse(field: &'static str, typed: &str) -> Result<Self> {
        let digits: String = typed
            .chars()
            .filter(|c| !is_ignored_in_id(*c))
            .map(|c| c.to_ascii_lowercase())
            .collect();

        if digits.is_empty() || digits.len() > 32 || !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(Error::invalid(
                field,
                typed,
                "an ID as shown in listings, such as 3223e425",
            ));
        }
        Ok(Self(digits))
    }

    /// Returns the digits, in lowercase.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&Id> for IdPrefix {
    fn from(id: &Id) -> Self {
        Self(id.0.clone())
    }
}

/// Identifies a waiting request by its client and request number.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ticket(String);

impl Ticket {
    /// Returns the ticket that `(client, request)` has, or would have if it were queued.
    #[must_use]
    pub fn of(client: &Id, request: RequestNo) -> Self {
        Self(format!("{client}-{request}"))
    }

    /// Returns the ticket in the form `<client>-<request>`.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the waiting client's ID, as 32 hex digits.
    #[must_use]
    pub fn client(&self) -> &str {
        self.0.split('-').next().unwrap_or_default()
    }

    /// Returns the number of the request that's waiting, unless the ticket is malformed.
    #[doc(hidden)]
    #[must_use]
    pub fn request(&self) -> Option<RequestNo> {
        let (_, number) = self.0.split_once('-')?;
        number.parse().ok().map(RequestNo)
    }
}

impl From<String> for Ticket {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_accepts_hyphens_and_prints_without() {
        let id: Id = "3F9A1C22-0000-4000-8000-000000000001".parse().expect("a uuid");
        assert_eq!(id.as_str(), "3f9a1c22000040008000000000000001");
    }

    #[test]
    fn prefix_must_be_hex() {
        assert!(IdPrefix::parse("id", "xyz").is_err());
        assert!(IdPrefix::parse("id", "").is_err());
        for typed in ["3F9A", "#3f9a", " 3f9a ", "3f-9a"] {
            assert_eq!(IdPrefix::parse("id", typed).expect("hex").as_str(), "3f9a");
        }
    }
}
