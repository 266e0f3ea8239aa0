//! Finds where a run's branch and its base are, here and in what git has fetched.

use agentcoord_git::{CommitId, branch_name, branch_ref};
use agentcoord_land::{LandContext, OpenPullRequest};

use crate::error::Result;
use crate::git::refs::Refs;
use crate::git::trailers::Trailers;
use crate::record::RunRecord;

/// The commits that a run's state depends on.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Tips {
    /// The run's branch, unless that's gone.
    pub(crate) branch: Option<CommitId>,
    pub(crate) has_local_branch: bool,
    /// How the remote's copy of the branch differs, if that matters.
    pub(crate) pushed: Option<PushedCopy>,
    /// The base, if the run has one.
    pub(crate) base: Option<CommitId>,
    /// The remote's copy of the base, if it has commits that `base` lacks, or may have merged the pull request.
    pub(crate) fetched_base: Option<Upstream>,
    pub(crate) pull_request: Option<OpenPullRequest>,
    /// Whether the branch has changes that its pull request lacks.
    pub(crate) is_pull_request_behind: bool,
    /// Whether other machines may have landed commits that this clone has yet to fetch.
    pub(crate) may_be_behind: bool,
}

/// A remote's copy of a branch, as of the last fetch.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Upstream {
    pub(crate) remote: String,
    pub(crate) branch: String,
    pub(crate) commit: CommitId,
}

/// Why the copy of a run's branch on this remote has commits that the local one lacks.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PushedCopy {
    /// Someone else has pushed them.
    Ahead(String),
    /// The person has rewritten the local branch, and a team would build on the remote's.
    Outdated(String),
}

impl Tips {
    pub(crate) fn read(context: LandContext<'_>, record: &RunRecord) -> Result<Self> {
        let refs = &Refs::new(context);
        let git = refs.git();
        let local = git.find_commit(&branch_ref(&record.target))?;
        let mut tips = Self {
            has_local_branch: local.is_some(),
            may_be_behind: refs.remote.is_some(),
            pull_request: context.find_open_pull_request(&record.target)?,
            branch: local,
            ..Self::default()
        };

        // A new branch may track the one that it was created from, which is no copy of it.
        let copy = find_upstream(refs, &record.target)?.filter(|upstream| upstream.branch == record.target);
        if let Some(copy) = &copy {
            tips.add_pushed_copy(refs, record, copy.clone())?;
        }
        if let (Some(request), Some(tip)) = (&tips.pull_request, &tips.branch)
            && *tip != request.tip
        {
            // The new commits may have been pulled from the pull request, or pushed to it with git.
            tips.is_pull_request_behind = match &copy {
                Some(copy) => !refs.is_merged(tip, &copy.commit)?,
                None => true,
            };
        }
        if let Some(base) = &record.base {
            tips.add_base(refs, record, base)?;
        }
        Ok(tips)
    }

    /// Replaces the branch and the base with those that a command has just looked up, and is going to act on.
    pub(crate) fn at(mut self, branch: Option<&CommitId>, base: Option<&CommitId>) -> Self {
        if self.base.as_ref() != base {
            self.fetched_base = None;
        }
        Self {
            branch: branch.cloned(),
            base: base.cloned(),
            may_be_behind: false,
            ..self
        }
    }

    fn add_pushed_copy(&mut self, refs: &Refs, record: &RunRecord, upstream: Upstream) -> Result<()> {
        let git = refs.git();
        let Upstream { remote, branch, commit } = upstream;
        // With `land.remote`, tasks land on the remote's copy, and the local one only follows.
        let is_original = refs.remote.is_some();
        let local = match &self.branch {
            Some(local) if git.is_ancestor(&commit, local)? => return Ok(()),
            Some(local) if record.base.is_some() => local,
            _ => {
                if is_original {
                    self.branch = Some(commit);
                }
                return Ok(());
            }
        };

        let was_here = refs.find_fork_point(&branch_ref(&branch), &commit)?.as_ref() == Some(&commit);
        if was_here {
            self.pushed = is_original.then_some(PushedCopy::Outdated(remote));
            return Ok(());
        }
        let is_behind = git.is_ancestor(local, &commit)?;
        if is_original && is_behind {
            self.branch = Some(commit.clone());
        }

        // It may also be left from an earlier run, or be the rebased copy that we've pushed for a pull request.
        let trailers = Trailers::scan(git, &commit)?;
        let is_same_run = is_behind
            || record
                .list_landed()
                .any(|(entry, _)| trailers.find(&entry.mark).is_some());
        let log = git.reflog(&format!("refs/remotes/{remote}/{branch}"))?;
        let is_our_push = log.first().is_some_and(|(_, reason)| reason == "update by push");
        if is_same_run && !is_our_push {
            self.pushed = Some(PushedCopy::Ahead(remote));
        }
        Ok(())
    }

    fn add_base(&mut self, refs: &Refs, record: &RunRecord, name: &str) -> Result<()> {
        let git = refs.git();
        let upstream = find_upstream(refs, name)?;
        let Some(local) = git.find_commit(&branch_ref(name))? else {
            // A feature branch may have been merged and deleted in turn. A start would take the current one instead.
            let merged_at = record.merged_at.as_ref().map(|commit| git.find_commit(commit.as_str()));
            let known = merged_at.transpose()?.flatten().or(upstream.map(|one| one.commit));
            self.base = known.or(git.find_head()?);
            return Ok(());
        };

        if let Some(upstream) = upstream
            && upstream.commit != local
            && (self.pull_request.is_some() || !git.is_ancestor(&upstream.commit, &local)?)
        {
            self.fetched_base = Some(upstream);
        }
        self.base = Some(local);
        Ok(())
    }
}

/// Looks on `land.remote`, or else at the branch's upstream, or else on `origin`, as after a push without `-u`.
pub(crate) fn find_upstream(refs: &Refs, branch: &str) -> Result<Option<Upstream>> {
    let git = refs.git();
    if git.list_refs("refs/remotes/")?.is_empty() {
        return Ok(None);
    }

    let (remote, branch) = match &refs.remote {
        Some(remote) => (remote.clone(), branch.to_owned()),
        None => {
            let format = "--format=%(upstream:remotename) %(upstream:remoteref)";
            let line = git.command(["for-each-ref", format, &branch_ref(branch)]).text()?;
            let tracked = line
                .split_once(' ')
                .and_then(|(remote, name)| Some((remote, branch_name(name)?)));
            let (remote, branch) = tracked.unwrap_or(("origin", branch));
            (remote.to_owned(), branch.to_owned())
        }
    };
    let commit = git.find_commit(&format!("refs/remotes/{remote}/{branch}"))?;
    Ok(commit.map(|commit| Upstream { remote, branch, commit }))
}
