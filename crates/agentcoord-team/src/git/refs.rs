//! Reads and moves a run's branches outside the merge queue, here and on the remote.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord::settings::keys::{LAND_REMOTE, LAND_TIMEOUT};
use agentcoord_git::{
    Attributes, Checkout, CommitId, Git, GitError, Interrupt, RepoPath, TreeEntry, TreeId, branch_ref,
};
use agentcoord_land::{Delivery, LandContext, LandError, Target, find_free_name, follow, push_branch, record_merge};
use agentcoord_system::files;
use agentcoord_util::digest::short_digest;

use crate::error::{Result, TeamError};

/// How often a change is tried while other machines keep getting there first.
pub(crate) const MAX_RACES: usize = 10;
/// The pauses before the remote is tried again. They're short, because a person may be waiting for a run to start or stop.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];

/// The branches of a repository, and of its remote if the run has one.
#[derive(Clone, Debug)]
pub(crate) struct Refs {
    pub(crate) checkout: Checkout,
    pub(crate) remote: Option<String>,
    /// The time limit for git commands that may hang.
    pub(crate) limit: Interrupt,
    /// Whether any read from the remote has worked. If so, a failure is probably temporary.
    pub(crate) has_reached_remote: Arc<AtomicBool>,
}

/// Where a branch was at one moment. Moving it fails if that's no longer true.
#[derive(Clone, Debug)]
pub(crate) struct Position {
    pub(crate) branch: String,
    pub(crate) local: Option<CommitId>,
    pub(crate) remote: Option<CommitId>,
    /// The commit to build on. That's the remote branch's, unless there's no remote, or the local branch has commits on
    /// top of it that have yet to be pushed.
    pub(crate) tip: Option<CommitId>,
    /// Whether the local branch has commits that someone has taken off the remote one.
    pub(crate) is_rewritten: bool,
    /// Whether commits have been added to both, since they were last the same.
    pub(crate) has_diverged: bool,
}

impl Refs {
    pub(crate) fn new(context: LandContext<'_>) -> Self {
        let settings = context.invocation.settings();
        Self {
            checkout: context.checkout.clone(),
            remote: settings.value(LAND_REMOTE).map(str::to_owned),
            limit: Interrupt::after(settings.duration(LAND_TIMEOUT)),
            has_reached_remote: Arc::default(),
        }
    }

    pub(crate) fn git(&self) -> &Git {
        &self.checkout.git
    }

    /// Returns an ID for the person's copy of the plan, which differs between machines, worktrees and branches.
    pub(crate) fn name_copy(&self) -> Result<String> {
        let branch = self.git().current_branch()?.unwrap_or_default();
        let root = self.checkout.root.to_string_lossy();
        Ok(short_digest([&agentcoord::internal::machine_name(), &*root, &branch]))
    }

    /// Fails if the remote is a relative path. Git resolves that from each worktree, and the agents' are elsewhere.
    pub(crate) fn ensure_remote_is_absolute(&self) -> Result<()> {
        let Some(remote) = &self.remote else { return Ok(()) };

        for is_for_push in [false, true] {
            let query = self.git().command(["remote", "get-url"]);
            // If there's no such remote, the first fetch says so.
            let Ok(url) = query.args(is_for_push.then_some("--push")).args(["--", remote]).text() else {
                break;
            };

            if is_relative_path(&url) {
                let path = self.checkout.root.join(&url);
                return Err(TeamError::RelativeRemote {
                    remote: remote.clone(),
                    path: files::real(&path).unwrap_or(path),
                    url,
                    is_for_push,
                });
            }
        }
        Ok(())
    }

    /// Returns the commit of a branch on the remote, or of the local one if there's no remote.
    pub(crate) fn fetch_branch(&self, branch: &str) -> Result<Option<CommitId>> {
        let git = self.git();
        let Some(remote) = &self.remote else {
            return Ok(git.find_commit(&branch_ref(branch))?);
        };
        self.read_remote(|| {
            if !self.is_on_remote(branch, &self.limit)? {
                return Ok(None);
            }
            let target = to_target(branch, remote);
            target.fetch(git, &self.limit)?;
            Ok(git.find_commit(&target.tracking_ref(remote))?)
        })
    }

    pub(crate) fn is_on_remote(&self, branch: &str, limit: &Interrupt) -> Result<bool> {
        let Some(remote) = &self.remote else { return Ok(false) };
        let listing = self.git().command(["ls-remote", "--", remote, &branch_ref(branch)]);
        Ok(!listing.until(limit).text()?.is_empty())
    }

