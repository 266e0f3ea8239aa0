//! Which sessions are live, and which one is acting. This mirrors `lua/sessions.lua`.

use super::{Ruled, Step};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::Id;
use crate::op::Actor;
use crate::owner::sessions;
use crate::record::{PulseRecord, SessionRecord};
use crate::time::LeaseMs;

/// The acting session, verified to be live.
#[derive(Clone, Debug)]
pub(crate) struct Acting {
    pub(crate) id: Id,
    pub(crate) session: SessionRecord,
}

impl Acting {
    /// Sorted, so that claims can search them.
    pub(crate) fn capabilities(&self) -> Vec<String> {
        self.session.capabilities.clone().unwrap_or_default()
    }
}

impl Step<'_> {
    /// Requires a live acting session. The call counts as both a heartbeat and progress.
    pub(crate) fn acting(&mut self) -> Ruled<Acting> {
        let acting = self.live_actor()?;
        self.pulse_actor(&acting, true)?;
        Ok(acting)
    }

    /// Requires a live acting session. Unlike [`Step::acting`], this doesn't count as a heartbeat.
    pub(crate) fn live_actor(&mut self) -> Ruled<Acting> {
        let Actor::Session(id) = &self.call.actor else {
            return Err(Policy::NoSession.into());
        };
        let session = self.live_session(id)?.ok_or_else(|| stale_session(id))?;
        Ok(Acting {
            id: id.clone(),
            session,
        })
    }

    /// Records a heartbeat for the acting session and the sessions above it, since their agent is evidently working.
    pub(crate) fn pulse_actor(&mut self, acting: &Acting, progress: bool) -> Ruled<()> {
        self.pulse(&acting.id, progress)?;
        for id in acting.session.parent.iter().flat_map(|parent| sessions(parent)) {
            // An ended session's pulse has been deleted, and must not be recreated.
            if let Some(mut pulse) = self.get::<PulseRecord>(id)? {
                pulse.beat = self.now;
                self.put(id, &pulse)?;
            }
        }
        Ok(())
    }

    pub(crate) fn pulse(&mut self, session: &Id, progress: bool) -> Ruled<()> {
        let mut pulse = self.get::<PulseRecord>(session.as_str())?.unwrap_or(PulseRecord {
            beat: self.now,
            progress: self.now,
        });
        pulse.beat = self.now;
        if progress {
            pulse.progress = self.now;
        }
        self.put(session.as_str(), &pulse)
    }

    /// Finds a live session. One that has outlived its TTL doesn't count, even if no step has ended it yet.
    pub(crate) fn live_session(&mut self, id: &Id) -> Ruled<Option<SessionRecord>> {
        let Some(session) = self.get::<SessionRecord>(id.as_str())? else {
            return Ok(None);
        };
        let beat = self.last_beat(id.as_str())?;
        Ok(session.is_live(beat, &self.state.clock).then_some(session))
    }

    pub(crate) fn last_beat(&mut self, session: &str) -> Ruled<LeaseMs> {
        Ok(self.get::<PulseRecord>(session)?.map_or(0, |pulse| pulse.beat))
    }

    /// Returns the actor's name as records store it: `agent:<name>`, `human:<name>` or `system`.
    pub(crate) fn principal(&mut self) -> Ruled<String> {
        match self.call.actor.clone() {
            Actor::Session(_) => Ok(format!("agent:{}", self.acting()?.session.name)),
            Actor::Human(name) => Ok(format!("human:{name}")),
            Actor::System => Ok("system".to_owned()),
        }
    }
}

pub(crate) fn stale_session(id: &Id) -> Refusal {
    Refusal::Stale {
        noun: Noun::Session,
        id: id.as_str().to_owned(),
        owner: None,
        current: None,
    }
}
