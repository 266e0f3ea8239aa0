//! Refs and ancestry.

use std::path::Path;

use agentcoord_system::files::has_dot_git;

use crate::command::Git;
use crate::error::{GitError, Result};
use crate::id::{CommitId, TreeId};
use crate::ref_files::RefValue;

/// Comes before the branch in the reflog entry of [`Git::leave_branch`].
const LEFT_BEHIND: &str = "; left behind by ";

/// Returns the full name of a branch's ref.
pub fn branch_ref(branch: &str) -> String {
    format!("refs/heads/{branch}")
}

/// Returns the name of the branch that a full ref stands for, or `None` if it isn't a branch.
pub fn branch_name(full_ref: &str) -> Option<&str> {
    full_ref.strip_prefix("refs/heads/")
}

/// Returns the commit that's checked out at `root`, or `None` if there isn't one yet or git can't tell.
pub fn read_head(root: &Path) -> Option<CommitId> {
    // If `root` isn't a checkout, git would answer for one that encloses it.
    if !has_dot_git(root) {
        return None;
    }
    Git::at(root).find_head().ok().flatten()
}

impl Git {
    /// Resolves a revision to a commit, or to `None` if there's no such commit.
    pub fn find_commit(&self, revision: &str) -> Result<Option<CommitId>> {
        match self.ref_files().and_then(|files| files.follow(revision)) {
            Some(RefValue::Commit(commit)) => return Ok(Some(commit)),
            Some(RefValue::Missing) => return Ok(None),
            Some(RefValue::Symbolic(_)) | None => {}
        }

        let found = self.command(["rev-parse", "--verify", "--quiet", &format!("{revision}^{{commit}}")]);
        found.run_optional()?.map(CommitId::parse).transpose()
    }

    /// Resolves a revision that must exist.
    pub fn resolve(&self, revision: &str) -> Result<CommitId> {
        if let Some(RefValue::Commit(commit)) = self.ref_files().and_then(|files| files.follow(revision)) {
            return Ok(commit);
        }
        CommitId::parse(
            self.command(["rev-parse", "--verify", &format!("{revision}^{{commit}}")])
                .run()?,
        )
    }

    /// Returns the commit that's checked out, or `None` if the branch has no commits yet.
    pub fn find_head(&self) -> Result<Option<CommitId>> {
        self.find_commit("HEAD")
    }

    /// Returns the commit that's checked out, which must exist.
    pub fn resolve_head(&self) -> Result<CommitId> {
        self.resolve("HEAD")
    }

    /// Returns the first parent of a commit, which must have one.
    pub fn parent_of(&self, commit: &CommitId) -> Result<CommitId> {
        self.resolve(&format!("{commit}^"))
    }

    /// Returns the tree of a commit.
    pub fn tree_of(&self, commit: &CommitId) -> Result<TreeId> {
        Ok(self.read_commit(commit)?.tree)
    }

    /// Returns the shortest unambiguous form of an id, as git would print it.
    pub fn abbreviate(&self, commit: &CommitId) -> Result<String> {
        self.command(["rev-parse", "--short"]).arg(commit).text()
    }

    /// Returns the ref that a symbolic ref points to, or `None` if it isn't symbolic.
    pub fn symbolic_ref(&self, name: &str) -> Result<Option<String>> {
        if let Some(files) = self.ref_files() {
            let is_direct = |name: &str| matches!(files.read(name), Some(RefValue::Commit(_) | RefValue::Missing));
            match files.read(name) {
                Some(RefValue::Symbolic(target)) if is_direct(&target) => return Ok(Some(target)),
                Some(RefValue::Commit(_) | RefValue::Missing) => return Ok(None),
                Some(RefValue::Symbolic(_)) | None => {}
            }
        }

        let Some(target) = self.command(["symbolic-ref", "--quiet", name]).run_optional()? else {
            return Ok(None);
        };
        let target = String::from_utf8(target).map_err(|error| GitError::unexpected(error.as_bytes()))?;
        Ok(Some(target.trim_end_matches('\n').to_owned()))
    }

    /// Returns the name of the branch that's checked out, or `None` if HEAD is detached.
    pub fn current_branch(&self) -> Result<Option<String>> {
        Ok(self
            .symbolic_ref("HEAD")?
            .and_then(|name| branch_name(&name).map(str::to_owned)))
    }

