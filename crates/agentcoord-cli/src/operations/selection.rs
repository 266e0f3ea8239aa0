//! Turns the path arguments of `commit` and `try` into the files that they act on.

use agentcoord_caller::LockOwner;
use agentcoord_commit::Selection;
use agentcoord_git::Checkout;

use crate::context::Context;
use crate::error::CliError;

/// Finds the changed files among `arguments`, or if there are no arguments, among the files that `owner` has locked.
pub(crate) async fn select_files(
    context: &Context,
    owner: Option<&LockOwner>,
    arguments: &[String],
) -> Result<Selection, CliError> {
    let checkout = Checkout::discover(&context.settings().cwd)?;

    if arguments.is_empty() {
        return Ok(Selection::from_locks(checkout, context.invocation(), owner).await?);
    }

    let paths = context.lock_paths(arguments)?;
    Ok(Selection::from_paths(checkout, &context.settings().root, &paths)?)
}
