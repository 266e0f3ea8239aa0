//! Makes sure that a commit would end up on a branch.

use agentcoord_git::Checkout;

use crate::error::CliError;
use crate::exit::Exit;

/// Returns the full name of the branch that a commit here would advance.
///
/// # Errors
/// `REFUSED` if another operation is in progress, or HEAD is detached.
pub(super) fn commit_branch(checkout: &Checkout) -> Result<String, CliError> {
    let refuse = |why: &str| CliError::new(Exit::Refused, "REFUSED", format!("{why}; nothing was committed"));

    if let Some(operation) = checkout.operation_in_progress() {
        let error = refuse(&format!(
            "a {operation} is under way in this checkout, and your commit would become part of it"
        ));
        return Err(error
            .next("to see it", "git status")
            .next("to continue, if it's yours", operation.finish_command()));
    }

    checkout.git.symbolic_ref("HEAD")?.ok_or_else(|| {
        let error = refuse("HEAD is detached in this checkout, so your commit wouldn't be on any branch");
        error.next("to create a branch here", "git switch --create NAME")
    })
}
