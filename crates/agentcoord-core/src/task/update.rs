//! Replacing a task's descriptive fields.

use serde::{Deserialize, Serialize};

use super::edit::{description_blob, description_name};
use super::{Issue, NewTask, TaskChanged, check_sorted};
use crate::error::Result;
use crate::ids::{Id, IdPrefix};
use crate::op::{Blob, Verb};
use crate::{check, limits};

/// Replaces a task's title, tags, description and linked issue, whatever its state.
///
/// This replaces all four. To change only some of them, use [`EditTask`](super::EditTask).
///
/// # Behavior
/// - `an_updated_task_keeps_its_claim_and_its_place`.
/// - `retagged_task_goes_to_a_waiting_agent`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateTask {
    /// The task's ID, as the user typed it.
    pub key: String,
    /// The task's full ID, which its description is stored under.
    pub id: Id,
    /// The new title.
    pub title: String,
    /// The new tags, sorted.
    pub tags: Vec<String>,
    /// The issue it comes from.
    pub issue: Option<Issue>,
    /// The name that the new description is stored under. Blobs are immutable, so each description needs its own name.
    pub text: Option<String>,
    /// The new description, which is stored as a blob.
    #[serde(skip)]
    pub description: Option<String>,
}

impl UpdateTask {
    /// Creates a request that updates an existing task to match `task`.
    #[must_use]
    pub fn new(key: String, task: NewTask) -> Self {
        let NewTask {
            id,
            title,
            tags,
            issue,
            description,
            ..
        } = task.seal();
        Self {
            key,
            id,
            title,
            tags,
            issue,
            text: description.as_deref().map(description_name),
            description,
        }
    }
}

impl Verb for UpdateTask {
    const NAME: &'static str = "task/update";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::nonblank_text("title", &self.title, limits::TITLE_BYTES)?;
        check::names("tags", &self.tags, limits::TAGS)?;
        check_sorted("tags", &self.tags)?;
        check::blob("description", self.description.as_deref().map(str::as_bytes))
    }

    fn blobs(&self) -> Vec<Blob> {
        description_blob(&self.id, self.text.as_deref(), self.description.as_deref())
    }
}
