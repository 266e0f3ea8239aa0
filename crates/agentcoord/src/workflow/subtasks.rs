//! Creates subtasks once, and waits for their outcomes.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::op::Verb;
use agentcoord_core::task::WaitCause;
use agentcoord_core::task::{CreateTasks, NewTask, Untyped};
use agentcoord_core::time::Deadline;
use agentcoord_core::workflow::{SavedStep, SpawnSubtasks, StepKind, StoredKind, Subject};
use agentcoord_core::{Error, Noun, Result, boxed, json, limits};
use futures_util::future::BoxFuture;

use crate::replay::{Ending, Event, Method, PendingWait};
use crate::run::{Call, TICK};
use crate::session::timeout_millis;
use crate::task::Task;
use crate::task::outcome::{OutcomeKind, TaskOutcome, read_outcomes, read_states};
use crate::workflow::WorkflowError;
use crate::workflow::wait::is_reopened;

/// The subtasks that hadn't completed when the wait ended, by short ID. This is the step's saved value, because those
/// can still change. A completed task can't, so a replay reads its result from the task itself.
type Incomplete = BTreeMap<String, OutcomeKind>;

impl Task {
    /// Creates subtasks, and waits until each one has finished or can never run, in the way that [`Task::sleep`]
    /// describes. Returns their outcomes in the same order, including any failures. To mix result types, call
    /// [`NewTask::untyped`] on each subtask.
    ///
    /// The subtasks are only created once. A later run may list them in another order, and each still gets its own
    /// outcome. Cancelling this task cancels them too.
    ///
    /// If you return the error from an outcome's [`result`](TaskOutcome::result), this task fails without a
    /// retry.
    ///
    /// To limit the wait, use its own [`timeout`](SubtasksBuilder::timeout). Dropping it cancels the subtasks.
    ///
    /// ```
    /// use agentcoord::NewTask;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// # let sum = coord.create_task(NewTask::titled("Add up the squares").tag("sum")).await?;
    /// tokio::spawn(coord.worker("square").run(async |task| Ok(task.payload::<u32>()?.pow(2))));
    ///
    /// let worker = coord.worker("sum").until_empty().run(async |task| {
    ///     let square = |n: u32| NewTask::titled("Square a number").tag("square").payload(n);
    ///     let squares = task.subtasks("squares", [square(3)?, square(4)?]);
    ///     let squares = squares.timeout(std::time::Duration::from_secs(600)).await?;
    ///     Ok(squares[0].result::<u32>()? + squares[1].result::<u32>()?)
    /// });
    /// # worker.await?;
    /// # assert_eq!(coord.wait_task(&sum).await?.result::<u32>()?, 25);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Fatal` if a later run lists other subtasks, or
    /// if one is invalid, has an idempotency key, or would wait for this task or one above it to leave a
    /// [group](crate::NewTask::group). Otherwise, the same as [`Task::sleep`].
    pub fn subtasks<R>(
        &self,
        name: impl Into<String>,
        tasks: impl IntoIterator<Item = impl Into<NewTask<R>>>,
    ) -> SubtasksBuilder<'_, R> {
        SubtasksBuilder {
            task: self,
            name: name.into(),
            tasks: tasks.into_iter().map(|task| task.into().untyped()).collect(),
            timeout: Duration::MAX,
            result: PhantomData,
        }
    }

    /// Carries out [`Task::subtasks`].
    #[doc(hidden)]
    #[boxed]
    pub async fn run_subtasks(
        &self,
        call: &Call,
        tasks: Vec<NewTask>,
        timeout: Duration,
    ) -> Result<Vec<TaskOutcome>, WorkflowError> {
        let fan_out = async {
            let (places, tasks): (Vec<_>, Vec<_>) = self.arrange_subtasks(call, tasks).await?.into_iter().unzip();
            let outcomes = self.fan_out_once(call, tasks, timeout).await?;

            let by_place: BTreeMap<_, _> = places.into_iter().zip(outcomes).collect();
            Ok(Vec::from_iter(by_place.into_values()))
        };

        let outcomes = self.run_wait(call, fan_out).await?;
        for outcome in outcomes.iter().filter(|outcome| !outcome.is_completed()) {
            call.record(Event::Unsuccessful(&outcome.id));
        }
        Ok(outcomes)
    }

    async fn fan_out_once(
        &self,
        call: &Call,
        tasks: Vec<NewTask>,
        timeout: Duration,
    ) -> Result<Vec<TaskOutcome>, WorkflowError> {
        let saved = self.prepare_wait(call).await?;
        let saved = saved.as_deref();
        if let Some(saved) = saved
            && let Some(value) = &saved.value
        {
            let incomplete: Incomplete =
                serde_json::from_str(value).map_err(|error| Error::corrupt(&saved.name, error))?;
            if incomplete.is_empty() || saved.retried_at.is_none() {
                return Ok(self.replay_outcomes(saved, incomplete).await?);
            }
        }

        let (keys, deadline) = self.start_subtasks(call, saved, tasks, timeout).await?;
        let wait = PendingWait {
            cause: WaitCause::Subtasks(keys.len()),
            subject: Some(Subject::new(StoredKind::Subtasks, call.name())),
            deadline,
            is_fresh: saved.is_none() && !timeout.is_zero(),
        };

        let mut outcomes = loop {
            let ending = self.wait_for_ending(call, wait.clone()).await?;
            let outcomes = self.patient_client().wait_tasks(&keys).timeout(Duration::ZERO).await?;
            // A person may have retried one of them just now.
            if matches!(ending, Ending::Deadline) || outcomes.iter().all(TaskOutcome::is_finished) {
                break outcomes;
            }
            tokio::time::sleep(TICK).await;
        };

        require_all_stored(&outcomes)?;
        let count = count(keys.len());
        let request = self.save_request(call, StepKind::Subtasks { count });
        self.save_outcome(call, request, encode_incomplete(&mut outcomes)?)
            .await?;
        Ok(outcomes)
    }

    /// Creates the subtasks that don't exist yet and, if the wait has been reopened, retries the ones that failed. Returns all
    /// their IDs, and when the wait times out.
    #[boxed]
    async fn start_subtasks<'a>(
        &'a self,
        call: &'a Call,
        saved: Option<&'a SavedStep>,
        tasks: Vec<NewTask>,
        timeout: Duration,
    ) -> Result<(Vec<String>, Deadline), WorkflowError> {
        let client = self.creating_client();
        let mut keys = saved.map(|saved| saved.targets.clone()).unwrap_or_default();
        let total = count(tasks.len());

        let batches = if keys.len() == tasks.len() {
            Vec::new()
        } else {
            self.refuse_group_deadlock(&tasks).await?;
            self.plan_batches(call, skip_created(tasks, &keys))?
        };

        // The earlier run was interrupted, and `prepare_wait` took this for a wait that had fully begun.
        let is_resumed = saved.is_some_and(|saved| !is_reopened(saved));
        if is_resumed && !batches.is_empty() {
            self.start_call(call).await?;
        }

        let deadline = match saved {
            Some(saved) if is_resumed && (!keys.is_empty() || total == 0) => saved.deadline,
            _ => {
                // Saving the step uses up the retry, so it has to come last.
                for retry in keys.chunks(limits::WORK_PER_STEP) {
                    let request = SpawnSubtasks {
                        after: keys.last().cloned(),
                        retry: retry.to_vec(),
                        ..self.spawn_request(call)
                    };
                    self.send_for_wait(call, client.clone(), request).await?;
                }
                let request = self.save_request(call, StepKind::Subtasks { count: total });
                let request = request.with_timeout(timeout_millis(timeout));
                self.send_for_wait(call, client.clone(), request).await?.deadline()
            }
        };
        call.record(Event::Saved);

        for mut batch in batches {
            batch.after = keys.last().cloned();
            let created = self.send_for_wait(call, client.clone(), batch).await?;
            keys.extend(created.items.into_iter().map(|task| task.key));
        }
        Ok((keys, deadline))
    }

    /// Refuses a subtask that would need the only place in a group, while a task that's waiting for it has that place.
    #[boxed]
    async fn refuse_group_deadlock(&self, tasks: &[NewTask]) -> Result<()> {
        if tasks.iter().all(|task| task.options().group.is_none()) {
            return Ok(());
        }

        let store = self.patient_client().store().await?;
        let mut next = Some(self.short_id().to_owned());
        while let Some(key) = next
            && let Some(ancestor) = store.task_records(std::slice::from_ref(&key)).await?.pop().flatten()
        {
            if let Some(member) = &ancestor.membership
                && tasks.iter().map(NewTask::options).any(|options| {
                    let has_one_place = member.is_ordered() || options.group_limit.unwrap_or(1) == 1;
                    options.group.as_ref() == Some(&member.group) && has_one_place
                })
            {
                let allowed = format!(
                    "another group, such as `{}/parts`, or a limit above 1 for both tasks; task {key} is in this group \
                     and waits for the subtask, so they would deadlock",
                    member.group
                );
                return Err(Error::invalid("group", &member.group, allowed));
            }
            next = ancestor.facts().origin().map(|origin| origin.task.to_owned());
        }
        Ok(())
    }

    /// Splits new subtasks into requests, and checks all of them before any is sent.
    fn plan_batches(&self, call: &Call, mut tasks: Vec<NewTask>) -> Result<Vec<SpawnSubtasks>> {
        self.client().resolve_touches(&mut tasks)?;

        let mut batches = Vec::new();
        for tasks in CreateTasks::split(tasks) {
            let batch = self.spawn_request(call).with_tasks(tasks);
            batch.validate()?;
            batches.push(batch);
        }
        Ok(batches)
    }

    fn spawn_request(&self, call: &Call) -> SpawnSubtasks {
        SpawnSubtasks {
            key: self.short_id().to_owned(),
            token: self.token(),
            name: call.name().to_owned(),
            after: None,
            tasks: Vec::new(),
            retry: Vec::new(),
            options: Vec::new(),
        }
    }

    async fn replay_outcomes(&self, saved: &SavedStep, mut incomplete: Incomplete) -> Result<Vec<TaskOutcome>> {
        let id = &self.detail().task.id;
        if let Some(json) = self.run().known.lock().outcomes(id, StoredKind::Subtasks, &saved.name) {
            return serde_json::from_str(json).map_err(|error| Error::corrupt(&saved.name, error));
        }

        let store = self.patient_client().store().await?;
        let states = read_states(&store, saved.targets.clone()).await?;

        let mut outcomes = read_outcomes(&store, states).await?;
        for outcome in &mut outcomes {
            if let Some(kind) = incomplete.remove(&outcome.id) {
                outcome.kind = kind;
            }
        }
        require_all_stored(&outcomes)?;

        let json = json::encode("outcomes", &outcomes)?;
        self.run()
            .known
            .lock()
            .keep_outcomes(id, StoredKind::Subtasks, &saved.name, &json);
        Ok(outcomes)
    }
}

