//! Makes the task queue match a run's record.

use std::collections::{BTreeSet, HashMap, VecDeque};

use agentcoord::backend::{Connection, Store};
use agentcoord::core::board::{ThreadStatus, UpdateThread};
use agentcoord::core::ids::{Id, IdPrefix};
use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::landing::is_target_tag;
use agentcoord::core::task::facts::run::is_mark_tag;
use agentcoord::core::task::{
    CancelTask, CreateTasks, DependencyState, EditTask, NewTask, RedriveTask, SettleTask, Task,
};
use agentcoord_caller::IfUnknown;
use agentcoord_land::LandContext;
use agentcoord_plan::PartKey;

use super::revision::Revision;
use crate::error::Result;
use crate::marks::Mark;
use crate::plan;
use crate::record::threads::Threads;
use crate::record::{Entry, RunRecord};

/// Changes the queue on behalf of a run.
struct Writer<'a> {
    connection: &'a Connection,
    store: Store,
    actor: Actor,
    /// The tags of the run.
    tags: Vec<String>,
    /// The tasks to create, each after those that it waits for.
    new: VecDeque<NewTask>,
    /// The IDs of the tasks that have landed but are still claimed, as after a crash. The run will complete them.
    landed: BTreeSet<String>,
}

/// Creates, updates and removes tasks, so that the queue has what the record asks for.
///
/// An entry gets no task if it waits for one that has failed or was cancelled, and is gone from the queue.
pub(super) async fn queue_tasks(context: LandContext<'_>, revision: &Revision) -> Result<()> {
    let Revision { record, tasks, .. } = revision;
    let mut writer = Writer {
        connection: context.invocation.connection().await?,
        store: context.invocation.store().await?,
        actor: context.invocation.principal(IfUnknown::Register).await?.actor,
        tags: record.tags(),
        new: VecDeque::new(),
        landed: BTreeSet::new(),
    };

    writer.remove_retired(record, tasks).await?;
    writer.close_questions(record).await?;

    for entry in &record.entries {
        if let Some(task) = tasks.get(&entry.mark) {
            writer.update(entry, task).await?;
            if entry.commit().is_some() && task.session.is_some() {
                writer.landed.insert(task.key.clone());
            }
        }
    }

    writer.place_open_entries(record, tasks).await?;
    writer.create_new_tasks().await
}

/// The entries that others have to wait for, each with the ID of its task, or with `None` if it has no task.
type Awaited<'a> = HashMap<&'a PartKey, Option<String>>;

/// Lists the IDs of the tasks that an entry has to wait for. Returns `None` if it waits for an entry without a task.
fn resolve_dependencies(entry: &Entry, awaited: &Awaited<'_>) -> Option<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for key in &entry.part.after {
        match awaited.get(key) {
            Some(Some(id)) => {
                ids.insert(id.clone());
            }
            Some(None) => return None,
            // That part is done, or isn't in the run.
            None => {}
        }
    }
    Some(ids)
}

/// Puts each entry after those that it waits for, because its task needs their IDs. Any that are held up by a cycle are
/// left out.
fn sort_by_dependencies<'a>(entries: &[&'a Entry]) -> Vec<&'a Entry> {
    let mut remaining: BTreeSet<&PartKey> = entries.iter().map(|entry| &entry.part.key).collect();
    let mut sorted = Vec::new();
    loop {
        let count_before_pass = sorted.len();
        for &entry in entries {
            let is_waiting = entry.part.after.iter().any(|key| remaining.contains(key));
            if remaining.contains(&entry.part.key) && !is_waiting {
                remaining.remove(&entry.part.key);
                sorted.push(entry);
            }
        }
        if sorted.len() == count_before_pass {
            return sorted;
        }
    }
}

