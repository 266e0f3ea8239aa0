//! Turns whatever an agent has left in a worktree into commits on its task's branch.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_git::{Checkout, CommitId, Git, RepoPath, TreeId, branch_ref};
use agentcoord_land::{find_free_name, find_series_start};

use super::nested::stage_all;
use super::submodule_state::Submodule;
use crate::error::{Result, TeamError};
use crate::team::Team;

/// The subject of a commit that only keeps work safe. It's taken apart again when the work continues.
const UNFINISHED: &str = "Unfinished work, saved by agentcoord team";

/// How parking has left a worktree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parked {
    /// All the work is on the branch, so another task can use the worktree.
    Committed,
    /// It's in the middle of a rebase or a merge, and the branch is as it was before that.
    Midway,
}

/// The commits that an agent has made directly on the target during its turn.
enum DirectCommits {
    None,
    /// The target's last `count` moves are such commits, which have taken it from `before` to `tip`.
    OnTop {
        tip: CommitId,
        before: CommitId,
        count: usize,
    },
    /// Something else has landed on top of this one, so it can't be taken back.
    Buried(CommitId),
}

/// A task's branch, in the worktree that the task has.
pub(crate) struct Branch<'a> {
    pub(crate) name: &'a str,
    pub(crate) worktree: &'a Checkout,
    /// The ignored files that were copied there, which may be secrets, and the directories of dependencies.
    pub(crate) provided: &'a BTreeSet<RepoPath>,
    /// What the setup has added.
    pub(crate) installed: &'a BTreeSet<RepoPath>,
    /// What its agent has written while git ignored it.
    pub(crate) was_ignored: &'a BTreeSet<RepoPath>,
    /// What its submodules had before the first turn.
    pub(crate) submodules: &'a BTreeMap<RepoPath, Submodule>,
    pub(crate) team: &'a Team,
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

    /// Brings the target into the branch if that's possible without help, and otherwise leaves it as it is. Returns
    /// whether it's up to date.
    pub(crate) fn catch_up(&self) -> Result<bool> {
        let git = self.git();
        self.catch_up_from(find_series_start(&git, &git.resolve_head()?, self.target)?.as_ref())
    }

    /// Like [`Self::catch_up`], but only keeps the commits after `start`. Without one, it merges the target.
    pub(crate) fn catch_up_from(&self, start: Option<&CommitId>) -> Result<bool> {
        let git = self.git().with_config(&["commit.gpgSign=false"]);
        let (verb, command) = match start {
            Some(start) => {
                let rebase = git.command(["rebase", "--quiet", "--no-update-refs", "--onto"]);
                ("rebase", rebase.args([self.target, start]))
            }
            None => (
                "merge",
                git.command(["merge", "--quiet", "--ff", "--no-edit"]).arg(self.target),
            ),
        };

        let is_done = command.run().is_ok();
        if !is_done {
            // It may have failed before there was anything to abort.
            drop(git.command([verb, "--abort"]).run());
        }
        Ok(is_done)
    }

    /// Puts the work on top of the target as a parked commit, with any conflict markers. Returns the conflicted files.
    pub(crate) fn force_catch_up(&self) -> Result<Vec<RepoPath>> {
        let git = self.git();
        let merge = git
            .command(["merge", "--quiet", "--no-ff", "--no-commit"])
            .arg(self.target);
        merge.run_optional()?;
        let conflicted = git.unmerged_files()?.into_iter().map(|file| file.path).collect();

        let commit = self.commit_files(self.target)?;
        git.command(["reset", "--quiet", "--hard", commit.as_str()]).run()?;
        Ok(conflicted)
    }

    /// Commits everything without hooks, so that the work can continue in any worktree.
    pub(crate) fn park(&self) -> Result<Parked> {
        // Half a resolution can't go on the branch, but it may still be worth something.
        if self.worktree.operation_in_progress().is_some() {
            self.keep_copy()?;
            return Ok(Parked::Midway);
        }

        let git = self.git().with_config(&["commit.gpgSign=false"]);
        if self.snapshot()? != git.tree_of(&git.resolve_head()?)? {
            git.command(["commit", "--quiet", "--no-verify", "-m", UNFINISHED])
                .run()?;
        }
        Ok(Parked::Committed)
    }

    /// Puts the worktree's files on a spare branch.
    pub(crate) fn keep_copy(&self) -> Result<()> {
        self.keep(&self.commit_files(&self.git().resolve_head()?)?)
    }

    /// Like [`Self::keep_copy`], but only if the worktree has something that both the target and `tip` lack.
    pub(crate) fn keep_copy_unless_part_of(&self, tip: &CommitId) -> Result<()> {
        let git = self.git();
        let has_commits = !git.rev_list(&git.resolve_head()?, [tip, self.target])?.is_empty();
        if has_commits || !git.uncommitted_files(&[])?.is_empty() {
            self.keep_copy()?;
        }
        Ok(())
    }

    fn commit_files(&self, parent: &CommitId) -> Result<CommitId> {
        let git = self.git().with_config(&["commit.gpgSign=false"]);
        let tree = self.stage()?;
        let commit = git.command(["commit-tree", tree.as_str(), "-p", parent.as_str(), "-m", UNFINISHED]);
        Ok(CommitId::parse(commit.text()?.as_bytes())?)
    }

    /// Stages what the agent has done while resolving a conflict. The merge queue examines the conflicted files itself,
    /// but can't tell whether a binary or deleted file is meant to stay as it is. So those count if the agent `is_sure`.
    pub(crate) fn stage_resolution(&self, is_sure: bool) -> Result<()> {
        let git = self.git();
        let has_markers = |path: &RepoPath| {
            // A file that has been deleted has no markers.
            let content = std::fs::read(path.under(&self.worktree.root)).unwrap_or_default();
            content
                .split(|byte| *byte == b'\n')
                .any(|line| line.starts_with(b"<<<<<<<") || line.starts_with(b">>>>>>>"))
        };
        let conflicted = git.unmerged_files()?.into_iter().map(|file| file.path);
        let unresolved: Vec<RepoPath> = conflicted.filter(|path| !is_sure || has_markers(path)).collect();
        let changes = git.status(&["--untracked-files=all", "--ignore-submodules=dirty"], &[])?;

        let mut to_stage = Vec::new();
        let mut to_unstage = Vec::new();
        for change in changes.into_iter().filter(|change| !unresolved.contains(&change.path)) {
            if self.is_provided(&change.path) {
                if change.is_staged() {
                    to_unstage.push(change.path);
                }
            } else if change.is_unstaged() {
                to_stage.push(change.path);
            }
        }
        git.reset_index("HEAD", &to_unstage)?;
        Ok(git.add(&to_stage)?)
    }

    /// Returns whether a [snapshot](Self::snapshot) differs from where the branch started.
    pub(crate) fn has_work(&self, snapshot: &TreeId) -> Result<bool> {
        Ok(*snapshot != self.git().tree_of(&self.fork()?)?)
    }

    /// Returns whether the staged files have conflict markers that the target lacks.
    pub(crate) fn has_new_markers(&self) -> Result<bool> {
        let diff = self
            .git()
            .command(["diff", "--cached", "--no-color", "--no-ext-diff", "-G^<<<<<<< "]);
        let diff = diff.arg(self.fork()?).arg("--").run()?;
        Ok(diff
            .split(|byte| *byte == b'\n')
            .any(|line| line.starts_with(b"+<<<<<<< ")))
    }

    /// Returns whether the commits change anything.
    pub(crate) fn has_changes(&self) -> Result<bool> {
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

    /// Shows what a commit adds to the target.
    pub(crate) fn show(&self, tip: &CommitId) -> Result<String> {
        let diff = self.git().command([
            "diff",
            "--no-color",
            "--no-ext-diff",
            &format!("{}...{tip}", self.target),
        ]);
        Ok(String::from_utf8_lossy(&diff.run()?).into_owned())
    }

    /// Shows the conflicted parts of the files.
    pub(crate) fn show_conflict(&self) -> Result<String> {
        let diff = self
            .git()
            .command(["diff", "--no-color", "--no-ext-diff", "--diff-filter=U"]);
        Ok(String::from_utf8_lossy(&diff.run()?).into_owned())
    }

    pub(crate) fn list_recent_subjects(&self) -> Result<String> {
        let log = self
            .git()
            .command(["log", "--no-show-signature", "--no-merges", "-5", "--format=%s"]);
        Ok(log.arg(self.target).arg("--").text()?)
    }

    /// Takes back any commits that the agent has made directly on the target, which was at `self.target` before its turn.
    /// They stay in the worktree, so they go through the merge queue like any others.
    pub(crate) fn take_back_commits(&self, target: &str) -> Result<()> {
        let git = self.git();
        let name = branch_ref(target);
        if git.find_commit(&name)?.as_ref() == Some(self.target) {
            return Ok(());
        }

        let (tip, before, count) = match self.find_direct_commits(&name)? {
            DirectCommits::None => return Ok(()),
            DirectCommits::Buried(commit) => {
                let branch = target.to_owned();
                return Err(TeamError::UncheckedCommit { commit, branch });
            }
            DirectCommits::OnTop { tip, before, count } => (tip, before, count),
        };

        // The agent may have left the target since, so the worktree may have to go back there to get the commits.
        if git.is_ancestor(&git.resolve_head()?, &before)? {
            git.command(["switch", "--quiet", "--merge", "--detach", &name]).run()?;
        }
        // This puts the commits on the task's branch, so that they're safe before the target loses them.
        self.snapshot()?;
        git.compare_and_swap(&name, &tip, &before, "team: take back an agent's commits")?;

        // The commits have to leave the reflog too, or the merge queue would think that a person has removed them. Entry 0
        // is the move that we've just made, and each deletion brings the next commit up to entry 1.
        let entries = std::iter::repeat_n(format!("{name}@{{1}}"), count);
        git.command(["reflog", "delete", "--rewrite"]).args(entries).run()?;
        Ok(())
    }

    /// Searches the reflog of `target_ref` for commits that were made in this worktree during the turn.
    fn find_direct_commits(&self, target_ref: &str) -> Result<DirectCommits> {
        let git = self.git();

        // The reflog starts with the latest move, so the moves during the turn come first.
        let moves = git.reflog(target_ref)?;
        let moves_in_turn = moves.iter().take_while(|(commit, _)| commit != self.target).count();
        if moves_in_turn == 0 {
            return Ok(DirectCommits::None);
        }

        // Git logs a commit both for the branch and for the `HEAD` of the worktree that it was made in.
        let moves_here = git.reflog("HEAD")?;
        let is_own = |entry: &&(CommitId, String)| {
            let (_, reason) = entry;
            reason.starts_with("commit") && moves_here.contains(entry)
        };
        let count = moves[..moves_in_turn].iter().take_while(is_own).count();

        if let Some((commit, _)) = moves[count..moves_in_turn].iter().find(is_own) {
            return Ok(DirectCommits::Buried(commit.clone()));
        }
        match (&moves[..count], moves.get(count)) {
            ([(tip, _), ..], Some((before, _))) => Ok(DirectCommits::OnTop {
                tip: tip.clone(),
                before: before.clone(),
                count,
            }),
            // Either all the moves are someone else's, or the reflog doesn't say where to go back to.
            _ => Ok(DirectCommits::None),
        }
    }

    /// Puts the worktree on the branch, stages everything, and returns that as a tree.
    pub(crate) fn snapshot(&self) -> Result<TreeId> {
        let git = self.git();
        self.return_to_branch()?;

        // If the agent has committed a file that was provided, its commits are replaced by one that lacks it.
        let fork = self.fork()?;
        let commits = git.rev_list(&git.resolve_head()?, Some(&fork))?;
        let touched = git.paths_touched_by(commits.iter().map(|commit| &commit.id))?;
        if touched.iter().any(|path| self.is_provided(path)) {
            git.command(["reset", "--quiet", "--soft", fork.as_str()]).run()?;
        }

        self.stage()
    }

    /// Checks out the task's branch again if the agent has switched away. What it ended on is its work, so the branch
    /// moves there.
    fn return_to_branch(&self) -> Result<()> {
        let git = self.git();
        let name = branch_ref(self.name);
        if git.symbolic_ref("HEAD")?.as_ref() == Some(&name) {
            return Ok(());
        }

        let head = git.resolve_head()?;
        if let Some(old_tip) = git.find_commit(&name)? {
            let is_reachable = git.is_ancestor(&old_tip, &head)? || git.is_ancestor(&old_tip, self.target)?;
            if !is_reachable {
                self.keep(&old_tip)?;
            }
        }

        git.update_refs([(name.clone(), Some(&head))])?;
        git.command(["symbolic-ref", "HEAD", &name]).run()?;
        Ok(())
    }

    /// Stages everything except the files that were provided, and returns that as a tree.
    fn stage(&self) -> Result<TreeId> {
        let git = self.git();
        self.update_submodules()?;
        stage_all(self.worktree, &self.fork()?)?;

        // A file such as `.env` may have moved along with its directory. If one is missing, no file of that name is staged.
        let foreign = self.provided.iter().chain(self.installed);
        let has_moved =
            |path: &&RepoPath| path.file_name().starts_with(".env") && !path.under(&self.worktree.root).exists();
        let moved: Vec<String> = foreign.filter(has_moved).map(RepoPath::file_name).collect();

        let tree = git.write_tree()?;
        let mut staged = git.changed_paths(git.tree_of(&git.resolve_head()?)?, &tree)?;
        staged.retain(|path| self.is_provided(path) || moved.contains(&path.file_name()));
        if staged.is_empty() {
            return Ok(tree);
        }
        git.reset_index("HEAD", &staged)?;
        Ok(git.write_tree()?)
    }

    /// Puts a commit on a spare branch, which the summary names.
    pub(crate) fn keep(&self, commit: &CommitId) -> Result<()> {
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

    /// Returns whether a path was there before the first turn without being tracked. A file that the
    /// agent has added to copied dependencies, as in `vendor`, is its own work.
    pub(crate) fn is_provided(&self, path: &RepoPath) -> bool {
        if self.was_ignored.contains(path) {
            return true;
        }
        let originals = &self.team.refs.checkout.root;
        // The copies come from the person's checkout, so a file that's missing from a directory there is the agent's.
        let is_new_in =
            |dir: &RepoPath| dir.under(originals).is_dir() && path.under(originals).symlink_metadata().is_err();
        let is_copied = |prefix: &RepoPath| self.provided.contains(prefix) && !is_new_in(prefix);

        let mut prefixes = path.parents().chain([path.clone()]);
        prefixes.any(|prefix| self.installed.contains(&prefix) || is_copied(&prefix))
    }

    fn git(&self) -> Git {
        self.worktree.git.without_hooks()
    }
}
