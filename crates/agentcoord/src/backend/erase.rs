//! Deletes chosen tasks, without waiting for them to be pruned.

use agentcoord_core::history::{EraseRecord, Pruned};
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};

use crate::backend::connection::Connection;
use crate::backend::failover::replicate::run_blocking;

#[doc(hidden)]
impl Connection {
    /// Deletes finished tasks with their steps, messages, approvals and subtasks. The event log and the audit log keep
    /// their entries.
    ///
    /// # Errors
    /// `NotFound` for an unknown task. `Refused` if the actor is an agent, or if any of those records is unfinished or
    /// is needed by another task.
    #[boxed]
    pub async fn erase_tasks(&self, actor: &Actor, ids: &[IdPrefix]) -> Result<Pruned> {
        let requests = self.store().await?.plan_erasure(ids).await?;
        let outcome = self.erase_records(actor, requests).await;

        // Even a failed erasure may have deleted some records.
        self.empty_log().await;
        outcome
    }

    async fn erase_records(&self, actor: &Actor, mut requests: Vec<EraseRecord>) -> Result<Pruned> {
        let mut erased = Pruned::default();

        // A failed task needs its subtasks for as long as it exists, so each generation may take another round.
        while !requests.is_empty() {
            let total_before = erased.total();
            for request in std::mem::take(&mut requests) {
                let outcome = self.erase_record(actor, &request).await?;
                erased.add(&outcome);
                if outcome.total() == 0 {
                    requests.push(request);
                }
            }

            if erased.total() == total_before {
                let kept = Vec::from_iter(requests.into_iter().map(|request| request.key)).join(", ");
                return Err(Error::Refused {
                    policy: "still_needed",
                    reason: format!("everything was deleted except {kept}, which other tasks still refer to"),
                });
            }
        }
        Ok(erased)
    }

    async fn erase_record(&self, actor: &Actor, request: &EraseRecord) -> Result<Pruned> {
        loop {
            let outcome = self.run(actor, request.clone()).await?;
            if !outcome.more {
                return Ok(outcome);
            }
        }
    }

    /// Removes the copies of deleted records from SQLite's write-ahead log, or warns that they're still there.
    async fn empty_log(&self) {
        let namespace = self.host().namespace().clone();
        let cause = match run_blocking(move || namespace.empty_log()).await {
            Ok(true) => return,
            Ok(false) => "another process is using the database".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::warn!("the deleted text stays in SQLite's log until it's overwritten: {cause}");
    }
}
