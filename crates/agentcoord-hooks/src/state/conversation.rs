//! What the hooks of one conversation remember between their calls: a note in the state directory.
//!
//! The store decides about locks. The notes say what is known on this host while the store is unavailable, and what was
//! told before. A note that cannot be read or written is as good as an empty one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use agentcoord::cache_file;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::core::time::millis;
use agentcoord::notes::{self, Note};
use agentcoord_hooks::integrations::EventKind;
use agentcoord_system::machine::file_clock;
use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::event::{Event, Subagent};

/// The directory of the notes in the state directory.
const NOTES: &str = "hooks";

/// The notes of one conversation.
#[derive(Clone, Debug)]
pub(super) struct Memory {
    dir: PathBuf,
    path: PathBuf,
}

/// The content of a note.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Known {
    /// Files that the conversation has changed, by checkout and path. A sorted map would compare their long common
    /// beginnings at each read.
    pub(super) files: IndexMap<String, Touch>,
    /// Files that were refused and are not free yet, by checkout and path.
    pub(super) wanted: BTreeSet<String>,
    /// Texts for the next moment at which the model reads any.
    pub(super) pending: Vec<String>,
    /// What was told and is not repeated.
    pub(super) told: BTreeSet<String>,
    /// The sessions of subagents that have not ended.
    pub(super) subagents: BTreeSet<Id>,
    /// Permission prompts that wait for an answer, by the id of their approval.
    pub(super) prompts: BTreeMap<String, Prompt>,
    /// Whether the program asks its user something, as the agent's status says.
    pub(super) asks: bool,
    /// When each shell command began that has not ended.
    pub(super) calls: BTreeMap<String, u64>,
    /// Up to when the changes of commands were looked at that go on in the background; 0: there are none.
    pub(super) background: u64,
    /// The agent and the subagent to which events of this session belong.
    pub(super) above: Option<(String, Subagent)>,
}

/// The last change of a file, which is forgotten some time after its lock has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Touch {
    /// The agent's name.
    pub(super) by: String,
    /// The last time at which the agent changed or held it, in milliseconds.
    pub(super) at: u64,
    /// When a tool that edits files has changed it last, in milliseconds; 0: only commands have.
    #[serde(default)]
    pub(super) edited: u64,
    /// The last change of the file that the agent's own edits and commands can have caused; 0: it was not there.
    #[serde(default)]
    pub(super) seen: u64,
}

/// A prompt that waits for an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Prompt {
    /// The session that has requested the approval.
    pub(super) session: Id,
    /// The program's id of the subagent; none: the agent of the conversation.
    pub(super) subagent: Option<String>,
    /// What the tool changes.
    pub(super) change: Change,
}

impl Prompt {
    pub(super) fn is_over(&self, event: &Event) -> bool {
        let is_same = self.subagent == event.subagent.as_ref().map(|subagent| subagent.id.clone());
        match event.moment {
            EventKind::SessionEnd => true,
            EventKind::UserPromptSubmit | EventKind::Stop | EventKind::SubagentStop => is_same,
            // Other tools may run while this one waits.
            EventKind::PostToolUse => is_same && self.change == event.change,
            EventKind::SessionStart
            | EventKind::SubagentStart
            | EventKind::PreToolUse
            | EventKind::PermissionRequest => false,
        }
    }
}

impl Memory {
    pub(super) fn new(state_dir: &Path, conversation: &str) -> Self {
        let dir = state_dir.join(NOTES);
        let path = dir.join(&sha256(conversation.as_bytes())[..32]);
        Self { dir, path }
    }

    /// Changes what is known. Other calls wait meanwhile, so `change` must be short.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Known) -> T) -> T {
        cache_file::update(&self.path, change)
    }

    /// Returns whether texts wait for the model. Every event asks that, so it skips the many files of a long conversation.
    pub(super) fn has_pending(&self) -> bool {
        #[derive(Default, Deserialize)]
        struct Part {
            pending: Vec<String>,
        }
        !cache_file::read::<Part>(&self.path).pending.is_empty()
    }

    /// Returns the last changes of a file by all conversations of this host.
    pub(super) fn touches(&self, file: &str) -> Vec<Touch> {
        notes::all(&self.dir)
            .iter()
            .filter_map(|path| cache_file::read::<Known>(path).files.swap_remove(file))
            .collect()
    }

    /// Forgets the conversation.
    pub(super) fn forget(&self) {
        if let Ok(note) = Note::open(&self.path) {
            note.remove();
        }
    }
}

/// Leaves a text, once for each `key`, for the conversations of this host in which an agent has changed a file.
pub(super) fn leave(state_dir: &Path, name: &str, file: &str, key: &str, text: &str) {
    for note in notes::all(&state_dir.join(NOTES)) {
        cache_file::update(&note, |known: &mut Known| {
            let is_by = known.files.get(file).is_some_and(|touch| touch.by == name);
            if is_by && known.told.insert(key.to_owned()) {
                known.pending.push(text.to_owned());
            }
        });
    }
}

/// Returns an event as one of the agent to which its session belongs. Cursor names that agent only when a subagent begins.
pub(super) fn with_agent(event: Event, state_dir: &Path) -> Event {
    let notes = |session: &str| Memory::new(state_dir, &format!("below {session}"));
    match &event.subagent {
        Some(subagent) if event.moment == EventKind::SubagentStart => {
            // The event can come under the session of the agent, which stays the agent.
            for session in [&event.own_session, &subagent.id]
                .into_iter()
                .filter(|id| **id != event.session)
            {
                notes(session).change(|known| known.above = Some((event.session.clone(), subagent.clone())));
            }
            event
        }
        // To read a note creates it, and most sessions have none.
        None if notes(&event.own_session).path.exists() => {
            match notes(&event.own_session).change(|known| known.above.clone()) {
                Some((session, subagent)) => Event {
                    session,
                    subagent: Some(subagent),
                    ..event
                },
                None => event,
            }
        }
        _ => event,
    }
}

/// Returns the time as files are dated, in milliseconds.
pub(super) fn now() -> u64 {
    millis(file_clock())
}
