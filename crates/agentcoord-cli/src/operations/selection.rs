//! Turns the path arguments of `commit` and `try` into the files that they act on.

use agentcoord::core::lock::LockPath;
use agentcoord_caller::LockOwner;
use agentcoord_commit::{CommitError, Selection};
use agentcoord_git::Checkout;

use crate::context::Context;

/// Finds the changed files among `paths`, or if `paths` is empty, among the files that `owner` has locked.
pub(crate) async fn select_files(
    context: &Context,
    owner: Option<&LockOwner>,
    paths: &[LockPath],
) -> Result<Selection, CommitError> {
    let checkout = Checkout::discover(&context.settings().cwd)?;

    if paths.is_empty() {
        return Selection::from_locks(checkout, context.invocation(), owner).await;
    }
    Selection::from_paths(checkout, &context.settings().root, paths)
}
