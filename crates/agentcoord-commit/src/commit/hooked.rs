//! Commits in a repository that has git hooks.
//!
//! A hook can hide, restore and rewrite any file in the checkout where it runs. So git makes the commit in a scratch
//! worktree that has only HEAD and this commit's files. What the hooks change in them is then applied to the checkout.

use std::path::PathBuf;

use agentcoord::environment::Environment;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_git::{Checkout, CommitId, Git, GitCommand, GitError, Interrupt, RepoPath, TreeId};
use agentcoord_hooks::install::is_our_git_hook;
use agentcoord_land::{Contents, PreparedWorktree, Purpose};
use agentcoord_system::files::path_of;
use agentcoord_system::programs;

use crate::commands::checks::scratch_settings;
use crate::commands::locks::run::Held;
use crate::commands::run::workspace;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::search::search_path;

/// How often to start over because someone else committed while the scratch worktree was being prepared.
const MAX_ATTEMPTS: usize = 10;
/// Git's exit code when it couldn't commit for a reason of its own.
const FATAL: u8 = 128;

/// The same cleanup as `git commit -m` does by default, whatever `commit.cleanup` says.
pub(super) const GIT_COMMIT: [&str; 4] = ["commit", "--quiet", "--cleanup=whitespace", "--message"];

/// What git has done.
pub(super) enum Outcome {
    /// The commit and its files, which include any that hooks added.
    Committed { id: CommitId, files: Vec<RepoPath> },
    /// Nothing, and git has said why.
    Failed(Exit),
}

/// Returns whether a commit has to run in a scratch worktree. AgentCoord's own hook only looks, and in a repository's
/// first commit there's nothing for a hook to restore.
pub(super) fn is_needed(checkout: &Checkout) -> Result<bool, CliError> {
    Ok(checkout.has_commit_hooks(|text| !is_our_git_hook(text))? && checkout.git.find_commit("HEAD")?.is_some())
}

/// Commits the files on the branch.
///
/// # Errors
/// If the scratch worktree can't be prepared; `REFUSED` if someone else committed to the branch in the meantime.
pub(super) async fn commit(
    context: &Context,
    held: &mut Held<'_>,
    checkout: &Checkout,
    branch: &str,
    message: &str,
    files: &[RepoPath],
) -> Result<Outcome, CliError> {
    let git = &checkout.git;
    let (before, worktree) = prepare(context, checkout, branch, files)?;

    // Unless the files are staged first, the index would undo the commit as soon as the branch moves.
    if let Err(error) = git.stage(files) {
        worktree.release();
        return Err(error.into());
    }

    let earlier_entries = worktree.git().reflog("HEAD")?.len();
    let mut command = worktree.command(programs::startable("git", &search_path()));
    // We find the commit in HEAD's reflog, which the user may have turned off.
    command
        .args(["-c", "core.logAllRefUpdates=true", "-c", "gc.auto=0"])
        .env_remove("GIT_REFLOG_ACTION");
    if !checkout.hooks_dir.starts_with(&checkout.common_dir) {
        // Git would look in the scratch worktree, which doesn't have hooks that aren't committed.
        command
            .arg("-c")
            .arg(format!("core.hooksPath={}", checkout.hooks_dir.display()));
    }
    let excludes = write_excludes(checkout, &worktree.provided_paths())?;
    command
        .arg("-c")
        .arg(format!("core.excludesFile={}", excludes.display()));
    command
        .args(GIT_COMMIT)
        .arg(message)
        .envs(workspace(context, held.namespace()));
    let exit = held.supervise(command.into()).await;

    let made = if exit == Exit::Code(0) {
        commits_since(worktree.git(), earlier_entries)?
    } else {
        Vec::new()
    };
    let outcome = match (made.first(), made.last()) {
        (Some(first), Some(last)) => verify(context, git, &before, branch, first, last),
        _ if exit == Exit::Code(FATAL) && git.resolve(branch)? != before.commit => Err(lost_race()),
        _ => Ok(Outcome::Failed(exit)),
    };

    // After a signal, the hooks' processes may still be writing there.
    let has_exited = matches!(exit, Exit::Code(_));
    let committed = if let Ok(Outcome::Committed { files, .. }) = &outcome {
        files.as_slice()
    } else {
        &[]
    };
    let after = if has_exited {
        snapshot(worktree.git(), &[files, committed].concat())
    } else {
        Ok(before.tree.clone())
    };
    match after.and_then(|after| before.apply_hook_changes(git, &after, branch, committed)) {
        Ok(skipped) if skipped.is_empty() => {}
        Ok(skipped) => {
            let skipped = skipped.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            context.note(&format!(
                "git's hooks changed {skipped}, but not in this checkout, where it has been edited since"
            ));
        }
        Err(error) => {
            context.note(&format!(
                "this checkout may be missing changes from git's hooks: {error}"
            ));
        }
    }

    if let (Ok(Outcome::Failed(_)), Some(skipped)) = (&outcome, worktree.describe_skipped()) {
        context.note(&skipped);
    }
    if has_exited {
        worktree.release();
    }
    outcome
}

