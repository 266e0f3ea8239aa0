//! Finds out from the conversations' state files who holds what, for when the backend can't say.

use std::path::Path;

use agentcoord::core::ids::Id;
use agentcoord::core::lock::LockPath;

use super::renewal::{LOCK_TTL, LOCK_TTL_MS};
use crate::state::conversation::{FileRecord, StateFile};
use crate::state::file_times::file_clock_now;

/// A file that an agent on this host held so recently that its lock can't have expired.
pub(crate) struct HeldFile {
    pub(crate) path: LockPath,
    pub(crate) record: FileRecord,
    pub(crate) is_in_own_conversation: bool,
}

/// Lists them for one checkout. This reads the state of every active conversation.
pub(crate) fn list_held_files(state_dir: &Path, own_state: &StateFile, checkout: &Id) -> Vec<HeldFile> {
    let expired_before = file_clock_now().saturating_sub(LOCK_TTL_MS);
    let mut files = Vec::new();

    for state in StateFile::list_active(state_dir, LOCK_TTL) {
        for (file, record) in state.read().files {
            // A directory is only held while a command changes it.
            if let Some(path) = file.path_in(checkout).filter(|path| !path.is_subtree())
                && record.held_at > expired_before
            {
                files.push(HeldFile {
                    path,
                    record,
                    is_in_own_conversation: state.path() == own_state.path(),
                });
            }
        }
    }
    files
}
