//! Makes sure that a commit would end up on a branch.

use agentcoord_git::Checkout;

use crate::error::{CommitError, Result};

/// Returns the full ref of the branch that a commit in this checkout would advance.
pub(crate) fn require_branch(checkout: &Checkout) -> Result<String> {
    if let Some(operation) = checkout.operation_in_progress() {
        return Err(CommitError::OperationInProgress(operation));
    }

    checkout.git.symbolic_ref("HEAD")?.ok_or(CommitError::DetachedHead)
}
