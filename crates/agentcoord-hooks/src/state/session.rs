//! The state file of one agent's session. Unlike a conversation's, it's small, and commands can find it from the backend's
//! records.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::ids::{Id, Token};
use agentcoord::core::lock::LockPath;
use agentcoord_git::raw_path;
use serde::{Deserialize, Serialize};

use super::conversation::FileKey;

pub(super) const DIRECTORY_NAME: &str = "hook-sessions";

/// A call only has to be remembered until it starts, but a model can make many at once.
const MAX_MCP_CALLS: usize = 64;

/// How often other agents can start or extend a session's turn, for each prompt from its person.
pub const MAX_WAKES: u32 = 5;

/// How many wakes aren't counted because they lead to or report a completed task.
const MAX_EARNED_WAKES: u32 = 30;

const MAX_RELATED_TASKS: usize = 200;

pub(crate) type SessionFile = CacheFile<SessionState>;

/// Names a session's file, which only exists if hooks on this machine have acted for that session.
pub(crate) fn session_file(state_dir: &Path, session: &Id) -> SessionFile {
    CacheFile::new(state_dir.join(DIRECTORY_NAME).join(session.as_str()))
}

/// What the hooks remember about a main agent or a subagent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SessionState {
    /// Its name, if it's a subagent.
    pub(crate) subagent: Option<String>,
    /// The root of the checkout that its last event came from. It's empty if that was outside any workspace.
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    /// Whether it has changed files in another checkout since it came to `root`.
    pub(crate) has_worked_elsewhere: bool,
    /// The coding agent's IDs for its latest calls to our MCP tools.
    pub(crate) mcp_calls: VecDeque<String>,
    /// The messages that it has been shown, but that may still be in its inbox.
    pub(crate) shown_messages: BTreeSet<Id>,
    /// The IDs of the approvals that it has requested, until it hears the decision.
    pub(crate) approvals: BTreeSet<String>,
    /// Whether its model sees what hooks say after a tool call.
    pub(crate) hears_after_tools: bool,
    /// Whether a waiter will start when it ends its turn.
    pub(crate) is_wakeable: bool,
    /// The one process that may wake it.
    pub(crate) waiter: Option<ProcessIdentity>,
    /// The files that it has been refused since its person's last prompt. Earlier releases, which may still be running,
    /// expect another type under this field's name.
    #[serde(rename = "file_waits")]
    pub(crate) awaited_files: BTreeMap<FileKey, AwaitedFile>,
    /// Its own files that other agents have been refused.
    pub(crate) wanted_files: Vec<WantedFile>,
    /// The tags of its claim that timed out, until it has claimed a task.
    pub(crate) awaited_claim: Option<Vec<String>>,
    /// Those tags after that, for when it runs out of tasks again.
    pub(crate) earlier_claim: Option<Vec<String>>,
    /// The tasks that it has been woken for, while they're still ready.
    pub(crate) offered_tasks: BTreeSet<String>,
    /// The tasks that hadn't finished when its wait for them timed out.
    pub(crate) awaited_tasks: BTreeSet<String>,
    /// The latest tasks that it has claimed, added or waited for.
    pub(crate) related_tasks: Vec<String>,
    /// When it last started a background command whose end nothing will report, in milliseconds since the epoch.
    pub(crate) detached_at: u64,
    /// The start of its person's latest prompt. That may contain a secret, so it's never given to the backend.
    pub(crate) prompt: Option<String>,
    /// When its person last sent a prompt.
    pub(crate) prompted_at: u64,
    /// How many of the related tasks have been completed since then.
    completed_tasks: u32,
    /// How many wakes don't count because of those, up to [`MAX_EARNED_WAKES`].
    earned_wakes: u32,
    /// How often other agents have started or extended its turn since that prompt.
    pub(crate) wakes: u32,
    /// The thread that tells people that it has reached [`MAX_WAKES`].
    pub(crate) limit_thread: Option<String>,
}

/// A file that an agent is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AwaitedFile {
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    pub(crate) checkout: Id,
    pub(crate) path: LockPath,
}

/// A file that another agent is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WantedFile {
    pub(crate) file: AwaitedFile,
    /// The lock that's in its way.
    pub(crate) lock: Token,
    pub(crate) waiter_name: String,
    pub(crate) waiter_session: Id,
    /// How often the holder has been told.
    pub(crate) mentions: u8,
}

impl SessionState {
    pub(crate) fn has_wakes_left(&self) -> bool {
        self.wakes < MAX_WAKES + self.earned_wakes
    }

    /// Records how many related tasks have been completed. A new one makes up for the wakes that led to it.
    pub(crate) fn record_completions(&mut self, count: u32) {
        if count > self.completed_tasks {
            self.earned_wakes = self.wakes.max(count).min(MAX_EARNED_WAKES);
        }
        self.completed_tasks = count;
    }

    pub(crate) fn reset_wakes(&mut self, now: u64) {
        (self.wakes, self.earned_wakes, self.completed_tasks) = (0, 0, 0);
        self.prompted_at = now;
    }

    /// Whether we can promise that another agent's news will wake it.
    pub(crate) fn will_be_woken(&self) -> bool {
        self.is_wakeable && self.has_wakes_left()
    }

    pub(crate) fn relate_task(&mut self, key: &str) {
        self.related_tasks.retain(|related| related != key);
        self.related_tasks.insert(0, key.to_owned());
        self.related_tasks.truncate(MAX_RELATED_TASKS);
    }

    pub(crate) fn record_mcp_call(&mut self, id: &str) {
        self.mcp_calls.push_front(id.to_owned());
        self.mcp_calls.truncate(MAX_MCP_CALLS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wakes_that_lead_to_completed_tasks_are_free_up_to_a_limit() {
        for (wakes_per_task, granted) in [(1, 35), (3, 35), (6, 5)] {
            let mut session = SessionState::default();
            while session.has_wakes_left() {
                session.wakes += 1;
                session.record_completions(session.wakes / wakes_per_task);
            }
            assert_eq!(session.wakes, granted);
        }
    }
}
