//! Turns whatever an agent has left in a worktree into commits on its task's branch.

use std::path::Path;

use agentcoord_commit::lock_conflicts::OWN_COMMIT_VARIABLE;
use agentcoord_git::{Checkout, CommitId, Git, GitError, Interrupt, RepoPath, TreeId, branch_ref};
use agentcoord_land::{find_free_name, find_series_start};

use super::nested::{absorb_new_repositories, find_changed_submodule};
use crate::error::{Result, TeamError};
use crate::marks::mark_trailer;

/// The subject of a commit that only keeps work safe. It's taken apart again when the work continues.
const UNFINISHED: &str = "Unfinished work, saved by agentcoord team";

/// A task's branch, in the worktree that the task has.
pub(crate) struct Branch<'a> {
    pub(crate) name: &'a str,
    pub(crate) worktree: &'a Checkout,
    /// The ignored files that were copied there, which may be secrets, and the directories of dependencies.
    pub(crate) provided: &'a [RepoPath],
    /// The root of the person's checkout, which has the originals.
    pub(crate) originals: &'a Path,
    /// Where the target is.
    pub(crate) target: &'a CommitId,
}

impl Branch<'_> {
    /// Turns parked work back into uncommitted changes.
    pub(crate) fn unpark(&self) -> Result<()> {
        let git = self.git();
        if git.messages([&git.resolve_head()?])?.trim() == UNFINISHED {
            git.command(["reset", "--quiet", "--soft", "HEAD^"]).run()?;
        }
        Ok(())
    }

    /// Brings the target into the branch if that's possible without help, and otherwise leaves it as it is.
    pub(crate) fn catch_up(&self) -> Result<()> {
        let git = self.git().with_config(&["commit.gpgSign=false"]);
        let (verb, command) = match find_series_start(&git, &git.resolve_head()?, self.target)? {
            Some(start) => {
                let rebase = git.command(["rebase", "--quiet", "--no-update-refs", "--onto"]);
                ("rebase", rebase.args([self.target, &start]))
            }
            None => (
                "merge",
                git.command(["merge", "--quiet", "--ff", "--no-edit"]).arg(self.target),
            ),
        };

        if command.run().is_err() {
            // It may have failed before there was anything to abort.
            drop(git.command([verb, "--abort"]).run());
        }
        Ok(())
    }

    /// Commits everything without hooks. Returns whether the worktree can be reused as it is.
    pub(crate) fn park(&self) -> Result<bool> {
        let git = self.git().with_config(&["commit.gpgSign=false"]);
        let is_midway = self.worktree.operation_in_progress().is_some();

        // Half a resolution can't go on the branch, but it may still be worth something.
        if is_midway {
            self.stage()?;
            let tree = git.write_tree()?;
            let commit = git.command(["commit-tree", tree.as_str(), "-p", "HEAD", "-m", UNFINISHED]);
            self.keep(&CommitId::parse(commit.text()?.as_bytes())?)?;
        } else if self.collect()? {
            git.command(["commit", "--quiet", "--no-verify", "-m", UNFINISHED])
                .run()?;
        }

        match find_changed_submodule(self.worktree, &self.fork()?)? {
            Some(path) => Err(TeamError::SubmoduleChanged(path)),
            None => Ok(!is_midway),
        }
    }

    /// Commits what's uncommitted, with the project's hooks, and marks the last commit as the task's.
    ///
    /// Returns what a hook has said if it refuses.
    pub(crate) fn commit(&self, git: &Git, title: &str, mark: &str, limit: &Interrupt) -> Result<Option<String>> {
        let trailer = mark_trailer(mark);

        if self.collect()? {
            let git = git.with_env(OWN_COMMIT_VARIABLE, "1");
            let commit = git.command(["commit", "--quiet", "--cleanup=whitespace", "-m", title, "-m", &trailer]);
            match commit.supervised(limit).run() {
                // Git's own errors have another exit code.
                Err(error @ GitError::Failed { status, .. }) if status.code() == Some(1) => {
                    return Ok(Some(error.to_string()));
                }
                result => drop(result?),
            }
        }

        let git = self.git();
        if self.has_changes()?
            && !git
                .messages([&git.resolve_head()?])?
                .lines()
                .any(|line| line == trailer)
        {
            let amend = [
                "commit",
                "--quiet",
                "--amend",
                "--no-edit",
                "--allow-empty",
                "--cleanup=whitespace",
            ];
            git.command(amend).args(["--trailer", &trailer]).until(limit).run()?;
        }
        Ok(None)
    }

    /// Returns whether the agent has changed anything, whether or not it has committed that. `untouched` is how the
    /// setup left the files.
    pub(crate) fn has_work(&self, untouched: Option<&TreeId>) -> Result<bool> {
        let (tree, fork) = (self.snapshot()?, self.fork()?);
        let has_changed = tree != self.git().tree_of(&fork)? && Some(&tree) != untouched;
        Ok(has_changed || find_changed_submodule(self.worktree, &fork)?.is_some())
    }

    /// Stages the files, and returns them as a tree.
    pub(crate) fn snapshot(&self) -> Result<TreeId> {
        self.collect()?;
        Ok(self.git().write_tree()?)
    }

    /// Returns whether the commits change anything.
    fn has_changes(&self) -> Result<bool> {
        let git = self.git();
        Ok(git.tree_of(&self.fork()?)? != git.tree_of(&git.resolve_head()?)?)
    }

    /// Shows how the files differ from where the branch started.
    pub(crate) fn diff(&self) -> Result<String> {
        let diff = self
            .git()
            .command(["diff", "--no-color", "--no-ext-diff", "--stat", "--patch"]);
        Ok(String::from_utf8_lossy(&diff.arg(self.fork()?).arg("--").run()?).into_owned())
    }

    /// Takes back any commits that the agent has made directly on the target, which was at `self.target` before its turn.
    /// They stay in the worktree, so they go through the merge queue like any others.
    pub(crate) fn take_back_commits(&self, target: &str) -> Result<()> {
        let (git, name) = (self.git(), branch_ref(target));
        let moves = git.reflog(&name)?;
        let count = moves.iter().take_while(|(commit, _)| commit != self.target).count();
        if count == 0 {
            return Ok(());
        }

        // Git logs a commit for the branch, and for the worktree that it was made in.
        let here = git.reflog("HEAD")?;
        let is_own = |entry: &&(CommitId, String)| entry.1.starts_with("commit") && here.contains(entry);
        let on_top = moves[..count].iter().take_while(is_own).count();

        if let Some((commit, _)) = moves[on_top..count].iter().find(is_own) {
            let (commit, branch) = (commit.clone(), target.to_owned());
            return Err(TeamError::UncheckedCommit { commit, branch });
        }
        if let Some((before, _)) = moves.get(on_top).filter(|_| on_top > 0) {
            if git.is_ancestor(&git.resolve_head()?, before)? {
                git.command(["switch", "--quiet", "--merge", "--detach", &name]).run()?;
            }
            self.collect()?;
            git.compare_and_swap(&name, &moves[0].0, before, "team: take back an agent's commits")?;
        }
        Ok(())
    }

    /// Puts the worktree on the branch and stages everything. Returns whether there's something to commit.
    fn collect(&self) -> Result<bool> {
        let (git, name) = (self.git(), branch_ref(self.name));

        // The agent may have switched branches. What it ended on is its work.
        if git.symbolic_ref("HEAD")?.as_ref() != Some(&name) {
            let head = git.resolve_head()?;
            if let Some(left) = git.find_commit(&name)?
                && !git.is_ancestor(&left, &head)?
                && !git.is_ancestor(&left, self.target)?
            {
                self.keep(&left)?;
            }
            git.update_refs([(name.clone(), Some(&head))])?;
            git.command(["symbolic-ref", "HEAD", &name]).run()?;
        }

        // If it has committed a file that was provided, its commits are replaced by one that lacks it.
        let fork = self.fork()?;
        let commits = git.rev_list(&git.resolve_head()?, Some(&fork))?;
        let touched = git.paths_touched_by(commits.iter().map(|commit| &commit.id))?;
        if touched.iter().any(|path| self.is_provided(path)) {
            git.command(["reset", "--quiet", "--soft", fork.as_str()]).run()?;
        }

        self.stage()?;
        Ok(git.write_tree()? != git.tree_of(&git.resolve_head()?)?)
    }

    fn stage(&self) -> Result<()> {
        let git = self.git();
        absorb_new_repositories(self.worktree, &self.fork()?)?;
        git.command(["add", "--all", "--sparse"]).run()?;

        let mut staged = git.changed_paths("HEAD", git.write_tree()?)?;
        staged.retain(|path| self.is_provided(path));
        Ok(git.reset_index("HEAD", &staged)?)
    }

    /// Puts a commit on a spare branch, which the summary names.
    fn keep(&self, commit: &CommitId) -> Result<()> {
        let git = self.git();
        let name = find_free_name(&git, &format!("{}-spare", self.name))?;
        Ok(git.update_refs([(branch_ref(&name), Some(commit))])?)
    }

    /// Returns the commit of the target that the branch starts from.
    pub(crate) fn fork(&self) -> Result<CommitId> {
        let git = self.git();
        Ok(git
            .merge_base(&git.resolve_head()?, self.target)?
            .unwrap_or_else(|| self.target.clone()))
    }

    /// A file that the agent has added to the dependencies, as in `vendor`, is its own work.
    fn is_provided(&self, path: &RepoPath) -> bool {
        let is_new_in = |dir: &RepoPath| {
            dir.under(self.originals).is_dir() && path.under(self.originals).symlink_metadata().is_err()
        };
        let mut provided = self.provided.iter();
        provided.any(|provided| path.starts_with(provided) && !is_new_in(provided))
    }

    fn git(&self) -> Git {
        self.worktree.git.without_hooks()
    }
}
