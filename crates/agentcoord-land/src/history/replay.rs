//! Rebuilds a series on top of its target.
//!
//! The new commits depend only on the old ones and on the target, so every process that replays the same series gets
//! the same ids.

use agentcoord_git::{Attributes, Checkout, CommitId, MergedTree, RepoPath, TreeId};

use super::plan::{PlanUpdate, TICK_SUBJECT};
use super::series::Series;
use crate::auto_merge::{self, AutoMerge, AutoMergeScope};
use crate::error::{LandError, Result};

#[derive(Debug)]
pub(crate) enum Replay {
    Done(Replayed),
    /// The conflicted files, some of which may be auto-mergeable. A conflict over directories may name none.
    Conflict(Vec<RepoPath>),
}

#[derive(Clone, Debug)]
pub(crate) struct Replayed {
    /// The last new commit, or the target itself if it already has every change.
    pub(crate) commit: CommitId,
    pub(crate) tree: TreeId,
    pub(crate) auto_merged: Vec<AutoMerge>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplayOptions<'a> {
    pub(crate) is_squashed: bool,
    /// The subject of a squashed commit, instead of the first commit's.
    pub(crate) title: Option<&'a str>,
    pub(crate) auto_merge: AutoMergeScope,
    pub(crate) plan: Option<&'a PlanUpdate>,
}

/// Rebuilds `series` on its target, in the first of these ways that applies:
///
/// 1. An empty series leaves the target as it is.
/// 2. A branch that already contains the target is fast-forwarded, unless it's to be squashed.
/// 3. A branch that's to be squashed, or isn't linear, is merged as a whole.
/// 4. Otherwise, its commits are cherry-picked one by one.
pub(crate) fn replay(checkout: &Checkout, series: &Series, branch: &str, options: ReplayOptions<'_>) -> Result<Replay> {
    let git = &checkout.git;
    let unchanged = |commit: &CommitId| -> Result<Replay> {
        Ok(Replay::Done(Replayed {
            commit: commit.clone(),
            tree: git.tree_of(commit)?,
            auto_merged: Vec::new(),
        }))
    };

    if series.is_empty() {
        return unchanged(&series.onto);
    }
    ensure_nothing_returns(checkout, series)?;

    // The commits keep their ids and signatures.
    let is_fast_forward = !options.is_squashed && git.is_ancestor(&series.onto, &series.tip)?;
    if is_fast_forward && options.plan.is_none() {
        return unchanged(&series.tip);
    }

    let edited_plan = match options.plan {
        Some(plan) if plan.is_edited(git, series)? => Some(plan),
        _ => None,
    };
    let replayer = Replayer {
        checkout,
        series,
        options,
        edited_plan,
        attributes: Attributes::load(checkout, &series.onto)?,
        auto_merged: Vec::new(),
    };
    if is_fast_forward {
        replayer.finish_on(series.tip.clone(), git.tree_of(&series.tip)?)
    } else if options.is_squashed || !series.is_linear() {
        replayer.merge_whole(branch)
    } else {
        replayer.pick_each()
    }
}

/// Fails if merging the target into the branch has brought back a change that landed and was then undone. Git's own
/// merge does that, because it doesn't know that the branch's copy of the commit has landed. We can't tell whether the
/// agent meant to keep it.
fn ensure_nothing_returns(checkout: &Checkout, series: &Series) -> Result<()> {
    let git = &checkout.git;
    let Some(strict_partner) = series.strict_merge_partner(git)? else {
        return Ok(());
    };

    // The two merges differ only in their base. The strict one knows that the branch's landed commits are on the
    // target, so if the target has since undone one of them, it stays undone. The usual one takes that change for new
    // work by the branch, and keeps it. So wherever the results differ, an undone change is coming back.
    let attributes = Attributes::load(checkout, &series.onto)?;
    let usual = attributes.merge(&series.merge_partner(git)?, &series.tip)?;
    let strict = attributes.merge(&strict_partner, &series.tip)?;

    // Conflicted files prove nothing, because their markers can differ between the two merges.
    let conflicted: Vec<&RepoPath> = usual
        .conflicts
        .iter()
        .chain(&strict.conflicts)
        .map(|file| &file.path)
        .collect();
    let mut returning = git.changed_paths(&usual.tree, &strict.tree)?;
    returning.retain(|path| !conflicted.contains(&path));
    if returning.is_empty() {
        Ok(())
    } else {
        Err(LandError::UndoneChangeReturns(returning))
    }
}

/// What's left of a merge after auto-merging.
enum Resolution {
    Clean(TreeId),
    /// The files that the agent has to resolve.
    Conflict(Vec<RepoPath>),
}

struct Replayer<'a> {
    checkout: &'a Checkout,
    series: &'a Series,
    options: ReplayOptions<'a>,
    /// The run's plan, if the target has changed it.
    edited_plan: Option<&'a PlanUpdate>,
    attributes: Attributes,
    auto_merged: Vec<AutoMerge>,
}

