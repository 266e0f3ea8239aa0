//! Sends claims, and turns their replies into tasks.

use std::time::Instant;

use agentcoord_core::op::Verb;
use agentcoord_core::task::{ClaimTask, StartTask};
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};

use super::Task;
use crate::backend::connection::UnreadClaim;
use crate::session::CoordinationClient;

/// Claims a task. `is_service` says that the program will keep doing so until it's told to stop.
#[boxed]
pub(crate) async fn claim(client: &CoordinationClient, request: ClaimTask, is_service: bool) -> Result<Option<Task>> {
    let _call = client.begin_call();
    match send_claim(client, request, is_service).await? {
        Some(claimed) => Task::read(client.clone(), claimed).await.map(Some),
        None => Ok(None),
    }
}

/// Like [`claim`], for a worker that may put the task back.
#[boxed]
pub(crate) async fn claim_for_worker(
    client: &CoordinationClient,
    request: ClaimTask,
    is_service: bool,
) -> Result<Option<Task>> {
    match send_claim(client, request, is_service).await? {
        Some(claimed) => Task::read_unstarted(client.clone(), claimed).await.map(Some),
        None => Ok(None),
    }
}

#[boxed]
async fn send_claim(
    client: &CoordinationClient,
    mut request: ClaimTask,
    is_service: bool,
) -> Result<Option<UnreadClaim>> {
    if request.id.is_none() {
        request.validate()?;
        let started = Instant::now();
        client.enlist(&request.tags, request.wait, is_service).await?;
        request.wait = request.wait.map(|wait| wait.saturating_sub(millis(started.elapsed())));
    }

    client.connection().claim_unread(client.actor(), request).await
}

impl Task {
    /// Reads a claimed task for a program, which is taken to start it at once.
    async fn read(client: CoordinationClient, claimed: UnreadClaim) -> Result<Self> {
        let mut task = Self::fetch(client, &claimed).await?;
        task.mark_restart().await?;

        // Nothing is awaited from here on, so a caller that gives up before it has the task pays nothing.
        claimed.keep();
        *task.fails_on_drop.get_mut() = true;
        Ok(task)
    }

    /// Reads a claimed task for a worker.
    pub(crate) async fn read_unstarted(client: CoordinationClient, claimed: UnreadClaim) -> Result<Self> {
        let task = Self::fetch(client, &claimed).await?;
        claimed.keep();
        Ok(task)
    }

    /// Says that a task that has lost a worker is running again. In a session with a worker, another crash only counts
    /// against the task from here on.
    pub(crate) async fn mark_restart(&self) -> Result<()> {
        if self.detail().task.crashes == 0 || !self.client().handlers().has_had_worker() {
            return Ok(());
        }

        let request = StartTask {
            key: self.short_id().to_owned(),
            token: self.token(),
        };
        match self.client().run(request).await {
            // Whoever has the task finds out about a lost claim in the usual way.
            Ok(_) | Err(Error::Stale { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
