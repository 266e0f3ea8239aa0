//! Builder methods for [`NewTask`]. Values are validated when the task is created.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::{Backoff, NewTask, TaskOptions};
use crate::error::Result;
use crate::ids::Id;
use crate::json;
use crate::time::millis;

impl<R> NewTask<R> {
    /// Returns a copy with its own ID, so that this task can serve as a template.
    ///
    /// ```
    /// # use agentcoord_core::task::NewTask;
    /// let template = NewTask::titled("Resize an image").tag("images").priority(5);
    ///
    /// let logo = template.with_new_id().payload("logo.png")?;
    /// let banner = template.with_new_id().payload("banner.png")?;
    /// assert_ne!(logo.id, banner.id);
    /// # Ok::<(), agentcoord_core::Error>(())
    /// ```
    ///
    /// The copy keeps the template's idempotency key, if it has one, so set a [`key`](Self::key()) on each copy instead.
    /// It doesn't keep the `issue`, because an issue only has one task.
    #[must_use]
    pub fn with_new_id(&self) -> Self
    where
        R: Clone,
    {
        Self {
            id: Id::ordered(),
            issue: None,
            ..self.clone()
        }
    }

    /// Sets the title.
    #[must_use]
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.title = title.into();
        self
    }

    /// Sets the long description.
    #[must_use]
    pub fn description(mut self, description: impl Into<String>) -> Self {
        self.description = Some(description.into());
        self
    }

    /// Sets the data for the worker, which is stored as JSON.
    ///
    /// # Errors
    /// Returns `Invalid` if the value can't be represented as JSON, for example because it contains NaN.
    pub fn payload(mut self, payload: impl Serialize) -> Result<Self> {
        self.payload = Some(json::encode("payload", &payload)?);
        Ok(self)
    }

    /// Sets the arguments that a Python definition takes after its first. Pass a struct or a map with their names.
    ///
    /// # Errors
    /// Returns `Invalid` if the value can't be represented as JSON.
    pub fn arguments(mut self, arguments: impl Serialize) -> Result<Self> {
        self.arguments = Some(json::encode("arguments", &arguments)?);
        Ok(self)
    }

    /// Adds a tag. Workers choose tasks by their tags.
    #[must_use]
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Adds a capability that an agent needs in order to claim the task.
    #[must_use]
    pub fn requires(mut self, capability: impl Into<String>) -> Self {
        self.requires.push(capability.into());
        self
    }

    /// Sets the priority, from 1 to 5. The default is 3, and 5 is claimed first.
    #[must_use]
    pub fn priority(mut self, priority: u8) -> Self {
        self.priority = priority;
        self
    }

    /// Adds a task that has to complete first.
    #[must_use]
    pub fn depends_on(mut self, id: impl Into<String>) -> Self {
        self.depends_on.push(id.into());
        self
    }

    /// Adds several tasks that have to complete first.
    #[must_use]
    pub fn depends_on_all(mut self, ids: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.depends_on.extend(ids.into_iter().map(|id| id.as_ref().to_owned()));
        self
    }

    /// Adds a path that the work will change. Agents prefer tasks whose paths nobody else is using.
    #[must_use]
    pub fn touches(mut self, path: impl Into<String>) -> Self {
        self.touches.push(path.into());
        self
    }

    /// Sets how many attempts the task gets. By default, a library gives it ten, which last for about eight minutes,
    /// and `tasks work` or a coding agent gives it three.
    #[must_use]
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = Some(attempts);
        self
    }

    /// Sets the delay before the first retry, which doubles with each failure. The default is one second. Pass a
    /// [`Backoff`] to set the maximum and the jitter too.
    #[must_use]
    pub fn backoff(mut self, backoff: impl Into<Backoff>) -> Self {
        self.backoff = Some(backoff.into());
        self
    }

    /// Sets how long a claim on the task lasts unless it's extended. By default, it lasts as long as the worker's
    /// session.
    #[must_use]
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(millis(lease));
        self
    }

    /// Keeps the task from being claimed before this time.
    #[must_use]
    pub fn not_before(mut self, time: SystemTime) -> Self {
        self.not_before = Some(unix_millis(time));
        self.delay = None;
        self
    }

    /// Keeps the task from being claimed for this long after its creation, by the backend's clock.
    #[must_use]
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = Some(millis(delay));
        self.not_before = None;
        self
    }

    /// Sets an idempotency key. Creating the same task with it again returns the first one while that's unfinished, and
    /// for a day after its creation or start time.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Puts the task in a group, whose tasks run one at a time and in order, even through retries and waits.
    ///
    /// ```
    /// # use agentcoord_core::task::NewTask;
    /// let reply = NewTask::titled("Reply").tag("chat").group("chat/42");
    /// let index = NewTask::titled("Index a page").group("acme").group_limit(8);
    /// ```
    #[must_use]
    pub fn group(mut self, name: impl Into<String>) -> Self {
        self.options.group = Some(name.into());
        self.options.group_limit = self.options.group_limit.or(self.options.default_group_limit);
        self
    }

    /// Lets this many of the group's tasks be ready or running at once. The others wait outside the queue, so a group
    /// with a backlog takes turns with the rest. If a group's tasks disagree, the newest one's limit applies, but a task
    /// whose own limit is 1 always runs alone.
    ///
    /// With a limit above 1, its subtasks and cleanups go into a companion group with the same limit, unless they name
    /// a group.
    #[must_use]
    pub fn group_limit(mut self, limit: u32) -> Self {
        self.options.group_limit = Some(limit);
        self
    }

    /// Cancels the group's unfinished tasks, up to 64, so that the newest task wins. The new one waits for their
    /// cleanups. If its idempotency key finds an existing task, nothing is cancelled.
    #[must_use]
    pub fn replace(mut self) -> Self {
        self.options.replace = true;
        self
    }

    /// Creates the task again if the one with its idempotency key has finished, or is stuck because a direct
    /// dependency has failed or been cancelled. It waits for that task's cleanup, and cancels that task if it has failed
    /// or is stuck.
    #[must_use]
    pub fn rerun(mut self) -> Self {
        self.options.rerun = true;
        self
    }

    /// Like [`rerun`](Self::rerun), but a request during a run isn't lost: it queues one successor, which waits for
    /// that run to end in any way.
    ///
    /// Until a task that was created like this is first claimed, further requests are merged into it, and count as
    /// duplicates. It gets their title, description and payload, and the earliest start time. With a delay, that
    /// makes a debounce.
    #[must_use]
    pub fn queue_rerun(mut self) -> Self {
        self.options.queue_rerun = true;
        self
    }

    /// Asks for a cleanup task whenever this one fails permanently or is cancelled. Its tag has to end in
    /// `.cleanup`, and only a worker that names the tag can claim it. It has this task's payload.
    ///
    /// A retry, a rerun and the next task in a one-at-a-time group all wait until the cleanup has finished.
    #[must_use]
    pub fn cleanup(mut self, tag: impl Into<String>) -> Self {
        self.options.cleanup = Some(tag.into());
        self
    }

    /// Stores the headers that an OpenTelemetry propagator has injected, such as `traceparent`, for the task's handler.
    /// Its subtasks and cleanups inherit them. Without any headers, nothing is stored.
    #[must_use]
    pub fn trace_context(mut self, carrier: impl IntoIterator<Item = (String, String)>) -> Self {
        let carrier = BTreeMap::from_iter(carrier);
        // A map of strings is always valid JSON.
        self.options.trace_context = serde_json::to_string(&carrier).ok().filter(|_| !carrier.is_empty());
        self
    }

    /// Returns what the setters above have set.
    #[doc(hidden)]
    #[must_use]
    pub fn options(&self) -> &TaskOptions {
        &self.options
    }

    /// Lets a front end pass on options that its user may have left out.
    #[doc(hidden)]
    pub fn options_mut(&mut self) -> &mut TaskOptions {
        &mut self.options
    }
}

/// Clamps times before 1970 to 0, since they're in the past either way.
fn unix_millis(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}