/// Records the state of the checkout, and puts the commit's tree into a scratch worktree.
fn prepare(
    context: &Context,
    checkout: &Checkout,
    branch: &str,
    files: &[RepoPath],
) -> Result<(Before, PreparedWorktree), CliError> {
    let git = &checkout.git;
    let settings = scratch_settings(context.settings());
    let interrupt = Interrupt::after(context.settings().duration(LAND_TIMEOUT));

    for _ in 0..MAX_ATTEMPTS {
        let commit = git.resolve(branch)?;
        let before = Before {
            commit,
            index: git.write_tree()?,
            tree: checkout.tree_with(files)?,
            files: files.to_owned(),
        };
        let contents = Contents {
            head: branch,
            tree: &before.tree,
            setup: None,
        };
        let worktree = PreparedWorktree::new(checkout, &Purpose::Hooks, contents, &settings, &interrupt)?;

        if git.resolve(branch)? == before.commit {
            return Ok((before, worktree));
        }
        // The worktree lacks the new commit's changes, so committing it would undo them.
        worktree.release();
    }
    Err(lost_race())
}

/// Lists the commits that were made in a worktree, oldest first. A post-commit hook may have added to ours or amended it.
fn commits_since(git: &Git, earlier_entries: usize) -> Result<Vec<CommitId>, CliError> {
    let new_entries = git.reflog("HEAD")?.into_iter().rev().skip(earlier_entries);
    Ok(new_entries
        .filter(|(_, reason)| reason.starts_with("commit"))
        .map(|(commit, _)| commit)
        .collect())
}

/// Makes sure that our commit didn't undo someone else's, and adds it to the checkout's reflog.
fn verify(
    context: &Context,
    git: &Git,
    before: &Before,
    branch: &str,
    first: &CommitId,
    last: &CommitId,
) -> Result<Outcome, CliError> {
    let parent = git.resolve(&format!("{first}^"))?;
    if parent != before.commit {
        // Git commits on top of whatever the branch was when it started, which was newer than our worktree.
        git.compare_and_swap(branch, last, &parent, "commit: undone")?;
        return Err(lost_race());
    }

    if git.symbolic_ref("HEAD")?.as_deref() == Some(branch) {
        let message = git.messages([last])?;
        let reason = format!("commit: {}", message.lines().next().unwrap_or_default());
        // This fails if someone has committed since, and then the reflog has their commit.
        drop(git.compare_and_swap("HEAD", last, last, &reason));
    } else {
        context.note(&format!(
            "this checkout has left {branch} while git's hooks ran; your commit is there"
        ));
    }

    let id = if git.is_ancestor(first, last)? { first } else { last };
    Ok(Outcome::Committed {
        id: id.clone(),
        files: git.changed_paths(&parent, last)?,
    })
}