impl Writer<'_> {
    /// Gives each open entry a task with the right dependencies.
    async fn place_open_entries(&mut self, record: &RunRecord, tasks: &HashMap<Mark, Task>) -> Result<()> {
        let (open, ended): (Vec<&Entry>, Vec<&Entry>) =
            record.entries.iter().partition(|entry| entry.outcome.is_none());

        // An entry that has failed or was cancelled blocks whatever comes after it.
        let mut awaited = Awaited::new();
        for entry in ended {
            if !entry.is_done() {
                let id = tasks.get(&entry.mark).map(|task| task.key.clone());
                awaited.insert(&entry.part.key, id);
            }
        }

        for entry in sort_by_dependencies(&open) {
            let depends_on = resolve_dependencies(entry, &awaited);
            let id = self.place(entry, tasks.get(&entry.mark), depends_on).await?;
            awaited.insert(&entry.part.key, id);
        }
        Ok(())
    }

    /// Creates the tasks that [`Self::place`] has collected, as many at a time as fit into a request.
    async fn create_new_tasks(&mut self) -> Result<()> {
        while !self.new.is_empty() {
            let count = CreateTasks::chunk(self.new.iter());
            let request = CreateTasks::new(self.new.drain(..count).collect());
            self.connection.run(&self.actor, request).await?;
        }
        Ok(())
    }

    async fn remove_retired(&self, record: &RunRecord, tasks: &HashMap<Mark, Task>) -> Result<()> {
        for entry in &record.retired {
            let Some(task) = tasks.get(&entry.mark) else { continue };
            // Finished work keeps its task, for the history. After a crash, though, that task may still be open.
            if !(entry.is_done() && task.status.is_final()) {
                self.remove(task, "it's no longer part of the run").await?;
            }
        }
        Ok(())
    }

    /// Takes the questions that no agent is waiting on any more out of the inbox.
    async fn close_questions(&self, record: &RunRecord) -> Result<()> {
        let threads = Threads::list(&self.store).await?;
        let finished = record.entries.iter().filter(|entry| entry.is_finished());

        for entry in record.retired.iter().chain(finished) {
            for thread in threads.list_open(&entry.mark) {
                let request = UpdateThread::to(thread, ThreadStatus::Resolved);
                self.connection.run(&Actor::System, request).await?;
            }
        }
        Ok(())
    }

    /// Gives a task the run's tags, and the outcome that its entry has.
    async fn update(&self, entry: &Entry, task: &Task) -> Result<()> {
        let kept = task.tags.iter().filter(|tag| !is_target_tag(tag) && !is_mark_tag(tag));
        let tags: BTreeSet<String> = kept.cloned().chain(self.list_tags(entry)).collect();
        if !tags.iter().eq(&task.tags) {
            let request = EditTask::new(task.id.clone()).tags(tags.into_iter().collect());
            self.connection.run(&self.actor, request).await?;
        }

        if entry.outcome.is_none() {
            self.copy_ticks(entry, task).await?;
        }

        let key = task.key.clone();
        if entry.outcome.is_none() && task.status.is_final() {
            self.connection.run(&self.actor, RedriveTask::new(key)).await?;
        } else if entry.is_done() && !task.status.is_final() && task.session.is_none() {
            let note = Some("the run's record has it as done".to_owned());
            self.connection.run(&self.actor, SettleTask { key, note }).await?;
        }
        Ok(())
    }

    /// Shows the agent which steps the person has ticked in the meantime. A description that they've edited stays.
    async fn copy_ticks(&self, entry: &Entry, task: &Task) -> Result<()> {
        let Some(new) = entry.part.task.as_ref().and_then(|new| new.description.as_ref()) else {
            return Ok(());
        };
        let old = self.store.tasks().show(&IdPrefix::from(&task.id)).await?.description;
        // A digest ignores ticks and spacing, so two texts with the same digest have the same wording.
        let digest = |text: &str| Some(plan::parse(text.into(), "")?.digest);

        if old.is_some_and(|old| old != *new && digest(&old) == digest(new)) {
            let request = EditTask::new(task.id.clone()).description(Some(new.clone()));
            self.connection.run(&self.actor, request).await?;
        }
        Ok(())
    }

    /// Makes sure that an entry has a task that waits for exactly the tasks in `depends_on`, and returns its ID.
    ///
    /// If `depends_on` is `None`, the entry waits for something that isn't in the queue, so it can't be queued either.
    async fn place(
        &mut self,
        entry: &Entry,
        task: Option<&Task>,
        depends_on: Option<BTreeSet<String>>,
    ) -> Result<Option<String>> {
        let Some(new) = &entry.part.task else {
            return Ok(task.map(|task| task.key.clone()));
        };

        // A task's dependencies are fixed, so changing them means replacing the task, unless someone is working on it.
        // The replacement has the same mark, and so inherits any unfinished work.
        if let Some(task) = task {
            if task.session.is_some() || Some(self.list_dependencies(task).await?) == depends_on {
                return Ok(Some(task.key.clone()));
            }
            self.remove(task, "what it waits for has changed, so another task replaces it")
                .await?;
        }
        let Some(depends_on) = depends_on else {
            return Ok(None);
        };

        let id = match task {
            Some(_) => Id::random(),
            None => entry.mark.generate_task_id(),
        };

        let mut task = new.clone();
        task.id = id.clone();
        task.tags = [new.tags.clone(), self.list_tags(entry)].concat();
        task.depends_on = depends_on.into_iter().collect();
        self.new.push_back(task);
        Ok(Some(id.to_string()))
    }

    /// Lists the IDs of the tasks that a task is still waiting for.
    async fn list_dependencies(&self, task: &Task) -> Result<BTreeSet<String>> {
        if task.waits_for.is_none() {
            return Ok(BTreeSet::new());
        }
        let mut dependencies = self.store.dependencies(&task.key).await?;
        dependencies.retain(|other| other.state != DependencyState::Done && !self.landed.contains(&other.key));
        Ok(dependencies.into_iter().map(|other| other.key).collect())
    }

    /// Takes a task out of the run, and cancels it.
    ///
    /// The tags are removed first, or a crash would leave what looks like a person's cancellation.
    async fn remove(&self, task: &Task, reason: &str) -> Result<()> {
        let kept = task
            .tags
            .iter()
            .filter(|tag| !self.tags.contains(tag) && !is_mark_tag(tag));
        let request = EditTask::new(task.id.clone()).tags(kept.cloned().collect());
        self.connection.run(&self.actor, request).await?;

        if !task.status.is_final() {
            let request = CancelTask::new(task.key.clone(), Some(reason.to_owned()));
            self.connection.run(&self.actor, request).await?;
        }
        Ok(())
    }

    fn list_tags(&self, entry: &Entry) -> Vec<String> {
        [&self.tags[..], &[entry.mark.to_tag()]].concat()
    }
}
