//! The exit codes and next steps for errors from git, checks and the merge queue.

use agentcoord::core::task::Task;
use agentcoord::state_file::StateFileError;
use agentcoord::task_state::TaskState;
use agentcoord_check::{CheckError, detect_commands};
use agentcoord_git::GitError;
use agentcoord_land::{LandError, Returning, Squash};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::quote_excerpt;
use serde_json::json;

use super::CliError;
use crate::exit::Exit;

impl CliError {
    /// Builds the error for a task that the caller hasn't claimed. It names the task's owner, or else its status.
    pub(crate) fn not_claimed(task: &Task) -> Self {
        let key = &task.key;
        let label = format!("{key} {}", quote_excerpt(&task.title));
        let message = match &task.name {
            Some(owner) if task.session.is_some() => format!("task {label} is claimed by {owner}, not by you"),
            _ => {
                let status = TaskState::of(task).word();
                match status {
                    "ready" | "blocked" | "scheduled" => {
                        format!("you haven't claimed task {label}; it's still {status}")
                    }
                    "failed" => format!("task {label} has already failed"),
                    "dead" => format!("task {label} is dead: it failed or lost its agent too many times"),
                    "done" | "cancelled" => format!("task {label} is already {status}"),
                    _ => format!("you haven't claimed task {label}; it's {status}"),
                }
            }
        };

        let details = json!({
            "noun": "task",
            "id": key,
            "title": task.title,
            "status": task.status,
            "owner": task.name,
            "current_token": task.token,
        });
        Self::new(Exit::Stale, "STALE", message)
            .details(details)
            .next("show the task", format!("agentcoord tasks show {key}"))
    }

    /// Creates an error from text that may run over several lines, because it quotes git, a hook or a server.
    pub(crate) fn with_output(exit: Exit, code: &'static str, text: &str) -> Self {
        let Some((first, rest)) = text.split_once('\n') else {
            return Self::new(exit, code, text);
        };
        Self::new(exit, code, first)
            .notes(rest.lines().map(str::to_owned).collect())
            .details(json!({"output": rest}))
    }
}

impl From<GitError> for CliError {
    fn from(error: GitError) -> Self {
        let failure = Self::with_output(Exit::Failed, "GIT", &error.to_string());
        match error {
            GitError::Locked(file) => {
                let quoted = file.display().to_string().replace('\'', r"'\''");
                failure
                    .retryable()
                    .next("if no git is running, remove it", format!("rm '{quoted}'"))
            }
            GitError::TimedOut { .. } => failure.retryable(),
            GitError::Failed { message, .. } if message.contains("smudge filter git-crypt failed") => Self {
                message: format!(
                    "git-crypt isn't supported, because it can't find its key in AgentCoord's worktrees: {}",
                    failure.message
                ),
                ..failure
            },
            GitError::Io { .. } => Self {
                code: "FAILED",
                ..failure
            },
            _ => failure,
        }
    }
}

impl From<StateFileError> for CliError {
    fn from(error: StateFileError) -> Self {
        let failure = Self::with_output(Exit::Failed, "FAILED", &error.to_string());
        match error {
            StateFileError::Damaged(path, _) => {
                let file = shell_quote(&path.to_string_lossy());
                let aside = shell_quote(&format!("{}.bad", path.display()));
                failure.next(
                    "your branches are safe; move the file aside to start over",
                    format!("mv {file} {aside}"),
                )
            }
            StateFileError::Io(..) => failure,
        }
    }
}

impl From<CheckError> for CliError {
    fn from(error: CheckError) -> Self {
        let message = error.to_string();

        match error {
            CheckError::Git(error) => error.into(),
            CheckError::StateFile(error) => error.into(),
            CheckError::Cancelled => Self::new(Exit::Expired, "INTERRUPTED", message),
            CheckError::UnpublishedSubmodule { .. } => Self::new(Exit::Refused, "REFUSED", message),
            CheckError::NeedsSetup { path, root, .. } => {
                let with_pip = || format!("python3 -m venv {path} && {path}/bin/pip install -e . pytest");
                let setup = detect_commands(&root, None)
                    .setup
                    .map_or_else(with_pip, |setup| setup.command);

                Self::new(Exit::Refused, "REFUSED", message)
                    .next(
                        "add a line like this to .agentcoord/config.toml",
                        format!("setup = \"{setup}\""),
                    )
                    .next("have a person approve the settings", "agentcoord trust")
            }
        }
    }
}

