//! Lock owners and their hierarchy.
//!
//! An owner is written as a path, and its ancestors are the prefixes of that path:
//!
//! ```text
//! 5f..e1/                              a session
//! 5f..e1/3225ab01:1179638537/          a claim held by that session
//! 5f..e1/3225ab01:1179638537/80..3c/   a session under the claim, such as one for `locks run`
//! 5f..e1/.indexer/                     a named lane
//! 5f..e1/.indexer/#7/                  a guard in that lane
//! ```
//!
//! The sort order of the separator characters matters. In the index, the locks that a session, claim or lane holds
//! itself (including through its guards and lanes) come before those held by its descendant sessions.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::{Error, Result};
use crate::ids::{Id, Token};

/// The part of a session that owns a lock. The default is the session itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Lane(String);

impl Lane {
    /// Returns a named lane. A program's tasks can exclude each other by each using their own lane.
    ///
    /// # Errors
    /// Returns `Invalid` if the name is empty or too long, or contains a `/` or invisible characters.
    pub fn named(name: &str) -> Result<Self> {
        check::name("lane", name)?;
        if name.contains('/') {
            return Err(Error::invalid("lane", name, "a name without `/`"));
        }
        Ok(Self(format!(".{name}/")))
    }

    /// Returns a claim's lane, given the task's short ID and the claim's token. Its locks are released with the claim.
    #[must_use]
    pub fn of_claim(task: &str, token: Token) -> Self {
        Self(format!("{task}:{token}/"))
    }

    /// Returns a guard in this lane. Guards exclude each other, but a guard doesn't block the guards nested under it.
    #[must_use]
    pub fn guard(&self, number: u64) -> Self {
        Self(format!("{}#{number}/", self.0))
    }

    /// Returns the lane as a path fragment, which is empty for the session itself.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the task's short ID and the claim's token, if this lane belongs to a claim.
    pub(crate) fn parse_claim(&self) -> Option<(&str, Token)> {
        let (task, token) = self.0.split('/').next()?.split_once(':')?;
        let token = token.parse().ok()?;
        // Named lanes start with a dot, so they can't be mistaken for claims.
        task.bytes()
            .all(|byte| byte.is_ascii_hexdigit())
            .then_some((task, Token(token)))
    }
}

/// An owner in the form that's passed between processes: a session and a lane within it, written as `SESSION/LANE/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The session.
    pub session: Id,
    /// The lane in that session.
    pub lane: Lane,
}

impl From<Id> for Owner {
    fn from(session: Id) -> Self {
        Self {
            session,
            lane: Lane::default(),
        }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.session, self.lane.0)
    }
}

impl FromStr for Owner {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let invalid = || Error::invalid("owner", text, "a session ID, a slash and an optional lane");
        let (session, lane) = text.split_once('/').ok_or_else(invalid)?;

        let is_lane = lane.is_empty() || (lane.ends_with('/') && !lane.contains("//") && !lane.starts_with('/'));
        if !is_lane || lane.chars().any(char::is_control) {
            return Err(invalid());
        }

        Ok(Self {
            session: session.parse().map_err(|_| invalid())?,
            lane: Lane(lane.to_owned()),
        })
    }
}

/// Returns a path's ancestors starting from the root, followed by the path itself.
pub(crate) fn ancestors_and_self(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(|(at, _)| &path[..=at])
}

/// Strips the guards from a path, leaving a session, claim or lane.
pub(crate) fn strip_guards(path: &str) -> &str {
    path.find("/#").map_or(path, |at| &path[..=at])
}

/// Returns the sessions in a path, skipping claims, lanes and guards.
pub(crate) fn session_ids(path: &str) -> impl Iterator<Item = &str> {
    path.split('/')
        .filter(|part| part.len() == 32 && !part.contains([':', '.', '#']))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SESSION: &str = "3f9a1c22000040008000000000000001";

    #[test]
    fn ancestors_are_prefixes() {
        let path = format!("{SESSION}/3225ab01:77/#3/");
        let ancestors: Vec<&str> = ancestors_and_self(&path).collect();
        assert_eq!(ancestors, [&path[..33], &path[..45], &path[..]]);
        assert_eq!(strip_guards(&path), ancestors[1]);
        assert_eq!(session_ids(&path).collect::<Vec<_>>(), [SESSION]);
    }

    #[test]
    fn owner_round_trips_through_text() {
        for lane in [
            Lane::default(),
            Lane::of_claim("3225ab01", Token(77)),
            Lane::named("indexer").expect("a name").guard(2),
        ] {
            let owner = Owner {
                session: SESSION.parse().expect("an id"),
                lane,
            };
            assert_eq!(owner.to_string().parse::<Owner>().expect("a valid owner"), owner);
        }

        for text in [
            "",
            "x/",
            SESSION,
            "3f9a/",
            &format!("{SESSION}//"),
            &format!("{SESSION}/a"),
        ] {
            assert!(
                matches!(text.parse::<Owner>(), Err(Error::Invalid { field: "owner", .. })),
                "{text}"
            );
        }
    }

    #[test]
    fn only_claim_lanes_parse_as_claims() {
        assert_eq!(
            Lane::of_claim("3225ab01", Token(77)).guard(1).parse_claim(),
            Some(("3225ab01", Token(77)))
        );
        assert_eq!(Lane::named("ab:77").expect("a name").parse_claim(), None);
        assert!(matches!(Lane::named("a/b"), Err(Error::Invalid { field: "lane", .. })));
    }
}
