//! Finds the processes whose sessions have recently expired.

use super::agent::{AgentRows, describe_agent};
use super::holdings::Holdings;
use super::{Store, record_keys};
use crate::agent::{EXPIRY_REASON, ExpiredSession, SessionKind, Suspect, Suspicion};
use crate::error::Result;
use crate::record::{AgentRecord, SessionRecord, State};
use crate::table::{Keyed, Range, Table, index};
use crate::{boxed, limits};

#[doc(hidden)]
impl Store {
    /// Lists the sessions that have recently run out of heartbeats, oldest first. A process that has opened another
    /// session since then is left out.
    ///
    /// # Behavior
    /// - `expired_process_is_listed_for_an_hour_unless_it_returns`.
    #[boxed]
    pub async fn expired_sessions(&self) -> Result<Vec<ExpiredSession>> {
        let state = self.state().await?;
        let since = state.clock.wall.saturating_sub(limits::EXPIRED_LISTING);
        let recent = Range::under(&["final", Table::Session.name()]).after(&index::finished(Table::Session, since, ""));
        let ended = self
            .get_keyed::<SessionRecord>(record_keys(&self.scan_all(recent).await?))
            .await?;

        let mut expired: Vec<_> = ended.iter().filter(|session| has_expired(session)).collect();
        if expired.is_empty() {
            return Ok(Vec::new());
        }

        let live = self.bound_sessions().await?;
        let all = || {
            live.iter()
                .map(|(_, record)| record)
                .chain(ended.iter().map(|session| &session.record))
        };
        expired.retain(|session| !all().any(|other| is_return_of(other, session)));

        let keys: Vec<String> = expired.iter().map(|session| session.agent.clone()).collect();
        let agents = self.get_all::<AgentRecord>(&keys).await?;
        Ok(expired
            .into_iter()
            .zip(agents)
            .filter_map(|(session, agent)| describe_expiry(session, agent?, &state))
            .collect())
    }
}

fn has_expired(session: &SessionRecord) -> bool {
    session.kind == SessionKind::Process && session.reason.as_deref() == Some(EXPIRY_REASON)
}

/// Returns whether the process of an expired session has opened `other` after it was found silent.
fn is_return_of(other: &SessionRecord, expired: &SessionRecord) -> bool {
    let is_same_process = other.process.is_some() && other.process == expired.process && other.host == expired.host;
    is_same_process
        && expired
            .doubt
            .as_ref()
            .is_some_and(|doubt| other.started_at > doubt.wall)
}

fn describe_expiry(session: &Keyed<SessionRecord>, mut agent: AgentRecord, state: &State) -> Option<ExpiredSession> {
    let has_name = agent.session.as_str() == session.key;
    agent.session = session.key.parse().ok()?;

    let rows = AgentRows {
        key: session.agent.clone(),
        agent,
        session: session.record.clone(),
        heartbeat: None,
    };

    let age = state.clock.wall.saturating_sub(session.ended_at?);
    Some(ExpiredSession {
        suspect: Suspect {
            agent: describe_agent(rows, Holdings::default(), None, state),
            verdict: Suspicion::Silent,
            evidence: format!("session expired {} s ago", age / 1_000),
        },
        is_replaced: !has_name && session.parent.is_none(),
        has_name,
    })
}
