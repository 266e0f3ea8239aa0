//! Records of agents and their sessions.

use serde::{Deserialize, Serialize};

use super::{ProcessIdentity, SessionKind};
use crate::ids::Id;
use crate::table::{Counts, Entry, Record, Table, index, record};
use crate::time::{LeaseClock, LeaseMs, WallMs};

record! {
    /// An agent. `base` is the configured name, `name` the one it goes by, `session` its newest main session.
    AgentRecord {
        id: Id, base: String, key: String, name: String, role: String, capabilities: Vec<String>,
        session: Id, created_at: WallMs;
        metadata: String
    }
}

impl Record for AgentRecord {
    const TABLE: Table = Table::Agent;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::id(Table::Agent, key));
        out.push(index::name(&self.name, key));
        out.push(index::configured(&self.base, &self.key, key));
    }
}

record! {
    /// A session. `parent` is the [owner](crate::owner) above it. `due` is the lease time of the next look at its
    /// pulse. `doubt` is the look that has found a process silent. An ended session with `settling` still has holdings
    /// to be passed on. `capabilities` are sorted; absent: none. `client` is notified when the session ends; shell
    /// agents have none. `news` is delivered with the next call of a shell agent. `evicted`: by a person, so its tasks have
    /// lost no worker by a crash.
    SessionRecord {
        agent: String, name: String, kind: SessionKind, host: String, ttl: u64, due: LeaseMs, started_at: WallMs;
        parent: String, process: ProcessIdentity, status: String, working_on: String, busy_until: LeaseMs,
        ended_at: WallMs, reason: String, settling: bool, capabilities: Vec<String>, role: String, client: Id;
        news: Vec<String>, doubt: Doubt, evicted: bool
    }
}

/// The check that has found a process silent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// Its lease time.
    pub at: LeaseMs,
    /// Its time by the engine's wall clock.
    pub wall: WallMs,
}

impl SessionRecord {
    /// Builds the path of the session as an [owner](crate::owner) of locks, below the owner in which it began.
    #[must_use]
    pub fn owner(&self, id: &str) -> String {
        format!("{}{id}/", self.parent.as_deref().unwrap_or_default())
    }

    /// Checks whether it has neither ended nor expired. `beat` is its last sign of life.
    #[must_use]
    pub fn is_live(&self, beat: LeaseMs, clock: &LeaseClock) -> bool {
        self.ended_at.is_none() && self.expires(beat, clock).is_none_or(|at| at > clock.now)
    }

    /// Computes when it ends without another sign of life; none for a process that no check has found silent.
    ///
    /// Heartbeats can also be missing because the store was away. So half of the time to live passes after that check, in
    /// which a process sends a heartbeat. The engine's clock measures it: requests that have waited for the store let lease
    /// time jump.
    fn expires(&self, beat: LeaseMs, clock: &LeaseClock) -> Option<LeaseMs> {
        let left = match self.kind {
            // A shell agent sends no heartbeats that could have been lost.
            SessionKind::Shell => 0,
            SessionKind::Process => {
                let doubt = self.doubt.as_ref().filter(|doubt| doubt.at > beat)?;
                let since = clock.wall.checked_sub(doubt.wall);
                since.map_or(0, |since| (self.ttl / 2).saturating_sub(since))
            }
        };
        Some((beat + self.ttl).max(clock.now + left))
    }

    /// Checks its last sign of life. Returns the session with the time of the next check; none when it has expired.
    #[must_use]
    pub fn looked_at(mut self, beat: LeaseMs, clock: &LeaseClock) -> Option<Self> {
        let heard_until = beat + self.ttl / 2;
        // This step proves that the store answers, so a heartbeat can arrive from here on.
        if self.expires(beat, clock).is_none() && heard_until <= clock.now {
            self.doubt = Some(Doubt {
                at: clock.now,
                wall: clock.wall,
            });
        }
        self.due = self.expires(beat, clock).unwrap_or(heard_until);
        (self.due > clock.now).then_some(self)
    }
}

impl Record for SessionRecord {
    const TABLE: Table = Table::Session;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        if self.ended_at.is_none() {
            out.push(index::live(&self.agent, key));
            out.push(index::tree(&self.owner(key), key));
            out.push(index::here(&format!("agent:{}", self.name), key));
            if let Some(role) = &self.role {
                out.push(index::here(&format!("role:{role}"), key));
            }
            out.push(index::due(self.due, Table::Session, key));
        } else if self.settling == Some(true) {
            out.push(index::due(0, Table::Session, key));
        } else if let Some(at) = self.ended_at {
            out.push(index::last(Table::Session, at, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        *(if self.ended_at.is_none() {
            &mut counts.sessions
        } else {
            &mut counts.ended
        }) += sign;
    }
}

record! {
    /// The last sign of life and the last progress of a session.
    PulseRecord { beat: LeaseMs, progress: LeaseMs; }
}

impl Record for PulseRecord {
    const TABLE: Table = Table::Pulse;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_is_heard_after_an_outage_even_if_waiting_requests_let_lease_time_jump() {
        let session = SessionRecord {
            agent: "a".into(),
            name: "ada".into(),
            kind: SessionKind::Process,
            host: String::new(),
            ttl: 30_000,
            due: 15_000,
            started_at: 0,
            parent: None,
            process: None,
            status: None,
            working_on: None,
            busy_until: None,
            ended_at: None,
            reason: None,
            settling: None,
            capabilities: None,
            role: None,
            client: None,
            news: None,
            doubt: None,
            evicted: None,
        };
        let at = |now, wall| LeaseClock {
            now,
            wall,
            ..LeaseClock::default()
        };
        let doubted = session.looked_at(0, &at(20_000, 100_000)).expect("not yet");
        let jumped = at(60_000, 100_001);
        assert!(doubted.is_live(0, &jumped));
        let still = doubted
            .looked_at(0, &jumped)
            .expect("it has had no time for a heartbeat");
        assert_eq!(still.due, 60_000 + 14_999);
        assert!(
            still.is_live(70_000, &at(70_000, 110_000)),
            "a heartbeat ends the doubt"
        );
        assert_eq!(still.looked_at(0, &at(75_000, 115_000)), None);
    }
}
