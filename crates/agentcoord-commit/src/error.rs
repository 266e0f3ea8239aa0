//! Why an agent's files couldn't be committed or checked.

use std::fmt::Display;

use agentcoord::core::ids::Token;
use agentcoord::core::lock::LockPath;
use agentcoord_caller::CallerError;
use agentcoord_check::CheckError;
use agentcoord_git::{CommitId, GitError, Operation, RepoPath};
use agentcoord_util::text::summarize;

const MAX_LISTED_CONFLICTS: usize = 5;

pub(crate) type Result<T, E = CommitError> = std::result::Result<T, E>;

/// Why an agent's files couldn't be committed or checked. A failed check or git hook is an outcome, not an error.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum CommitError {
    #[error(transparent)]
    Git(#[from] GitError),

    /// A scratch worktree couldn't be prepared, or a command couldn't be started in it.
    #[error(transparent)]
    Scratch(#[from] CheckError),

    #[error(transparent)]
    Caller(#[from] CallerError),

    #[error(transparent)]
    Backend(#[from] agentcoord::Error),

    #[error("path is `{path}`, which is not in the submodule {submodule}; commit it in its own directory")]
    OutsideSubmodule { path: LockPath, submodule: String },

    #[error("nothing to commit: {reason}")]
    NoChanges {
        reason: NoChanges,
        /// The changed files that don't belong to another agent.
        left_out: Vec<RepoPath>,
    },

    /// Each file comes with the other agent's name.
    #[error("other agents have started working on files that have your uncommitted changes: {}", list_with_agents(.0))]
    Contested(Vec<(RepoPath, String)>),

    #[error(
        "a person or a command changed {} before you did, or between your turns; nothing was committed, because those \
         changes would go with yours",
        list_paths(.0)
    )]
    Inherited(Vec<RepoPath>),

    #[error("this commit includes other agents' unfinished work: {}; nothing was committed", list_with_agents(.0))]
    ChangedByOthers(Vec<(RepoPath, String)>),

    #[error("{0} has changed since this command began; nothing was committed, so try again")]
    ChangedSinceSelected(RepoPath),

    #[error(
        "this commit includes files that other agents have locked: {}; nothing was committed",
        list_conflicts(.conflicts)
    )]
    LockedByOthers {
        conflicts: Vec<Conflict>,
        /// Whether an agent, rather than a person, tried to commit.
        is_agent: bool,
    },

    #[error("a {0} is in progress in this checkout, and your commit would become part of it; nothing was committed")]
    OperationInProgress(Operation),

    #[error("HEAD is detached in this checkout, so your commit wouldn't be on any branch; nothing was committed")]
    DetachedHead,

    #[error(
        "a landing has moved {0} on without this checkout, so your commit wouldn't be on any branch; nothing was committed"
    )]
    LeftBehind(String),

    #[error("your files or the branch have changed since the check began; nothing was committed, so try again")]
    ChangedSinceCheck,

    #[error("another commit was made on this branch in the meantime; nothing was committed, so try again")]
    BranchMoved,

    #[error(
        "git's hooks changed commit {}, and it now fails the check; it can't be undone, because there are newer \
         commits on top of it",
        .0.short()
    )]
    TooLateToUndo(CommitId),
}

/// Why no files were selected.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum NoChanges {
    #[error("none of the files you have locked have changed, and there's no record of other changes by you")]
    InOwnFiles,

    #[error("no changes in {}", list_paths(.0))]
    InNamedFiles(Vec<RepoPath>),

    #[error("no such file or directory: {}", list_paths(.0))]
    Missing(Vec<RepoPath>),

    #[error("git is set to ignore changes to {}", list_paths(.0))]
    Ignored(Vec<RepoPath>),
}

/// A file that another agent has locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The file, relative to the workspace.
    pub path: String,
    /// The agent's name.
    pub holder: String,
    /// The number of its lock.
    pub lock: Token,
}

pub(crate) fn list_paths(paths: &[RepoPath]) -> String {
    paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn list_conflicts(conflicts: &[Conflict]) -> String {
    let pairs = conflicts.iter().map(|conflict| (&conflict.path, &conflict.holder));
    list_with_agents(&Vec::from_iter(pairs))
}

fn list_with_agents(conflicts: &[(impl Display, impl Display)]) -> String {
    let entries = conflicts.iter().map(|(path, agent)| format!("{path} ({agent})"));
    summarize(entries, MAX_LISTED_CONFLICTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_conflicts_are_listed() {
        let conflicts = ["a", "b", "c", "d", "e", "f", "g"].map(|path| Conflict {
            path: path.to_owned(),
            holder: "x".to_owned(),
            lock: Token(1),
        });

        assert_eq!(list_conflicts(&conflicts[..5]), "a (x), b (x), c (x), d (x), e (x)");
        assert_eq!(
            list_conflicts(&conflicts),
            "a (x), b (x), c (x), d (x), e (x) and 2 more"
        );
    }
}
