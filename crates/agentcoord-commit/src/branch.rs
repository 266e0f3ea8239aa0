//! Makes sure that a commit would end up on a branch.

use std::path::Path;

use agentcoord_git::Checkout;

use crate::error::{CommitError, Result};

/// Returns the full ref of the branch that a commit in this checkout would advance.
pub(crate) fn require_branch(checkout: &Checkout) -> Result<String> {
    if let Some(operation) = checkout.operation_in_progress() {
        return Err(CommitError::OperationInProgress(operation));
    }

    checkout.git.symbolic_ref("HEAD")?.ok_or(CommitError::DetachedHead)
}

/// Fails if `land` has detached the checkout at `dir`. Anyone who detaches one themselves may commit there.
pub fn ensure_not_left_behind(dir: &Path) -> Result<()> {
    let checkout = Checkout::discover(dir)?;
    match checkout.git.find_branch_left()? {
        Some(branch) if checkout.operation_in_progress().is_none() => Err(CommitError::LeftBehind(branch)),
        _ => Ok(()),
    }
}
