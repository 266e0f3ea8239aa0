//! Withdraws what dropped futures and guards have left behind.

use agentcoord_core::lock::{ReleaseLock, WithdrawLock};
use agentcoord_core::task::{TurnTasks, WithdrawTask};
use agentcoord_core::{Disposition, Error, Result, boxed};

use super::Connection;
use super::cancellations::{Cancellation, UnderWay};

impl Cancellation {
    #[boxed]
    async fn run(&self, connection: &Connection) -> Result<()> {
        match self {
            Self::Lock(actor, left) => {
                let body = WithdrawLock {
                    request: left.request,
                    confirm: left.confirm,
                };
                connection.keep_up(actor, body).await.map(drop)
            }
            Self::Task(actor, left) => {
                let body = WithdrawTask {
                    request: left.request,
                    confirm: left.confirm,
                };
                connection.keep_up(actor, body).await.map(drop)
            }
            Self::Turn(actor, body, request, fence) => {
                let fenced = Connection {
                    fence: *fence,
                    ..connection.clone()
                };
                match fenced.send_again(request.number, actor, TurnTasks::clone(body)).await {
                    Ok(turned) => turned
                        .claims
                        .iter()
                        .for_each(|claim| connection.unclaim_later(actor, claim)),
                    // The whole turn was refused, so it claimed nothing.
                    Err(error) if error.disposition() == Disposition::Permanent => {}
                    Err(error) => return Err(error),
                }
                Ok(())
            }
            Self::Release(actor, number) => done_if_stale(
                connection
                    .keep_up(
                        actor,
                        ReleaseLock {
                            number: *number,
                            paths: Vec::new(),
                        },
                    )
                    .await,
            ),
            Self::Unclaim(actor, body) => done_if_stale(connection.keep_up(actor, body.clone()).await),
        }
    }
}

/// Treats a release as successful if the lock or claim was already gone, because it was released, was cancelled,
/// expired, or was dropped along with its session.
fn done_if_stale<T>(outcome: Result<T>) -> Result<()> {
    match outcome {
        Ok(_) | Err(Error::Stale { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

impl UnderWay<'_> {
    /// Sends the cancellation. If the backend doesn't reply, it goes back in the queue.
    pub(crate) async fn run(mut self, connection: &Connection) -> Result<()> {
        let Some(cancellation) = &self.cancellation else {
            return Ok(());
        };
        let outcome = cancellation.run(connection).await;
        if outcome
            .as_ref()
            .err()
            .is_none_or(|error| error.disposition() == Disposition::Permanent)
        {
            self.cancellation = None;
        }
        outcome
    }
}
