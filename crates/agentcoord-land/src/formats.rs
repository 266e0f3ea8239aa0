//! Takes over a conflict that an earlier release has handed out. The queue's older formats are in `queue/upgrade/`.

use agentcoord::backend::state_file;
use agentcoord_git::{Checkout, CommitId};

use crate::conflict::{Record, is_in_progress_with};
use crate::error::Result;
use crate::submission::Options;

/// Where it kept the commit that it was rebasing onto.
const CONFLICT_FILE: &str = "agentcoord/conflict";

impl Record {
    /// Replaces that file with a record, if its rebase or merge is still in progress.
    pub(crate) fn adopt_legacy(checkout: &Checkout) -> Result<()> {
        let read = |file: &str| std::fs::read_to_string(checkout.git_dir.join(file)).ok();
        let Some(onto) = read(CONFLICT_FILE) else { return Ok(()) };

        if is_in_progress_with(checkout, onto.trim()) {
            let rebased = read("rebase-merge/head-name").map(|name| name.trim().replacen("refs/heads/", "", 1));
            let branch = rebased.or(checkout.git.current_branch()?).unwrap_or_default();
            Self::new(&branch, Options::default(), Vec::new(), CommitId::parse(onto)?).claim_operation(checkout)?;
        }
        Ok(state_file::remove(&checkout.git_dir.join(CONFLICT_FILE))?)
    }
}
