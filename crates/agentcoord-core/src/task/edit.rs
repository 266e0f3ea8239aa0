//! Changing some of a task's fields, without touching the others.

use serde::{Deserialize, Serialize};

use super::facts::import::Fingerprint;
use super::{Issue, TaskChanged, TaskReason, check_sorted};
use crate::error::Result;
use crate::ids::Id;
use crate::op::{Blob, Verb, sha256};
use crate::{check, limits};

/// Changes only the given fields of a task, whatever its state.
///
/// Nothing has to be read first, so concurrent edits of different fields never undo each other.
///
/// # Behavior
/// - `an_edit_changes_only_the_fields_it_was_given`.
/// - `an_updated_task_keeps_its_claim_and_its_place`.
/// - `an_edited_priority_moves_a_task_in_the_queue`.
/// - `an_edited_tag_hands_the_task_to_a_waiting_agent`.
/// - `an_invalid_edit_changes_nothing`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct EditTask {
    /// The task's full ID, which its description is stored under.
    pub id: Id,
    /// The new title.
    pub title: Option<String>,
    /// The new priority, from 1 to 5.
    pub priority: Option<u8>,
    /// The new tags, sorted. They replace the old ones.
    pub tags: Option<Vec<String>>,
    /// The issue that the task comes from.
    pub issue: Option<Issue>,
    /// The name that the new description is stored under. Stored texts never change, so each one needs its own name.
    pub text: Option<String>,
    /// What the new title stands for.
    pub task_reason: Option<TaskReason>,
    /// Its plan's item, as an import now sees it.
    #[doc(hidden)]
    pub fingerprint: Option<Box<Fingerprint>>,
    pub(crate) remove_description: bool,
    #[serde(skip)]
    description: Option<String>,
}

impl EditTask {
    /// Starts an edit that changes nothing yet.
    pub fn new(id: Id) -> Self {
        Self {
            id,
            title: None,
            priority: None,
            tags: None,
            issue: None,
            text: None,
            task_reason: None,
            fingerprint: None,
            remove_description: false,
            description: None,
        }
    }

    /// Changes the title.
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.title = Some(title.into());
        self
    }

    /// Changes the priority. Among the tasks of its new priority, the task is ordered by when it was created.
    pub fn priority(mut self, priority: u8) -> Self {
        self.priority = Some(priority);
        self
    }

    /// Replaces the tags.
    pub fn tags(mut self, mut tags: Vec<String>) -> Self {
        tags.sort();
        tags.dedup();
        self.tags = Some(tags);
        self
    }

    /// Replaces the description, or removes it if `description` is `None`.
    pub fn description(mut self, description: Option<String>) -> Self {
        self.text = description.as_deref().map(description_name);
        self.remove_description = description.is_none();
        self.description = description;
        self
    }
}

/// Derives the name that a changed description is stored under from its content.
fn description_name(description: &str) -> String {
    format!("description-{}", &sha256(description.as_bytes())[..16])
}

impl Verb for EditTask {
    const NAME: &'static str = "task/edit";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        check::nonblank_text_opt("title", self.title.as_deref(), limits::TITLE_BYTES)?;
        if let Some(priority) = self.priority {
            check::range("priority", priority.into(), 1, 5)?;
        }
        if let Some(tags) = &self.tags {
            check::names("tags", tags, limits::TAGS)?;
            check_sorted("tags", tags)?;
        }
        check::blob("description", self.description.as_deref().map(str::as_bytes))
    }

    fn blobs(&self) -> Vec<Blob> {
        match (&self.text, &self.description) {
            (Some(name), Some(description)) => vec![Blob::new("task", &self.id, name, description.as_bytes())],
            _ => Vec::new(),
        }
    }
}
