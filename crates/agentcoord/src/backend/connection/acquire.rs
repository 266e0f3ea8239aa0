//! Acquires locks and claims tasks. If a caller is dropped before it receives them, they're given back.

use agentcoord_core::error::Refusal;
use agentcoord_core::ids::Csn;
use agentcoord_core::lock::{Acquire, AcquireLock, WaitLock};
use agentcoord_core::op::Actor;
use agentcoord_core::task::{Claim, ClaimRef, ClaimTask, ReleaseTask, TaskChanged, TaskDetail, TurnTasks};
use agentcoord_core::{Error, Result, boxed};

use super::cancellations::{InFlight, is_definite};
use super::claims::{ClaimReply, Claiming, NewClaims};
use super::housekeeping::Blockers;
use super::queued::send_and_wait;
use super::{Cancellation, Connection};

#[doc(hidden)]
impl Connection {
    /// Acquires locks, waiting in the queue for up to `body.wait`.
    ///
    /// # Errors
    /// The same as for [`Connection::run`].
    ///
    /// # Cancel safety
    /// Cancel-safe. Dropping the future leaves the queue or releases the locks.
    pub async fn acquire(&self, actor: &Actor, mut body: AcquireLock) -> Result<Acquire> {
        body.paths = self.spell_for_locking(&self.config().root, &body.paths).await?;

        let blockers = Blockers::Holders(body.paths.clone());
        send_and_wait(self, actor, body, &blockers).await
    }

    /// Waits up to `body.wait` for the locks to become available, without acquiring them. Returns [`Acquire::Free`]
    /// once they are.
    ///
    /// # Errors
    /// The same as for [`Connection::run`].
    ///
    /// # Cancel safety
    /// Cancel-safe. Dropping the future leaves the queue.
    pub async fn wait_free(&self, actor: &Actor, mut body: WaitLock) -> Result<Acquire> {
        body.paths = self.spell_as_locked(&body.paths).await?;

        let blockers = Blockers::Holders(body.paths.clone());
        send_and_wait(self, actor, body, &blockers).await
    }

    /// Claims a task, waiting for up to `body.wait`.
    ///
    /// # Errors
    /// The same as for [`Connection::run`].
    ///
    /// # Cancel safety
    /// Cancel-safe. Dropping the future leaves the queue or puts the task back.
    pub async fn claim(&self, actor: &Actor, body: ClaimTask) -> Result<Claim> {
        Ok(self.send_claim(actor, body).await?.reply)
    }

    /// Like [`Connection::claim`], but the task is put back unless the caller keeps it.
    pub(crate) async fn claim_unread(&self, actor: &Actor, body: ClaimTask) -> Result<Option<UnreadClaim>> {
        let ClaimReply { reply, new_claims } = self.send_claim(actor, body).await?;
        Ok(match reply {
            Claim::Claimed(claim) => Some(UnreadClaim::new(self, actor, claim, &new_claims)),
            Claim::Queued { .. } | Claim::Nothing { .. } | Claim::Lapsed { .. } => None,
        })
    }

    async fn send_claim(&self, actor: &Actor, body: ClaimTask) -> Result<ClaimReply<Claim>> {
        let blockers = Blockers::Workers(body.id.clone());
        send_and_wait(self, actor, Claiming(body), &blockers).await
    }

    /// Claims a task and reads it. The caller finishes the task in a later call, as shell commands do.
    ///
    /// # Errors
    /// The same as for claiming. If the task can't be read, it's put back, and the error is `OutcomeUnknown` if that
    /// may have failed too.
    ///
    /// # Cancel safety
    /// Cancel-safe. If the future is dropped, the next [`Connection::settle`] leaves the queue or puts the task back.
    pub async fn claim_and_read(&self, actor: &Actor, body: ClaimTask) -> Result<Option<TaskDetail>> {
        let Some(claimed) = self.claim_unread(actor, body).await? else {
            return Ok(None);
        };

        let detail = claimed.read().await;
        if detail.is_err() {
            // Wait for the reply. A command may have no session, and so no thread that sends cancellations in the
            // background.
            claimed.put_back().await?;
        }

        claimed.keep();
        detail.map(Some)
    }

    /// Finishes tasks and claims the next ones in a single transaction. Returns the outcome for each finished task, and
    /// the new claims.
    ///
    /// # Errors
    /// The same as for [`Connection::run`].
    ///
    /// # Cancel safety
    /// Cancel-safe. If the future is dropped while the request is in flight, the tasks still finish and nothing stays
    /// claimed.
    #[boxed]
    pub(crate) async fn finish_and_claim(
        &self,
        actor: &Actor,
        body: TurnTasks,
    ) -> Result<(Vec<FinishResult>, Vec<UnreadClaim>)> {
        let request = self.reserve_request_number().await;
        let number = request.number;

        // If the reply is lost, the only way to learn what was claimed is to resend the request with the same number.
        let turn = Cancellation::Turn(actor.clone(), Box::new(body.clone()), request, self.fence);
        let mut in_flight = InFlight {
            cancellations: self.cancellations(),
            if_dropped: Some(turn),
        };

        let outcome = self.send(number, actor, Claiming(body)).await;
        if is_definite(&outcome) {
            in_flight.if_dropped = None;
        }

        let ClaimReply { reply, new_claims } = outcome?;
        let claims = reply
            .claims
            .into_iter()
            .map(|claim| UnreadClaim::new(self, actor, claim, &new_claims));
        Ok((reply.ends, claims.collect()))
    }

    /// Puts a claimed task back in the background.
    pub(crate) fn unclaim_later(&self, actor: &Actor, claim: &ClaimRef) {
        let body = ReleaseTask {
            key: claim.key.clone(),
            token: claim.token,
        };
        self.cancellations().remember_release(claim.token);
        self.cancel_later(Cancellation::Unclaim(actor.clone(), body));
    }
}

/// The result of finishing one task.
pub(crate) type FinishResult = Result<TaskChanged, Refusal>;

/// A claim whose task hasn't been read yet. It's released on drop, unless it has been kept.
#[derive(Debug)]
pub(crate) struct UnreadClaim {
    connection: Connection,
    actor: Actor,
    pub(crate) claim: ClaimRef,
    /// The claim's own transaction, if it found that the task has nothing to replay.
    pub(crate) new_at: Option<Csn>,
    is_kept: bool,
}

impl UnreadClaim {
    fn new(connection: &Connection, actor: &Actor, claim: ClaimRef, new_claims: &NewClaims) -> Self {
        Self {
            connection: connection.clone(),
            actor: actor.clone(),
            new_at: new_claims.find(claim.token),
            claim,
            is_kept: false,
        }
    }

    /// Reads the task as it was claimed.
    #[boxed]
    pub(crate) async fn read(&self) -> Result<TaskDetail> {
        self.connection.store().await?.claimed(&self.claim).await
    }

    #[boxed]
    async fn put_back(&self) -> Result<()> {
        let request = self.connection.reserve_request_number().await;
        let body = ReleaseTask {
            key: self.claim.key.clone(),
            token: self.claim.token,
        };

        // Under a lost lock, the release would fail with `Stale`, which here would be mistaken for a claim that's over.
        match self.connection.unfenced().send(request.number, &self.actor, body).await {
            Ok(_) | Err(Error::Stale { .. }) => Ok(()),
            Err(error) => Err(Error::OutcomeUnknown {
                request: request.number,
                source: Some(Box::new(error)),
            }),
        }
    }

    pub(crate) fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for UnreadClaim {
    fn drop(&mut self) {
        if !self.is_kept {
            self.connection.unclaim_later(&self.actor, &self.claim);
        }
    }
}
