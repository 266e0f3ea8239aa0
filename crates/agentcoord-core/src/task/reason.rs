//! Why a task is in its state, in a form for programs. People read its note or its error instead.

use serde::{Deserialize, Serialize};

/// What a task's note, error or title stands for. Only our own requests set anything but `Plain`, so nothing that a user
/// writes can change a task's state.
///
/// The Lua rules pass it on without reading it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskReason {
    /// The texts are only for people.
    #[default]
    Plain,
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
