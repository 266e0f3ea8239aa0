//! Stored records for agents and their sessions.

use serde::{Deserialize, Serialize};

use super::{ProcessIdentity, SessionKind};
use crate::ids::Id;
use crate::principal::Principal;
use crate::table::{Counts, Entry, Record, Table, index, record};
use crate::time::{LeaseClock, LeaseMs, WallMs};

record! {
    /// An agent. `base` is its configured name, `name` is the name it goes by, and `session` is its newest main
    /// session.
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
    /// A session.
    SessionRecord {
        /// Its agent's key (short ID).
        agent: String,
        /// The name that it goes by.
        name: String,
        /// What keeps it alive.
        kind: SessionKind,
        /// The machine's name.
        host: String,
        /// How long it lasts after its last heartbeat, in milliseconds.
        ttl: u64,
        /// The lease time at which its heartbeat will next be checked.
        due: LeaseMs,
        /// When it began.
        started_at: WallMs;

        /// Its parent [owner](crate::owner).
        parent: String,
        /// The process that it's bound to.
        process: ProcessIdentity,
        /// Its free-form status.
        status: String,
        /// What it says it's working on.
        working_on: String,
        /// The lease time until which it doesn't count as stuck.
        busy_until: LeaseMs,
        /// When it ended.
        ended_at: WallMs,
        /// Why it ended.
        reason: String,
        /// Whether it has ended but still has holdings to release.
        settling: bool,
        /// Its capabilities, sorted. This is absent if there are none.
        capabilities: Vec<String>,
        /// Its role.
        role: String,
        /// The client that's notified when it ends. Shell agents don't have one.
        client: Id,

        /// The notices to deliver on a shell agent's next call.
        news: Vec<String>,
        /// The check that found its process silent.
        doubt: Doubt,
        /// Whether a person evicted it, in which case its tasks don't count the loss as a crash.
        evicted: bool
    }
}

/// The check that found a process silent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// The lease time of the check.
    pub at: LeaseMs,
    /// The time of the check on the backend's wall clock.
    pub wall: WallMs,
}

impl SessionRecord {
    /// Returns the session's [owner](crate::owner) path, nested under its parent's.
    #[must_use]
    pub fn owner(&self, id: &str) -> String {
        format!("{}{id}/", self.parent.as_deref().unwrap_or_default())
    }

    /// Returns whether the session has neither ended nor expired. `beat` is the time of its last heartbeat.
    #[must_use]
    pub fn is_live(&self, beat: LeaseMs, clock: &LeaseClock) -> bool {
        self.ended_at.is_none() && self.expires_at(beat, clock).is_none_or(|at| at > clock.now)
    }

    /// Returns when the session will expire without another heartbeat, or `None` for a process that hasn't been found
    /// silent yet.
    ///
    /// Heartbeats also go missing when the backend is down, so a process gets half of its TTL after that check to send
    /// one. We measure this on the backend's clock, because requests that were held up by the outage can make lease
    /// time jump.
    fn expires_at(&self, beat: LeaseMs, clock: &LeaseClock) -> Option<LeaseMs> {
        let remaining_grace = match self.kind {
            // Shell agents don't send heartbeats, so none can have been lost.
            SessionKind::Shell => 0,
            SessionKind::Process => {
                // A heartbeat that arrived after the check clears the doubt.
                let doubt = self.doubt.as_ref().filter(|doubt| doubt.at > beat)?;

                match clock.wall.checked_sub(doubt.wall) {
                    Some(elapsed) => (self.ttl / 2).saturating_sub(elapsed),
                    // The wall clock has been set back. Waiting for it to catch up could keep the session alive for ages.
                    None => 0,
                }
            }
        };

        // Both the TTL and the grace period have to run out.
        Some((beat + self.ttl).max(clock.now + remaining_grace))
    }

    /// Checks the session's last heartbeat. Returns the session with its next check scheduled, or `None` if it has
    /// expired.
    #[must_use]
    pub fn check_heartbeat(mut self, beat: LeaseMs, clock: &LeaseClock) -> Option<Self> {
        let next_check = beat + self.ttl / 2;

        // Start the grace period of a process that has just been found silent. This transaction proves that the backend
        // is up, so heartbeats can get through from now on.
        let is_expiring = self.expires_at(beat, clock).is_some();
        let is_overdue = next_check <= clock.now;
        if is_overdue && !is_expiring {
            self.doubt = Some(Doubt {
                at: clock.now,
                wall: clock.wall,
            });
        }

        self.due = self.expires_at(beat, clock).unwrap_or(next_check);
        (self.due > clock.now).then_some(self)
    }
}

impl Record for SessionRecord {
    const TABLE: Table = Table::Session;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        if self.ended_at.is_none() {
            out.push(index::live(&self.agent, key));
            out.push(index::tree(&self.owner(key), key));
            out.push(index::by_address(&Principal::Agent(&self.name).to_string(), key));
            if let Some(role) = &self.role {
                out.push(index::by_address(&format!("role:{role}"), key));
            }
            if let Some(process) = &self.process {
                out.push(index::bound(&process.scope(), process.pid, process.started, key));
            }
            out.push(index::due(self.due, Table::Session, key));
        } else if self.settling == Some(true) {
            // It's due right away, so that the next transaction releases more of its holdings.
            out.push(index::due(0, Table::Session, key));
        } else if let Some(at) = self.ended_at {
            out.push(index::finished(Table::Session, at, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        if self.ended_at.is_none() {
            counts.sessions += sign;
        } else {
            counts.ended += sign;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_gets_a_grace_period_even_if_lease_time_jumps_after_an_outage() {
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
        let clock_at = |now, wall| LeaseClock {
            now,
            wall,
            ..LeaseClock::default()
        };

        let suspected = session
            .check_heartbeat(0, &clock_at(20_000, 100_000))
            .expect("the session is still live");
        let jumped = clock_at(60_000, 100_001);
        assert!(suspected.is_live(0, &jumped));

        let rechecked = suspected
            .check_heartbeat(0, &jumped)
            .expect("the grace period isn't over");
        assert_eq!(rechecked.due, 60_000 + 14_999);
        assert!(
            rechecked.is_live(70_000, &clock_at(70_000, 110_000)),
            "a heartbeat clears the suspicion"
        );
        assert_eq!(rechecked.check_heartbeat(0, &clock_at(75_000, 115_000)), None);
    }
}