fn lost_race() -> CliError {
    let why = "another commit was made on this branch in the meantime; nothing was committed, so try again";
    CliError::new(Exit::Refused, "REFUSED", why).retryable()
}

/// Writes a file that makes git ignore the `provided` paths, as well as what the user's own excludes name. The rules
/// that hide them in the checkout may not be committed, and a hook that runs `git add --all` must not pick up a secret.
fn write_excludes(checkout: &Checkout, provided: &[RepoPath]) -> Result<PathBuf, CliError> {
    let default = || Some(Environment::process().config_home()?.join("git/ignore"));
    let configured = checkout
        .git
        .command(["config", "--type=path", "core.excludesFile"])
        .run_optional()?;
    let own = configured.map(|path| path_of(path.trim_ascii_end())).or_else(default);

    // Like git, we don't mind if that file doesn't exist.
    let mut rules = own.and_then(|file| std::fs::read(file).ok()).unwrap_or_default();
    for path in provided {
        rules.push(b'\n');
        rules.extend(path.ignore_pattern().as_encoded_bytes());
    }

    let file = checkout.private_dir("")?.join("hook-excludes");
    std::fs::write(&file, rules).map_err(GitError::io("write", &file))?;
    Ok(file)
}

/// Stores the files as the hooks have left them. One of `files` that a hook has only unstaged still counts, or else it
/// would be deleted from the checkout.
fn snapshot(git: &Git, files: &[RepoPath]) -> agentcoord_git::Result<TreeId> {
    git.command(["add", "--update"]).run()?;

    let unstaged = git.command(["ls-files", "--others", "-z"]).paths(files).list_paths()?;
    if !unstaged.is_empty() {
        git.command(["add", "--force"]).paths(&unstaged).run()?;
    }
    git.write_tree()
}

/// The state before git's hooks run.
struct Before {
    /// Where the branch is.
    commit: CommitId,
    index: TreeId,
    /// What's being committed.
    tree: TreeId,
    /// The agent's files.
    files: Vec<RepoPath>,
}

impl Before {
    /// Brings the checkout's index and files up to date after the commit, or after hooks have refused it. `after` is the
    /// tree that the hooks have left. Returns the files that were skipped because they've also changed in the checkout.
    fn apply_hook_changes(
        &self,
        git: &Git,
        after: &TreeId,
        branch: &str,
        committed: &[RepoPath],
    ) -> agentcoord_git::Result<Vec<RepoPath>> {
        let added = committed.iter().filter(|file| !self.files.contains(file));
        let files: Vec<RepoPath> = self.files.iter().chain(added).cloned().collect();
        let differing = |diff: GitCommand| {
            diff.args(["--name-only", "--no-renames", "-z"])
                .paths(&files)
                .list_paths()
        };

        let staged = differing(git.command(["diff-index", "--cached", self.tree.as_str()]))?;
        // If hooks reset a file to the last commit, it keeps the agent's edits.
        let edited = differing(git.command(["diff-tree", "-r", self.commit.as_str(), after.as_str()]))?;
        let mut changed = differing(git.command(["diff-tree", "-r", self.tree.as_str(), after.as_str()]))?;
        changed.retain(|file| edited.contains(file));

        if !changed.is_empty() {
            git.refresh_index()?;
        }
        let apply = |file: &RepoPath| {
            let diff = git.command(["diff-tree", "-p", "--binary", "--full-index", "--no-renames"]);
            let patch = diff.args([&self.tree, after]).paths([file]).run()?;
            git.command(["apply", "--index", "--whitespace=nowarn", "--no-ignore-whitespace"])
                .stdin(patch)
                .run()
        };
        changed.retain(|file| staged.contains(file) || apply(file).is_err());

        // What others have staged stays.
        let own = files
            .iter()
            .filter(|file| self.files.contains(file) || !staged.contains(file));
        let source = if git.resolve(branch)? == self.commit {
            self.index.as_str()
        } else {
            "HEAD"
        };
        git.command(["reset", "--quiet", source]).paths(own).run()?;
        Ok(changed)
    }
}
