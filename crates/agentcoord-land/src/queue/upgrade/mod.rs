//! Opens the queue, taking over whatever earlier releases have left in it.
//!
//! Each format has its own files, which are imported and then removed. The import can be repeated, so a kill loses
//! nothing.

mod first;
mod second;

use std::path::Path;

use agentcoord::settings::Settings;
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord_git::{Checkout, Git, common_dir_of};
use agentcoord_system::files::real;

use super::store::Queue;
use crate::error::Result;
use crate::submission::Submission;

impl Queue {
    /// Opens the queue of the checkout at `root`. This doesn't start git, unless there's something to import.
    pub fn open(root: &Path, settings: &Settings) -> Result<Self> {
        // For a linked worktree, the path leads through a directory that's removed along with it.
        let common_dir = common_dir_of(root);
        let queue = Self::in_dir(real(&common_dir).unwrap_or(common_dir).join("agentcoord/land"));

        let has_first = queue.dir.join(first::STATE_FILE).exists();
        let has_second = queue.dir.join(second::STATE_FILE).exists();
        if has_first || has_second {
            let checkout = Checkout::discover(root)?;
            if has_second {
                second::import(&queue, &checkout.git)?;
            }
            if has_first {
                first::import(&queue, &checkout, settings.value(LAND_ONTO))?;
            }
        }
        Ok(queue)
    }

    /// Stores imported submissions, except those that an interrupted import has already stored.
    fn adopt(&self, git: &Git, mut imported: Vec<Submission>) -> Result<()> {
        for submission in &mut imported {
            if git.find_commit(submission.tip.as_str())?.is_none() {
                continue;
            }
            if submission.start.is_none() {
                submission.start = git.merge_base(&submission.tip, &submission.target.tips(git)?[0])?;
            }
            if submission.state.is_open() || submission.state.is_failed() {
                git.update_refs([(submission.pin(), Some(&submission.tip))])?;
            }
        }

        self.update(|contents| {
            let is_same = |one: &Submission, other: &Submission| one.branch == other.branch && one.tip == other.tip;
            imported.retain(|new| !contents.submissions.iter().any(|known| is_same(known, new)));
            contents.submissions.extend(imported);
        })
    }
}