    /// Runs git commands that read from the remote, and repeats them if they fail although it has been reached before.
    pub(crate) fn read_remote<T>(&self, read: impl Fn() -> Result<T>) -> Result<T> {
        let mut result = read();
        for pause in RETRY_PAUSES {
            let has_failed = matches!(result, Err(TeamError::Land(LandError::Git(GitError::Failed { .. }))));
            if !has_failed || !self.has_reached_remote.load(Ordering::SeqCst) {
                break;
            }
            std::thread::sleep(pause);
            result = read();
        }

        if result.is_ok() {
            self.has_reached_remote.store(true, Ordering::SeqCst);
        }
        result
    }

    /// Moves a ref on the remote with `push`. One that fails may still have gone through, so `fetch` then finds out
    /// where the ref is.
    pub(crate) fn write_remote(
        from: Option<&CommitId>,
        to: &CommitId,
        push: impl Fn() -> Result<()>,
        fetch: impl Fn() -> Result<Option<CommitId>>,
    ) -> Result<()> {
        let mut pauses = RETRY_PAUSES.into_iter();
        while let Err(error) = push() {
            match fetch()? {
                // The push has gone through after all.
                Some(now) if now == *to => break,
                now if now.as_ref() != from => return Err(TeamError::Overtaken),
                // The ref hasn't moved, so try again until the pauses run out.
                _ => match pauses.next() {
                    Some(pause) => std::thread::sleep(pause),
                    None => return Err(error),
                },
            }
        }
        Ok(())
    }

    /// Finds out where a branch is, here and on the remote.
    pub(crate) fn locate(&self, branch: &str) -> Result<Position> {
        let git = self.git();
        let local = git.find_commit(&branch_ref(branch))?;
        let fetched = self.fetch_branch(branch)?;
        let mut position = Position {
            branch: branch.to_owned(),
            tip: fetched.clone(),
            remote: None,
            is_rewritten: false,
            has_diverged: false,
            local,
        };
        let Some(name) = &self.remote else {
            return Ok(position);
        };
        position.remote = fetched;

        // A local branch can look ahead because it has unpushed commits, or because another machine has reset the
        // remote one. The fork point tells these apart: it's the last local commit that the remote is known to have
        // had.
        if let (Some(local), Some(remote)) = (&position.local, &position.remote) {
            let tracking = to_target(branch, name).tracking_ref(name);
            match self.find_fork_point(&tracking, local)? {
                // The remote branch is where we left it, so any further local commits are unpushed.
                Some(pushed) if pushed == *remote => position.tip = Some(local.clone()),
                // It has moved away from commits that it had.
                Some(pushed) if !git.is_ancestor(&pushed, remote)? => position.is_rewritten = true,
                // It has moved forward.
                Some(_) => position.has_diverged = !git.is_ancestor(local, remote)?,
                None => {}
            }
        }
        Ok(position)
    }

    /// Fails if building on the remote branch would undo what the person has done to the local one.
    pub(crate) fn ensure_review_is_kept(&self, position: &Position) -> Result<()> {
        let (Some(name), Some(local), Some(pushed)) = (&self.remote, &position.local, &position.remote) else {
            return Ok(());
        };
        let git = self.git();
        if position.is_rewritten || git.is_ancestor(pushed, local)? {
            return Ok(());
        }

        let (branch, remote) = (position.branch.clone(), name.clone());
        // This finds the latest of the remote's commits that the local branch has ever had.
        let shared = self.find_fork_point(&branch_ref(&branch), pushed)?;
        // If a running team has moved the branch in the meantime, `local` would look like a step back.
        if git.find_commit(&branch_ref(&branch))? != position.local {
            return Ok(());
        }

        match shared {
            Some(shared) if shared == *pushed => Err(TeamError::RewriteNotPushed { branch, remote }),
            // The person has rewritten it, and someone has pushed more in the meantime.
            Some(shared) if !git.is_ancestor(&shared, local)? => Err(TeamError::RemoteDiffers { branch, remote }),
            _ if position.has_diverged => Err(TeamError::RemoteDiffers { branch, remote }),
            // It's merely behind, or it's left from an earlier run.
            _ => Ok(()),
        }
    }

    /// Finds the latest commit in the history of `tip` that a ref has ever pointed to, according to its reflog.
    pub(crate) fn find_fork_point(&self, name: &str, tip: &CommitId) -> Result<Option<CommitId>> {
        let query = self.git().command(["merge-base", "--fork-point", name, tip.as_str()]);
        Ok(query.run_optional()?.map(CommitId::parse).transpose()?)
    }

