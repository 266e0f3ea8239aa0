//! Which sessions are live, and which one is acting. This mirrors `lua/sessions.lua`.

use super::{Transaction, TransactionResult};
use crate::agent::PulseRecord;
use crate::error::{Noun, Policy, Refusal};
use crate::ids::Id;
use crate::op::Actor;
use crate::owner::session_ids;
use crate::principal::Principal;
use crate::record::SessionRecord;
use crate::time::LeaseMs;

/// The acting session, verified to be live.
#[derive(Clone, Debug)]
pub(crate) struct SessionActor {
    pub(crate) id: Id,
    pub(crate) session: SessionRecord,
}

impl SessionActor {
    /// Sorted, so that claims can search them.
    pub(crate) fn capabilities(&self) -> Vec<String> {
        self.session.capabilities.clone().unwrap_or_default()
    }
}

impl Transaction<'_> {
    /// Requires a live acting session. The call counts as both a heartbeat and progress.
    pub(crate) fn require_actor(&mut self) -> TransactionResult<SessionActor> {
        let actor = self.require_actor_without_heartbeat()?;
        self.record_actor_heartbeat(&actor, true)?;
        Ok(actor)
    }

    /// Requires a live acting session. Unlike [`Transaction::require_actor`], this doesn't count as a heartbeat.
    pub(crate) fn require_actor_without_heartbeat(&mut self) -> TransactionResult<SessionActor> {
        let Actor::Session(id) = &self.call.actor else {
            return Err(Policy::NoSession.into());
        };
        let session = self.require_session(id)?;
        Ok(SessionActor {
            id: id.clone(),
            session,
        })
    }

    /// Records a heartbeat for the acting session and the sessions above it, since their agent is evidently working.
    pub(crate) fn record_actor_heartbeat(&mut self, actor: &SessionActor, progress: bool) -> TransactionResult<()> {
        self.record_heartbeat(&actor.id, progress)?;

        for id in actor.session.parent.iter().flat_map(|parent| session_ids(parent)) {
            // An ended session's heartbeat record has been deleted, and must not be recreated.
            if let Some(mut heartbeat) = self.get::<PulseRecord>(id)? {
                heartbeat.beat = self.now;
                self.put(id, &heartbeat)?;
            }
        }
        Ok(())
    }

    pub(crate) fn record_heartbeat(&mut self, session: &Id, progress: bool) -> TransactionResult<()> {
        let mut heartbeat = self.get::<PulseRecord>(session.as_str())?.unwrap_or(PulseRecord {
            beat: self.now,
            progress: self.now,
            handlers: None,
            worker: None,
            runs: None,
        });

        heartbeat.beat = self.now;
        if progress {
            heartbeat.progress = self.now;
        }
        self.put(session.as_str(), &heartbeat)
    }

    /// Finds a live session. One that has outlived its TTL doesn't count, even if no transaction has ended it yet.
    pub(crate) fn live_session(&mut self, id: &Id) -> TransactionResult<Option<SessionRecord>> {
        let Some(session) = self.get::<SessionRecord>(id.as_str())? else {
            return Ok(None);
        };
        let last_heartbeat = self.last_heartbeat(id.as_str())?;
        Ok(session.is_live(last_heartbeat, &self.state.clock).then_some(session))
    }

    /// Like [`Transaction::live_session`], but refuses the request if the session isn't live.
    pub(crate) fn require_session(&mut self, id: &Id) -> TransactionResult<SessionRecord> {
        self.live_session(id)?.ok_or_else(|| stale_session(id).into())
    }

    pub(crate) fn last_heartbeat(&mut self, session: &str) -> TransactionResult<LeaseMs> {
        Ok(self.get::<PulseRecord>(session)?.map_or(0, |heartbeat| heartbeat.beat))
    }

    /// Returns the actor's name as records store it: `agent:<name>`, `human:<name>` or `system`.
    pub(crate) fn require_principal(&mut self) -> TransactionResult<String> {
        match self.call.actor.clone() {
            Actor::Session(_) => Ok(Principal::Agent(&self.require_actor()?.session.name).to_string()),
            Actor::Human(name) => Ok(Principal::Person(&name).to_string()),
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
