//! The types that make up a timeline. All the text in them comes from agents, so escape it before showing it.

use agentcoord::backend::EngineKind;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::{Landing, LandingResult, Refusal};

/// What happened in a range of time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// The start of the range.
    pub since: WallMs,
    /// The end of the range.
    pub until: WallMs,
    /// Set if events in the range have been pruned or lost. The timeline is only complete from this time on.
    pub complete_since: Option<WallMs>,
    /// One lane for each agent or person that did something, sorted by name.
    pub lanes: Vec<Lane>,
    /// The tasks that finished and the attempts that failed, oldest first.
    pub tasks: Vec<TaskOutcome>,
    /// The times when the merge queue held a task for its agent.
    pub delegations: Vec<Delegation>,
    /// The switches between Redis and SQLite, oldest first.
    pub switches: Vec<BackendSwitch>,
}

/// What one agent or person did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lane {
    /// The agent or person, such as `agent:finch` or `human:ada`.
    pub who: String,
    /// Its spans, sorted by their start. They can overlap: a build, for example, runs during a task.
    pub spans: Vec<Span>,
}

/// A stretch of time within the timeline's range. It may have no length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// When it began, or the start of the range if that's later.
    pub start: WallMs,
    /// When it ended, or the end of the range if it's still open.
    pub end: WallMs,
    /// Whether it's still in progress.
    pub is_open: bool,
    /// What was happening.
    pub kind: SpanKind,
}

/// What an agent was doing during a span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpanKind {
    /// It held the claim on a task.
    Task {
        /// The task's short ID.
        id: String,
        /// The task's title.
        title: String,
        /// How the attempt ended, or `None` if it's still running or the task was handed back.
        result: Option<TaskResult>,
    },
    /// A coding agent was in the middle of a turn.
    Active,
    /// It had finished its turn, or had gone silent because it was interrupted or killed.
    Idle,
    /// It held a lock on these paths that it had asked for. The locks that hooks take aren't included.
    Lock(Vec<String>),
    /// It was waiting.
    Wait(Wait),
    /// It was refused, and stayed blocked until the lock was released or it moved on to other work.
    Blocked {
        /// What was refused, and who was in the way.
        refusal: Refusal,
        /// How many times it tried.
        attempts: u32,
    },
    /// A team's agent was fixing the task with this short ID, whose work had been sent back.
    Fix(String),
    /// This command held a build slot.
    Build(String),
    /// It ran the project's check outside the merge queue.
    Check {
        /// Why the check failed, or `None` if it passed.
        failure: Option<String>,
    },
    /// Its branch was in the merge queue.
    Landing {
        /// The branch.
        landing: Landing,
        /// What became of it, or `None` if it's still queued or its process was killed.
        result: Option<LandingResult>,
    },
}

/// What an agent was waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// A lock on these paths, and the agent that held one of them when the wait began, if that's known.
    Lock(Vec<String>, Option<String>),
    /// A task to claim. If one that it could take was being held up, this has the reason and that task's title.
    Task(Option<(Holdup, String)>),
    /// A build slot for this command.
    BuildSlot(String),
    /// The landing of this branch.
    Landing(String),
    /// A decision on the approval with this description.
    Approval(String),
    /// A person's answer to this prompt in its terminal.
    Prompt(String),
}

/// What keeps a task from being ready. Those that a person can provide come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Holdup {
    Answer,
    Approval,
    OtherTasks,
}

/// A task that finished, or an attempt at it that failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskOutcome {
    /// When it happened.
    pub at: WallMs,
    /// The task's short ID.
    pub id: String,
    /// The task's title.
    pub title: String,
    /// The agent that had claimed it, such as `agent:finch`, if any.
    pub who: Option<String>,
    /// When that agent claimed it, which may be before the range. `None` if there was no claim, or it's too far back.
    pub claimed_at: Option<WallMs>,
    /// What happened.
    pub result: TaskResult,
}

/// How a task or an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskResult {
    /// The task was completed.
    Completed,
    /// The attempt failed, or its agent was lost.
    Failed {
        /// Why it failed.
        reason: String,
        /// Whether the task went back to the queue for another attempt.
        will_retry: bool,
    },
    /// The task was cancelled.
    Cancelled {
        /// Who cancelled it, and why.
        reason: String,
        /// The short ID of the dropped task that this is a copy of.
        stands_in_for: Option<String>,
    },
}

/// A time when the merge queue held a task for its agent. If the landing is interrupted, this outlasts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delegation {
    /// The task's short ID.
    pub task: String,
    /// When the merge queue took the task, which may be before the range.
    pub start: WallMs,
    /// When it let go of the task, or the end of the range if it still has it.
    pub end: WallMs,
}

/// A failover, a failback, or another change to the backend, such as a Redis restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendSwitch {
    /// When it happened.
    pub at: WallMs,
    /// The backend that took over, or `None` if it stayed the same.
    pub to: Option<EngineKind>,
    /// Why it happened, in the audit log's words.
    pub reason: String,
}

impl Timeline {
    /// Lists the spans of all lanes, each with the agent or person that it belongs to.
    pub fn spans(&self) -> impl Iterator<Item = (&str, &Span)> {
        self.lanes
            .iter()
            .flat_map(|lane| lane.spans.iter().map(|span| (lane.who.as_str(), span)))
    }
}
