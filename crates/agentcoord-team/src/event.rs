//! What a run reports while it's going.

use serde::{Deserialize, Serialize};

/// Identifies a task to a person.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TaskName {
    /// Its short ID.
    pub id: String,
    /// Its title.
    pub title: String,
}

/// Something that has happened. The texts may come from agents, so they have to be escaped.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Event {
    /// An agent has started on a task, or on fixing it.
    Started { task: TaskName, agent: String },
    /// An agent is about to read what has been sent to its task.
    Told { task: TaskName },
    /// A task's branch has joined the merge queue.
    Queued { task: TaskName },
    /// A task's work has been sent back to its agent.
    SentBack { task: TaskName, reason: String },
    /// A task is on the target.
    Landed {
        task: TaskName,
        commit: String,
        seconds: u64,
    },
    /// A task is done without a change.
    Unchanged { task: TaskName, reason: String },
    /// A task has been put aside until someone replies to this thread.
    Asked {
        task: TaskName,
        question: String,
        thread: String,
    },
    /// An attempt has failed, and it may have been the last.
    Failed {
        task: TaskName,
        reason: String,
        is_final: bool,
    },
    /// A task has gone back to the queue through no fault of its own.
    PutBack { task: TaskName, reason: String },
    /// One kind of agent has run into an outage, and continues at this Unix time in milliseconds.
    Paused { agent: String, until: u64, reason: String },
    /// One kind of agent can't work at all.
    Retired { agent: String, reason: String },
    /// Something about a task that the summary repeats, such as a command that was refused.
    Remark { task: TaskName, text: String },
    /// Something else that the person should know.
    Note { text: String },
    /// Every task that's left is waiting for an answer.
    WaitingForAnswers,
}

/// Why a run ended while there was still work to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", content = "message", rename_all = "snake_case")]
pub enum Stop {
    /// The caller asked it to.
    Interrupted,
    /// It reached its deadline.
    Deadline,
    /// It reached its cost cap.
    CostCap,
    /// None of its agents works.
    NoAgents,
    /// The target is broken, or something that the run needs keeps failing.
    Outage(String),
}

/// A kind of agent that a run has given up on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RetiredAgent {
    /// Its name.
    pub agent: String,
    /// Why it gets no more tasks.
    pub reason: String,
}