    /// Moves a branch on the remote, and then here.
    pub(crate) fn move_branch(&self, from: &Position, to: &CommitId) -> Result<()> {
        let git = self.git();
        let branch = &from.branch;
        let expected = from.remote.as_ref();
        if let Some(remote) = &self.remote
            && expected != Some(to)
        {
            let push = || Ok(push_branch(git, remote, branch, expected, to, &self.limit)?);
            Self::write_remote(expected, to, push, || self.fetch_branch(branch))?;
        }
        self.move_local_branch(from, to)
    }

    /// Brings the local branch up to the remote one, if that's a fast-forward.
    pub(crate) fn pull(&self, from: &Position) -> Result<()> {
        match (&from.local, &from.remote) {
            (Some(local), Some(remote)) if !self.git().is_ancestor(local, remote)? => Ok(()),
            (_, Some(remote)) => self.move_local_branch(from, remote),
            (_, None) => Ok(()),
        }
    }

    fn move_local_branch(&self, from: &Position, to: &CommitId) -> Result<()> {
        let branch = from.branch.clone();
        let Some(local) = &from.local else {
            // The empty old value makes git refuse if someone else has created the branch in the meantime.
            self.git()
                .command(["update-ref", &branch_ref(&branch), to.as_str(), ""])
                .run()?;
            return Ok(());
        };

        match follow(&self.checkout, &branch, [local, to])? {
            Some(reason) => Err(TeamError::TargetStuck { branch, reason }),
            None => Ok(()),
        }
    }

    /// Prepares for a branch to move from `old` to `new`. Returns the name of a branch that keeps `old`, if anything
    /// would be lost otherwise.
    pub(crate) fn leave_behind(&self, branch: &str, old: &CommitId, new: &CommitId) -> Result<Option<String>> {
        let git = self.git();
        if git.is_ancestor(old, new)? {
            return Ok(None);
        }
        // Unfinished work on top of `old` mustn't land those commits again.
        if self.is_merged(old, new)? {
            record_merge(git, old, new)?;
            return Ok(None);
        }

        let name = find_free_name(git, &format!("{branch}-earlier"))?;
        git.update_refs([(branch_ref(&name), Some(old))])?;
        Ok(Some(name))
    }

    /// Like [`Git::is_ancestor`], for a commit that may have been garbage-collected or never fetched.
    pub(crate) fn contains(&self, tip: &CommitId, commit: &CommitId) -> Result<bool> {
        Ok(self.git().find_commit(commit.as_str())?.is_some() && self.git().is_ancestor(commit, tip)?)
    }

    /// Creates a commit as the person would, but without hooks.
    pub(crate) fn commit(&self, tree: &TreeId, parents: &[&CommitId], message: &str) -> Result<CommitId> {
        let git = self.git();
        let commit = git.command(["commit-tree", tree.as_str(), "-m", message]);
        let commit = commit.args(parents.iter().flat_map(|parent| ["-p", parent.as_str()]));
        let signing = git.is_enabled("commit.gpgSign")?.then_some("--gpg-sign");
        Ok(CommitId::parse(commit.args(signing).until(&self.limit).run()?)?)
    }

    pub(crate) fn find_file(&self, commit: &CommitId, path: &RepoPath) -> Result<Option<TreeEntry>> {
        let files = self.git().list_files(commit, std::slice::from_ref(path))?;
        Ok(files.into_iter().find(|file| file.path == *path && file.mode.is_file()))
    }

    /// Creates a commit on top of `parent` that replaces one file.
    pub(crate) fn commit_file(&self, parent: &CommitId, file: TreeEntry, message: &str) -> Result<CommitId> {
        let attributes = Attributes::load(&self.checkout, parent)?;
        let tree = attributes.replace_in_tree(&self.git().tree_of(parent)?, &[file])?;
        self.commit(&tree, &[parent], message)
    }
}

/// Returns whether a remote's URL is a relative path, such as `../origin.git`.
fn is_relative_path(url: &str) -> bool {
    let first_component = url.split('/').next().unwrap_or_default();
    let is_absolute = first_component.is_empty() || first_component.starts_with(['~', '\\']);
    // A scheme, a host and a drive all end with a colon, as in `https:`, `git@example.com:` and `C:`.
    let has_prefix = first_component.contains(':');
    !is_absolute && !has_prefix
}

fn to_target(branch: &str, remote: &str) -> Target {
    Target {
        branch: branch.to_owned(),
        delivery: Delivery::Push(remote.to_owned()),
    }
}