    /// Returns whether `ancestor` is `descendant`, or in its history.
    pub fn is_ancestor(&self, ancestor: &CommitId, descendant: &CommitId) -> Result<bool> {
        if ancestor == descendant {
            return Ok(true);
        }
        Ok(self
            .command(["merge-base", "--is-ancestor"])
            .args([ancestor, descendant])
            .memoized()
            .run_optional()?
            .is_some())
    }

    /// Returns the newest commit that two histories share.
    pub fn merge_base(&self, one: &CommitId, other: &CommitId) -> Result<Option<CommitId>> {
        if one == other {
            return Ok(Some(one.clone()));
        }
        self.command(["merge-base"])
            .args([one, other])
            .memoized()
            .run_optional()?
            .map(CommitId::parse)
            .transpose()
    }

    /// Moves a ref to `new`, and fails unless it's at `expected`.
    pub fn compare_and_swap(&self, name: &str, expected: &CommitId, new: &CommitId, reason: &str) -> Result<()> {
        self.in_own_process_group()
            .command(["update-ref", "-m", reason, name])
            .args([new, expected])
            .run()
            .map(drop)
    }

    /// Sets or deletes several refs in one transaction.
    pub fn update_refs<'a>(&self, changes: impl IntoIterator<Item = (String, Option<&'a CommitId>)>) -> Result<()> {
        let line = |(name, commit)| match commit {
            Some(commit) => format!("update {name} {commit}\n"),
            None => format!("delete {name}\n"),
        };
        let script: String = changes.into_iter().map(line).collect();
        if script.is_empty() {
            return Ok(());
        }
        self.in_own_process_group()
            .without_hooks()
            .command(["update-ref", "--stdin"])
            .stdin(script)
            .run()
            .map(drop)
    }

    /// Lists the full names of the refs below a prefix.
    pub fn list_refs(&self, prefix: &str) -> Result<Vec<String>> {
        if let Some(names) = self.ref_files().and_then(|files| files.list(prefix)) {
            return Ok(names);
        }
        let names = self.command(["for-each-ref", "--format=%(refname)", prefix]).text()?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// Lists the commits that a ref has been at, newest first, each with its tree.
    pub fn former_commits(&self, name: &str) -> Result<Vec<(CommitId, TreeId)>> {
        let walk = self.command(["log", "--walk-reflogs", "--format=%H %T", name, "--"]);
        let entry = |(commit, tree)| Ok((CommitId::parse(commit)?, TreeId::parse(tree)?));
        let log = walk.text()?;
        log.lines().filter_map(|line| line.split_once(' ')).map(entry).collect()
    }

    /// Detaches `HEAD` where it is, so that `branch` can move on without this checkout.
    pub fn leave_branch(&self, branch: &str, at: &CommitId, reason: &str) -> Result<()> {
        let entry = format!("{reason}{LEFT_BEHIND}{branch}");
        let update = self.command(["update-ref", "--create-reflog", "--no-deref", "-m", &entry, "HEAD"]);
        update.args([at, at]).run().map(drop)
    }

    /// Returns the branch that was given to [`Self::leave_branch`], if nothing has been checked out since.
    pub fn find_branch_left(&self) -> Result<Option<String>> {
        if self.current_branch()?.is_some() {
            return Ok(None);
        }
        let reflog = self.reflog("HEAD")?;
        let mut since_checkout = reflog
            .iter()
            .take_while(|(_, reason)| !reason.starts_with("checkout: "));
        Ok(since_checkout.find_map(|(_, reason)| Some(reason.rsplit_once(LEFT_BEHIND)?.1.to_owned())))
    }

    /// Lists the values a ref has had, newest first, each with git's reason for the change.
    pub fn reflog(&self, name: &str) -> Result<Vec<(CommitId, String)>> {
        let log = self
            .command(["log", "--walk-reflogs", "--format=%H %gs", name, "--"])
            .text()?;
        let entry = |line: &str| {
            let (commit, reason) = line.split_once(' ').unwrap_or((line, ""));
            Ok((CommitId::parse(commit)?, reason.to_owned()))
        };
        log.lines().map(entry).collect()
    }
}
