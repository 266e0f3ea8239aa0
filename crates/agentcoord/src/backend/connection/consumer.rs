//! Consumes an approval without losing it when the caller is cancelled.
//!
//! The backend grants an approval to exactly one request. That request runs as a separate task, which records its
//! success whether or not anyone is still waiting for the reply.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::approval::{ApprovalStatus, ConsumeApproval, Consumed};
use agentcoord_core::op::{Actor, answer};
use agentcoord_core::{Disposition, Error, Result, boxed};
use futures_util::future::join;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Connection;

/// One handle's attempts to consume an approval. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Consumer {
    /// The request in flight, if any. It's aborted when the last clone is dropped.
    request: Arc<Mutex<JoinSet<Result<Consumed>>>>,
    /// Whether a request has consumed the approval, and that hasn't been reported to a caller yet.
    has_credit: Arc<AtomicBool>,
}

impl Consumer {
    /// Returns an approval's status, and consumes it if it's approved.
    #[boxed]
    pub(super) async fn try_consume<'a>(
        &'a self,
        connection: &'a Connection,
        actor: &'a Actor,
        body: ConsumeApproval,
        deadline: Option<Instant>,
    ) -> Result<Consumed> {
        // An earlier request has to finish first. During an outage, it may keep trying for longer than we can wait.
        let acquire_slot = async {
            let mut request = self.request.lock().await;
            let earlier = request.join_next().await;
            (request, earlier)
        };
        let time_left = deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        let (mut request, earlier) = tokio::select! {
            biased;
            acquired = acquire_slot => acquired,
            // Only give up once the deadline has passed and the backend has also stopped responding.
            _ = join(sleep(time_left), connection.stalled()) => {
                return Err(Error::unavailable("the backend is not responding, so the approval's status is unknown"));
            }
        };

        // Use the outcome of a request whose caller was cancelled. The outer `Result` says whether its task ran to
        // completion, and the inner one is the request's own outcome.
        match earlier {
            Some(Ok(Ok(decision))) if decision.status != ApprovalStatus::Pending => return Ok(decision),
            // Asking again could report that someone else has consumed the approval, when it was this request.
            Some(Ok(Err(error @ Error::OutcomeUnknown { .. }))) => return Err(error),
            // There was no earlier request, or it left the approval unused, so it's safe to ask again.
            _ => {}
        }

        // Outages are waited out here, so that an approval isn't consumed long after its caller has gone.
        let mut retries = connection.retry_limit();
        loop {
            let has_credit = Arc::clone(&self.has_credit);
            request.spawn(consume(connection.clone(), actor.clone(), body.clone(), has_credit));

            match request.join_next().await.and_then(Result::ok) {
                Some(Err(error)) if error.disposition() == Disposition::Unavailable => {
                    retries.wait_or_fail(error).await?;
                }
                Some(outcome) => return outcome,
                None => return Err(Error::unavailable("the runtime is shutting down")),
            }
        }
    }

    /// Returns true once, after a request has consumed the approval.
    pub(super) fn take_credit(&self) -> bool {
        self.has_credit.swap(false, Ordering::SeqCst)
    }
}

/// Sends the request, and only repeats it if it may have run.
async fn consume(
    connection: Connection,
    actor: Actor,
    body: ConsumeApproval,
    has_credit: Arc<AtomicBool>,
) -> Result<Consumed> {
    let request = connection.reserve_request_number().await;
    let call = connection.encode_call(request.number, &actor, body.clone())?;

    let consumed = match connection.send_once(&call).await {
        Ok(reply) => answer::<ConsumeApproval>(&reply)?,
        Err(Error::OutcomeUnknown { .. }) => connection.resend(request.number, &actor, body).await?,
        Err(error) => return Err(error),
    };

    has_credit.fetch_or(consumed.consumed, Ordering::SeqCst);
    Ok(consumed)
}
