//! Explains why a run can't start, be changed or land.

use agentcoord_system::quote::shell_quote;
use agentcoord_team::{Remedies, TaskName, TeamError};
use agentcoord_util::escape::escape_line;

use super::advice::to_rebase_command;
use super::{Attempt, CliError, LandFlags};
use crate::exit::Exit;

impl From<TeamError> for CliError {
    fn from(error: TeamError) -> Self {
        let message = error.to_string();
        let refused = Self::new(Exit::Refused, "REFUSED", &message);

        match error {
            TeamError::Land(error) => error.into(),
            TeamError::NoCommits => refused.next(
                "make a first commit for the agents to start from",
                "git add --all && git commit",
            ),
            TeamError::NoIdentity => refused
                .next("set your name", "git config --global user.name NAME")
                .next("and your address", "git config --global user.email ADDRESS"),
            TeamError::AlreadyRunning => {
                Self::new(Exit::Held, "LOCK_HELD", message).next("see how it's going", "agentcoord status")
            }
            TeamError::RunningElsewhere => Self::new(Exit::Held, "LOCK_HELD", message)
                .notes(vec![
                    "use the same plan, or stop that run; a killed run still counts as running for 30 seconds"
                        .to_owned(),
                ])
                .next("see where it's running", "agentcoord locks"),
            TeamError::TargetCheckedOut { branch, command, .. } => refused
                .next("leave that branch there", command)
                .next("or accept that, by adding", format!("--onto {}", shell_quote(&branch))),
            TeamError::NoSuchRun { known, .. } => explain_unknown_run(message, &known, LandFlags::default()),
            TeamError::BranchGone(_) => Self::new(Exit::NotFound, "NOT_FOUND", message),
            TeamError::BranchBusy(_) => Self::new(Exit::Held, "LOCK_HELD", message)
                .retryable()
                .next("see how that's going, and then try again", "agentcoord queue"),
            TeamError::SecretInMessage => Self {
                is_about_secret: true,
                ..Self::new(Exit::Refused, "SECRET", message)
            }
            .notes(vec![
                "Nothing was sent. Name a file or a variable that has the secret instead.".to_owned(),
            ])
            .next("to send it anyway", "agentcoord tell --allow-secrets TARGET MESSAGE"),
            TeamError::NotInRun(task) => refused
                .next(
                    "to change its text",
                    format!("agentcoord tasks edit {} --description TEXT", task.id),
                )
                .next("to write to the agent that has it", "agentcoord tell AGENT MESSAGE")
                .next("to give a team more work", "agentcoord tell RUN MESSAGE")
                .next("to undo work that has been committed", "git revert COMMIT"),
            TeamError::AlreadyMerged { plan, command, .. } => {
                let purpose = match &plan {
                    Some(plan) => format!("for a change, add an item to {plan}, and run"),
                    None => "for a change, add a task, and run".to_owned(),
                };
                refused
                    .next(purpose, command)
                    .next("to undo a merged commit", "git revert COMMIT")
            }
            TeamError::DropInterrupted { leftover, .. } => refused
                .next("to finish that, repeat", "agentcoord tasks cancel TASK --revert")
                .next(
                    "or keep the task's work",
                    format!("git branch -D {}", shell_quote(&leftover)),
                ),
            TeamError::NothingToRevert(task) => {
                refused.next("see where it stands", format!("agentcoord tasks show {}", task.id))
            }
            TeamError::NotReverted(_) => Self::new(Exit::Failed, "FAILED", message)
                .notes(vec!["once that's dealt with, run the same command again".to_owned()]),
            TeamError::FollowUpOpen { tasks, command, .. } => {
                let cancel = |error: Self, task: &TaskName| {
                    error.next("or do without it", format!("agentcoord tasks cancel {}", task.id))
                };
                tasks
                    .iter()
                    .fold(refused.next("have the team make the change", command), cancel)
            }
            TeamError::RemoteDiffers { branch, remote } => {
                let branch = shell_quote(&branch);
                let remote = shell_quote(&remote);
                refused
                    .next(
                        "get them",
                        format!("git switch {branch} && git pull --no-rebase {remote} {branch} && git switch -"),
                    )
                    .next("or see them first", format!("git log {branch}..{remote}/{branch}"))
                    .next(
                        "if nobody wants them, discard them",
                        format!("git push --force-with-lease {remote} {branch}"),
                    )
            }
            TeamError::RemoteDeleted { branch, remote, .. } => {
                let branch = shell_quote(&branch);
                refused
                    .next(
                        "if the run has landed, delete your copy",
                        format!("git branch -D {branch}"),
                    )
                    .next(
                        "or to land your copy, push it first",
                        format!("git push {} {branch}", shell_quote(&remote)),
                    )
            }
            TeamError::Unpulled { command, .. } => refused.next("pull it", command),
            TeamError::PullRequestTaken {
                branch, command, spare, ..
            } => refused
                .notes(vec![
                    "If you move a plan that you've just committed, amend that commit too.".to_owned(),
                ])
                .next("to keep them apart, give it its own file", command)
                .next("and repeat your command with", spare)
                .next(
                    "or to join that pull request, omit any --fresh, and add",
                    format!("--onto {}", shell_quote(&branch)),
                ),
            TeamError::Superseded { branch, base } => {
                let [branch, base] = [branch, base].map(|name| shell_quote(&name));
                refused
                    .next(
                        "if you're done with it, delete your copy",
                        format!("git branch -D {branch}"),
                    )
                    .next("or see how they differ", format!("git diff {base} {branch}"))
            }
            TeamError::RewriteNotPushed { branch, remote } => {
                let branch = shell_quote(&branch);
                let remote = shell_quote(&remote);
                refused
                    .next(
                        "push your version",
                        format!("git push --force-with-lease {remote} {branch}"),
                    )
                    .next(
                        "or go back to the old one, losing any commits that only yours has",
                        format!("git branch --force --no-track {branch} {remote}/{branch}"),
                    )
            }
            TeamError::RemoteRewritten { branch, remote } => {
                let branch = shell_quote(&branch);
                let remote = shell_quote(&remote);
                refused
                    .next(
                        "replace your copy with theirs, losing any commits that only yours has",
                        format!("git branch --force --no-track {branch} {remote}/{branch}"),
                    )
                    .next(
                        "or compare the two first",
                        format!("git log --left-right --oneline {branch}...{remote}/{branch}"),
                    )
            }
            TeamError::BaseRewritten {
                branch,
                returning,
                has_runs_work,
            } => {
                let branch = shell_quote(&branch);
                let base = shell_quote(&returning.target);
                let restore = format!("git switch {base} && git merge {}", returning.last.short());
                // The person has undone a merge of the run, so dropping those commits would empty its branch.
                if has_runs_work {
                    return refused.next("those commits include the run's own work; to restore them", restore);
                }
                refused
                    .next(
                        "to drop that from the run",
                        format!("{} {branch} && git switch {base}", to_rebase_command(&returning)),
                    )
                    .next("or to have it back", restore)
            }
            TeamError::BranchInUse { root, .. } => refused.next(
                "leave that branch there",
                format!("git -C {} switch -", shell_quote(&root.to_string_lossy())),
            ),
            TeamError::BranchInTheWay => refused.next("rename that branch", "git branch --move team NAME"),
            TeamError::SubmoduleChanged(_) | TeamError::UncheckedCommit { .. } => refused,
            TeamError::NoRemote => refused.next("name the remote", "export AGENTCOORD_LAND_REMOTE=origin"),
            TeamError::RelativeRemote {
                remote,
                path,
                is_for_push,
                ..
            } => refused.next(
                "make it absolute",
                format!(
                    "git remote set-url {}{} {}",
                    if is_for_push { "--push " } else { "" },
                    shell_quote(&remote),
                    shell_quote(&path.to_string_lossy())
                ),
            ),
            TeamError::Plan(error) => error.into(),
            TeamError::NoTasks(_) => Self::new(Exit::NotFound, "NOT_FOUND", message)
                .next("list them in a Markdown file, like this", "- [ ] Add a login page"),
            TeamError::AllLeftOut { items, .. } => {
                let describe =
                    |(title, reason): &(String, String)| escape_line(&format!("left out: {title} ({reason})"));
                Self::new(Exit::NotFound, "NOT_FOUND", message).notes(items.iter().map(describe).collect())
            }
            TeamError::NoBase => refused.next("start from a branch", "git switch --create NAME"),
            TeamError::BaseNotPushed { branch, remote } => refused.next(
                "push it",
                format!("git push {} {}", shell_quote(&remote), shell_quote(&branch)),
            ),
            TeamError::PlanOutdated { remote, branch, .. } => refused.next(
                "get them",
                format!("git pull --autostash {} {}", shell_quote(&remote), shell_quote(&branch)),
            ),
            TeamError::PlanTooLong { .. } => {
                Self::invalid(message).next("divide it into several files, or add", "--split literal")
            }
            TeamError::SplitFailed { problems, log } => Self::new(Exit::Failed, "FAILED", message)
                .notes(problems.iter().map(|problem| escape_line(problem)).collect())
                .next(
                    "read what was said",
                    format!("less {}", shell_quote(&log.to_string_lossy())),
                )
                .next("or take each checkbox as a task, by adding", "--split literal"),
            TeamError::WorkMissing { branch, remedies, .. } => suggest_remedies(refused, &branch, &remedies),
            TeamError::StillCompleted(_) => {
                refused.next("delete the finished tasks", "agentcoord store prune --older-than 0s")
            }
            TeamError::UnrelatedBase { .. } => refused.next("start over, by adding", "--fresh"),
            TeamError::DamagedRecord(name) => refused.next(
                "upgrade AgentCoord, or else forget that run",
                format!("git update-ref -d {}", shell_quote(&name)),
            ),
            TeamError::TargetStuck { .. } | TeamError::NeedsRestart { .. } | TeamError::PlanBeingEdited(_) => refused,
            TeamError::RemoteUnavailable(_) | TeamError::SetupFails { .. } => {
                Self::new(Exit::Failed, "FAILED", message).retryable()
            }
            TeamError::Overtaken => Self::new(Exit::Failed, "FAILED", message)
                .retryable()
                .notes(vec!["run the same command again".to_owned()]),
            TeamError::TargetFails { log, branch, notes, .. } => {
                Self::check_failed(message, &log, &notes).with_broken_base(&branch)
            }
        }
    }
}

