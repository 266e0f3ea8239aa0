//! One thing that needs a person, and the reason why.

use agentcoord_core::approval::{Approval, ApprovalStatus};
use agentcoord_core::board::{Mail, ThreadStatus};
use agentcoord_core::lock::LockPath;
use agentcoord_core::principal::Principal;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::table::Keyed;
use agentcoord_core::task::TaskStatus;
use agentcoord_core::time::WallMs;
use serde::Serialize;

use crate::monitoring::location::AgentLocation;

/// One thing that needs a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    /// The ID of the approval, thread or task, or the name of the agent.
    pub id: String,
    /// The name of the agent that asked, is waiting, is hung or failed the task.
    pub agent: Option<String>,
    /// When it started, in milliseconds since the Unix epoch.
    pub since: WallMs,
    /// Why it needs a person.
    pub reason: Reason,
}

/// Why something needs a person, with the details they need to act on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// An approval hasn't been decided yet.
    Approval {
        /// The type of action, such as `deploy`.
        action_type: String,
        /// What the agent wants to do.
        description: String,
        /// The approval's status.
        status: ApprovalStatus,
        /// When it expires if nobody decides, in milliseconds since the Unix epoch.
        expires_at: WallMs,
        /// The task whose handler has asked, if any.
        task: Option<BlockedTask>,
    },
    /// A message to a person hasn't been answered.
    Question {
        /// The thread's title.
        title: String,
        /// The text of the message.
        message: String,
        /// The thread's status.
        status: ThreadStatus,
    },
    /// An agent is showing a prompt in its terminal.
    Prompt {
        /// What the prompt is about. This may quote a command.
        subject: String,
        /// Where to find the agent.
        location: Option<AgentLocation>,
    },
    /// An agent has finished its turn, but still holds tasks or locks.
    TurnOver {
        /// What it was working on. This may quote a prompt.
        doing: Option<String>,
        /// Where to find the agent.
        location: Option<AgentLocation>,
    },
    /// A task failed permanently within the last day.
    FailedTask(UnfinishedTask),
    /// Other tasks depend on a task that was cancelled, or that isn't among the recent failures.
    BlockingTask(UnfinishedTask),
    /// A task depends on one that was deleted without being completed.
    OrphanedTask {
        /// The task's title.
        title: String,
        /// The tasks that are waiting for it in turn.
        dependents: Vec<BlockedTask>,
    },
    /// An agent has stopped sending heartbeats.
    Silent(HungAgent),
    /// An agent is making no progress.
    Stuck(HungAgent),
}

/// A task that failed or was cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnfinishedTask {
    /// The task's title.
    pub title: String,
    /// Its terminal status.
    pub status: TaskStatus,
    /// Why it failed or was cancelled, if a reason was given.
    pub error: Option<String>,
    /// The tasks that can't start because of it. Its direct dependents come first.
    pub dependents: Vec<BlockedTask>,
}

/// A task that can't start or continue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BlockedTask {
    /// The task's short ID.
    pub id: String,
    /// The task's title.
    pub title: String,
}

impl From<&Keyed<TaskRecord>> for BlockedTask {
    fn from(task: &Keyed<TaskRecord>) -> Self {
        Self {
            id: task.key.clone(),
            title: task.title.clone(),
        }
    }
}

/// What a hung agent is holding up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HungAgent {
    /// The short IDs of the tasks whose handlers are hung, quietest first.
    pub tasks: Vec<String>,
    /// What it was working on. This may quote a prompt.
    pub doing: Option<String>,
    /// The paths that it has locked, newest first.
    pub locks: Vec<LockPath>,
    /// The names of the agents that are waiting for one of those paths.
    pub waiters: Vec<String>,
}

/// A [`Reason`] without its details. Needs are listed in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NeedKind {
    /// See [`Reason::Approval`].
    Approval,
    /// See [`Reason::Question`].
    Question,
    /// See [`Reason::Prompt`].
    Prompt,
    /// See [`Reason::TurnOver`].
    TurnOver,
    /// See [`Reason::FailedTask`].
    FailedTask,
    /// See [`Reason::BlockingTask`].
    BlockingTask,
    /// See [`Reason::OrphanedTask`].
    OrphanedTask,
    /// See [`Reason::Silent`].
    Silent,
    /// See [`Reason::Stuck`].
    Stuck,
}

impl Need {
    /// Which kind of need this is.
    #[must_use]
    pub fn kind(&self) -> NeedKind {
        match self.reason {
            Reason::Approval { .. } => NeedKind::Approval,
            Reason::Question { .. } => NeedKind::Question,
            Reason::Prompt { .. } => NeedKind::Prompt,
            Reason::TurnOver { .. } => NeedKind::TurnOver,
            Reason::FailedTask(_) => NeedKind::FailedTask,
            Reason::BlockingTask(_) => NeedKind::BlockingTask,
            Reason::OrphanedTask { .. } => NeedKind::OrphanedTask,
            Reason::Silent(_) => NeedKind::Silent,
            Reason::Stuck(_) => NeedKind::Stuck,
        }
    }

    pub(super) fn for_approval(Approval { key, record }: Approval, task: Option<BlockedTask>) -> Self {
        Self {
            id: key,
            agent: Some(agent_name(&record.requested_by)),
            since: record.requested_at,
            reason: Reason::Approval {
                action_type: record.action_type,
                description: record.description,
                status: record.status,
                expires_at: record.expires_at,
                task,
            },
        }
    }
}

impl From<Mail> for Need {
    fn from(Mail { thread, message }: Mail) -> Self {
        Self {
            id: thread.key,
            agent: Some(agent_name(&message.author)),
            since: message.posted_at,
            reason: Reason::Question {
                title: thread.record.title,
                message: message.content.clone(),
                status: thread.record.status,
            },
        }
    }
}

/// Turns `agent:ada` into `ada`. Any other kind of principal keeps its prefix.
fn agent_name(principal: &str) -> String {
    Principal::parse_agent(principal).unwrap_or(principal).to_owned()
}
