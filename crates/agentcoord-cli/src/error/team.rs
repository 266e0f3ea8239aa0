//! Explains why `team` can't start.

use agentcoord_check::last_lines;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::TeamError;

use super::CliError;
use crate::exit::Exit;

impl From<TeamError> for CliError {
    fn from(error: TeamError) -> Self {
        let message = error.to_string();
        let refused = Self::new(Exit::Refused, "REFUSED", &message);

        match error {
            TeamError::Land(error) => error.into(),
            TeamError::NoCommits => refused.next("commit what the agents start from", "git add --all && git commit"),
            TeamError::NoIdentity => refused
                .next("set your name", "git config --global user.name NAME")
                .next("and your address", "git config --global user.email ADDRESS"),
            TeamError::AlreadyRunning => {
                Self::new(Exit::Held, "LOCK_HELD", message).next("see how it's going", "agentcoord status")
            }
            TeamError::TargetCheckedOut { branch, .. } => refused
                .next("leave that branch there", "git switch -")
                .next("or accept that, by adding", format!("--onto {}", shell_quote(&branch))),
            TeamError::BranchInTheWay => refused.next("rename that branch", "git branch --move team NAME"),
            TeamError::SubmoduleChanged(_) | TeamError::UncheckedCommit { .. } => refused,
            TeamError::NoRemote => refused.next("name the remote", "export AGENTCOORD_LAND_REMOTE=origin"),
            TeamError::LandingMissing { branch, commit, .. } => refused
                .next(
                    "bring it in, and then switch back",
                    format!("git switch {} && git merge {}", shell_quote(&branch), commit.short()),
                )
                .next("or, if the work has been merged, check it off", "agentcoord tasks tick")
                .next("or start over, with a copy of the plan", "cp PLAN.md PLAN-2.md"),
            TeamError::TargetFails { log, branch, .. } => Self::new(Exit::CheckFailed, "CHECK_FAILED", message)
                .notes(last_lines(&log))
                .next(
                    "read the whole output",
                    format!("less {}", shell_quote(&log.to_string_lossy())),
                )
                .next(
                    "commit a repair to that branch",
                    format!("git switch {}", shell_quote(&branch)),
                ),
        }
    }
}
