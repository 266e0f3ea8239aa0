//! The state file of one conversation.
//!
//! Released versions read and write the same files, so field names and keys are fixed. Times are in milliseconds on the
//! file system's clock.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

use agentcoord::backend::state_file::{self, CacheFile, LockedFile};
use agentcoord::core::ids::Id;
use agentcoord::core::lock::LockPath;
use agentcoord::core::op::sha256;
use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use super::command_record::Commands;
use super::file_times::is_idle_for;
use crate::event::Subagent;
use crate::event::change::Change;

pub(super) const DIRECTORY_NAME: &str = "hooks";

/// The file that holds a [`ConversationState`].
#[derive(Debug)]
pub(crate) struct StateFile(CacheFile<ConversationState>);

impl Deref for StateFile {
    type Target = CacheFile<ConversationState>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl StateFile {
    pub(crate) fn new(state_dir: &Path, conversation_key: &str) -> Self {
        Self::named(state_dir, &sha256(conversation_key.as_bytes())[..32])
    }

    pub(crate) fn named(state_dir: &Path, name: &str) -> Self {
        Self(CacheFile::new(state_dir.join(DIRECTORY_NAME).join(name)))
    }

    pub(crate) fn name(&self) -> String {
        let name = self.path().file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }

    /// Lists the conversations on this host that have been active within `period`. This looks at every state file, so
    /// use an [`Editor`](super::editors::Editor) where there is one.
    pub(crate) fn list_active(state_dir: &Path, period: Duration) -> impl Iterator<Item = Self> + use<> {
        state_file::list(&state_dir.join(DIRECTORY_NAME))
            .into_iter()
            .filter(move |path| !is_idle_for(path, period))
            .map(|path| Self(CacheFile::new(path)))
    }

    pub(crate) fn exists(&self) -> bool {
        self.path().exists()
    }

    /// Records that the model is being told about `topic`. Returns false if it already has been.
    pub(crate) fn mark_told(&self, topic: Topic<'_>) -> bool {
        self.update(|state| state.told.insert(topic))
    }

    /// Whether any text is waiting for the model. Every event asks this, so it skips the rest of the state, which lists
    /// many files in a long conversation.
    pub(crate) fn has_pending_context(&self) -> bool {
        #[derive(Default, Deserialize)]
        struct OnlyPending {
            pending: Vec<String>,
        }

        !CacheFile::<OnlyPending>::new(self.path()).read().pending.is_empty()
    }

    pub(crate) fn remove(&self) {
        // A file that can't be opened already counts as empty.
        if let Ok(file) = LockedFile::open(self.path()) {
            file.remove();
        }
    }
}

/// What the hooks of one conversation remember.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ConversationState {
    /// The files that it has changed. A sorted map would compare the keys' long common prefixes on every read.
    pub(crate) files: IndexMap<FileKey, FileRecord>,
    /// The files that were locked explicitly when its latest command started, and existed then.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) locked_files: Vec<LockPath>,
    /// The files that it was refused, until they're free again.
    #[serde(rename = "wanted")]
    pub(crate) refused_files: BTreeSet<FileKey>,
    /// Text that's waiting for the next response that reaches the model.
    #[serde(rename = "pending")]
    pub(crate) pending_context: Vec<String>,
    pub(crate) told: ToldTopics,
    /// The session of its main agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<Id>,
    /// The sessions of its subagents that are still running.
    pub(crate) subagents: BTreeSet<Id>,
    /// Its unanswered permission prompts, by the id of their approval.
    #[serde(rename = "prompts")]
    pub(crate) open_prompts: BTreeMap<String, OpenPrompt>,
    /// Whether the agent's status says that it's asking its user something.
    #[serde(rename = "asks")]
    pub(crate) is_asking_user: bool,
    /// Whether the main agent's status says that it has finished its turn.
    #[serde(rename = "idle", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_idle: bool,
    /// When each running shell command started, by [`Event::command_key`](crate::Event::command_key).
    #[serde(rename = "calls")]
    pub(super) command_start_times: BTreeMap<String, u64>,
    /// What else is known about those commands. Earlier versions only record the start times.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) commands: Commands,
    /// When we last looked for changes made by background commands, or 0 if we aren't watching any.
    #[serde(rename = "background")]
    pub(super) background_checked_at: u64,
    /// When the latest background command was started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) background_started_at: Option<u64>,
    /// For a subagent's own session: the main agent's session id, and the subagent.
    #[serde(rename = "above")]
    pub(crate) subagent_link: Option<(String, Subagent)>,
}

/// Identifies a file in one checkout.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct FileKey(String);

impl FileKey {
    pub(crate) fn new(checkout: &Id, path: &LockPath) -> Self {
        Self(format!("{checkout}/{path}"))
    }

    /// Splits the key into the checkout's id and the path, or returns `None` if the state file was damaged.
    pub(crate) fn split(&self) -> Option<(&str, &str)> {
        self.0.split_once('/')
    }

    /// Returns the path if the file is in this checkout.
    pub(crate) fn path_in(&self, checkout: &Id) -> Option<LockPath> {
        let (_, path) = self.split().filter(|(id, _)| *id == checkout.as_str())?;
        LockPath::parse(path).ok()
    }
}

