//! Why a task is in its state, in a form for programs. People read its note or its error instead.

use serde::{Deserialize, Serialize};

use super::wait::{Wait, WaitCause};

/// What a task's note, error or title stands for. Only our own requests set anything but `Plain`, so nothing that a user
/// writes can change a task's state.
///
/// It's stored as one string, which the Lua rules pass on without reading it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum TaskReason {
    /// The texts are only for people.
    #[default]
    Plain,
    /// Its handler has stopped at a wait.
    Wait(Wait),
    /// Its branch is in the merge queue.
    Landing,
    /// A team has put it aside until a person answers its agent's question.
    AwaitingAnswer,
    /// A team has put it aside until other tasks are done.
    AwaitingTasks,
    /// A team has put it aside because its item has left the plan.
    Withheld,
    /// An import has cancelled it, and a later one may requeue it.
    Suspended,
    /// It was completed, and a team has dropped its work.
    Dropped,
    /// It's a cancelled copy of the dropped task with this short ID.
    StandsInFor(String),
}

impl From<TaskReason> for String {
    fn from(reason: TaskReason) -> Self {
        match reason {
            TaskReason::Plain => "plain".to_owned(),
            TaskReason::Wait(Wait { step, cause }) => match cause {
                WaitCause::Approval(key) => format!("approval/{key}/{step}"),
                WaitCause::Subtasks(count) => format!("subtasks/{count}/{step}"),
                WaitCause::Sleep => format!("sleep//{step}"),
                WaitCause::Message => format!("receive//{step}"),
            },
            TaskReason::Landing => "landing".to_owned(),
            TaskReason::AwaitingAnswer => "awaiting_answer".to_owned(),
            TaskReason::AwaitingTasks => "awaiting_tasks".to_owned(),
            TaskReason::Withheld => "withheld".to_owned(),
            TaskReason::Suspended => "suspended".to_owned(),
            TaskReason::Dropped => "dropped".to_owned(),
            TaskReason::StandsInFor(key) => format!("stands_in_for/{key}"),
        }
    }
}

impl From<String> for TaskReason {
    fn from(stored: String) -> Self {
        // A step's name comes last, since it may contain slashes.
        let mut parts = stored.splitn(3, '/');
        let [word, detail, step] = std::array::from_fn(|_| parts.next().unwrap_or_default());
        let wait = |cause| Self::Wait(Wait::new(step, cause));

        match word {
            "approval" => wait(WaitCause::Approval(detail.to_owned())),
            "subtasks" => wait(WaitCause::Subtasks(detail.parse().unwrap_or_default())),
            "sleep" => wait(WaitCause::Sleep),
            "receive" => wait(WaitCause::Message),
            "landing" => Self::Landing,
            "awaiting_answer" => Self::AwaitingAnswer,
            "awaiting_tasks" => Self::AwaitingTasks,
            "withheld" => Self::Withheld,
            "suspended" => Self::Suspended,
            "dropped" => Self::Dropped,
            "stands_in_for" => Self::StandsInFor(detail.to_owned()),
            // A later release may add a reason, which mustn't make the task unreadable during a deploy.
            _ => Self::Plain,
        }
    }
}
