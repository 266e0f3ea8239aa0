//! Creating tasks.

use serde::{Deserialize, Serialize};

use super::{Backoff, Issue, TaskRecord, sorted};
use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix};
use crate::lock::LockPath;
use crate::op::{Blob, Verb};
use crate::time::{NEVER, WallMs};
use crate::{check, limits};

/// A task to be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTask {
    /// Its id, made by the client.
    pub id: Id,
    /// One line.
    pub title: String,
    /// 1 to 5; 5 is claimed first.
    pub priority: u8,
    /// What it is about; a claim names any of them.
    pub tags: Vec<String>,
    /// Capabilities that an agent must all have.
    pub requires: Vec<String>,
    /// How often it may be attempted.
    pub max_attempts: u32,
    /// The lease of its claims in milliseconds, unless a claim has its own; none: the claim's `fallback`.
    pub lease: Option<u64>,
    /// The pauses after failures; none: the default of [`Backoff`].
    pub backoff: Option<Backoff>,
    /// The wall time before which it cannot be claimed. It is not part of what a repeated key compares: a repeated
    /// request for "in an hour from now" means the same task.
    pub not_before: Option<WallMs>,
    /// Ids of tasks that must be completed first: existing ones, or earlier ones in the same request.
    pub depends_on: Vec<String>,
    /// The paths that the work will change, relative to the worktree root; `src/` has everything below it. A claim
    /// prefers tasks with free paths. As a hint, they are not part of what a repeated key compares.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub touches: Vec<String>,
    /// The issue that it comes from. Its id is then that of [`Issue::task_id`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue: Option<Issue>,
    /// User-level idempotency key.
    pub key: Option<String>,
    /// Digest of the content, to tell a repeated key from a reused one. Filled by [`CreateTasks::new`].
    pub digest: String,
    /// Whether a description is stored beside it.
    pub has_description: bool,
    /// Whether a payload is stored beside it.
    pub has_payload: bool,
    /// Long text; stored as a blob.
    #[serde(skip)]
    pub description: Option<String>,
    /// JSON text; stored as a blob.
    #[serde(skip)]
    pub payload: Option<String>,
}

impl From<&str> for NewTask {
    fn from(title: &str) -> Self {
        Self::titled(title)
    }
}

impl NewTask {
    /// Makes a task with a title and defaults for all else.
    #[must_use]
    pub fn titled(title: impl Into<String>) -> Self {
        Self {
            id: Id::random(),
            title: title.into(),
            priority: limits::PRIORITY,
            tags: Vec::new(),
            requires: Vec::new(),
            max_attempts: limits::MAX_ATTEMPTS,
            lease: None,
            backoff: None,
            not_before: None,
            depends_on: Vec::new(),
            touches: Vec::new(),
            issue: None,
            key: None,
            digest: String::new(),
            has_description: false,
            has_payload: false,
            description: None,
            payload: None,
        }
    }

    /// Sorts the word lists and fills the derived fields; [`CreateTasks::new`] calls it.
    #[must_use]
    pub(super) fn seal(mut self) -> Self {
        // Two spellings of an id would give two digests, and a repeated key would be refused. What is no id stays as it
        // is, for the error.
        for id in &mut self.depends_on {
            if let Ok(digits) = IdPrefix::parse("depends_on", id) {
                digits.as_str().clone_into(id);
            }
        }
        for path in &mut self.touches {
            if let Ok(canonical) = LockPath::parse(path) {
                canonical.as_str().clone_into(path);
            }
        }
        for list in [
            &mut self.tags,
            &mut self.requires,
            &mut self.depends_on,
            &mut self.touches,
        ] {
            list.sort();
            list.dedup();
        }
        self.has_description = self.description.is_some();
        self.has_payload = self.payload.is_some();
        // Compared for a day at most, so a release that prints these types in another way does little harm.
        let content = format!(
            "{:?}",
            (
                &self.title,
                self.priority,
                &self.tags,
                &self.requires,
                self.max_attempts,
                self.lease,
                self.backoff,
                &self.depends_on,
                &self.description,
                &self.payload
            )
        );
        self.digest = crate::op::sha256(content.as_bytes())[..16].to_owned();
        self
    }

    fn validate(&self) -> Result<()> {
        check::line("title", &self.title, limits::TITLE_BYTES)?;
        check::range("priority", self.priority.into(), 1, 5)?;
        check::names("tags", &self.tags, limits::TAGS)?;
        sorted("tags", &self.tags)?;
        check::names("requires", &self.requires, limits::TAGS)?;
        sorted("requires", &self.requires)?;
        check::range("max_attempts", self.max_attempts.into(), 1, 1_000)?;
        check::duration("lease", self.lease)?;
        if let Some(backoff) = &self.backoff {
            backoff.validate()?;
        }
        check::range("not_before", self.not_before.unwrap_or(0), 0, NEVER)?;
        for id in &self.depends_on {
            IdPrefix::parse("depends_on", id)?;
        }
        self.check_touches()?;
        check::line_opt("key", self.key.as_deref(), limits::KEY_BYTES)?;
        check::blob("description", self.description.as_deref().map(str::as_bytes))?;
        check::blob("payload", self.payload.as_deref().map(str::as_bytes))
    }

