//! Keeps a run's plan out of a replay, and then sets it to the version that the run has worked out.
//!
//! A run's ticks would conflict with any edit beside them, so they're never merged with one.

use agentcoord_git::{Attributes, CommitId, Git, ObjectId, RepoPath, TreeEntry, TreeId};
use serde::{Deserialize, Serialize};

use super::series::Series;
use crate::error::Result;

/// The subject of a commit that only ticks a plan. It passes the usual linters, because no hook sees it.
pub const TICK_SUBJECT: &str = "chore: tick the finished items in the plan";

/// What becomes of a run's plan when the run lands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanUpdate {
    /// Where the branch has the plan.
    pub old_path: RepoPath,
    /// Where the target has it. An uncommitted edit to this file stays as it is.
    pub path: RepoPath,
    /// The target's version and what replaces it, unless the plan isn't committed there.
    pub versions: Option<[ObjectId; 2]>,
}

impl PlanUpdate {
    /// Returns whether the target has changed the plan since the series started.
    pub(crate) fn is_edited(&self, git: &Git, series: &Series) -> Result<bool> {
        let Some(start) = series.start(git)? else {
            return Ok(false);
        };
        Ok(git.find_object(&start, &self.old_path)? != git.find_object(&series.onto, &self.old_path)?)
    }

    /// Returns a copy of `commit` whose plan can't conflict when its changes since `ancestor` are merged into `ours`.
    pub(super) fn hold_back(
        &self,
        attributes: &Attributes,
        commit: &CommitId,
        ancestor: &CommitId,
        ours: &TreeId,
    ) -> Result<CommitId> {
        let git = attributes.git();
        let file = match find_file(git, ours, &self.old_path)? {
            Some(file) => Some(file),
            // The target has moved or deleted the plan, which only conflicts if the branch changes it.
            None => find_file(git, &git.tree_of(ancestor)?, &self.old_path)?,
        };

        let mut copy = git.read_commit(commit)?;
        copy.tree = attributes.replace_in_tree(&copy.tree, file.as_slice())?;
        Ok(git.write_commit(&copy)?)
    }

    /// Returns `tree` with the new version. If the plan has been edited on `onto` yet again, that edit stays instead.
    pub(super) fn apply(&self, attributes: &Attributes, onto: &CommitId, tree: &TreeId) -> Result<TreeId> {
        let git = attributes.git();
        match (find_file(git, &git.tree_of(onto)?, &self.path)?, &self.versions) {
            (Some(file), Some([old, new])) if file.id == *old => {
                let id = new.clone();
                Ok(attributes.replace_in_tree(tree, &[TreeEntry { id, ..file }])?)
            }
            _ => Ok(tree.clone()),
        }
    }
}

fn find_file(git: &Git, tree: &TreeId, path: &RepoPath) -> Result<Option<TreeEntry>> {
    let files = git.list_files(tree, std::slice::from_ref(path))?;
    Ok(files.into_iter().find(|file| file.path == *path))
}
