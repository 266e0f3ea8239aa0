//! Commits where git runs hooks.
//!
//! A hook can hide, restore and rewrite every file of the checkout in which it runs. So git makes the commit in a second
//! worktree, which has HEAD and the files of this commit. What hooks change in these files is applied to the checkout.

use super::check::worktrees;
use crate::commands::init::git_hook;
use crate::commands::locks::run::Held;
use crate::commands::run::workspace;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::checkout::Checkout;
use crate::process::git::Git;
use crate::process::second::{SecondWorktree, Use};

/// What git has done.
pub(super) enum Outcome {
    /// A commit, and its files. Hooks can add some.
    Committed { id: String, files: Vec<String> },
    /// Nothing. Git has said why.
    Failed(Exit),
}

/// The exit code of git when it has not made the commit for a reason of its own.
const FATAL: u8 = 128;

/// Returns whether a commit must not run in the checkout. The first commit of a repository can: hooks find no committed
/// file that they could restore. AgentCoord's own hook only looks.
pub(super) fn is_needed(checkout: &Checkout) -> bool {
    checkout.has_hooks(|text| !git_hook::is_ours(text))
        && checkout.git.run_as_user(&["rev-parse", "--verify", "--quiet", "HEAD"]).is_ok()
}

/// Commits the files on the branch.
///
/// # Errors
/// When the second worktree cannot be written; `REFUSED` when another commit was made on the branch meanwhile.
pub(super) async fn commit(
    context: &Context,
    held: &mut Held<'_>,
    checkout: &Checkout,
    branch: &str,
    message: &str,
    files: &[String],
) -> Result<Outcome, CliError> {
    let git = &checkout.git;
    let (before, second) = loop {
        let (before, second) = prepare(checkout, branch, files)?;
        if git.line(&["rev-parse", branch])? == before.commit {
            break (before, second);
        }
        // Others have committed since. The worktree lacks that, and a commit of it would undo theirs.
        second.give_back();
    };
    // The files are staged first. Otherwise the index would undo the commit from the moment at which the branch moves.
    if let Err(error) = checkout.stage(files) {
        second.give_back();
        return Err(error);
    }
    // The worktree may have the log of an earlier commit.
    let earlier = last(&second.git);
    let mut command = second.git.program("git");
    // `last` finds the commit in the log of HEAD, which the user can have switched off.
    command.args(["-c", "core.logAllRefUpdates=true"]);
    if !checkout.hooks.starts_with(&checkout.common_dir) {
        // Git would look below the second worktree, which lacks hooks that are not committed.
        command.arg("-c").arg(format!("core.hooksPath={}", checkout.hooks.display()));
    }
    command.args(["commit", "--quiet", "--message", message]).envs(workspace(context, held.namespace()));
    let exit = held.supervise(command).await;
    let made = last(&second.git).filter(|_| exit == Exit::Code(0)).filter(|made| earlier.as_ref() != Some(made));
    let outcome = match made {
        Some(id) => committed(context, git, &before, branch, id),
        None if exit == Exit::Code(FATAL) && git.line(&["rev-parse", branch])? != before.commit => Err(late()),
        None => Ok(Outcome::Failed(exit)),
    };
    let files = if let Ok(Outcome::Committed { files, .. }) = &outcome { files.as_slice() } else { &[] };
    // After a signal, processes of the hooks may still write.
    let after = if let Exit::Code(_) = exit { left(&second.git) } else { Ok(before.tree.clone()) };
    match after.and_then(|after| before.settle(git, &after, branch, files)) {
        Ok(kept) if kept.is_empty() => {}
        Ok(kept) => {
            let kept = kept.join(", ");
            let text = format!("git's hooks changed {kept}, but not in this checkout, where it was edited meanwhile");
            context.note(&text);
        }
        Err(error) => {
            context.note(&format!("this checkout may lack changes of git's hooks: {}", error.message));
        }
    }
    if let Exit::Code(_) = exit {
        second.give_back();
    }
    outcome
}

/// Returns the last commit that was made in a worktree. Others may have moved the branch since.
fn last(git: &Git) -> Option<String> {
    git.line(&["log", "--walk-reflogs", "-1", "--format=%H", "HEAD", "--"]).ok().filter(|id| !id.is_empty())
}

