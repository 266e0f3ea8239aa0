//! Gives a claim back the time that its handler has spent waiting.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::ids::{IdPrefix, Token};
use crate::op::Verb;
use crate::{check, limits};

/// Adds time to a claim's lease, if it has one.
///
/// Unlike a new deadline, this can't cut short an extension that the handler makes at the same moment.
///
/// # Behavior
/// - `prolonging_adds_to_a_lease_but_never_starts_one`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProlongTask {
    /// The task's short ID.
    pub key: String,
    /// The claim's token.
    pub token: Token,
    /// The time to add, in milliseconds.
    pub by: u64,
}

impl ProlongTask {
    /// Creates a request.
    #[must_use]
    pub fn new(key: impl Into<String>, token: Token, by: u64) -> Self {
        Self {
            key: key.into(),
            token,
            by,
        }
    }
}

impl Verb for ProlongTask {
    const NAME: &'static str = "task/prolong";
    type Reply = Prolonged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::range("by", self.by, 0, limits::DURATION)
    }
}

/// The outcome of a [`ProlongTask`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Prolonged {
    /// How much of the lease is left, in milliseconds, or zero if the claim has none.
    pub left: u64,
}
