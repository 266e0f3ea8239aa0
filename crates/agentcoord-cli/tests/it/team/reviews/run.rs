//! What people have done to a run, as they'd remember it. None of this comes from AgentCoord.

use std::collections::BTreeSet;

use super::step::{Method, Step, Task};

#[derive(Clone, Default)]
pub(super) struct Run {
    pub(super) plan: &'static str,
    pub(super) branch: String,
    pub(super) base: String,
    pub(super) tasks: BTreeSet<Task>,
    /// The tasks that have failed, or that no agent has started.
    pub(super) unfinished: BTreeSet<Task>,
    /// The tasks whose work someone has edited or removed with git.
    pub(super) changed: BTreeSet<Task>,
    /// The tasks that were dropped with `tasks cancel --revert`.
    pub(super) dropped: BTreeSet<Task>,
    pub(super) has_lost_trailers: bool,
    pub(super) has_reviewers_commit: bool,
    pub(super) has_pull_request: bool,
    /// Whether `land` has succeeded.
    pub(super) is_landed: bool,
}

impl Run {
    pub(super) fn new(plan: &'static str, branch: &str, base: &str, tasks: &[Task]) -> Self {
        Self {
            plan,
            branch: branch.to_owned(),
            base: base.to_owned(),
            tasks: tasks.iter().copied().collect(),
            ..Self::default()
        }
    }

    pub(super) fn remember(&mut self, step: Step) {
        self.has_reviewers_commit |= matches!(step, Step::ReviewerEdits(_) | Step::ReviewerDeletesFile);

        match step {
            Step::Fixup(task)
            | Step::DeleteLine(task)
            | Step::Amend(task)
            | Step::RemoveCommit(task)
            | Step::Revert(task)
            | Step::RevertOnBase(task)
            | Step::ReviewerEdits(task) => _ = self.changed.insert(task),
            Step::ReviewerDeletesFile => _ = self.changed.insert(Task::T2),
            // A run that was merged exactly as it was stays merged, however the code develops.
            Step::EditOnBase(task) if !self.changed.is_empty() => _ = self.changed.insert(task),
            Step::Reword(_) | Step::SquashByHand | Step::Server(Method::SquashToTitle) => self.has_lost_trailers = true,
            Step::DropTask(task) => _ = self.dropped.insert(task),
            Step::OpenPullRequest => self.has_pull_request = true,
            Step::Tell | Step::TellOneOfTwo | Step::TellFromBranch => {
                self.tasks.insert(Task::Follow);
                self.unfinished.insert(Task::Follow);
            }
            _ => {}
        }
    }

    /// Returns whether it's fair to call a task "changed by hand".
    pub(super) fn is_changed_by_hand(&self, task: Task) -> bool {
        // Adjacent lines are one hunk to git, so only their commits could tell them apart.
        let is_hunk_changed = task.neighbor().is_some_and(|other| self.changed.contains(&other));
        self.changed.contains(&task) || (is_hunk_changed && self.has_lost_trailers)
    }
}
