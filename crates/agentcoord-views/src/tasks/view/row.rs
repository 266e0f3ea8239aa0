//! What the dashboard's list shows of a task.

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_util::text::shorten_title;

use super::values::shorten_text;
use super::{TaskView, WaitView};
use crate::operations::tags::join_tags;
use crate::output::Stamp;
use crate::output::text::count;

pub struct TaskRow<'a> {
    pub id: &'a str,
    pub title: String,
    pub state: TaskState,
    pub word: &'static str,
    pub key: Option<&'a str>,
    pub group: Option<&'a str>,
    pub tags: Vec<&'a str>,
    pub claimed_by: Option<&'a str>,
    pub payload: Option<&'a str>,
    pub error: Option<&'a str>,
    /// What it's doing, or waiting for.
    pub remark: Option<String>,
    pub created_at: Stamp,
    pub completed_at: Option<Stamp>,
}

/// Reads the start of each task's payload, which is all that tells some tasks apart.
pub async fn load_payloads(store: &Store, tasks: &mut [TaskView]) -> Result<()> {
    let ids = Vec::from_iter(tasks.iter().map(|task| task.id.clone()));
    for (task, input) in tasks.iter_mut().zip(store.task_inputs(&ids).await?) {
        task.payload_start = input.payload.as_deref().map(shorten_text);
    }
    Ok(())
}

impl TaskView {
    pub fn to_row(&self) -> TaskRow<'_> {
        let title = shorten_title(&self.title);
        let is_for_people =
            |tag: &&String| !join_tags(std::slice::from_ref(*tag), self.is_part_of_run, true).is_empty();

        TaskRow {
            id: &self.id,
            title: self
                .issue
                .map_or_else(|| title.to_owned(), |number| format!("#{number} {title}")),
            state: self.state,
            word: self.word,
            key: self.key.as_deref(),
            group: self.group.as_deref(),
            tags: self.tags.iter().filter(is_for_people).map(String::as_str).collect(),
            claimed_by: self.claimed_by.as_deref(),
            payload: self.payload_start.as_deref(),
            error: self.open_error(),
            remark: self.describe_standing(),
            created_at: self.created_at,
            completed_at: self.completed_at,
        }
    }

    fn describe_standing(&self) -> Option<String> {
        if let Some(wait) = self
            .wait
            .as_ref()
            .map(WaitView::summarize)
            .or_else(|| self.describe_turn())
        {
            return Some(format!("waits for {wait}"));
        }

        match self.state {
            TaskState::Scheduled => Some(format!("starts {}", self.retry_at.or(self.not_before)?.ahead())),
            TaskState::Blocked if self.lost > 0 => {
                Some(format!("waits for {} that didn't complete", count(self.lost, "task")))
            }
            TaskState::Blocked if self.waits_for > 0 => Some(format!("waits for {}", count(self.waits_for, "task"))),
            TaskState::Ready if self.stranded => Some("no live agent has all required capabilities".to_owned()),
            TaskState::Active => match (self.percent, &self.note) {
                (Some(percent), Some(note)) => Some(format!("{percent}% · {note}")),
                (Some(percent), None) => Some(format!("{percent}%")),
                (None, note) => note.clone(),
            },
            _ => None,
        }
    }
}
