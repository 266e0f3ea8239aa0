//! The options of a new task that its record doesn't hold, such as its group.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::NewTask;
use super::facts::cleanup::CLEANUP_SUFFIX;
use super::group::{check_group_name, split_companion};
use crate::error::{Error, Result};
use crate::{check, limits};

/// The options of a [`NewTask`] that are stored apart from its record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskOptions {
    /// See [`NewTask::group`].
    pub group: Option<String>,
    /// See [`NewTask::group_limit`].
    pub group_limit: Option<u32>,
    /// See [`NewTask::replace`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// See [`NewTask::rerun`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rerun: bool,
    /// See [`NewTask::queue_rerun`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub queue_rerun: bool,
    /// See [`NewTask::cleanup`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<String>,
    /// How many attempts its cleanups get, as a definition has set it.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup_attempts: Option<u32>,
    /// See [`NewTask::trace_context`]. This is a JSON object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_context: Option<String>,
    /// The name of the definition that built the task. A deploy may change its defaults, so an idempotency key then
    /// only covers this name and the payload. Claims without tags skip the task.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
    /// That definition's `group_limit`, which only applies once the task is put in a group.
    #[doc(hidden)]
    #[serde(skip)]
    pub default_group_limit: Option<u32>,
    /// A JSON Pointer for each field of the payload that's unset and has a constant default. A deploy may add those.
    #[doc(hidden)]
    #[serde(skip)]
    pub payload_defaults: Vec<String>,
}

impl NewTask {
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
    /// with a backlog takes turns with the rest. If a group's tasks disagree, the newest one's limit applies.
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

impl TaskOptions {
    pub(super) fn validate(&self, task: &NewTask) -> Result<()> {
        if self.rerun && task.key.is_none() {
            return Err(Error::invalid("rerun", "true", "a key to be set as well"));
        }
        if self.queue_rerun && task.key.is_none() {
            return Err(Error::invalid("rerun", "queue", "a key to be set as well"));
        }
        if self.replace && self.group.is_none() {
            return Err(Error::invalid("replace", "true", "a group to be set as well"));
        }
        if let Some(tag) = &self.cleanup {
            check::name("cleanup", tag)?;
            if !tag.ends_with(CLEANUP_SUFFIX) {
                let allowed = format!("a tag that ends in `{CLEANUP_SUFFIX}`, such as `{tag}{CLEANUP_SUFFIX}`");
                return Err(Error::invalid("cleanup", tag, allowed));
            }
        }
        if let Some(attempts) = self.cleanup_attempts {
            check::range("cleanup_attempts", attempts.into(), 1, 1_000)?;
        }
        check::nonblank_text_opt("trace_context", self.trace_context.as_deref(), limits::NOTE_BYTES)?;

        if let Some(limit) = self.group_limit {
            let refuse = |allowed: &str| Err(Error::invalid("group_limit", limit.to_string(), allowed));
            if self.group.is_none() {
                return refuse("a group to be set as well, such as `acme`");
            }
            if !(1..=limits::GROUP_LIMIT).contains(&limit) {
                return refuse(&format!("1 to {} tasks at a time, such as 8", limits::GROUP_LIMIT));
            }
        }

        let Some(name) = &self.group else { return Ok(()) };
        if task.tags.len() > limits::TAGS {
            // One of them names the group.
            let given = format!("{} items", task.tags.len() - 1);
            let allowed = format!("at most {} for a task in a group", limits::TAGS - 1);
            return Err(Error::invalid("tags", given, allowed));
        }
        if split_companion(name).is_some() {
            let allowed = "a name that doesn't end in `~sub` and a number, which is kept for subtasks and cleanups";
            return Err(Error::invalid("group", name, allowed));
        }
        check_group_name(name)
    }
}
