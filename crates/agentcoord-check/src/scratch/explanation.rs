//! Says how a scratch worktree differs from the user's checkout, which may be why a command has failed there.

use std::path::Path;

use agentcoord::settings::keys::{SCRATCH_COPY, SCRATCH_LINK, WORKTREE_DIR};
use agentcoord_git::{Checkout, RepoPath};
use agentcoord_util::text::summarize_paths;

use super::ignored::{self, is_generated};
use super::imports::Imports;
use super::instructions::is_for_agents;
use super::settings::{ScratchSettings, matches};

/// Ignored files that belong to editors and desktops.
const CLUTTER: [&str; 5] = [".DS_Store", ".idea", ".vscode", "*.swp", "Thumbs.db"];

/// Says where the worktree is.
pub(super) fn describe_place(root: &Path) -> Vec<String> {
    let mut notes = vec![format!(
        "the check ran in a fresh checkout, not in yours: {}",
        root.display()
    )];

    let mut names = root.iter().map(|name| name.to_string_lossy());
    if let Some(hidden) = names.find(|name| name.starts_with('.')) {
        notes.push(format!(
            "that's inside the hidden directory {hidden}, and some programs, such as Express, won't serve files from \
             there. To move it, add `{WORKTREE_DIR} = \"~/worktrees\"` to ~/.config/agentcoord/config.toml"
        ));
    }
    notes
}

/// Names the ignored files that `checkout` has, but the worktree at `root` wasn't given.
pub(super) fn describe_missing(
    checkout: &Checkout,
    root: &Path,
    imports: &Imports,
    settings: &ScratchSettings,
) -> Option<String> {
    let provided = imports.provided_paths();

    // This is only a hint, and mustn't hide the failure itself.
    let mut ignored = ignored::list_units(&checkout.root, &RepoPath::default()).unwrap_or_default();
    ignored.extend(imports.skipped_paths());

    let mut missing = Vec::new();
    for path in ignored {
        let is_provided = provided.iter().any(|other| path.starts_with(other));
        let is_irrelevant = ignored::is_cache(settings, &path) || matches(CLUTTER, &path) || is_for_agents(&path);
        if !is_provided && !is_irrelevant && !is_installed(root, &path) {
            missing.push(path);
        }
    }
    if missing.is_empty() {
        return None;
    }

    // Only the first few are named, and a file such as `.env` is the likeliest cause.
    missing.sort_by_key(|path| is_generated(settings, &checkout.root, path));
    Some(format!(
        "it ran without these ignored files from your checkout: {}. If it needs one, have it built there, or list it \
         in the setting `{SCRATCH_COPY}`. `{SCRATCH_LINK}` shares it instead, so a check can change yours",
        summarize_paths(&missing)
    ))
}

/// Returns whether a path belongs to dependencies that the worktree at `root` has an installation of.
fn is_installed(root: &Path, path: &RepoPath) -> bool {
    path.parents().chain([path.clone()]).any(|dir| {
        let installed = dir.under(root);
        installed.exists() && ignored::is_dependency(&dir, &installed)
    })
}