/// An agent's last change to a file. It's forgotten some time after the lock has expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileRecord {
    #[serde(rename = "by")]
    pub(crate) agent_name: String,
    /// When the agent last changed or held the file.
    #[serde(rename = "at")]
    pub(crate) held_at: u64,
    /// When an editing tool last changed it, or 0 if it was a shell command.
    #[serde(default, rename = "edited")]
    pub(crate) edited_at: u64,
    /// The file's latest change time that the agent already knows about, or 0 if its own tool left no file there.
    #[serde(default, rename = "seen")]
    pub(crate) seen_change_at: u64,
    /// When the agent learned that the file had disappeared since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) missing_since: Option<u64>,
    /// The key of the tool call that's allowed to change the file, until the call is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) open_call: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_by_subagent: bool,
    /// Whether its lock is in a workspace that the checkout no longer uses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_left_behind: bool,
}

impl FileRecord {
    /// Compares the file's current change time, which is `None` if it's missing, with what the agent knows.
    pub(crate) fn find_foreign_change(&self, changed_at: Option<u64>) -> Option<ForeignChange> {
        match changed_at {
            Some(at) => (at > self.edited_at.max(self.seen_change_at)).then_some(ForeignChange::Modified),
            None if self.is_open_to_command() || self.missing_since.is_some() => None,
            None => (self.seen_change_at > 0).then_some(ForeignChange::Deleted),
        }
    }

    /// Records that the agent knows about the file's current state.
    pub(crate) fn acknowledge(&mut self, changed_at: Option<u64>, now: u64) {
        if let Some(at) = changed_at {
            self.seen_change_at = at;
            self.missing_since = None;
        } else {
            self.missing_since.get_or_insert(now);
        }
    }

    /// Whether the file still existed at `time`, as far as the agent knows.
    pub(crate) fn existed_at(&self, time: u64) -> bool {
        self.seen_change_at > 0 && self.missing_since.is_none_or(|since| since >= time)
    }

    /// Whether a tool that has been allowed to change the file may still do so. An editing tool writes once, but a
    /// command may write until it exits.
    pub(crate) fn expects_change(&self, changed_at: Option<u64>) -> bool {
        let is_untouched = changed_at.unwrap_or_default() == self.seen_change_at;
        self.is_open_to_command() || (self.open_call.is_some() && is_untouched)
    }

    fn is_open_to_command(&self) -> bool {
        self.open_call.is_some() && self.edited_at == 0
    }
}

/// What something other than its holder has done to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForeignChange {
    Modified,
    Deleted,
}

/// A permission prompt that's waiting for an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenPrompt {
    /// The session that requested the approval.
    pub(crate) session: Id,
    /// The coding agent's id for the subagent that's asking, or `None` for the main agent.
    #[serde(rename = "subagent")]
    pub(crate) subagent_id: Option<String>,
    /// What the tool would change, in its [stored form](Change::to_stored).
    pub(crate) change: Change,
    /// The tool's name, which tells apart the calls that change nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tool: Option<String>,
}

/// Something that the model should only be told once.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Topic<'a> {
    /// Edits aren't protected, because of an error with this code.
    Unprotected { error_code: &'a str },
    /// Snapshots can't be taken.
    Unsaved,
    /// Another agent's file was removed. The version tells this removal from earlier ones.
    RemovedFile { file: &'a FileKey, version: u64 },
    /// A file conflicts with another agent's version of it.
    MergeConflict { path: &'a LockPath, other_agent: &'a str },
    /// The agent is ending its turn while it still holds explicit locks.
    UnfinishedWork,
    /// The same, for one attempt at a task.
    UnfinishedTask { key: &'a str, failed_attempts: u32 },
}

impl fmt::Display for Topic<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unprotected { error_code } => f.write_str(error_code),
            Self::Unsaved => f.write_str("unsaved"),
            Self::RemovedFile { file, version } => write!(f, "removed {} {version}", file.0),
            Self::MergeConflict { path, other_agent } => write!(f, "conflict {path} {other_agent}"),
            Self::UnfinishedWork => f.write_str("reminder"),
            Self::UnfinishedTask { key, failed_attempts } => write!(f, "reminder {key} {failed_attempts}"),
        }
    }
}

/// The topics that the model has already been told about.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ToldTopics(BTreeSet<String>);

impl ToldTopics {
    /// Returns false if the topic was already there.
    pub(crate) fn insert(&mut self, topic: Topic<'_>) -> bool {
        self.0.insert(topic.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn state_of_a_released_version_survives_a_round_trip() {
        let session = Id::random();
        let stored = json!({
            "files": {"checkout/a.rs": {"by": "ada", "at": 3, "edited": 2, "seen": 1}},
            "wanted": ["checkout/b.rs"],
            "pending": ["some text"],
            "told": ["UNAVAILABLE"],
            "subagents": [session],
            "prompts": {"approval": {"session": session, "subagent": "s", "change": {"Files": ["a.rs"]}}},
            "asks": true,
            "calls": {"call": 4},
            "background": 5,
            "above": ["parent", {"id": "s", "kind": "explore"}],
        });

        let state: ConversationState = serde_json::from_value(stored.clone()).expect("a valid state");

        assert_eq!(json!(state), stored);
    }

    #[test]
    fn topics_keep_the_keys_of_released_versions() {
        let path = LockPath::parse("a.rs").expect("a valid path");
        let conflict = Topic::MergeConflict {
            path: &path,
            other_agent: "bob",
        };

        for (topic, key) in [
            (Topic::Unprotected { error_code: "STALE" }, "STALE"),
            (conflict, "conflict a.rs bob"),
            (Topic::UnfinishedWork, "reminder"),
        ] {
            assert_eq!(topic.to_string(), key);
        }
    }
}
