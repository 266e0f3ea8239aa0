//! Sends tasks to the backend in batches, with several requests in flight at once.

use std::collections::VecDeque;
use std::mem;

use agentcoord::backend::Connection;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, Created, NewTask};
use agentcoord::core::{boxed, limits};
use tokio::task::JoinHandle;

use super::dependencies::ResolvedTask;
use crate::error::PlanError;
use crate::report::Report;
use crate::reporter::ProgressBar;
use crate::source::Line;

/// The most requests in flight. The next lines are parsed while the backend is writing.
const MAX_PENDING_REQUESTS: usize = 4;
/// A batch is sent once its lines add up to this size.
const FULL_BATCH_BYTES: usize = 4 * limits::BLOB_BYTES;

/// Whether a [`Report`] lists the ids of the tasks, of which there may be millions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskIds {
    /// List them.
    Collect,
    /// Only count the tasks.
    Discard,
}

/// The tasks of consecutive lines.
#[derive(Debug, Default)]
struct Batch {
    tasks: Vec<NewTask>,
    first_line: usize,
    last_line: usize,
    bytes: usize,
    /// Whether it has to arrive after the batches before it.
    is_ordered: bool,
}

/// A request that has been sent, and the lines of the batch that it belongs to.
struct PendingRequest {
    first_line: usize,
    last_line: usize,
    response: JoinHandle<agentcoord::Result<Created>>,
}

pub(super) struct BatchWriter<'a> {
    connection: &'a Connection,
    actor: &'a Actor,
    task_ids: TaskIds,
    progress: Box<dyn ProgressBar>,
    batch: Batch,
    /// Oldest first.
    pending: VecDeque<PendingRequest>,
    /// The outcome of the requests that have finished.
    report: Report,
}

impl<'a> BatchWriter<'a> {
    pub(super) fn new(
        connection: &'a Connection,
        actor: &'a Actor,
        task_ids: TaskIds,
        progress: Box<dyn ProgressBar>,
    ) -> Self {
        Self {
            connection,
            actor,
            task_ids,
            progress,
            batch: Batch::default(),
            pending: VecDeque::new(),
            report: Report::default(),
        }
    }

    /// Adds the task on `line` to the current batch.
    pub(super) fn push(&mut self, line: Line<'_>, resolved: ResolvedTask) {
        let batch = &mut self.batch;
        if batch.tasks.is_empty() {
            batch.first_line = line.number;
        }

        batch.last_line = line.number;
        batch.bytes += line.bytes.len();
        // A task can only be created once its dependencies exist, and a group runs in the order of creation.
        batch.is_ordered |= resolved.depends_on_earlier_line || resolved.task.options().group.is_some();
        batch.tasks.push(resolved.task);
    }

    pub(super) fn has_full_batch(&self) -> bool {
        self.batch.tasks.len() == limits::CREATE_CHUNK || self.batch.bytes >= FULL_BATCH_BYTES
    }

    /// Sends the current batch. It takes several requests if its tasks have many dependencies.
    #[boxed]
    pub(super) async fn send_batch(&mut self) -> Result<(), PlanError> {
        let mut batch = mem::take(&mut self.batch);

        let max_pending = if batch.is_ordered { 0 } else { MAX_PENDING_REQUESTS - 1 };

        while !batch.tasks.is_empty() {
            self.wait_for_responses(max_pending).await?;

            // Keep the tasks' digests as they are. They cover the references, rather than the resolved ids.
            let count = CreateTasks::chunk(batch.tasks.iter());
            let request = CreateTasks::from_sealed(batch.tasks.drain(..count).collect());

            let connection = self.connection.clone();
            let actor = self.actor.clone();
            self.pending.push_back(PendingRequest {
                first_line: batch.first_line,
                last_line: batch.last_line,
                response: tokio::spawn(async move { connection.run(&actor, request).await }),
            });
        }
        Ok(())
    }

    /// Sends the last batch, and waits until everything has been written.
    pub(super) async fn finish(mut self) -> Result<Report, PlanError> {
        self.send_batch().await?;
        self.wait_for_responses(0).await?;
        Ok(self.report)
    }

    /// Waits for the oldest requests until at most `max_pending` are left.
    ///
    /// After a failure, the other requests aren't awaited. The next import finds out what became of them from the keys
    /// of their lines.
    async fn wait_for_responses(&mut self, max_pending: usize) -> Result<(), PlanError> {
        while self.pending.len() > max_pending
            && let Some(request) = self.pending.pop_front()
        {
            let response = request.response.await.map_err(PlanError::BatchAborted)?;
            let created = response.map_err(|error| PlanError::BatchFailed {
                first_line: request.first_line,
                last_line: request.last_line,
                created: self.report.created,
                source: Box::new(error),
            })?;
            self.record_response(created);
        }
        Ok(())
    }

    fn record_response(&mut self, created: Created) {
        for task in created.items {
            self.report.count_creation(&task);
            if self.task_ids == TaskIds::Collect {
                self.report.task_ids.push(task.key);
            }
        }

        let done = self.report.created + self.report.duplicates;
        self.progress.set_position(done as u64);
    }
}
