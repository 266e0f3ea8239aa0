//! Converts errors from git, checks and the merge queue. [`super::advice`] has the next steps for a landing.

use agentcoord::backend::state_file::StateFileError;
use agentcoord::core::task::Task;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_check::{CheckError, detect_commands};
use agentcoord_git::GitError;
use agentcoord_land::{LandError, WorkerError};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::quote_excerpt;
use serde_json::json;

use super::advice::list_next_steps;
use super::{Attempt, CliError, LandFlags};
use crate::exit::Exit;

impl CliError {
    /// Builds the error for a task that the caller hasn't claimed. It names the task's owner, or else its status.
    pub fn not_claimed(task: &Task) -> Self {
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
    pub fn with_output(exit: Exit, code: &'static str, text: &str) -> Self {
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
            CheckError::UnpublishedSubmodule { .. } | CheckError::WrongDependencies { .. } => {
                Self::new(Exit::Refused, "REFUSED", message)
            }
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

/// For commands that have no options for landing. The others use [`Attempt::explain`].
impl From<LandError> for CliError {
    fn from(error: LandError) -> Self {
        Attempt::CheckedOut(LandFlags::default()).explain(error)
    }
}

impl Attempt<'_> {
    pub fn explain(self, error: LandError) -> CliError {
        let steps = list_next_steps(&error, self);
        let mut failure = classify(error);
        failure.next.extend(steps);
        failure
    }

    /// Explains an error in the form that a submission stores.
    pub fn explain_for_queue(self, error: LandError) -> WorkerError {
        let awaits_review = matches!(error, LandError::PullRequestBlocked { needs_review: true, .. });
        let needs_setup = error.needs_setup();
        let error = self.explain(error);
        let next = error.next.into_iter().map(|next| (next.purpose, next.command));

        WorkerError {
            exit: error.exit.code(),
            message: [&[error.message], &error.notes[..]].concat().join("\n"),
            next: next.collect(),
            awaits_review,
            needs_setup,
        }
    }
}

/// Gives an error from the merge queue its message and exit code, which don't depend on what was being landed.
fn classify(error: LandError) -> CliError {
    let message = error.to_string();
    let mut refused = CliError::with_output(Exit::Refused, "REFUSED", &message);
    refused.message = format!("{}; nothing has landed", refused.message.trim_end_matches('.'));

    match error {
        LandError::Git(error) => error.into(),
        LandError::StateFile(error) => error.into(),
        LandError::Coordination(error) => error.into(),
        LandError::Check(error) => error.into(),
        LandError::Caller(error) => error.into(),
        LandError::Locks(error) => error.into(),
        LandError::Settings(error) => error.into(),
        LandError::NotClaimed(task) => CliError::not_claimed(&task),

        LandError::NotQueued(_) => CliError::new(Exit::Failed, "FAILED", message),
        LandError::DeliveryInDoubt(_) => CliError::new(Exit::Failed, "FAILED", message).retryable(),
        LandError::PartlyUpdated { .. } => CliError::with_output(Exit::Failed, "GIT", &message),
        LandError::Cancelled => CliError::new(Exit::Expired, "INTERRUPTED", message),
        LandError::InvalidBranchName(_) => CliError::invalid(message),
        LandError::NoCheck | LandError::NoTarget(_) | LandError::UnknownTask(_) | LandError::UnknownRevision(_) => {
            CliError::new(Exit::NotFound, "NOT_FOUND", message)
        }
        LandError::ConflictWithoutFiles(_) | LandError::NotRestored { .. } => {
            CliError::with_output(Exit::Conflict, "CONFLICT", &message)
        }
        LandError::PushUnconfirmed { .. } => {
            CliError::with_output(Exit::OutcomeUnknown, "OUTCOME_UNKNOWN", &message).retryable()
        }
        LandError::PullRequestPending { .. } => CliError::new(Exit::Nothing, "PENDING", message).retryable(),

        LandError::ResolutionRefused(_) => CliError::with_output(Exit::Refused, "REFUSED", &message),
        LandError::WorkWithoutBranch
        | LandError::SharedCheckout(_)
        | LandError::PullRequestNotMerged { .. }
        | LandError::PullRequestStillOpen { .. } => CliError::new(Exit::Refused, "REFUSED", message),
        LandError::TargetBusy { .. }
        | LandError::EditsInTheWay { .. }
        | LandError::TargetKeepsMoving(_)
        | LandError::QueueStalled(_) => refused.retryable(),
        _ => refused,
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
