//! Opens a new session in place of one that has expired.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::UNIX_EPOCH;

use agentcoord_core::agent::{EXPIRY_REASON, Heartbeat, Register};
use agentcoord_core::audit::label::Sought;
use agentcoord_core::ids::Id;
use agentcoord_core::time::millis;
use agentcoord_core::{Result, Store, boxed, limits};

use super::CoordinationClient;
use crate::backend::audit_entry::{EVICTION, Entry};
use crate::backend::connection::Connection;

impl CoordinationClient {
    /// Opens a new session in place of this one, if it has expired or Redis has lost it. If it's still alive, this
    /// returns a clone. During an outage, it waits for the backend to come back.
    ///
    /// The new session has the same options and [schedules](Self::schedule), and the same name unless another agent has
    /// taken it. It holds no locks or tasks. This client, its clones and its handles stay with the old session, so
    /// their writes keep failing. A service can leave all this to a [`ReopeningClient`](super::ReopeningClient).
    ///
    /// # Errors
    /// `Stale` if the session was closed or evicted, or is a [child](crate::session::SessionBuilder::parent), whose work depends
    /// on what its parent held. Otherwise, the same as for opening a session.
    ///
    /// # Cancel safety
    /// If you drop the future, the new session may stay registered until its TTL expires.
    #[doc(hidden)]
    pub async fn reopen(&self) -> Result<Self> {
        self.open_successor().await
    }

    #[boxed]
    async fn open_successor(&self) -> Result<Self> {
        let patient = self.retrying_forever();
        if !self.is_lost() {
            match patient.run(Heartbeat::default()).await {
                Ok(_) => return Ok(self.clone()),
                Err(error) if self.notice_end(&error) => {}
                Err(error) => return Err(error),
            }
        }

        let original = self.session.registration.lock().clone();
        if *self.session.is_closing.borrow() || original.parent.is_some() {
            return Err(self.stale_session_error());
        }
        let store = patient.store().await?;
        if self.was_ended_on_purpose(&store).await? {
            return Err(self.stale_session_error());
        }

        let request = Register {
            agent: Id::random(),
            session: Id::random(),
            former_name: Some(self.name().to_owned()),
            ..original
        };

        let connection = Connection::for_session(self.connection.config().clone()).await?;
        let registrar = connection.waiting_until(None);
        let temporary = self.session.temporary.clone();
        let successor = Self::register(connection, &registrar, request, self.cwd().into(), temporary).await?;

        successor
            .session
            .schedules
            .get_or_init(|| Arc::clone(self.running_schedules()));
        self.session.has_successor.store(true, Ordering::Relaxed);
        Ok(successor)
    }

    async fn was_ended_on_purpose(&self, store: &Store) -> Result<bool> {
        match store.session(self.session_id()).await? {
            // A session has no reason yet if it has only just expired.
            Some(record) => Ok(record.reason.is_some_and(|reason| reason != EXPIRY_REASON)),
            // Either Redis has lost the record, or it was pruned. The audit log never is.
            None => self.is_eviction_audited(store).await,
        }
    }

    /// Returns whether the audit log has an eviction of this agent since the session was opened.
    async fn is_eviction_audited(&self, store: &Store) -> Result<bool> {
        let opened_at = millis(self.session.opened_at.duration_since(UNIX_EPOCH).unwrap_or_default());
        let evictions = Sought::new(None, None, Some(EVICTION));

        // The log is searched from its end, one run of entries at a time. Positions 1 to `unread` are still to be read.
        let mut unread = store.audit().extent().await?.entries;

        loop {
            // Skip the runs that have no eviction in them. Zero means that there's none left.
            let last = store.last_sought(unread, &evictions).await?;
            if last == 0 {
                return Ok(false);
            }
            unread = last.saturating_sub(limits::SEAL_RUN);

            for stored in store.search_audit(unread + 1, last, &evictions).await?.iter().rev() {
                if stored.at < opened_at {
                    return Ok(false);
                }
                // Programs can append entries in any format.
                if Entry::decode(&stored.entry).is_ok_and(|entry| entry.is_eviction_of(self.agent())) {
                    return Ok(true);
                }
            }
        }
    }
}