/// Converts a number of subtasks. One that doesn't fit is refused later, along with any other that's over the limit.
fn count(subtasks: usize) -> u32 {
    u32::try_from(subtasks).unwrap_or(u32::MAX)
}

/// Returns the tasks that an interrupted run didn't get to create. This run has given all the tasks new IDs, so a
/// dependency on an earlier one is pointed at the subtask that exists.
fn skip_created(mut tasks: Vec<NewTask>, created: &[String]) -> Vec<NewTask> {
    let mut rest = tasks.split_off(created.len());
    let existing: HashMap<&str, &String> = tasks.iter().map(|task| task.id.as_str()).zip(created).collect();

    for dependency in rest.iter_mut().flat_map(|task| &mut task.depends_on) {
        if let Some(key) = existing.get(dependency.as_str()) {
            dependency.clone_from(key);
        }
    }
    rest
}

fn require_all_stored(outcomes: &[TaskOutcome]) -> Result<()> {
    match outcomes.iter().find(|outcome| outcome.kind == OutcomeKind::Pruned) {
        Some(missing) => Err(Error::not_found(Noun::Task, &missing.id)),
        None => Ok(()),
    }
}

/// Encodes the [`Incomplete`] subtasks. If hundreds have failed at length, this shortens their reasons to fit, in
/// `outcomes` too, so that the first run sees what later ones will.
fn encode_incomplete(outcomes: &mut [TaskOutcome]) -> Result<String> {
    let mut max_chars = limits::NOTE_BYTES;
    loop {
        let incomplete = outcomes.iter().filter(|outcome| !outcome.is_completed());
        let incomplete: BTreeMap<_, _> = incomplete.map(|outcome| (&outcome.id, &outcome.kind)).collect();
        let json = json::encode("outcomes", &incomplete)?;
        if json.len() <= limits::BLOB_BYTES || max_chars == 0 {
            return Ok(json);
        }

        max_chars /= 2;
        for outcome in outcomes.iter_mut() {
            if let OutcomeKind::Failed { reason, .. } | OutcomeKind::Cancelled { reason } = &mut outcome.kind
                && let Some((end, _)) = reason.char_indices().nth(max_chars)
            {
                reason.replace_range(end.., "…");
            }
        }
    }
}

