//! Owners of locks, and their relations.
//!
//! An owner is a path, and an owner above another one is a prefix of it:
//!
//! ```text
//! 5f..e1/                              a session
//! 5f..e1/3225ab01:1179638537/          a claim of that session
//! 5f..e1/3225ab01:1179638537/80..3c/   a session below the claim, such as that of `locks run`
//! 5f..e1/.indexer/                     a lane that a program has named
//! 5f..e1/.indexer/#7/                  a guard in that lane
//! ```
//!
//! The order of the separator characters matters. In the index, what a session, claim or lane holds itself, through its
//! guards and its lanes, comes before what the sessions below it hold.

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
    /// Returns a lane that a program names. Tasks of the program exclude each other when each uses a lane of its own.
    ///
    /// # Errors
    /// `Invalid` for a name that is empty, too long, or has a `/` or characters that cannot be seen.
    pub fn named(name: &str) -> Result<Self> {
        check::name("lane", name)?;
        if name.contains('/') {
            return Err(Error::invalid("lane", name, "a name without `/`"));
        }
        Ok(Self(format!(".{name}/")))
    }

    /// Returns the lane of a claim, by the task's short id and the claim's token. Its locks end with the claim.
    #[must_use]
    pub fn of_claim(task: &str, token: Token) -> Self {
        Self(format!("{task}:{token}/"))
    }

    /// Returns a guard in this lane. Guards exclude each other, but a guard does not block the guards below it.
    #[must_use]
    pub fn guard(&self, number: u64) -> Self {
        Self(format!("{}#{number}/", self.0))
    }

    /// Returns the lane as part of a path; empty for the session itself.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Finds the claim that this lane belongs to, by the task's short id and the claim's token.
    pub(crate) fn claim(&self) -> Option<(&str, Token)> {
        let (task, token) = self.0.split('/').next()?.split_once(':')?;
        let token = token.parse().ok()?;
        // A lane that a program names begins with a dot, so no name passes for a claim.
        task.bytes()
            .all(|byte| byte.is_ascii_hexdigit())
            .then_some((task, Token(token)))
    }
}

/// An owner in the form that processes pass on: a session, and a lane in it. Its text is `SESSION/LANE/`.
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
        let refuse = || Error::invalid("owner", text, "a session's id, a slash, and a lane if there is one");
        let (session, lane) = text.split_once('/').ok_or_else(refuse)?;
        let is_lane = lane.is_empty() || (lane.ends_with('/') && !lane.contains("//") && !lane.starts_with('/'));
        if !is_lane || lane.chars().any(char::is_control) {
            return Err(refuse());
        }
        Ok(Self {
            session: session.parse().map_err(|_| refuse())?,
            lane: Lane(lane.to_owned()),
        })
    }
}

/// Lists the owners above a path, from the root on; the path itself is the last.
pub(crate) fn lineage(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(|(at, _)| &path[..=at])
}

/// Cuts the guards off a path. What is left is a session, claim or lane.
pub(crate) fn lane_of(path: &str) -> &str {
    path.find("/#").map_or(path, |at| &path[..=at])
}

/// Lists the sessions in a path, without claims, lanes and guards.
pub(crate) fn sessions(path: &str) -> impl Iterator<Item = &str> {
    path.split('/')
        .filter(|part| part.len() == 32 && !part.contains([':', '.', '#']))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SESSION: &str = "3f9a1c22000040008000000000000001";

    #[test]
    fn owners_above_are_prefixes() {
        let path = format!("{SESSION}/3225ab01:77/#3/");
        let above: Vec<&str> = lineage(&path).collect();
        assert_eq!(above, [&path[..33], &path[..45], &path[..]]);
        assert_eq!(lane_of(&path), above[1]);
        assert_eq!(sessions(&path).collect::<Vec<_>>(), [SESSION]);
    }

    #[test]
    fn text_of_an_owner_names_it_again() {
        for lane in [
            Lane::default(),
            Lane::of_claim("3225ab01", Token(77)),
            Lane::named("indexer").expect("a name").guard(2),
        ] {
            let owner = Owner {
                session: SESSION.parse().expect("an id"),
                lane,
            };
            assert_eq!(owner.to_string().parse::<Owner>().expect("its text"), owner);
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
    fn only_the_lane_of_a_claim_names_a_claim() {
        assert_eq!(
            Lane::of_claim("3225ab01", Token(77)).guard(1).claim(),
            Some(("3225ab01", Token(77)))
        );
        assert_eq!(Lane::named("ab:77").expect("a name").claim(), None);
        assert!(matches!(Lane::named("a/b"), Err(Error::Invalid { field: "lane", .. })));
    }
}
