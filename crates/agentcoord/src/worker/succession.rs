//! Decides whether a worker continues when its session has ended.

use agentcoord_core::{Error, Result, boxed};

use super::slot::Slots;
use crate::session::ReopeningClient;

/// What a worker does when its session ends.
pub(super) enum Succession {
    /// It fails. Its handlers may have their own clones of the client, which would be of no use in another session.
    Stop,
    Continue {
        sessions: ReopeningClient,
        is_allowed: Box<dyn Fn() -> bool + Send + Sync>,
    },
}

impl Succession {
    /// Moves the slots from one session to the next for as long as it can, and then returns why it can't.
    pub(super) async fn follow_sessions(&self, slots: &Slots) -> Error {
        loop {
            slots.client().lost().await;
            if let Err(error) = self.replace_session(slots).await {
                return error;
            }
        }
    }

    /// Fails if the slots' session has ended permanently. That can end their last tasks, which would otherwise look
    /// like a clean shutdown.
    pub(super) async fn check_session(&self, slots: &Slots) -> Result<()> {
        let client = slots.client();
        if !client.is_lost() {
            return Ok(());
        }

        tokio::select! {
            replaced = self.replace_session(slots) => replaced,
            () = slots.stalled() => Err(client.stale_session_error()),
        }
    }

    #[boxed]
    async fn replace_session(&self, slots: &Slots) -> Result<()> {
        let ended = slots.client();
        let Self::Continue { sessions, is_allowed } = self else {
            return Err(ended.stale_session_error());
        };

        let successor = sessions.wait_for_successor(&ended).await?.retrying_forever();
        if !is_allowed() {
            return Err(ended.stale_session_error());
        }
        if slots.stops_when_idle() && successor.store().await?.session(ended.session_id()).await?.is_none() {
            tracing::warn!(
                "the backend has lost data, so the worker is stopping: an empty queue would no longer mean that the \
                 work is done"
            );
            return Err(ended.stale_session_error());
        }

        slots.switch_session(successor);
        Ok(())
    }
}
