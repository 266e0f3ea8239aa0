//! Withdraws what dropped futures and guards have left behind.

use agentcoord_core::ids::Id;
use agentcoord_core::lock::{ReleaseLock, WithdrawLock};
use agentcoord_core::op::Actor;
use agentcoord_core::table::Table;
use agentcoord_core::task::{FailTask, TurnTasks, WithdrawTask};
use agentcoord_core::{Disposition, Error, Result, boxed};

use super::Connection;
use super::cancellations::{Cancellation, CancelledRequest, RunningCancellation, is_definite};

impl Cancellation {
    #[boxed]
    async fn run(&self, connection: &Connection) -> Result<()> {
        match self {
            Self::Lock(actor, cancelled) => {
                let body = WithdrawLock {
                    request: cancelled.request,
                    confirm: cancelled.confirm,
                };
                connection.run_upkeep(actor, body).await.map(drop)
            }
            Self::Task(actor, cancelled) => {
                let body = WithdrawTask {
                    request: cancelled.request,
                    confirm: cancelled.confirm,
                };
                connection.run_upkeep(actor, body).await.map(drop)
            }
            Self::Turn(actor, body, request, fence) => {
                let fenced = Connection {
                    fence: *fence,
                    ..connection.clone()
                };

                match fenced.resend(request.number, actor, TurnTasks::clone(body)).await {
                    Ok(turned) => {
                        for claim in &turned.claims {
                            connection.unclaim_later(actor, claim);
                        }
                    }
                    // The whole turn was refused, so it claimed nothing.
                    Err(error) if error.disposition() == Disposition::Permanent => {}
                    Err(error) => return Err(error),
                }
                Ok(())
            }
            Self::Release(actor, token) => {
                let body = ReleaseLock {
                    number: *token,
                    paths: Vec::new(),
                };
                ignore_stale(connection.run_upkeep(actor, body).await)
            }
            Self::Unclaim(actor, body) => ignore_stale(connection.run_upkeep(actor, body.clone()).await),
            Self::Fail(actor, body) => ignore_stale(connection.run_upkeep(actor, FailTask::clone(body)).await),
        }
    }
}

/// Treats a release as successful if the lock or claim was already gone, because it was released, was cancelled,
/// expired, or was dropped along with its session. A finished task may also have been pruned.
fn ignore_stale<T>(outcome: Result<T>) -> Result<()> {
    match outcome {
        Ok(_) | Err(Error::Stale { .. } | Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

impl RunningCancellation<'_> {
    /// Sends the cancellation. If the backend doesn't reply, it goes back in the queue.
    pub(crate) async fn run(mut self, connection: &Connection) -> Result<()> {
        let Some(cancellation) = &self.cancellation else {
            return Ok(());
        };

        let outcome = cancellation.run(connection).await;
        // A client that requires Redis sends nothing while the workspace is on SQLite, and it may move back.
        let is_unsent = matches!(&outcome, Err(Error::Refused { policy, .. }) if *policy == "engine_is_files");
        if is_definite(&outcome) && !is_unsent {
            self.cancellation = None;
        }
        outcome
    }
}

impl Connection {
    /// Withdraws the tickets that this client has in a session, but is no longer waiting on. Nobody would confirm their
    /// offers, and a lock's ticket rejoins its queue each time, so it would keep the path locked indefinitely.
    #[boxed]
    pub(crate) async fn withdraw_finished_waits(&self, session: &Id) -> Result<()> {
        let actor = Actor::Session(session.clone());

        for request in self.find_finished_waits(session, Table::LockTicket).await? {
            self.cancel_later(Cancellation::Lock(actor.clone(), request));
        }
        for request in self.find_finished_waits(session, Table::TaskTicket).await? {
            self.cancel_later(Cancellation::Task(actor.clone(), request));
        }
        Ok(())
    }

    async fn find_finished_waits(&self, session: &Id, table: Table) -> Result<Vec<CancelledRequest>> {
        let mut finished = Vec::new();
        for ticket in self.store().await?.list_tickets(session, table).await? {
            // Other processes can act in the same session, and their waits are unknown here.
            if ticket.client() == self.client().as_str()
                && let Some(request) = ticket.request()
                && !self.waits().contains(request)
            {
                finished.push(CancelledRequest::queued(request, None));
            }
        }
        Ok(finished)
    }
}
