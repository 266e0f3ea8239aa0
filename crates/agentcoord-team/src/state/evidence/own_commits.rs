//! Finds out what a merge on the server has done with the person's own commits.

use agentcoord_git::{Attributes, CommitId};

use super::content::{Content, Work};
use super::merge::MAX_MERGE_CANDIDATES;
use super::presence::Inquiry;
use crate::error::Result;
use crate::plan::{parse, to_repo_path};

impl Inquiry<'_> {
    /// Describes the commits on top of the team's work whose changes `base` lacks, oldest first.
    pub(super) fn list_unmerged_commits(&self, tip: &CommitId, base: &CommitId) -> Result<Vec<String>> {
        let git = self.refs.git();
        let mut unmerged = Vec::new();
        for commit in git.rev_list(tip, self.left_at.iter().chain([base]))?.iter().rev() {
            let is_task = self.landed.iter().any(|(_, landed)| **landed == commit.id);
            if is_task || self.refs.is_merged(&commit.id, base)? {
                break;
            }
            if let [parent] = &commit.parents[..]
                && Work::between(self.refs, parent.clone(), &commit.id)?.compare_with(base)? != Content::All
            {
                unmerged.insert(0, git.describe(&commit.id)?);
            }
        }
        Ok(unmerged)
    }

    /// Finds the last unpushed commit of the `local` base that has been squashed into the `fetched` one. Merging it
    /// would change nothing, except that the plan's checkboxes may conflict.
    pub(super) fn find_squashed_base(&self, local: &CommitId, fetched: &CommitId) -> Result<Option<CommitId>> {
        let git = self.refs.git();
        let plan = self.record.plan.as_deref().and_then(to_repo_path);

        for commit in git.rev_list(local, [fetched])?.iter().rev().take(MAX_MERGE_CANDIDATES) {
            let merged = Attributes::load(&self.refs.checkout, fetched)?.merge(fetched, &commit.id)?;
            let mut paths = git.changed_paths(fetched, &merged.tree)?;
            paths.extend(merged.conflicts.into_iter().map(|file| file.path));

            if let Some(plan) = &plan {
                let digest = |bytes: Option<Vec<u8>>| Some(parse(bytes?, &plan.to_string())?.digest);
                let ours = digest(git.read_file(&commit.id, plan)?);
                if ours.is_some() && ours == digest(git.read_file(fetched, plan)?) {
                    paths.retain(|path| path != plan);
                }
            }
            if paths.is_empty() && !merged.has_structural_conflict {
                return Ok(Some(commit.id.clone()));
            }
        }
        Ok(None)
    }
}