    fn check_touches(&self) -> Result<()> {
        if self.touches.len() > limits::TOUCHES {
            let allowed = format!(
                "at most {}; name a directory, as `src/`, for everything in it",
                limits::TOUCHES
            );
            return Err(Error::invalid(
                "touches",
                format!("{} paths", self.touches.len()),
                allowed,
            ));
        }
        let named = |error| match error {
            Error::Invalid { given, allowed, .. } => Error::Invalid {
                field: "touches",
                given,
                allowed,
            },
            other => other,
        };
        self.touches
            .iter()
            .try_for_each(|path| LockPath::parse(path).map(drop).map_err(named))
    }
}

impl From<NewTask> for TaskRecord {
    fn from(new: NewTask) -> Self {
        // A request is checked before it is sent, so each path is canonical.
        let touches: Vec<_> = new
            .touches
            .iter()
            .filter_map(|path| LockPath::parse(path).ok())
            .collect();
        Self {
            id: new.id,
            title: new.title,
            priority: new.priority,
            tags: new.tags,
            requires: new.requires,
            max_attempts: new.max_attempts,
            lease: new.lease,
            key: new.key,
            has_description: new.has_description.then_some(true),
            has_payload: new.has_payload.then_some(true),
            has_dependencies: (!new.depends_on.is_empty()).then_some(true),
            backoff: new.backoff,
            not_before: new.not_before,
            touches: (!touches.is_empty()).then_some(touches),
            issue: new.issue,
            ..Self::default()
        }
    }
}

/// Creates up to 100 tasks in one step. Waiting agents that match get them in the same step.
///
/// # Behavior
/// - `create_hands_off_to_the_longest_waiting_agent`.
/// - `idempotency_key_returns_the_first_task`; with other content it is refused.
/// - `an_issue_has_one_task`, also when several agents create it.
/// - `paths_that_cannot_be_locked_are_refused` as paths that a task touches.
/// - `an_expired_idempotency_key_is_free`.
/// - `a_task_waits_for_what_it_depends_on`: it is released once, when all its dependencies are completed.
/// - `a_task_is_not_claimed_before_its_time`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateTasks {
    /// The tasks, in order.
    pub tasks: Vec<NewTask>,
}

impl CreateTasks {
    /// Makes a request for some tasks, sealed.
    #[must_use]
    pub fn new(tasks: Vec<NewTask>) -> Self {
        Self {
            tasks: tasks.into_iter().map(NewTask::seal).collect(),
        }
    }

    /// Counts how many of these tasks fit into one request: at most [`limits::CREATE_CHUNK`] tasks with
    /// [`limits::DEPENDENCIES`] dependencies, and at least one.
    #[must_use]
    pub fn chunk<'a>(tasks: impl Iterator<Item = &'a NewTask>) -> usize {
        let mut dependencies = 0;
        let fit = tasks.take(limits::CREATE_CHUNK).take_while(|task| {
            dependencies += task.depends_on.len();
            dependencies <= limits::DEPENDENCIES
        });
        // A task with too many dependencies fits into no request. Sent alone, it gets an error that says so.
        fit.count().max(1)
    }
}

impl Verb for CreateTasks {
    const NAME: &'static str = "task/create";
    type Reply = Created;

    fn validate(&self) -> Result<()> {
        check::range("tasks", self.tasks.len() as u64, 1, limits::CREATE_CHUNK as u64)?;
        let dependencies: usize = self.tasks.iter().map(|task| task.depends_on.len()).sum();
        if dependencies > limits::DEPENDENCIES {
            let most = limits::DEPENDENCIES;
            let allowed =
                format!("at most {most} in one request; for more, add tasks that each wait for a part of them");
            return Err(Error::invalid("depends_on", format!("{dependencies} tasks"), allowed));
        }
        self.tasks.iter().try_for_each(NewTask::validate)
    }

    fn blobs(&self) -> Vec<Blob> {
        let blobs = |task: &NewTask| {
            Blob::of_texts(
                "task",
                &task.id,
                [("description", &task.description), ("payload", &task.payload)],
            )
        };
        self.tasks.iter().flat_map(blobs).collect()
    }
}

/// The outcome of a create, one item a task, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    /// The tasks.
    pub items: Vec<CreatedTask>,
}

/// One created task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedTask {
    /// Its short id.
    pub key: String,
    /// True when the idempotency key named a task that exists already; `key` is that task.
    pub duplicate: bool,
}

/// Lets you pass a created task wherever an ID is expected.
impl AsRef<str> for CreatedTask {
    fn as_ref(&self) -> &str {
        &self.key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_hold_what_one_request_may() {
        let with = |dependencies: usize| NewTask {
            depends_on: vec![String::new(); dependencies],
            ..NewTask::titled("x")
        };
        let chunk = |tasks: &[NewTask]| CreateTasks::chunk(tasks.iter());
        assert_eq!(chunk(&vec![with(0); 250]), 100);
        assert_eq!(chunk(&vec![with(3); 100]), 85);
        assert_eq!(chunk(&[with(257), with(0)]), 1, "it is refused on its own");
        assert_eq!(chunk(&[with(256), with(0), with(1)]), 2);
    }
}
