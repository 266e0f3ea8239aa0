//! Finds a checkout whose installed dependencies suit the tree that's being checked.
//!
//! Without a setup command, a check uses a copy of someone's dependencies. The agent's own may be outdated, as when
//! another branch has changed a lockfile in the meantime, but that branch's checkout may have the right ones.

use std::collections::BTreeSet;

use agentcoord_git::RepoPath;

use super::copies::{find_unmatched_manifests, why_not_relocatable};
use super::ignored::{Classifier, IgnoredEntry, holds_dependencies};

/// Returns dependencies that were installed for these `manifests`: the agent's `own` if possible, or else those of
/// another checkout.
pub(super) fn find_matching_dependencies(
    classifier: &Classifier<'_>,
    own: &[IgnoredEntry],
    manifests: &[RepoPath],
) -> Option<Vec<IgnoredEntry>> {
    let relocator = classifier.relocator;
    if are_installed_for(classifier, own, manifests) {
        return Some(own.to_vec());
    }

    let mut project_dirs: BTreeSet<RepoPath> = manifests.iter().flat_map(RepoPath::parents).collect();
    project_dirs.insert(RepoPath::default());

    for root in relocator.roots() {
        // Many projects install nothing in their checkouts. Git would search all of those in vain, for every check.
        if own.is_empty() && !project_dirs.iter().any(|dir| holds_dependencies(&dir.under(root))) {
            continue;
        }
        // A checkout that can't be read has nothing to offer.
        let Ok(theirs) = classifier.list_dependencies(root) else {
            continue;
        };

        if can_replace(classifier, own, &theirs) && are_installed_for(classifier, &theirs, manifests) {
            return Some(theirs);
        }
    }
    None
}

fn are_installed_for(classifier: &Classifier<'_>, dependencies: &[IgnoredEntry], manifests: &[RepoPath]) -> bool {
    !dependencies.is_empty() && find_unmatched_manifests(dependencies, manifests, classifier.relocator).is_empty()
}

/// Returns whether another checkout's dependencies cover all of the agent's own, and would work as copies.
fn can_replace(classifier: &Classifier<'_>, own: &[IgnoredEntry], theirs: &[IgnoredEntry]) -> bool {
    let is_complete = own
        .iter()
        .all(|entry| theirs.iter().any(|other| other.path == entry.path));
    is_complete
        && theirs
            .iter()
            .all(|entry| why_not_relocatable(entry, classifier.relocator).is_none())
}