impl Attempt<'_> {
    pub fn explain_team_error(self, error: TeamError) -> CliError {
        let message = error.to_string();
        match (error, self) {
            (TeamError::Land(error), _) => self.explain(error),
            (TeamError::NoSuchRun { known, .. }, Self::Run { flags, .. }) => {
                explain_unknown_run(message, &known, flags)
            }
            (
                error @ TeamError::BaseRewritten {
                    has_runs_work: true, ..
                },
                Self::Run { branch, mut flags },
            ) => {
                flags.keep_removed = true;
                CliError::from(error).next("or to land all of the run again", flags.command_for_run(branch))
            }
            (error, _) => error.into(),
        }
    }
}

fn explain_unknown_run(message: String, known: &[String], flags: LandFlags<'_>) -> CliError {
    let mut error = CliError::new(Exit::NotFound, "NOT_FOUND", message);
    for run in known {
        error = error.next("to land a run", flags.command_for_run(run));
    }
    error.next("to land any other branch, check it out and run", flags.command())
}

/// Adds the ways to continue a run whose `branch` lacks some of the finished work.
fn suggest_remedies(error: CliError, branch: &str, remedies: &Remedies) -> CliError {
    let mut error = error.notes(vec![
        "to have them done again, reword them, or run without --yes on a terminal".to_owned(),
        "to do without them, tick the other items with `agentcoord tasks tick`, and remove these from the plan"
            .to_owned(),
    ]);

    if !remedies.droppable.is_empty() {
        let to_command = |id| format!("agentcoord tasks cancel {id} --revert");
        let commands: Vec<String> = remedies.droppable.iter().map(to_command).collect();
        error = error.next("if you don't want the work, cancel it", commands.join(" && "));
    }
    if let Some(command) = build_restore_command(branch, remedies) {
        error = error.next("if it was dropped by mistake, bring it back", command);
    }
    if remedies.may_be_present {
        error = error.next("if it's still done, check it off", "agentcoord tasks tick");
    }
    error.next("or start over, by adding", "--fresh")
}

fn build_restore_command(branch: &str, remedies: &Remedies) -> Option<String> {
    let commit = remedies.commit.as_ref()?.short();
    let branch = shell_quote(branch);
    let reverts: Vec<&str> = remedies.reverts.iter().map(|revert| revert.short()).collect();

    let mut command = if !reverts.is_empty() {
        let reverts = reverts.join(" ");
        format!("git switch {branch} && git revert --no-edit {reverts} && git switch -")
    } else if remedies.has_branch {
        format!("git switch {branch} && git merge {commit} && git switch -")
    } else {
        format!("git branch {branch} {commit}")
    };
    if let Some(remote) = &remedies.remote {
        command += &format!(" && git push {} {branch}", shell_quote(remote));
    }
    Some(command)
}
