//! Decides what a run needs next, so that no view advises a command that's going to refuse.

use agentcoord_system::quote::shell_quote;

use crate::state::facts::RunFacts;
use crate::state::run::{Delivery, NextStep, RunState};
use crate::state::standing::leave_branch_first;
use crate::state::task::Fate;
use crate::state::tips::{PushedCopy, Upstream};

/// Returns the next step, and the command that lands the run if that would work.
pub(super) fn choose_next_step(facts: &RunFacts, state: &RunState) -> (Option<NextStep>, Option<String>) {
    if let Some(step) = find_obstacle(facts, state) {
        // Only the person knows whether the rest was rejected. With a remote, `land` may find that it was, and refuse.
        let can_land = matches!(step, NextStep::Settle(_)) && !facts.record.is_pushed;
        let flag = if state.needs_pull_request { " --pr" } else { "" };
        let land = can_land.then(|| facts.to_land(&format!("agentcoord land{flag}")));
        return (Some(step), land);
    }

    let any = |test: fn(&Fate) -> bool| state.tasks.iter().any(|task| test(&task.fate));
    let has_work = any(|fate| matches!(fate, Fate::Landed { .. }) || fate.is_changed_by_hand());
    let can_land = state.delivery == Delivery::Unmerged && (has_work || !state.unplanned.is_empty());
    let land = can_land.then(|| facts.to_land("agentcoord land"));

    // A question or a failure has advice of its own. Missing work makes `team` ask, whereas `land` just leaves it out.
    let can_continue =
        any(|fate| matches!(fate, Fate::Unfinished | Fate::Lost)) && !any(|fate| matches!(fate, Fate::Missing { .. }));
    let step = if can_continue {
        Some(facts.to_continue())
    } else {
        land.clone().map(NextStep::Land)
    };
    (step, land)
}

/// Finds what has to happen before a plain `land` can work.
fn find_obstacle(facts: &RunFacts, state: &RunState) -> Option<NextStep> {
    let branch = shell_quote(&state.target);

    if facts.standing.is_running {
        return Some(NextStep::Wait);
    }
    if state.delivery == Delivery::Unpulled
        && let Some(command) = &state.pull_command
    {
        return Some(NextStep::Pull(command.clone()));
    }
    // A pushed record may name a landing that this clone has yet to fetch.
    if state.delivery == Delivery::Deleted
        && !facts.record.is_pushed
        && let Some(merged) = &facts.record.merged_at
    {
        return Some(NextStep::Restore(format!("git branch {branch} {}", merged.short())));
    }
    if state.delivery == Delivery::Unmerged {
        match &facts.tips.pushed {
            Some(PushedCopy::Ahead(remote)) => {
                return Some(NextStep::TakeCommits(facts.to_pull(
                    &state.target,
                    remote,
                    &state.target,
                )));
            }
            Some(PushedCopy::Outdated(remote)) if state.pull_request.is_none() => {
                return Some(NextStep::Push(format!(
                    "git push --force-with-lease {} {branch}",
                    shell_quote(remote)
                )));
            }
            _ => {}
        }
    }
    if facts.record.list_open_follow_ups().next().is_some() {
        return Some(match state.tasks.iter().find(|task| task.fate.is_removed()) {
            Some(task) if state.takes_feedback() => {
                NextStep::ConfirmRemoval(format!("agentcoord tasks cancel {} --revert", task.name.id))
            }
            _ => facts.to_continue(),
        });
    }
    if let (Some(_), Some(request)) = (&state.pull_request, &facts.tips.pull_request) {
        // Waiting would get it merged without the latest work.
        if facts.tips.is_pull_request_behind {
            return Some(NextStep::Land(facts.to_land(&request.command)));
        }
        return Some(NextStep::AwaitPullRequest);
    }
    if state.delivery == Delivery::Unclear && facts.tips.has_local_branch {
        let spare = shell_quote(&facts.spare_name);
        return Some(NextStep::Settle(format!("git branch --move {branch} {spare}")));
    }
    None
}

impl RunFacts {
    fn to_continue(&self) -> NextStep {
        // A team that's waiting for feedback picks up new work by itself, but doesn't retry what has failed.
        if self.standing.is_listening && self.record.entries.iter().any(|entry| entry.outcome.is_none()) {
            return self
                .standing
                .leave_command
                .clone()
                .map_or(NextStep::Wait, NextStep::LeaveBranch);
        }
        NextStep::Continue(self.standing.command.clone())
    }

    /// Completes a `land` command with the run's branch.
    fn to_land(&self, command: &str) -> String {
        let command = format!("{command} {}", shell_quote(&self.record.target));
        leave_branch_first(&self.record, self.checked_out.as_deref(), command)
    }

    /// Writes the command that updates the base, if that's behind the remote.
    pub(super) fn to_pull_base(&self) -> Option<String> {
        let base = self.record.base.as_ref()?;
        let Upstream { remote, branch, .. } = self.tips.fetched_base.as_ref()?;
        let Some(squashed) = &self.evidence.squashed_base else {
            return self.evidence.is_base_behind.then(|| self.to_pull(base, remote, branch));
        };

        // A pull would apply those commits a second time. This drops them, and keeps any later ones.
        let upstream = shell_quote(&format!("{remote}/{branch}"));
        let rebase = format!("git rebase --autostash --onto {upstream} {}", squashed.short());
        Some(self.run_on_branch(base, rebase))
    }

    /// Writes the command that brings a remote's branch into a `local` one.
    fn to_pull(&self, local: &str, remote: &str, branch: &str) -> String {
        let pull = format!(
            "git pull --no-rebase --autostash {} {}",
            shell_quote(remote),
            shell_quote(branch)
        );
        self.run_on_branch(local, pull)
    }

    /// Makes a command run on a `local` branch, and leave the person where they are.
    fn run_on_branch(&self, local: &str, command: String) -> String {
        if self.checked_out.as_deref() == Some(local) {
            return command;
        }
        format!("git switch {} && {command} && git switch -", shell_quote(local))
    }
}
