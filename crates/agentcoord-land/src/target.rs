//! The branch that others land on, and its counterpart on a remote.

use std::time::Duration;

use agentcoord_git::{CommitId, Git, GitError, Interrupt, branch_ref};
use serde::{Deserialize, Serialize};

use crate::error::{LandError, Result};

const USUAL_NAMES: [&str; 3] = ["main", "master", "trunk"];
const FETCH_ATTEMPTS: u32 = 4;
const FETCH_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How a commit that has passed the check reaches the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    /// Only the local branch moves.
    Local,
    /// It's pushed to this remote first.
    Push(String),
    /// It's merged through a pull request on this remote.
    PullRequest(String),
}

/// The branch that others land on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Its name, without `refs/heads/`.
    pub branch: String,
    /// How commits get there.
    pub delivery: Delivery,
}

/// Where the target was at one moment. Moving it later fails if this is no longer true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TargetState {
    pub(crate) local: CommitId,
    pub(crate) remote: Option<CommitId>,
    /// Whichever of the two is ahead. Branches are replayed on top of it.
    pub(crate) base: CommitId,
}

impl Target {
    /// Finds the branch that `named` names, or else origin's default branch, or else one with a usual name.
    pub fn find(git: &Git, named: Option<&str>, delivery: Delivery) -> Result<Self> {
        let candidates = match named {
            Some(name) => vec![name.to_owned()],
            None => list_default_names(git)?,
        };

        for branch in candidates {
            if git.find_commit(&branch_ref(&branch))?.is_some() {
                return Ok(Self { branch, delivery });
            }
        }
        Err(LandError::NoTarget(named.unwrap_or(USUAL_NAMES[0]).to_owned()))
    }

    /// Returns the name of the lock whose holder is at the head of the target's queue.
    pub fn lock_name(&self) -> String {
        format!("@land/{}", self.branch)
    }

