//! The types of the task graph.

use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::TaskStatus;
use agentcoord::core::task::facts::dropped;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_util::escape::mention;
use agentcoord_util::text::shorten_title;
use serde::Serialize;

/// Tasks and the dependencies between them.
///
/// [`TaskGraph::load`] reads every task. Narrow the result with [`TaskGraph::focus_on`], [`TaskGraph::hide_finished`]
/// and [`TaskGraph::truncate`], in that order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskGraph {
    /// Sorted by layer and then by queue order, so a task always comes after its dependencies.
    pub nodes: Vec<Node>,
    /// The key of the task that the graph was narrowed to, if any.
    pub focus: Option<String>,
    /// Counts the tasks in scope, including those that were only left out to make the graph shorter.
    pub progress: GraphProgress,
    /// What `nodes` leaves out.
    pub omitted: Omitted,
}

impl TaskGraph {
    /// Returns the nodes one layer at a time. Nodes in the same layer never depend on each other.
    pub fn layers(&self) -> impl Iterator<Item = &[Node]> {
        self.nodes.chunk_by(|a, b| a.layer == b.layer)
    }

    /// Returns each dependency as a pair of indexes into `nodes`: the task that comes first, then the one that waits.
    pub fn edges(&self) -> impl Iterator<Item = (usize, usize)> {
        let nodes = self.nodes.iter().enumerate();
        nodes.flat_map(|(to, node)| node.dependencies.iter().map(move |&from| (from, to)))
    }
}

/// A task in the graph.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The task's short ID.
    pub key: String,
    /// The task, or `None` if it was pruned from the history while others still wait for it.
    pub task: Option<TaskRecord>,
    /// Where the task stands.
    pub state: NodeState,
    /// The length of the longest chain of dependencies before it. Narrowing the graph doesn't change this, so there may
    /// be gaps between layers.
    pub layer: usize,
    /// The indexes of the nodes that it depends on, in ascending order.
    pub dependencies: Vec<usize>,
    /// The indexes of the nodes that depend on it, in ascending order.
    pub dependents: Vec<usize>,
    /// How many tasks it's still waiting for that have been left out of the graph.
    pub hidden_blockers: usize,
}

impl Node {
    /// Returns the task's title, unescaped, or a placeholder if the task has been pruned.
    #[must_use]
    pub fn title(&self) -> &str {
        self.task
            .as_ref()
            .map_or("(pruned task)", |task| shorten_title(&task.title))
    }

    /// Returns the name of the agent that's working on the task.
    #[must_use]
    pub fn agent(&self) -> Option<&str> {
        let task = self.task.as_ref().filter(|_| self.state == NodeState::Active)?;
        task.name.as_deref()
    }

    /// Returns the progress that the agent has reported, while it's working on the task.
    #[must_use]
    pub fn percent(&self) -> Option<u8> {
        self.task.as_ref()?.percent.filter(|_| self.state == NodeState::Active)
    }

    /// Returns the word for where the task stands.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match &self.task {
            Some(task) if task.facts().is_dropped() => dropped::WORD,
            Some(task) if self.state != NodeState::Stuck => TaskState::of(task).word(),
            _ => self.state.word(),
        }
    }

    /// Describes where the task stands, as in `blocked` or `active (ann, 60%)`.
    #[must_use]
    pub fn describe_state(&self) -> String {
        let state = self.word();

        match (self.agent().map(mention), self.percent()) {
            (Some(agent), Some(percent)) => format!("{state} ({agent}, {percent}%)"),
            (Some(agent), None) => format!("{state} ({agent})"),
            (None, _) => state.to_owned(),
        }
    }
}

/// Where a task stands. Unlike its status, this takes indirect dependencies into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// An agent has claimed it.
    Active,
    /// It failed, or ran out of attempts.
    Failed,
    /// It can be claimed.
    Ready,
    /// It's waiting for its start time or its next retry.
    Scheduled,
    /// It's waiting for tasks that can still complete.
    Blocked,
    /// It can't start, because a task somewhere before it failed or was cancelled.
    Stuck,
    /// It was cancelled, or pruned without having completed.
    Cancelled,
    /// It has completed.
    Done,
}

impl NodeState {
    /// Returns the state's name, as in JSON.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Failed => "failed",
            Self::Ready => "ready",
            Self::Scheduled => "scheduled",
            Self::Blocked => "blocked",
            Self::Stuck => "stuck",
            Self::Cancelled => "cancelled",
            Self::Done => "done",
        }
    }

    /// Returns whether tasks that depend on this one can't start until a person steps in.
    #[must_use]
    pub fn is_dead_end(self) -> bool {
        matches!(self, Self::Failed | Self::Cancelled | Self::Stuck)
    }
}

