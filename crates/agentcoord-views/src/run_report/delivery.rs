//! Says where a run's work is, and what to do next. Every view uses these words.

use agentcoord_team::{Delivery, Fate, NextStep, RunTask};

use super::RunReport;

impl RunReport<'_> {
    /// Returns `None` if the run has no work to speak of.
    pub fn describe_delivery(self) -> Option<String> {
        let branch = &self.0.target;
        let base = self.0.base.as_ref().unwrap_or(branch);
        let has_merged_work = self.0.tasks.iter().any(|task| task.is_merged);
        let has_missing_work = self
            .0
            .tasks
            .iter()
            .any(|task| matches!(task.fate, Fate::Missing { .. }));

        Some(match self.0.delivery {
            _ if self.0.list_merged_drops().next().is_some() => {
                format!("{base} has work that you've dropped from {branch}.")
            }
            Delivery::Empty | Delivery::Direct => return None,
            Delivery::Unmerged if has_merged_work => format!("{branch} has more work that hasn't reached {base} yet."),
            Delivery::Unmerged => format!("This work is on {branch}, and hasn't reached {base} yet."),
            Delivery::Unpulled if self.has_left_work_behind() => {
                format!("Only part of {branch} matches what was merged on the remote, and your {base} is behind.")
            }
            Delivery::Unpulled => format!("{branch} has been merged on the remote, and your {base} is behind."),
            Delivery::Merged if !self.0.unmerged_commits.is_empty() => format!(
                "{branch} has been merged into {base}, but these commits were left out or changed: {}.",
                self.0.unmerged_commits.join("; ")
            ),
            Delivery::Merged if has_missing_work => {
                format!("{branch} has been merged into {base}, but some of its work was removed or changed.")
            }
            Delivery::Merged => format!("{branch} has been merged into {base}."),
            Delivery::Unclear => {
                format!("It's unclear whether {branch} has been merged: {base} only matches part of it.")
            }
            Delivery::Deleted => format!("{branch} has been deleted, and {base} doesn't have its work."),
        })
    }

    /// Returns whether the run seems to have been merged without something that's on its branch.
    pub fn has_left_work_behind(self) -> bool {
        self.0.tasks.iter().any(|task| task.is_left_behind) || !self.0.unmerged_commits.is_empty()
    }

    /// Returns a sentence about a task whose work has landed at some point.
    pub fn describe_placement(self, task: &RunTask) -> Option<String> {
        let branch = &self.0.target;
        let base = self.0.base.as_ref().unwrap_or(branch);
        let place = if self.0.delivery == Delivery::Merged || self.0.tip.is_none() {
            base
        } else {
            branch
        };

        Some(match (&task.fate, self.0.delivery) {
            (Fate::Cancelled { .. }, _) if task.is_merged => {
                format!("Its work was dropped from {branch}, but {base} has it.")
            }
            (Fate::Cancelled { is_dropped: true }, _) => format!("Its work was dropped from {branch}."),
            (fate, _) if fate.is_changed_by_hand() => {
                format!("Its work has been changed by hand, so check whether {place} still has what you wanted.")
            }
            (Fate::Missing { .. }, Delivery::Deleted) => {
                format!("Its work was removed with {branch}, and {base} doesn't have it.")
            }
            (Fate::Missing { .. }, _) => format!("Its work has been removed, so {place} doesn't have it."),
            (Fate::Landed { .. }, delivery) if task.is_merged || delivery == Delivery::Direct => {
                format!("Its work is on {base}.")
            }
            (Fate::Landed { .. }, Delivery::Unpulled) if task.is_left_behind => {
                format!("Its work is on {branch}, and what was merged on the remote doesn't match it.")
            }
            (Fate::Landed { .. }, Delivery::Unpulled) => return self.describe_delivery(),
            (Fate::Landed { .. }, Delivery::Unclear) => {
                format!("Its work is on {branch}, and {base} doesn't match it.")
            }
            (Fate::Landed { .. }, _) => format!("Its work is on {branch}, but not on {base} yet."),
            _ => return None,
        })
    }

    /// Lists the next step and any alternative, each as a purpose and a command or link.
    pub fn list_next_steps(self) -> Vec<(&'static str, String)> {
        let step = match self.0.next.clone() {
            Some(NextStep::Land(command)) if self.0.pull_request.is_some() => Some(("Update the PR", command)),
            None | Some(NextStep::Land(_) | NextStep::AwaitPullRequest) => None,
            Some(NextStep::Wait) => Some(("Watch the team", "agentcoord status".to_owned())),
            Some(NextStep::Continue(command)) => Some(("Continue it", command)),
            Some(NextStep::LeaveBranch(command)) => Some(("Free its branch for the team", command)),
            Some(NextStep::ConfirmRemoval(command)) => Some(("Confirm the removal", command)),
            Some(NextStep::Pull(command)) => Some(("Pull it", command)),
            Some(NextStep::TakeCommits(command)) => Some(("Pull its new commits", command)),
            Some(NextStep::Push(command)) => Some(("Push your rewrite", command)),
            Some(NextStep::Settle(command)) => Some(("If the rest is unwanted", command)),
            Some(NextStep::Restore(command)) => Some(("Restore its branch", command)),
        };
        let pull_request = self.0.pull_request.clone().map(|link| ("Get the PR merged", link));
        let purpose = match self.0.delivery {
            Delivery::Unclear => "If you want the rest",
            _ => "Land it",
        };
        let land = self.0.land_command.clone().map(|command| (purpose, command));
        [step, pull_request, land].into_iter().flatten().collect()
    }
}
