//! The exit codes and next steps for errors from committing or checking an agent's files.

use agentcoord_commit::{CommitError, GitExit};
use agentcoord_system::quote::shell_quote;
use serde_json::{Value, json};

use super::CliError;
use crate::exit::Exit;

impl From<CommitError> for CliError {
    fn from(error: CommitError) -> Self {
        let message = error.to_string();
        let refused = Self::new(Exit::Refused, "REFUSED", &message);

        match error {
            CommitError::Git(error) => error.into(),
            CommitError::Scratch(error) => error.into(),
            CommitError::Caller(error) => error.into(),
            CommitError::Backend(error) => error.into(),

            CommitError::OutsideSubmodule { .. } => Self::invalid(message),
            CommitError::NoChanges { .. } => Self::new(Exit::NotFound, "NOT_FOUND", message),
            CommitError::Contested(files) => {
                let conflicts = files
                    .iter()
                    .map(|(path, agent)| json!({"path": path.to_string(), "holder": agent}));
                refused.details(json!({"conflicts": conflicts.collect::<Vec<_>>()}))
            }
            CommitError::Inherited(_) => refused,
            CommitError::ChangedByOthers(_) => Self::new(Exit::Held, "LOCK_HELD", message)
                .next("commit only your files", "agentcoord commit -m MESSAGE")
                .next(
                    "if you were asked to commit theirs too, name them",
                    "agentcoord commit -m MESSAGE --include PATH",
                ),
            CommitError::LockedByOthers { conflicts, is_agent } => {
                let holder = conflicts
                    .first()
                    .map(|conflict| shell_quote(&conflict.holder).to_string());
                let conflicts: Vec<Value> = conflicts
                    .iter()
                    .map(|conflict| json!({"path": conflict.path, "holder": conflict.holder}))
                    .collect();
                let error = Self::new(Exit::Held, "LOCK_HELD", message)
                    .details(json!({"conflicts": conflicts}))
                    .retryable();

                // Only people learn how to get around the guard.
                if is_agent {
                    return error.next("commit only your files", "agentcoord commit -m MESSAGE");
                }
                let when =
                    "You can commit an agent's edits once it has finished its turn, unless it has asked for a lock.";
                error
                    .notes(vec![when.to_owned()])
                    .next(
                        "see what it's doing",
                        format!("agentcoord agents show {}", holder.unwrap_or_default()),
                    )
                    .next("take its lock away", "agentcoord locks revoke PATH -m REASON")
                    .next("commit anyway", "git commit --no-verify")
            }

            CommitError::OperationInProgress(operation) => refused
                .next("show the status", "git status")
                .next("if you started it, finish it", operation.finish_command()),
            CommitError::DetachedHead => refused.next("create a branch here", "git switch --create NAME"),
            // The git hook only stops a commit for this exit code.
            CommitError::LeftBehind(branch) => Self::new(Exit::Held, "LOCK_HELD", message)
                .next(
                    "catch up first",
                    format!("git stash && git switch {} && git stash pop", shell_quote(&branch)),
                )
                .next("or create a branch here", "git switch --create NAME"),
            CommitError::ChangedSinceCheck | CommitError::ChangedSinceSelected(_) | CommitError::BranchMoved => {
                refused.retryable()
            }
            CommitError::TooLateToUndo(_) => Self::new(Exit::CheckFailed, "FAILED", message),
        }
    }
}

impl From<GitExit> for Exit {
    fn from(exit: GitExit) -> Self {
        match exit {
            GitExit::Code(code) => Self::Code(code),
            GitExit::Signal(signal) => Self::Signal(signal),
            GitExit::Unknown => Self::Failed,
        }
    }
}

impl From<Exit> for GitExit {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Code(code) => Self::Code(code),
            Exit::Signal(signal) => Self::Signal(signal),
            _ => Self::Unknown,
        }
    }
}