    /// Returns whether a commit is on the target, here or on the remote as of the last fetch.
    pub fn contains(&self, git: &Git, commit: &CommitId) -> Result<bool> {
        for tip in self.tips(git)? {
            if git.is_ancestor(commit, &tip)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the local branch's commit and, if there's a remote, the one last fetched from there.
    pub(crate) fn tips(&self, git: &Git) -> Result<Vec<CommitId>> {
        let mut tips = vec![git.resolve(&branch_ref(&self.branch))?];
        if let Some(remote) = self.remote() {
            tips.extend(git.find_commit(&self.tracking_ref(remote))?);
        }
        Ok(tips)
    }

    /// Returns the commit that the target's upstream is at. Its history is public, and must never be rewritten.
    pub(crate) fn upstream(&self, git: &Git) -> Result<Option<CommitId>> {
        let query = ["for-each-ref", "--format=%(upstream)", &branch_ref(&self.branch)];
        let configured = git.command(query).text()?;

        let name = match self.remote() {
            Some(remote) => self.tracking_ref(remote),
            None if configured.starts_with("refs/remotes/") => configured,
            // The branch has no upstream, or tracks another local branch.
            None => self.tracking_ref("origin"),
        };
        Ok(git.find_commit(&name)?)
    }

    /// Updates the remote-tracking branch, if there's a remote.
    pub fn fetch(&self, git: &Git, interrupt: &Interrupt) -> Result<()> {
        let Some(remote) = self.remote() else { return Ok(()) };
        let refspec = format!("+{}:{}", branch_ref(&self.branch), self.tracking_ref(remote));
        let options = [
            "--quiet",
            "--no-tags",
            "--no-prune",
            "--no-recurse-submodules",
            "--no-write-fetch-head",
        ];

        let mut attempt = 1;
        loop {
            let fetch = git
                .command(["fetch", "--no-auto-maintenance"])
                .args(options)
                .args(["--", remote, &refspec]);
            match fetch.until(interrupt).run() {
                // Git exits with 1 when another agent's fetch has updated the same ref first.
                Err(GitError::Failed { status, .. }) if status.code() == Some(1) && attempt < FETCH_ATTEMPTS => {}
                Err(GitError::Locked(_)) if attempt < FETCH_ATTEMPTS => {}
                result => return Ok(result.map(drop)?),
            }
            std::thread::sleep(FETCH_RETRY_DELAY * attempt);
            attempt += 1;
        }
    }

    /// Like [`fetch`](Self::fetch), but continues with what we last fetched if the remote takes longer than `limit`.
    pub(crate) fn fetch_briefly(&self, git: &Git, limit: Duration, interrupt: &Interrupt) -> Result<()> {
        let Some(remote) = self.remote() else { return Ok(()) };
        // Before the first fetch, there's nothing to fall back on.
        if git.find_commit(&self.tracking_ref(remote))?.is_none() {
            return self.fetch(git, interrupt);
        }

        match self.fetch(git, &interrupt.at_most(limit)) {
            Err(LandError::Git(GitError::TimedOut { .. })) => Ok(()),
            fetched => fetched,
        }
    }

    /// Reads where the target is, as of the last fetch.
    pub(crate) fn state(&self, git: &Git) -> Result<TargetState> {
        let local = git.resolve(&branch_ref(&self.branch))?;
        let Some(name) = self.remote() else {
            return Ok(TargetState {
                base: local.clone(),
                local,
                remote: None,
            });
        };

        let remote = git.resolve(&self.tracking_ref(name))?;
        if git.is_ancestor(&local, &remote)? {
            return Ok(TargetState {
                local,
                base: remote.clone(),
                remote: Some(remote),
            });
        }

        let branch = self.branch.clone();
        if !git.is_ancestor(&remote, &local)? {
            return Err(LandError::Diverged {
                branch,
                remote: name.to_owned(),
            });
        }

        // The local branch also looks ahead after someone has force-pushed commits away. They mustn't come back.
        let fork_point = git.command(["merge-base", "--fork-point", &self.tracking_ref(name), local.as_str()]);
        if let Some(commit) = fork_point.run_optional()?.map(CommitId::parse).transpose()?
            && !git.is_ancestor(&commit, &remote)?
        {
            return Err(LandError::RemovedFromRemote {
                branch,
                remote: name.to_owned(),
                commit,
            });
        }
        Ok(TargetState {
            base: local.clone(),
            local,
            remote: Some(remote),
        })
    }

    /// Fails if a pull request for `tip`, on top of `base`, would publish commits that the branch doesn't contain.
    pub(crate) fn ensure_nothing_else_is_published(&self, git: &Git, base: &CommitId, tip: &CommitId) -> Result<()> {
        let Delivery::PullRequest(remote) = &self.delivery else {
            return Ok(());
        };
        let others = git.command(["log", "--format=%h %s", base.as_str(), "--not", tip.as_str()]);
        let others = others.arg(self.tracking_ref(remote)).arg("--").text()?;
        if others.is_empty() {
            return Ok(());
        }

        Err(LandError::PublishesOtherCommits {
            branch: self.branch.clone(),
            remote: remote.clone(),
            commits: others.lines().map(str::to_owned).collect(),
        })
    }

    /// Returns the name of the ref that tracks it on a remote.
    pub fn tracking_ref(&self, remote: &str) -> String {
        format!("refs/remotes/{remote}/{}", self.branch)
    }

    pub(crate) fn remote(&self) -> Option<&str> {
        match &self.delivery {
            Delivery::Local => None,
            Delivery::Push(remote) | Delivery::PullRequest(remote) => Some(remote),
        }
    }
}

/// Lists the names that the target may have if the settings give none, with the likeliest first.
fn list_default_names(git: &Git) -> Result<Vec<String>> {
    let mut names = Vec::new();

    // After the server renames its default branch, origin/HEAD still names the old one, so check that it exists.
    if let Some(default) = git.symbolic_ref("refs/remotes/origin/HEAD")?
        && git.find_commit(&default)?.is_some()
    {
        names.extend(default.strip_prefix("refs/remotes/origin/").map(str::to_owned));
    }
    names.extend(USUAL_NAMES.map(str::to_owned));
    Ok(names)
}
