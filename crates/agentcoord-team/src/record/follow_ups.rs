//! Makes the task queue match what feedback has added to a run's record.
//!
//! The record is written first, and each of these tasks has an ID that follows from its mark. So the command, the runner
//! and any other machine can all do this at once, or finish it after a crash.

use std::collections::HashMap;

use agentcoord::Error;
use agentcoord::backend::Connection;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::dropped;
use agentcoord::core::task::facts::run::{FOLLOW_UP, is_mark_tag};
use agentcoord::core::task::{CancelTask, CreateTasks, EditTask, NewTask, Task, TaskReason, TaskStatus};

use super::{Entry, RunRecord};
use crate::error::Result;
use crate::marks::Mark;
use crate::tasks::to_note;

/// Someone is waiting for a follow-up, so it goes ahead of the rest of the plan.
const FOLLOW_UP_PRIORITY: u8 = 4;

impl RunRecord {
    /// Creates the tasks that the run's `tasks` lack, and returns whether that has given the team more to do.
    pub(crate) async fn queue_feedback(&self, connection: &Connection, tasks: &HashMap<Mark, Task>) -> Result<bool> {
        let mut has_new_work = false;
        for entry in self.entries.iter().filter(|entry| !tasks.contains_key(&entry.mark)) {
            if let Some(old) = self.find_dropped(entry).and_then(|old| tasks.get(&old.mark)) {
                self.queue_as_cancelled(connection, entry, old).await?;
            } else if let Some(request) = &entry.request
                && entry.outcome.is_none()
            {
                let mut task = NewTask::titled(&entry.part.title)
                    .description(request.text.clone())
                    .priority(FOLLOW_UP_PRIORITY);
                task.tags = [self.tags(), vec![entry.mark.to_tag(), FOLLOW_UP.to_owned()]].concat();
                has_new_work |= create_once(connection, entry, task).await?;
            }
        }

        let dropped = self.retired.iter().filter(|entry| entry.is_dropped);
        for task in dropped.filter_map(|entry| tasks.get(&entry.mark)) {
            self.take_out_of_run(connection, task).await?;
        }
        Ok(has_new_work)
    }

    /// The task keeps its mark, which leads to its successor. It loses its text, or it would count for the plan's item.
    async fn take_out_of_run(&self, connection: &Connection, task: &Task) -> Result<()> {
        let tags = task.tags.iter().filter(|tag| !self.tags().contains(tag)).cloned();
        let mut request = EditTask::new(task.id.clone()).tags(tags.collect()).description(None);
        request.title = Some(format!("{}{}", dropped::TITLE_PREFIX, to_note(&task.title)));
        if task.status == TaskStatus::Completed {
            request.task_reason = Some(TaskReason::Dropped);
        }
        connection.run(&Actor::System, request).await?;
        Ok(())
    }

    /// A completed task can't change, so a cancelled copy stands for the dropped work from now on.
    async fn queue_as_cancelled(&self, connection: &Connection, entry: &Entry, old: &Task) -> Result<()> {
        let detail = connection.store().await?.tasks().show(&IdPrefix::from(&old.id)).await?;
        let mut task = NewTask::titled(&old.title).priority(old.priority);
        task.description = detail.description;
        create_once(connection, entry, task).await?;

        let id = entry.mark.derive_task_id();
        let request = CancelTask {
            key: id.to_string(),
            reason: Some(dropped::write_reason(&old.key)),
            task_reason: TaskReason::StandsInFor(old.key.clone()),
        };
        match connection.run(&Actor::System, request).await {
            Ok(_) | Err(Error::WrongState { .. }) => {}
            Err(error) => return Err(error.into()),
        }

        // Only now does it get the run's tags, or a seat could have claimed it.
        let tags = old.tags.iter().filter(|tag| !is_mark_tag(tag)).cloned();
        let request = EditTask::new(id).tags(tags.chain([entry.mark.to_tag()]).collect());
        connection.run(&Actor::System, request).await?;
        Ok(())
    }
}

/// Returns false if someone else has been faster.
async fn create_once(connection: &Connection, entry: &Entry, mut task: NewTask) -> Result<bool> {
    let id = entry.mark.derive_task_id();
    task.id = id.clone();
    let request = CreateTasks::new(vec![task]);
    let Err(error) = connection.run(&Actor::System, request).await else {
        return Ok(true);
    };

    match connection.store().await?.tasks().find(&IdPrefix::from(&id)).await {
        Ok(_) => Ok(false),
        Err(_) => Err(error.into()),
    }
}
