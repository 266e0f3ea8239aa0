//! Identifiers, and the numbers with a meaning of their own.
//!
//! The client makes the ids (UUIDv4, written as 32 hex digits). A record's *key* is the shortest free hex prefix of its
//! id, at least [`SHORT_ID`] digits. It is typed in commands, and the tables are keyed by it.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
pub use crate::numbers::{
    Csn, Epoch, RequestNo, TOKEN_LEAP, TOKEN_LIMIT, TOKENS_OF_EPOCH, TOKENS_OF_MS, TOKENS_OF_TIME, Token,
};

/// Length, in hex digits, of the shortest key a record may get.
pub const SHORT_ID: usize = 8;

/// A 128-bit random id in its canonical text form: 32 lower-case hex digits.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Id(String);

impl Id {
    /// Makes a new random id (UUIDv4).
    #[must_use]
    pub fn random() -> Self {
        Self(uuid::Uuid::new_v4().simple().to_string())
    }

    /// Gives the id as 32 lower-case hex digits.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Id {
    /// Returns the id of nothing: zeros.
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

    fn from_str(s: &str) -> Result<Self> {
        uuid::Uuid::try_parse(s)
            .map(|u| Self(u.simple().to_string()))
            .map_err(|_| Error::invalid("id", s, "a UUID, as 32 hex digits with or without hyphens"))
    }
}

/// A typed id of a record: its short id, a longer prefix of the id, or the whole id.
///
/// Hyphens, blanks and the sign `#` are ignored, and letters are folded to lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdPrefix(String);

pub(crate) fn is_filler(c: char) -> bool {
    matches!(c, '-' | '#' | ' ')
}

impl IdPrefix {
    /// Checks and normalises a typed id; `field` names it in the error.
    pub fn parse(field: &'static str, typed: &str) -> Result<Self> {
        let digits: String = typed
            .chars()
            .filter(|c| !is_filler(*c))
            .map(|c| c.to_ascii_lowercase())
            .collect();
        if digits.is_empty() || digits.len() > 32 || !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(Error::invalid(
                field,
                typed,
                "an id as `agentcoord` lists it, such as 3223e425",
            ));
        }
        Ok(Self(digits))
    }

    /// Gives the typed digits, in lower case.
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

/// The ticket of a waiting request: the client and the request number of the call that queued.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ticket(String);

impl Ticket {
    /// Makes the ticket that `(client, request)` has or would have.
    #[must_use]
    pub fn of(client: &Id, request: RequestNo) -> Self {
        Self(format!("{client}-{request}"))
    }

    /// Gives the ticket as text, `<client>-<request>`.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Finds the waiting client, as 32 hex digits.
    #[must_use]
    pub fn client(&self) -> &str {
        self.0.split('-').next().unwrap_or_default()
    }
}

impl From<String> for Ticket {
    fn from(s: String) -> Self {
        Self(s)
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
    fn prefix_refuses_what_is_not_hex() {
        assert!(IdPrefix::parse("id", "xyz").is_err());
        assert!(IdPrefix::parse("id", "").is_err());
        for typed in ["3F9A", "#3f9a", " 3f9a ", "3f-9a"] {
            assert_eq!(IdPrefix::parse("id", typed).expect("hex").as_str(), "3f9a");
        }
    }
}