impl From<TaskStatus> for NodeState {
    fn from(status: TaskStatus) -> Self {
        match status {
            TaskStatus::Blocked => Self::Blocked,
            TaskStatus::Scheduled => Self::Scheduled,
            TaskStatus::Pending => Self::Ready,
            TaskStatus::Claimed | TaskStatus::InProgress => Self::Active,
            TaskStatus::Completed => Self::Done,
            TaskStatus::Failed | TaskStatus::Dead => Self::Failed,
            TaskStatus::Cancelled => Self::Cancelled,
        }
    }
}

/// The number of tasks in each [`NodeState`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[expect(missing_docs, reason = "the fields are named after the states")]
pub struct GraphProgress {
    pub done: usize,
    pub active: usize,
    pub ready: usize,
    pub scheduled: usize,
    pub blocked: usize,
    pub stuck: usize,
    pub failed: usize,
    pub cancelled: usize,
    /// These three are part of `active`, `scheduled` and `failed`.
    #[serde(skip)]
    pub landing: usize,
    #[serde(skip)]
    pub waiting: usize,
    #[serde(skip)]
    pub dead: usize,
    /// The tasks whose work was [dropped], which are part of `done`, and their stand-ins, which are part of `cancelled`.
    #[serde(skip)]
    pub dropped: usize,
    #[serde(skip)]
    pub stand_ins: usize,
}

impl GraphProgress {
    pub(super) fn count(nodes: &[Node]) -> Self {
        let mut progress = Self::default();
        for node in nodes {
            *match node.state {
                NodeState::Done => &mut progress.done,
                NodeState::Active => &mut progress.active,
                NodeState::Ready => &mut progress.ready,
                NodeState::Scheduled => &mut progress.scheduled,
                NodeState::Blocked => &mut progress.blocked,
                NodeState::Stuck => &mut progress.stuck,
                NodeState::Failed => &mut progress.failed,
                NodeState::Cancelled => &mut progress.cancelled,
            } += 1;
            node.task.iter().for_each(|task| progress.count_detail(task));
        }
        progress
    }

    pub(super) fn count_detail(&mut self, task: &TaskRecord) {
        match TaskState::of(task) {
            TaskState::Landing => self.landing += 1,
            TaskState::Waiting => self.waiting += 1,
            TaskState::Dead => self.dead += 1,
            TaskState::Done if task.facts().is_dropped() => self.dropped += 1,
            TaskState::Cancelled if task.facts().is_dropped() => self.stand_ins += 1,
            _ => {}
        }
    }

    /// Lists the word for each state that has tasks, with their number and the state that the graph counts them as.
    #[must_use]
    pub fn parts(&self) -> Vec<(&'static str, usize, NodeState)> {
        let whole = |state: NodeState, number| (state.word(), number, state);
        let mut parts = vec![
            whole(NodeState::Done, self.done.saturating_sub(self.dropped)),
            (TaskState::Landing.word(), self.landing, NodeState::Active),
            whole(NodeState::Active, self.active.saturating_sub(self.landing)),
            (TaskState::Waiting.word(), self.waiting, NodeState::Scheduled),
            whole(NodeState::Ready, self.ready),
            whole(NodeState::Scheduled, self.scheduled.saturating_sub(self.waiting)),
            whole(NodeState::Blocked, self.blocked),
            whole(NodeState::Stuck, self.stuck),
            whole(NodeState::Failed, self.failed.saturating_sub(self.dead)),
            (TaskState::Dead.word(), self.dead, NodeState::Failed),
            whole(NodeState::Cancelled, self.cancelled.saturating_sub(self.stand_ins)),
            (dropped::WORD, self.dropped, NodeState::Cancelled),
        ];
        parts.retain(|(_, number, _)| *number > 0);
        parts
    }

    /// Returns the number of tasks that are done or still to do. Cancelled tasks are neither.
    #[must_use]
    pub fn total(&self) -> usize {
        self.done + self.active + self.ready + self.scheduled + self.blocked + self.stuck + self.failed
    }

    /// Leaves out the tasks whose work was dropped.
    #[must_use]
    pub fn without_dropped(self) -> Self {
        Self {
            done: self.done.saturating_sub(self.dropped),
            dropped: 0,
            ..self
        }
    }

    /// Returns the share of tasks that are done. It's rounded down, so 100 means all of them.
    #[must_use]
    pub fn percent(&self) -> usize {
        (self.done * 100).checked_div(self.total()).unwrap_or(0)
    }
}

/// How many tasks a graph leaves out, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Omitted {
    /// Tasks that are neither before nor after the one in focus.
    pub unrelated: usize,
    /// Finished tasks that aren't connected to any remaining work.
    pub finished: usize,
    /// Tasks beyond the limit.
    pub over_limit: usize,
    /// Completed dependencies that have been pruned from the history.
    pub pruned: usize,
}
