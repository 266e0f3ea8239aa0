//! Consumes an approval without losing it when the caller is cancelled.
//!
//! The backend grants an approval to exactly one request. That request runs as a separate task, which records its
//! success whether or not anyone is still waiting for the reply.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::approval::{ApprovalStatus, ConsumeApproval, Consumed};
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::Connection;

/// One handle's attempts to consume an approval. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Consumer {
    /// The request in flight, if any. It's aborted when the last clone is dropped.
    request: Arc<Mutex<JoinSet<Result<Consumed>>>>,
    /// Whether a request has consumed the approval, and no caller has been told yet.
    has_credit: Arc<AtomicBool>,
}

impl Consumer {
    /// Returns an approval's status, and consumes it if it's approved.
    #[boxed]
    pub(super) async fn ask<'a>(
        &'a self,
        connection: &'a Connection,
        actor: &'a Actor,
        body: ConsumeApproval,
        deadline: Option<Instant>,
    ) -> Result<Consumed> {
        // An earlier request has to finish first. During an outage, it may keep trying for longer than we can wait.
        let turn = async {
            let mut request = self.request.lock().await;
            let earlier = request.join_next().await;
            (request, earlier)
        };
        let time_left = deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        let (mut request, earlier) = timeout(time_left.max(connection.config().patience), turn)
            .await
            .map_err(|_| Error::unavailable("the backend is not responding, so the approval's status is unknown"))?;
        match earlier {
            Some(Ok(Ok(answer))) if answer.status != ApprovalStatus::Pending => return Ok(answer),
            // Asking again could report that someone else has consumed the approval, when it was this request.
            Some(Ok(Err(error @ Error::OutcomeUnknown { .. }))) => return Err(error),
            _ => {}
        }

        let (connection, actor) = (connection.clone(), actor.clone());
        let has_credit = Arc::clone(&self.has_credit);
        request.spawn(async move {
            let answer = connection.run(&actor, body).await?;
            has_credit.fetch_or(answer.consumed, Ordering::SeqCst);
            Ok(answer)
        });
        let answer = request.join_next().await.and_then(Result::ok);
        answer.unwrap_or_else(|| Err(Error::unavailable("the runtime is shutting down")))
    }

    /// Returns true once, after a request has consumed the approval.
    pub(super) fn take_credit(&self) -> bool {
        self.has_credit.swap(false, Ordering::SeqCst)
    }
}
