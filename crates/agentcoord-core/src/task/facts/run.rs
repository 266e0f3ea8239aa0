//! A task's part in a team's run. Its *mark* ties it to an entry of the run's record.

use super::{TaskFacts, is_id};
use crate::task::TaskReason;

const MARK_PREFIX: &str = "item:";
const PLAN_PREFIX: &str = "plan:";
const WAIT_PREFIX: &str = "waits-for:";

/// The tag of a change that a person has asked for after seeing the work.
pub const FOLLOW_UP: &str = "follow-up";

/// The note of a task that's snoozed until a person answers its agent's question.
pub const WAITING_FOR_ANSWER: &str = "agentcoord team is waiting for an answer to its agent's question";
/// The note of a task that's snoozed until the tasks in its [wait tags](wait_tag) are done.
pub const WAITING_FOR_TASKS: &str = "its agent is waiting for other tasks";

/// Returns the tag that gives a task, or a question about it, a mark.
#[must_use]
pub fn mark_tag(mark: &str) -> String {
    format!("{MARK_PREFIX}{mark}")
}

/// Returns whether a tag has the form of a [`mark_tag`].
#[must_use]
pub fn is_mark_tag(tag: &str) -> bool {
    tag.strip_prefix(MARK_PREFIX).is_some_and(is_id)
}

/// Returns the tag by which the tasks of a plan's run are claimed.
#[must_use]
pub fn plan_tag(run: &str) -> String {
    format!("{PLAN_PREFIX}{run}")
}

/// Returns whether a tag has the form of a [`plan_tag`].
#[must_use]
pub fn is_plan_tag(tag: &str) -> bool {
    tag.starts_with(PLAN_PREFIX)
}

/// Returns the tag that makes a task wait for the one with this mark.
#[must_use]
pub fn wait_tag(mark: &str) -> String {
    format!("{WAIT_PREFIX}{mark}")
}

/// Returns whether a tag has the form of a [`wait_tag`].
#[must_use]
pub fn is_wait_tag(tag: &str) -> bool {
    tag.strip_prefix(WAIT_PREFIX).is_some_and(is_id)
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns whether a team's run has an entry for the task.
    #[must_use]
    pub fn is_part_of_run(self) -> bool {
        self.mark().is_some()
    }

    /// Returns the name of the task's entry in a team's run. Its branch and its commits have the same mark.
    #[must_use]
    pub fn mark(self) -> Option<&'a str> {
        let mark = self.tag_values(MARK_PREFIX).find(|mark| is_id(mark))?;

        // An order number can look like a mark too. But a run gives each of its tasks a target.
        if self.target().is_some() {
            return Some(mark);
        }

        // A dropped task has lost its target.
        let was_created_by_run = self.task.id.as_str().starts_with(mark);
        (self.reason() == TaskReason::Dropped || was_created_by_run || self.is_from_plan()).then_some(mark)
    }

    /// Returns whether it's a change that a person has asked a team for.
    #[must_use]
    pub fn is_follow_up(self) -> bool {
        self.is_part_of_run() && self.task.tags.iter().any(|tag| tag == FOLLOW_UP)
    }

    /// Returns whether a team has put the task aside until a person answers its agent's question.
    #[must_use]
    pub fn is_waiting_for_answer(self) -> bool {
        self.reason() == TaskReason::AwaitingAnswer
    }

    /// Returns whether a team has put the task aside until the [awaited tasks](Self::awaited_marks) are done.
    #[must_use]
    pub fn is_waiting_for_tasks(self) -> bool {
        self.reason() == TaskReason::AwaitingTasks
    }

    /// Returns whether a team has put the task aside because its item has left the plan.
    #[must_use]
    pub fn is_withheld(self) -> bool {
        self.reason() == TaskReason::Withheld
    }

    /// Lists the marks of the tasks that its agent has waited for, or is still waiting for.
    pub fn awaited_marks(self) -> impl Iterator<Item = &'a str> {
        self.tag_values(WAIT_PREFIX).filter(|mark| is_id(mark))
    }
}
