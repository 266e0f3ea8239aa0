//! Anchors record the head of the audit log as one line of text. Keep them out of reach of anyone who can write to the
//! backend.

use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

use agentcoord_core::audit::chain::Head;
use agentcoord_core::{Error, Result};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::seal;
use crate::backend::connection::Connection;

/// The first word of every anchor.
pub const MARK: &str = "agentcoord-audit";

/// The head of a namespace's audit log at some point in time, formatted as
/// `agentcoord-audit <namespace> <seq> <hash> <time>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// The namespace that the log belongs to.
    pub namespace: String,
    /// The sequence number and hash of the last sealed entry.
    pub head: Head,
    /// When the anchor was created, as an RFC 3339 time in UTC. This is for information only.
    pub time: String,
}

/// Seals all entries, and returns an anchor for the log's current head.
///
/// # Errors
/// The same as [`seal`](super::seal()).
pub async fn anchor(connection: &Connection) -> Result<Anchor> {
    seal::seal(connection, u64::MAX).await?;
    let head = seal::head(connection).await?;

    let time = OffsetDateTime::from(SystemTime::now())
        .format(&Rfc3339)
        .unwrap_or_default();

    Ok(Anchor {
        namespace: connection.namespace().to_owned(),
        head,
        time,
    })
}

impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{MARK} {} {} {}", self.namespace, self.head, self.time)
    }
}

impl FromStr for Anchor {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self> {
        let invalid = || Error::invalid("anchor", line, format!("`{MARK} NAMESPACE SEQ HASH TIME`"));

        let words: Vec<&str> = line.split(' ').collect();
        let [MARK, namespace, seq, hash, time] = words[..] else {
            return Err(invalid());
        };

        Ok(Self {
            namespace: namespace.to_owned(),
            head: format!("{seq} {hash}").parse().map_err(|_| invalid())?,
            time: time.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchor_round_trips_and_malformed_lines_are_rejected() {
        let head = Head::START.then(1, "x");
        let anchor = Anchor {
            namespace: "shop".into(),
            head,
            time: "2026-01-31T12:00:00Z".into(),
        };
        assert_eq!(anchor.to_string().parse::<Anchor>().expect("an anchor"), anchor);

        for bad in [
            "",
            "agentcoord-audit shop 1",
            "something else entirely of five",
            "agentcoord-audit shop 1 00 now",
        ] {
            assert!(
                matches!(bad.parse::<Anchor>(), Err(Error::Invalid { field: "anchor", .. })),
                "{bad:?}"
            );
        }
    }
}