impl From<LandError> for CliError {
    fn from(error: LandError) -> Self {
        let message = error.to_string();
        let mut refused = Self::with_output(Exit::Refused, "REFUSED", &message);
        refused.message = format!("{}; nothing has landed", refused.message.trim_end_matches('.'));
        let failed = Self::new(Exit::Failed, "FAILED", &message);
        let not_found = Self::new(Exit::NotFound, "NOT_FOUND", &message);

        match error {
            LandError::Git(error) => error.into(),
            LandError::StateFile(error) => error.into(),
            LandError::Coordination(error) => error.into(),
            LandError::Check(error) => error.into(),
            LandError::Caller(error) => error.into(),
            LandError::Locks(error) => error.into(),
            LandError::Settings(error) => error.into(),
            LandError::NotQueued(_) => failed,
            LandError::DeliveryInDoubt(_) => failed.retryable().next("find out how far it got", "agentcoord land"),
            LandError::PartlyUpdated { .. } => Self::with_output(Exit::Failed, "GIT", &message)
                .next("list the affected files (run this there)", "git status"),
            LandError::Cancelled => Self::new(Exit::Expired, "INTERRUPTED", message),
            LandError::NoCheck => not_found.next("set up a check", "agentcoord init"),
            LandError::NoTarget(_) => {
                not_found.next("set the branch in .agentcoord/config.toml", "[land] onto = \"develop\"")
            }

            LandError::OperationInProgress(operation) => refused
                .next("show the status", "git status")
                .next("finish the operation", operation.finish_command()),
            LandError::DetachedHead => refused.next("put these commits on a branch", "git switch --create NAME"),
            LandError::OnTarget(_) => refused.next(
                "work on a branch in its own worktree",
                "git worktree add -b NAME ../NAME",
            ),
            LandError::Uncommitted { has_untracked, .. } => {
                let refused = refused.next("commit the files", "agentcoord commit -m MESSAGE PATH...");
                if has_untracked {
                    refused.next("or ignore the new ones", "echo PATH >> .gitignore")
                } else {
                    refused.next("or discard the changes", "git restore --staged --worktree PATH...")
                }
            }
            LandError::Unstaged(_) => refused
                .next("stage those that belong to the resolution", "git add PATH...")
                .next("undo or remove the rest, then continue", "agentcoord land"),
            LandError::UndoneChangeReturns(_) => refused
                .next("undo the commits on the branch too", "git revert COMMIT")
                .next(
                    "land the changes again in a new commit",
                    "git reset --soft LAST-MERGED-COMMIT && git commit",
                ),
            LandError::ConflictWasReset => refused
                .next("start over", "git rebase --abort && agentcoord land")
                .next("drop that commit", "git rebase --skip && agentcoord land"),
            LandError::ConflictWithoutFiles(_) => Self::with_output(Exit::Conflict, "CONFLICT", &message)
                .next("put the files where they belong, and stage that", "git mv OLD NEW")
                .next("then continue", "agentcoord land"),
            LandError::IgnoredFilesInTheWay(_) => refused.next("move them aside, then try again", "agentcoord land"),
            LandError::SwitchWouldOverwrite(_) => refused.next(
                "move them out of the worktree and try again; to see them",
                "git status --ignored",
            ),

            LandError::NotClaimed(task) => Self::not_claimed(&task),
            LandError::UnknownTask(_) | LandError::UnknownRevision(_) => not_found,
            LandError::InvalidBranchName(_) => Self::new(Exit::Invalid, "INVALID", message),
            LandError::TaskCancelled(_) => refused
                .next(
                    "if the work is still wanted, land it without the task",
                    "agentcoord land --no-task",
                )
                .next("or move on to another task", "agentcoord tasks claim --branch"),
            LandError::BoundElsewhere { task, .. } => {
                refused.next("go to that branch", format!("agentcoord switch {task}"))
            }
            LandError::AmbiguousReset { task: Some(task), .. } => refused
                .next(
                    "if they replace the old commits",
                    format!("agentcoord land --task {task}"),
                )
                .next("if they're other work", "agentcoord land --task ID   # or --no-task"),
            LandError::AmbiguousReset { task: None, .. } => refused
                .next(
                    "if they replace the old commits",
                    "agentcoord land --cancel && agentcoord land",
                )
                .next("if they're other work", "agentcoord land --no-task"),
            LandError::WorkWithoutBranch => Self::new(Exit::Refused, "REFUSED", message)
                .next("put it on a branch", "git switch --create NAME")
                .next("or work in a new worktree", "git worktree add --detach ../NAME"),
            LandError::SharedCheckout(_) => Self::new(Exit::Refused, "REFUSED", message).next(
                "use a worktree of your own",
                "git worktree add --detach ../NAME && cd ../NAME",
            ),
            LandError::WorkSetAside(branch) => {
                refused.next("restore it", format!("agentcoord switch {}", shell_quote(&branch)))
            }
            LandError::NotRestored { name, .. } => Self::with_output(Exit::Conflict, "CONFLICT", &message)
                .next(
                    "commit or resolve what's here; if the work is still missing",
                    format!("git stash apply {name}"),
                )
                .next("once you have it all", format!("git update-ref -d {name}")),

            LandError::UndoesLanding { before, .. } => refused
                .next(
                    "if that's an accident, restore those files, and commit the rest",
                    format!(
                        "git reset --soft {} && git commit --reuse-message ORIG_HEAD",
                        before.short()
                    ),
                )
                .next(
                    "or, if you meant to undo them, say so",
                    "agentcoord land --allow-revert",
                ),
            LandError::RestoresRemoved(returning) => refused
                .next(
                    "drop those commits, and keep your own",
                    format!("{} && agentcoord land", to_rebase_command(&returning)),
                )
                .next(
                    format!(
                        "or, if they're your own work and were only on {} by mistake",
                        returning.target
                    ),
                    "agentcoord land --keep-removed",
                ),
            LandError::StackedOnUnlanded {
                branch,
                tip,
                task,
                can_be_replaced,
                onto,
            } => {
                let (work, flag) = match task {
                    Some(task) => (task.clone(), format!("--task {task}")),
                    None => (shell_quote(&branch).to_string(), "--no-task".to_owned()),
                };
                let land = format!("agentcoord land --no-wait {flag}");

                let mut error = refused.next(
                    "finish those and queue them first",
                    format!("agentcoord switch {work} && {land}"),
                );
                if can_be_replaced {
                    error = error.next("or, if this branch is their fix", land);
                }
                error.next(
                    "or drop them from this branch",
                    format!("git rebase --onto {} {}", shell_quote(&onto), tip.short()),
                )
            }
            LandError::PushUnconfirmed { .. } => Self::with_output(Exit::OutcomeUnknown, "OUTCOME_UNKNOWN", &message)
                .retryable()
                .next("find out and finish the landing", "agentcoord land"),

            LandError::TargetBusy { .. } | LandError::EditsInTheWay { .. } => refused
                .retryable()
                .next("try again once its owner has finished", "agentcoord land"),
            LandError::HomeInTheWay(_) => refused.next("commit, stash or move them, and then", "agentcoord land"),
            LandError::TargetCheckedOutTwice { root, .. } => refused.next(
                "leave that branch there",
                format!("git -C {} switch --detach", shell_quote(&root.to_string_lossy())),
            ),
            LandError::TargetKeepsMoving(_) => refused.retryable().next("try again", "agentcoord land"),
            LandError::NoDependenciesForBatch | LandError::QueueStalled(_) => {
                refused.retryable().next("show who holds the lock", "agentcoord locks")
            }
            LandError::Diverged { branch, remote } => refused
                .next("see what's only here", format!("git log {remote}/{branch}..{branch}"))
                .next(
                    format!("to keep that, run this where {branch} is checked out"),
                    format!(
                        "git pull --rebase --autostash {} {}",
                        shell_quote(&remote),
                        shell_quote(&branch)
                    ),
                ),
            LandError::RemovedFromRemote { branch, remote, .. } => {
                refused.next("see what's only here", format!("git log {remote}/{branch}..{branch}"))
            }
            LandError::RemoteBranchChanged { branch, remote } => {
                refused.next("get those commits", format!("git pull --rebase {remote} {branch}"))
            }
            LandError::PullRequestClosed(_) => refused
                .next("open a new one", "agentcoord land --pr")
                .next("or give the branch up", "agentcoord land --cancel"),
            LandError::PullRequestPending { number, repository } => Self::new(Exit::Nothing, "PENDING", message)
                .retryable()
                .next(
                    "watch them",
                    format!("gh pr checks {number} --repo {repository} --watch"),
                )
                .next("keep waiting, and merge it", "agentcoord land --pr"),
            LandError::PullRequestNotMerged { number, repository } => Self::new(Exit::Refused, "REFUSED", message)
                .next("show the status", format!("gh pr view {number} --repo {repository}")),

            LandError::UnrelatedHistory => refused.next("if this is a shallow clone", "git fetch --unshallow"),
            LandError::PushRejected { .. } | LandError::PullRequest(_) => refused,
        }
    }
}

/// Returns the command that drops the commits from a branch, or lets a person choose if they're among its own.
pub(super) fn to_rebase_command(returning: &Returning) -> String {
    let base = returning.base.short();
    let rebase = if returning.is_below_own_work {
        format!("git rebase --onto {base} {}", returning.last.short())
    } else {
        format!("git rebase --interactive {base}")
    };

    match &returning.squash {
        Some(Squash { commit, original }) => {
            format!("git rebase --onto {} {} && {rebase}", original.short(), commit.short())
        }
        None => rebase,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_for_a_damaged_file_quotes_its_path() {
        let cause = serde_json::from_str::<u8>("").expect_err("empty text isn't JSON");
        let error = CliError::from(StateFileError::Damaged("my shop/queue".into(), cause));

        assert_eq!(error.next[0].command, "mv 'my shop/queue' 'my shop/queue.bad'");
    }
}
