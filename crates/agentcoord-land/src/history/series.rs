//! The commits of a branch that have yet to land.

use std::collections::BTreeSet;

use agentcoord_git::{CommitId, Git, Revision};

use super::landed::LandedCommits;
use crate::error::{LandError, Result};

#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub(crate) tip: CommitId,
    /// The base for the commits. That's the target, or its upstream if the branch started there and the target is
    /// merely behind.
    pub(crate) onto: CommitId,
    /// The branch's own commits, parents first.
    pub(crate) commits: Vec<Revision>,
    /// An upstream commit in the branch's history that has diverged from the target. It's merged, never rewritten.
    pub(crate) published: Option<CommitId>,
    /// The newest of the branch's commits that have already landed, each with its replacement.
    landed: Vec<(CommitId, CommitId)>,
}

impl Series {
    /// Finds the commits up to `tip` that `target` doesn't have, either as they are or as what they have landed as.
    pub(crate) fn find(
        git: &Git,
        records: &LandedCommits,
        tip: &CommitId,
        target: &CommitId,
        upstream: Option<&CommitId>,
    ) -> Result<Self> {
        let mut commits = git.rev_list(tip, [target])?;
        let reaches_root = commits.first().is_some_and(|first| first.parents.is_empty());
        if reaches_root && git.merge_base(tip, target)?.is_none() {
            return Err(LandError::UnrelatedHistory);
        }

        // A commit that has landed takes its ancestors with it.
        let mut landed: Vec<(CommitId, CommitId)> = Vec::new();
        while let Some(pair) = newest_landed(git, records, &commits, target)? {
            landed.push(pair);
            commits = git.rev_list(tip, landed.iter().map(|(old, _)| old).chain([target]))?;
        }

        let mut onto = target.clone();
        let mut published = None;
        // The branch may have commits from the upstream that the target lacks. They're public, so they aren't its own.
        if let Some(upstream) = upstream
            && let Some(shared) = git.merge_base(tip, upstream)?
            && commits.iter().any(|commit| commit.id == shared)
        {
            commits = git.rev_list(tip, landed.iter().map(|(old, _)| old).chain([target, &shared]))?;
            if git.is_ancestor(target, &shared)? {
                onto = shared;
            } else {
                published = Some(shared);
            }
        }

        Ok(Self {
            tip: tip.clone(),
            onto,
            commits,
            published,
            landed,
        })
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = &CommitId> {
        self.commits.iter().map(|commit| &commit.id)
    }

    /// Lists the newest of the branch's commits that have already landed.
    pub(super) fn landed_ids(&self) -> impl Iterator<Item = &CommitId> {
        self.landed.iter().map(|(old, _)| old)
    }

    pub(crate) fn contains(&self, commit: &CommitId) -> bool {
        self.ids().any(|id| id == commit)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.commits.is_empty() && self.published.is_none()
    }

    /// Returns whether the commits can be replayed one by one. Otherwise the branch is merged as a whole, so that
    /// conflicts that its own merges have resolved don't come up again.
    pub(crate) fn is_linear(&self) -> bool {
        self.published.is_none() && self.commits.iter().all(|commit| commit.parents.len() == 1)
    }

    /// Returns the oldest commit, if the series [is linear](Self::is_linear).
    pub(crate) fn first_linear_commit(&self) -> Option<&Revision> {
        if self.is_linear() { self.commits.first() } else { None }
    }

    /// Returns the commit that the series' own changes start from.
    pub(crate) fn start(&self, git: &Git) -> Result<Option<CommitId>> {
        match self.first_linear_commit() {
            Some(first) => Ok(first.parents.first().cloned()),
            None => Ok(git.merge_base(&self.tip, &self.onto)?),
        }
    }

    /// Returns the commit to merge the whole branch with.
    ///
    /// Git can't see that commits which landed under new ids are on the target. It would use an older merge base, and
    /// so miss it if the branch has since undone one of them. Making them parents of the target corrects the base.
    pub(crate) fn merge_partner(&self, git: &Git) -> Result<CommitId> {
        let mut missing = Vec::new();
        for (old, new) in &self.landed {
            if !git.is_ancestor(new, &self.tip)? {
                missing.push(old);
            }
        }
        self.with_parents(git, &missing)
    }

    /// Like [`Self::merge_partner`], but also for the landed commits whose replacements the branch has merged. Returns
    /// `None` if there are none of those.
    pub(super) fn strict_merge_partner(&self, git: &Git) -> Result<Option<CommitId>> {
        if self.landed.is_empty() || self.is_linear() {
            return Ok(None);
        }
        let partner = self.with_parents(git, &self.landed_ids().collect::<Vec<_>>())?;
        Ok((partner != self.merge_partner(git)?).then_some(partner))
    }

    /// Lists the commits that someone has cherry-picked onto the target. The same patch by another author, or from
    /// another time, is a change of its own.
    pub(crate) fn find_cherry_picked(&self, git: &Git) -> Result<BTreeSet<CommitId>> {
        // Landed commits are on both sides under different ids, and would be mistaken for picks of later ones.
        if !self.landed.is_empty() {
            return Ok(BTreeSet::new());
        }

        let options = [
            "rev-list",
            "--cherry-mark",
            "--no-merges",
            "--no-commit-header",
            "--format=%m%H %ae %at %s",
        ];
        let listing = git
            .command(options)
            .arg(format!("{}...{}", self.onto, self.tip))
            .memoized()
            .text()?;

        // Git marks a commit with `=` if the other side has one with the same patch. The rest of such a line is the
        // commit's id and its origin, as in `=1a2b3c ann@example.com 1700000000 Add a login page`.
        let mut on_branch = Vec::new();
        let mut target_origins = Vec::new();
        for (id, origin) in listing
            .lines()
            .filter_map(|line| line.strip_prefix('=')?.split_once(' '))
        {
            if self.ids().any(|own| own.as_str() == id) {
                on_branch.push((id, origin));
            } else {
                target_origins.push(origin);
            }
        }

        // Two commits on the branch can be equal too, and a third one on the target only stands for the older of them.
        // So go from oldest to newest, and use up each of the target's commits once it has been matched.
        let mut picked = BTreeSet::new();
        for (id, origin) in on_branch.into_iter().rev() {
            if let Some(at) = target_origins.iter().position(|known| *known == origin) {
                target_origins.swap_remove(at);
                picked.insert(CommitId::parse(id)?);
            }
        }
        Ok(picked)
    }

    /// Returns a commit that has the files of `onto`, and has `extra` in its history too.
    fn with_parents(&self, git: &Git, extra: &[&CommitId]) -> Result<CommitId> {
        if extra.is_empty() {
            return Ok(self.onto.clone());
        }

        let mut partner = git.read_commit(&self.tip)?;
        partner.tree = git.tree_of(&self.onto)?;
        partner.parents = std::iter::once(&self.onto)
            .chain(extra.iter().copied())
            .cloned()
            .collect();
        partner.set_message("Mark the commits that have already landed as merged");
        Ok(git.write_commit(&partner)?)
    }
}

/// Returns the commit that the changes of `tip` start from, not counting those that have landed on `target`. A branch
/// that has merges, or nothing left to land, has none.
pub fn find_series_start(git: &Git, tip: &CommitId, target: &CommitId) -> Result<Option<CommitId>> {
    let series = Series::find(git, &LandedCommits::load(git)?, tip, target, None)?;
    Ok(series
        .first_linear_commit()
        .and_then(|first| first.parents.first().cloned()))
}

fn newest_landed(
    git: &Git,
    records: &LandedCommits,
    commits: &[Revision],
    target: &CommitId,
) -> Result<Option<(CommitId, CommitId)>> {
    for commit in commits.iter().rev() {
        if let Some(new) = records.find_replacement(git, &commit.id, target)? {
            return Ok(Some((commit.id.clone(), new)));
        }
    }
    Ok(None)
}
