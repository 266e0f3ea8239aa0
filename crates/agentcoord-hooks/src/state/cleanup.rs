//! Deletes state files that nothing will read again, as when a conversation has ended without saying so.
//!
//! Locks are kept in the backend, and `agentcoord commit` finds an agent's files in a journal of its own, so deleting a
//! state file never loses track of an uncommitted edit.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use agentcoord::backend::state_file::{self, CacheFile, LockedFile};
use agentcoord::core::ids::Id;
use agentcoord_util::duration;

use super::conversation::{self, ConversationState};
use super::file_times::is_idle_for;
use super::{editors, presence, session};

/// The directory with a file for each pair of checkouts that get trial merges.
pub(crate) const MERGES_DIRECTORY_NAME: &str = "hook-merges";

/// How long a conversation's state outlasts its last event. Its locks and its session expire much sooner.
const CONVERSATION_RETENTION: Duration = Duration::from_secs(24 * 3_600);

/// How long an edit that hasn't landed is remembered.
const EDIT_RETENTION: Duration = Duration::from_secs(30 * 24 * 3_600);

/// How many files a hook examines in each directory.
const MAX_EXAMINED_FILES: usize = 100;

const RETENTION_BY_DIRECTORY: [(&str, Duration); 5] = [
    (conversation::DIRECTORY_NAME, CONVERSATION_RETENTION),
    (editors::DIRECTORY_NAME, EDIT_RETENTION),
    (MERGES_DIRECTORY_NAME, EDIT_RETENTION),
    // These are only written when something changes, so an old one may still be in use.
    (session::DIRECTORY_NAME, EDIT_RETENTION),
    (presence::DIRECTORY_NAME, EDIT_RETENTION),
];

/// Deletes some of the expired files. Each call starts somewhere else, so that all of them are reached in the end.
pub(crate) fn sweep(state_dir: &Path) {
    for (directory, retention) in RETENTION_BY_DIRECTORY {
        let mut files = state_file::list(&state_dir.join(directory));

        // The clock serves as a random starting point.
        let offset = duration::now_millis() % (files.len() as u64).max(1);
        files.rotate_left(usize::try_from(offset).unwrap_or_default());

        for file in files.iter().take(MAX_EXAMINED_FILES) {
            remove_if_idle(file, retention);
        }
    }
}

/// Deletes all expired state files, and the state of conversations that have ended and been idle for `older_than`.
/// Returns the number of conversations whose state was deleted.
pub fn prune_hook_state(state_dir: &Path, older_than: Duration, live_sessions: &BTreeSet<Id>) -> usize {
    for directory in [
        editors::DIRECTORY_NAME,
        MERGES_DIRECTORY_NAME,
        presence::DIRECTORY_NAME,
        session::DIRECTORY_NAME,
    ] {
        for file in state_file::list(&state_dir.join(directory)) {
            remove_if_idle(&file, EDIT_RETENTION);
        }
    }

    let mut pruned = 0;
    for file in state_file::list(&state_dir.join(conversation::DIRECTORY_NAME)) {
        let state: ConversationState = CacheFile::new(&file).read();
        let mut sessions = state.session.iter().chain(&state.subagents);
        if sessions.any(|session| live_sessions.contains(session)) {
            continue;
        }

        let retention = match state.session {
            Some(_) => older_than.min(CONVERSATION_RETENTION),
            // Earlier versions don't record the session, so only time tells.
            None => CONVERSATION_RETENTION,
        };
        if remove_if_idle(&file, retention) {
            pruned += 1;
        }
    }
    pruned
}

/// Returns whether the file was removed.
fn remove_if_idle(file: &Path, period: Duration) -> bool {
    if !is_idle_for(file, period) {
        return false;
    }

    // A hook may have written to the file while we waited for it. One that can't be opened is left for next time.
    match LockedFile::open(file) {
        Ok(locked) if is_idle_for(file, period) => {
            locked.remove();
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::path::PathBuf;
    use std::time::UNIX_EPOCH;

    use super::*;
    use crate::state::conversation::StateFile;

    fn create_conversation(state_dir: &Path, key: &str, session: Option<&Id>) -> StateFile {
        let file = StateFile::new(state_dir, key);
        file.update(|state| state.session = session.cloned());
        file
    }

    fn list_conversations(state_dir: &Path) -> Vec<PathBuf> {
        state_file::list(&state_dir.join(conversation::DIRECTORY_NAME))
    }

    fn make_all_old(state_dir: &Path) {
        for path in list_conversations(state_dir) {
            let file = File::options().write(true).open(path).expect("a state file");
            file.set_modified(UNIX_EPOCH).expect("a settable time");
        }
    }

    #[test]
    fn sweep_deletes_old_conversations_in_bounded_steps() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for number in 0..MAX_EXAMINED_FILES + 20 {
            create_conversation(dir.path(), &number.to_string(), None);
        }
        make_all_old(dir.path());

        sweep(dir.path());
        assert_eq!(list_conversations(dir.path()).len(), 20);

        let recent = create_conversation(dir.path(), "recent", None);
        sweep(dir.path());
        assert_eq!(list_conversations(dir.path()).len(), 1);
        assert!(recent.exists());
    }

    #[test]
    fn prune_keeps_the_conversations_that_may_be_running() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let live_sessions = BTreeSet::from([Id::random()]);
        let live = create_conversation(dir.path(), "live", live_sessions.first());
        let old = create_conversation(dir.path(), "old", None);
        make_all_old(dir.path());
        let unknown = create_conversation(dir.path(), "unknown", None);
        let ended = create_conversation(dir.path(), "ended", Some(&Id::random()));

        assert_eq!(
            prune_hook_state(dir.path(), Duration::from_secs(600), &live_sessions),
            1
        );
        assert!(!old.exists() && ended.exists());

        assert_eq!(prune_hook_state(dir.path(), Duration::ZERO, &live_sessions), 1);
        assert!(live.exists() && unknown.exists() && !ended.exists());
    }
}