impl Replayer<'_> {
    fn pick_each(mut self) -> Result<Replay> {
        let git = &self.checkout.git;
        let mut head = self.series.onto.clone();
        let mut head_tree = git.tree_of(&head)?;

        let cherry_picked = self.series.find_cherry_picked(git)?;
        for revision in &self.series.commits {
            if cherry_picked.contains(&revision.id) {
                continue;
            }

            let parent = &revision.parents[0];
            let picked = self.hold_back_plan(&revision.id, parent, &head_tree)?;
            let merged = self.attributes.merge_from(parent, &head_tree, &picked)?;
            let tree = match self.resolve(merged, &head)? {
                Resolution::Clean(tree) => tree,
                Resolution::Conflict(conflicts) => return Ok(Replay::Conflict(conflicts)),
            };

            // A commit whose changes are already there is dropped, but one that was empty to begin with stays.
            let mut commit = git.read_commit(&revision.id)?;
            if tree == head_tree && commit.tree != git.tree_of(parent)? {
                continue;
            }

            commit.tree = tree.clone();
            commit.parents = vec![head];
            head = git.write_commit(&commit)?;
            head_tree = tree;
        }
        self.finish_on(head, head_tree)
    }

    /// Ends the replay at `head`, or with one more commit if the plan has to be ticked.
    fn finish_on(self, mut head: CommitId, head_tree: TreeId) -> Result<Replay> {
        let git = &self.checkout.git;
        let tree = self.update_plan(&head_tree)?;
        if tree != head_tree {
            let mut commit = git.read_commit(&self.series.tip)?;
            commit.tree = tree.clone();
            commit.parents = vec![head];
            commit.set_message(TICK_SUBJECT);
            head = git.write_commit(&commit)?;
        }

        Ok(Replay::Done(Replayed {
            commit: head,
            tree,
            auto_merged: self.auto_merged,
        }))
    }

    fn hold_back_plan(&self, commit: &CommitId, ancestor: &CommitId, ours: &TreeId) -> Result<CommitId> {
        match self.edited_plan {
            Some(plan) => plan.hold_back(&self.attributes, commit, ancestor, ours),
            None => Ok(commit.clone()),
        }
    }

    fn update_plan(&self, tree: &TreeId) -> Result<TreeId> {
        match self.options.plan {
            Some(plan) => plan.apply(&self.attributes, &self.series.onto, tree),
            None => Ok(tree.clone()),
        }
    }

    /// Lands the whole branch as one commit, which is either a squash or a merge.
    fn merge_whole(mut self, branch: &str) -> Result<Replay> {
        let git = &self.checkout.git;
        let Series { tip, onto, .. } = self.series;

        let merged = self.merge_tip()?;
        let tree = match self.resolve(merged, onto)? {
            Resolution::Clean(tree) => self.update_plan(&tree)?,
            Resolution::Conflict(conflicts) => return Ok(Replay::Conflict(conflicts)),
        };
        if tree == git.tree_of(onto)? {
            return Ok(Replay::Done(Replayed {
                commit: onto.clone(),
                tree,
                auto_merged: Vec::new(),
            }));
        }

        let mut commit = git.read_commit(tip)?;
        commit.tree = tree.clone();
        commit.parents = self.choose_parents();
        commit.set_message(&self.compose_message(branch)?);
        Ok(Replay::Done(Replayed {
            commit: git.write_commit(&commit)?,
            tree,
            auto_merged: self.auto_merged,
        }))
    }

    /// Merges the files of the branch's tip with the target's, without making a commit.
    fn merge_tip(&self) -> Result<MergedTree> {
        let git = &self.checkout.git;
        let Series { tip, onto, .. } = self.series;

        let partner = self.series.merge_partner(git)?;
        let theirs = match self.edited_plan {
            Some(_) => {
                let ancestor = git.merge_base(&partner, tip)?.ok_or(LandError::UnrelatedHistory)?;
                self.hold_back_plan(tip, &ancestor, &git.tree_of(onto)?)?
            }
            None => tip.clone(),
        };
        Ok(self.attributes.merge(&partner, &theirs)?)
    }

    /// Returns the parents of the commit that lands the whole branch.
    fn choose_parents(&self) -> Vec<CommitId> {
        let mut parents = vec![self.series.onto.clone()];
        if self.options.is_squashed {
            // Commits that are already public stay in the history, even when the branch's own are squashed.
            parents.extend(self.series.published.clone());
        } else {
            parents.push(self.series.tip.clone());
        }
        parents
    }

    /// Returns the message of the commit that lands the whole branch. A squash repeats the messages of the branch's
    /// commits, except for its merges.
    fn compose_message(&self, branch: &str) -> Result<String> {
        let non_merges: Vec<&CommitId> = self
            .series
            .commits
            .iter()
            .filter(|commit| commit.parents.len() < 2)
            .map(|commit| &commit.id)
            .collect();
        if !self.options.is_squashed || non_merges.is_empty() {
            return Ok(format!("Merge branch '{branch}'"));
        }

        let messages = self.checkout.git.messages(non_merges)?;
        Ok(match self.options.title {
            Some(title) => format!("{title}\n\n{messages}"),
            None => messages,
        })
    }

    /// Auto-merges the conflicts of a merge onto `head`.
    fn resolve(&mut self, merged: MergedTree, head: &CommitId) -> Result<Resolution> {
        if merged.has_structural_conflict {
            let paths = merged.conflicts.into_iter().map(|file| file.path).collect();
            return Ok(Resolution::Conflict(paths));
        }
        if merged.conflicts.is_empty() {
            return Ok(Resolution::Clean(merged.tree));
        }

        // Either side can forbid line merges.
        let branch_attributes = Attributes::load(self.checkout, &self.series.tip)?;
        let attributes = [self.attributes.git(), branch_attributes.git()];

        let mut entries = Vec::new();
        let mut unresolved = Vec::new();
        for file in &merged.conflicts {
            match auto_merge::resolve(self.checkout, self.options.auto_merge, &attributes, head, file)? {
                Some((entry, auto_merge)) => {
                    entries.push(entry);
                    auto_merge.add_to(&mut self.auto_merged);
                }
                None => unresolved.push(file.path.clone()),
            }
        }

        if !unresolved.is_empty() {
            return Ok(Resolution::Conflict(unresolved));
        }
        let tree = self.attributes.replace_in_tree(&merged.tree, &entries)?;
        Ok(Resolution::Clean(tree))
    }
}