/// Builds a task's subtasks. Await it to create them, and to wait for their outcomes.
#[must_use = "subtasks are created when this is awaited"]
pub struct SubtasksBuilder<'a, R = Untyped> {
    task: &'a Task,
    name: String,
    tasks: Vec<NewTask>,
    timeout: Duration,
    result: PhantomData<fn() -> R>,
}

impl<R> fmt::Debug for SubtasksBuilder<'_, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SubtasksBuilder")
            .field("task", &self.task.short_id())
            .field("name", &self.name)
            .field("tasks", &self.tasks.len())
            .finish_non_exhaustive()
    }
}

impl<R> SubtasksBuilder<'_, R> {
    /// Stops waiting this long after the first call. The remaining subtasks carry on, and are returned as
    /// [`Unfinished`](OutcomeKind::Unfinished). By default there's no timeout.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<'a, R: 'a> IntoFuture for SubtasksBuilder<'a, R> {
    type Output = Result<Vec<TaskOutcome<R>>, WorkflowError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let (task, name, tasks, timeout) = (self.task, self.name, self.tasks, self.timeout);
        let fan_out = move |call: Call| async move {
            let outcomes = call.run_cancellable(task.run_subtasks(&call, tasks, timeout)).await?;
            Ok(outcomes.into_iter().map(TaskOutcome::cast).collect())
        };
        Box::pin(async move { task.call_in_rust(Method::Subtasks, &name, fan_out).await })
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::task::TaskStatus;

    use super::*;

    #[test]
    fn any_number_of_failures_fits_in_a_step() {
        let failure = |number| TaskOutcome {
            id: format!("{number:08x}"),
            title: None,
            is_cut: false,
            result: PhantomData,
            kind: OutcomeKind::Failed {
                status: TaskStatus::Failed,
                reason: "é".repeat(40),
            },
        };
        let mut outcomes: Vec<_> = (0..limits::SUBTASKS).map(failure).collect();

        let json = encode_incomplete(&mut outcomes).expect("encodes");
        assert!(json.len() <= limits::BLOB_BYTES);
        let replayed: Incomplete = serde_json::from_str(&json).expect("decodes");
        assert!(outcomes.iter().all(|outcome| replayed[&outcome.id] == outcome.kind));
    }

    #[test]
    fn remaining_subtasks_depend_on_the_ones_that_exist() {
        let first = NewTask::titled("first");
        let second = NewTask::titled("second").depends_on(first.id.as_str());

        let rest = skip_created(vec![first, second], &["0c1ee795".to_owned()]);
        assert_eq!(rest.len(), 1);
        assert_eq!(rest[0].depends_on, ["0c1ee795"]);
    }
}
