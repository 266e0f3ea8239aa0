//! Finds the processes that are using a workspace in an earlier format. It isn't converted until they've stopped.
//!
//! Every format so far begins its sessions, its heartbeats and its state with the same fields.

use std::fmt;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{EARLIER_PROCESSES, Earlier};
use crate::agent::{ProcessIdentity, SessionKind};
use crate::error::{Error, Result};
use crate::ids::Csn;
use crate::op::decode;
use crate::time::{LeaseMs, WallMs};

/// The table of sessions, which are stored by their ID.
pub const SESSIONS: &str = "session";
/// The table of heartbeats, which are stored by their session's ID.
pub const HEARTBEATS: &str = "pulse";

/// How many processes an error names.
const MAX_NAMED: usize = 5;

mod stored {
    //! The first fields of each record.
    #![allow(unreachable_pub, reason = "the `record!` macro makes every record public")]

    use super::{LeaseMs, ProcessIdentity, SessionKind, WallMs};
    use crate::table::record;

    record! {
        Session {
            agent: String, name: String, kind: SessionKind, host: String, ttl: u64, due: LeaseMs, started_at: WallMs;
            parent: String, process: ProcessIdentity, status: String, working_on: String, busy_until: LeaseMs,
            ended_at: WallMs
        }
    }

    record! { Heartbeat { beat: LeaseMs; } }
}

#[derive(Deserialize)]
pub(super) struct State {
    pub(super) csn: Csn,
    _token: IgnoredAny,
    _seq: IgnoredAny,
    _audit: IgnoredAny,
    _sealed: IgnoredAny,
    clock: Clock,
    _next_due: IgnoredAny,
    _next_calendar: IgnoredAny,
    _counts: IgnoredAny,
    #[serde(default)]
    _spared: IgnoredAny,
}

#[derive(Deserialize)]
struct Clock {
    now: LeaseMs,
    wall: WallMs,
    _boot_id: IgnoredAny,
    _boot: IgnoredAny,
    #[serde(default)]
    _sure: IgnoredAny,
    #[serde(default)]
    _epoch: IgnoredAny,
    #[serde(default)]
    _reconnect_until: IgnoredAny,
}

pub(super) fn decode_state(earlier: &Earlier) -> Result<Option<State>> {
    earlier.state.as_ref().map(|state| decode(state, "state")).transpose()
}

/// A process whose session hasn't ended. It may have been killed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Process {
    /// Its session's ID.
    pub session: String,
    /// The name that it goes by.
    pub name: String,
    /// Its machine's name.
    pub host: String,
    /// Identifies it on that machine.
    pub identity: Option<ProcessIdentity>,
    /// When its last heartbeat arrived, on the backend's clock.
    pub last_heartbeat: WallMs,
    /// How long its session lasts without one, in milliseconds.
    pub ttl: u64,
}

impl Process {
    /// Returns whether it's still sending heartbeats at `now`, on the backend's clock.
    #[must_use]
    pub fn sends_heartbeats(&self, now: WallMs) -> bool {
        // A heartbeat from the future comes from a clock that has since been set back, and will be replaced by the next.
        self.last_heartbeat.abs_diff(now) < self.ttl
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.identity {
            Some(identity) => write!(f, "{} (pid {} on {})", self.name, identity.pid, self.host),
            None => f.write_str(&self.name),
        }
    }
}

/// Lists the processes whose sessions haven't ended. Shell agents are left out, because their sessions are carried
/// over. This only needs the state, [`SESSIONS`] and [`HEARTBEATS`].
///
/// # Errors
/// `Corrupt` if one of those is unreadable.
pub fn list(earlier: &Earlier) -> Result<Vec<Process>> {
    let Some(State { clock, .. }) = decode_state(earlier)? else {
        return Ok(Vec::new());
    };

    let mut processes = Vec::new();
    for ((_, id), bytes) in earlier.records.iter().filter(|((table, _), _)| table == SESSIONS) {
        let session: stored::Session = decode(bytes, &format!("{SESSIONS}/{id}"))?;
        if session.kind != SessionKind::Process || session.ended_at.is_some() {
            continue;
        }

        let last_heartbeat = match earlier.records.get(&(HEARTBEATS.to_owned(), id.clone())) {
            Some(bytes) => {
                let heartbeat: stored::Heartbeat = decode(bytes, &format!("{HEARTBEATS}/{id}"))?;
                (clock.wall + heartbeat.beat).saturating_sub(clock.now)
            }
            None => session.started_at,
        };
        processes.push(Process {
            session: id.clone(),
            name: session.name,
            host: session.host,
            identity: session.process,
            last_heartbeat,
            ttl: session.ttl,
        });
    }
    Ok(processes)
}

/// Names some of the processes, and counts the others.
#[must_use]
pub fn describe(processes: &[Process]) -> String {
    let names: Vec<String> = processes.iter().take(MAX_NAMED).map(Process::to_string).collect();
    match processes.len() - names.len() {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

/// Fails unless `running` is empty.
///
/// # Errors
/// `Refused`, with [`EARLIER_PROCESSES`].
pub fn ensure_none(running: &[Process]) -> Result<()> {
    if running.is_empty() {
        return Ok(());
    }

    Err(Error::Refused {
        policy: EARLIER_PROCESSES,
        reason: format!(
            "this workspace can't be converted to the new format while an earlier version is using it; stop {}",
            describe(running)
        ),
    })
}
