//! Cleans up after earlier releases, which kept their pools of scratch worktrees under other names.

use std::fs;

use agentcoord_git::Checkout;

/// Deletes the unused worktrees of those pools.
pub(crate) fn retire_former_pools(checkout: &Checkout) {
    let pools = [
        checkout.common_dir.join("agentcoord/landed"),
        checkout.git_dir.join("agentcoord/check"),
        checkout.git_dir.join("agentcoord/second"),
    ];

    // This only frees disk space, so whatever can't be listed is left alone.
    for entry in pools.iter().flat_map(fs::read_dir).flatten().flatten() {
        let git_dir = entry.path();
        if fs::remove_file(git_dir.join("free")).is_ok() {
            // The files go when the next worktree is created. Whatever is left is harmless.
            drop(fs::remove_dir_all(git_dir));
        }
    }
}
