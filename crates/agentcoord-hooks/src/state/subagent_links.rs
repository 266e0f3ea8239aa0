//! Remembers which main agent a subagent's session belongs to, because Cursor only says so when the subagent starts.

use std::path::Path;

use super::conversation::StateFile;
use crate::event::{Event, Subagent};
use crate::integrations::EventKind;

/// Stores the link when a subagent starts, and fills it in on later events that lack it.
pub(crate) fn link_subagent(event: &mut Event, state_dir: &Path) {
    match &event.subagent {
        Some(subagent) if event.kind == EventKind::SubagentStart => store_link(event, subagent, state_dir),
        Some(_) => {}
        None => restore_link(event, state_dir),
    }
}

fn store_link(event: &Event, subagent: &Subagent, state_dir: &Path) {
    for session_id in [&event.reported_session_id, &subagent.id] {
        // The event may come with the main agent's own session id, which must keep meaning the main agent.
        if *session_id != event.session_id {
            let link = (event.session_id.clone(), subagent.clone());
            link_file(state_dir, session_id).update(|state| state.subagent_link = Some(link));
        }
    }
}

fn restore_link(event: &mut Event, state_dir: &Path) {
    let file = link_file(state_dir, &event.reported_session_id);

    // Reading would create the file, and most sessions don't need one.
    if file.exists()
        && let Some((session_id, subagent)) = file.read().subagent_link
    {
        event.session_id = session_id;
        event.subagent = Some(subagent);
    }
}

fn link_file(state_dir: &Path, session_id: &str) -> StateFile {
    StateFile::new(state_dir, &format!("below {session_id}"))
}
