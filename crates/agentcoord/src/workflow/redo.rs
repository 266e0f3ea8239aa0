//! Retries a task from one of its calls.

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::TaskStatus;
use agentcoord_core::workflow::{KnownSteps, RedoStep};
use agentcoord_core::{Error, Result, boxed};

use super::read_history;
use crate::backend::connection::Connection;
use crate::session::CoordinationClient;

/// How many of the latest steps an error lists.
const MAX_LISTED_STEPS: usize = 50;

impl CoordinationClient {
    /// Like [`CoordinationClient::restart_task`], but only forgets the step or wait called `step`, any steps inside it,
    /// and everything that was saved after them.
    ///
    /// # Errors
    /// `Invalid` if the task has no such step, in which case nothing changes. Otherwise, the same as `restart_task`.
    pub async fn restart_task_from(&self, id: &str, step: &str) -> Result<TaskStatus> {
        let redone = self.run(self.connection().plan_redo(id, step).await?).await?;
        self.connection().finish_cancelling().await;
        Ok(redone.status)
    }
}

#[doc(hidden)]
impl Connection {
    /// Builds the request for [`CoordinationClient::restart_task_from`].
    #[boxed]
    pub async fn plan_redo(&self, id: &str, step: &str) -> Result<RedoStep> {
        let store = self.store().await?;
        let task = store.tasks().find(&IdPrefix::parse("id", id)?).await?;
        let (history, _) = read_history(&store, &task.id, KnownSteps::default()).await?;

        let names = history.names();
        if !names.contains(&step) {
            return Err(Error::invalid("step", step, describe_choices(&task.key, &names)));
        }
        let (keep, entries) = history.cut_at(step)?;
        Ok(RedoStep::new(task.record.id, step.to_owned(), keep, entries))
    }
}

fn describe_choices(task: &str, names: &[&str]) -> String {
    match names.split_at(names.len().saturating_sub(MAX_LISTED_STEPS)) {
        (_, []) => format!("an ordinary retry, because task {task} has no steps"),
        ([], all) => format!("one of the steps of task {task}: {}", all.join(", ")),
        (_, latest) => format!("one of the steps of task {task}, which end with: {}", latest.join(", ")),
    }
}
