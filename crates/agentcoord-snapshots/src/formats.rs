//! Reads what earlier releases have saved.

use agentcoord_git::Git;

use crate::change::Change;
use crate::place::Places;

/// Where releases before snapshots kept their copies.
const LEGACY_REFS: &str = "refs/agentcoord/discarded/";

pub(crate) fn has_legacy_copies(places: &Places) -> bool {
    let refs = Git::at(&places.home).list_refs(LEGACY_REFS);
    refs.is_ok_and(|refs| !refs.is_empty())
}

/// Moves each submodule's changes to its checkout, because release 0e3c8a75 recorded them apart.
pub(crate) fn upgrade_changes(changes: &mut [Change], places: &Places) {
    for change in changes.iter_mut().filter(|change| change.root() != places.home) {
        change.place.parent = places.locate(&change.place).and_then(|place| place.parent);
        change.move_to_checkout();
    }
}