/// Returns a new commit with its files, and notes it in the log of the checkout's HEAD.
fn committed(context: &Context, git: &Git, before: &Before, branch: &str, id: String) -> Result<Outcome, CliError> {
    let parent = git.line(&["rev-parse", &format!("{id}^")])?;
    if parent != before.commit {
        // Git moves the branch only from the commit that it has read at its start. That was newer than the worktree.
        git.run_as_user(&["update-ref", "-m", "commit: undone", branch, &parent, &id])?;
        return Err(late());
    }
    if git.line(&["symbolic-ref", "HEAD"]).is_ok_and(|head| head == branch) {
        let subject = git.line(&["log", "-1", "--format=commit: %s", &id])?;
        // This fails when others have committed since. Then the log has their commit.
        drop(git.run_as_user(&["update-ref", "-m", &subject, "HEAD", &id, &id]));
    } else {
        context.note(&format!("this checkout has left {branch} while git's hooks ran; your commit is there"));
    }
    Ok(Outcome::Committed { files: git.differing(&["diff-tree", "-r", &parent, &id], &[])?, id })
}

fn late() -> CliError {
    let why = "another commit was made on this branch meanwhile; nothing was committed; call again";
    CliError::new(Exit::Refused, "REFUSED", why).retryable()
}

/// Notes the state of the checkout, and shows the commit in the second worktree.
fn prepare(checkout: &Checkout, branch: &str, files: &[String]) -> Result<(Before, SecondWorktree), CliError> {
    let before = Before {
        commit: checkout.git.line(&["rev-parse", branch])?,
        index: checkout.git.line(&["write-tree"])?,
        tree: checkout.tree_with(files)?,
        files: files.to_owned(),
    };
    let second = SecondWorktree::take(checkout, &worktrees(), Use::Hooks, branch, &before.tree)?;
    Ok((before, second))
}

/// Stores the files that hooks have left, and returns the id of their tree.
fn left(second: &Git) -> Result<String, CliError> {
    second.run_as_user(&["add", "--update"])?;
    second.line(&["write-tree"])
}

/// The state before git's hooks run.
struct Before {
    /// The commit of the branch.
    commit: String,
    /// The index, as a tree.
    index: String,
    /// What is committed, as a tree.
    tree: String,
    /// The files of the agent.
    files: Vec<String>,
}

impl Before {
    /// Brings the index and the files of the checkout to the state after the commit, or after hooks have refused it.
    /// `after` is the tree that hooks have left. Returns the files that hooks have changed, and that have changed in the
    /// checkout too. They stay as they are.
    fn settle(&self, git: &Git, after: &str, branch: &str, committed: &[String]) -> Result<Vec<String>, CliError> {
        let added = committed.iter().filter(|file| !self.files.contains(file));
        let files: Vec<String> = self.files.iter().chain(added).cloned().collect();
        let staged = git.differing(&["diff-index", "--cached", &self.tree], &files)?;
        // A file that hooks have set back to the last commit keeps the edits of the agent.
        let edited = git.differing(&["diff-tree", "-r", &self.commit, after], &files)?;
        let mut kept = git.differing(&["diff-tree", "-r", &self.tree, after], &files)?;
        kept.retain(|file| edited.contains(file));
        if !kept.is_empty() {
            let patch = tempfile::NamedTempFile::new()
                .map_err(|cause| CliError::internal("a temporary file cannot be written", cause))?;
            let patch = patch.path().to_string_lossy();
            let output = format!("--output={patch}");
            let write = ["diff-tree", "-p", "--binary", "--full-index", "--no-renames", &output, &self.tree, after];
            // Otherwise a file that was only written again counts as changed. This fails when some file has changed.
            drop(git.run_as_user(&["update-index", "-q", "--refresh"]));
            kept.retain(|file| {
                staged.contains(file)
                    || git.on_files(&write, std::slice::from_ref(file)).is_err()
                    || git.run_as_user(&["apply", "--index", "--whitespace=nowarn", &patch]).is_err()
            });
        }
        // What others have staged stays.
        let own = files.into_iter().filter(|file| self.files.contains(file) || !staged.contains(file));
        let is_same = git.line(&["rev-parse", branch])? == self.commit;
        git.on_files(&["reset", "--quiet", if is_same { &self.index } else { "HEAD" }], &own.collect::<Vec<_>>())?;
        Ok(kept)
    }
}
