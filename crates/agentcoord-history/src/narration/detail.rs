//! Tells AgentCoord's own bookkeeping apart from what agents and people did.

use agentcoord::core::agent::SessionKind;
use agentcoord::core::lock::LockPath;
use agentcoord::core::op::Actor;
use agentcoord::core::record::{Event, SessionRecord, ThreadRecord};
use agentcoord::monitoring::attention::FAILED_LANDING_TAG;

use crate::is_internal_lock;
use crate::records::written_records;

/// The role of the session that a command opens for itself when no agent runs it.
pub const COMMAND_ROLE: &str = "command";

/// How much of the event log is described.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// What agents and people did.
    #[default]
    Normal,
    /// Also internal locks, helper sessions, renewals and read receipts.
    All,
}

impl Detail {
    /// Interprets a command's `--all` flag.
    #[must_use]
    pub fn from_flag(all: bool) -> Self {
        if all { Self::All } else { Self::Normal }
    }

    pub(super) fn shows_action(self, event: &Event) -> bool {
        let is_bookkeeping = match event.verb.as_str() {
            "lock/renew" | "task/extend" | "task/prolong" | "task/delegate" | "task/vacate" | "board/read"
            | "board/inherit" => true,
            // This thread only repeats what the landing's own entry says.
            "board/open" | "board/update" if event.actor == Actor::System => written_records::<ThreadRecord>(event)
                .any(|thread| thread.tags.iter().any(|tag| tag == FAILED_LANDING_TAG)),
            _ => false,
        };
        self == Self::All || !is_bookkeeping
    }

    pub(super) fn shows_lock(self, paths: &[LockPath]) -> bool {
        self == Self::All || !paths.iter().all(|path| is_internal_lock(path.as_str()))
    }

    /// Commands such as `land` open a session of their own, whose end says nothing about the agent that ran them.
    pub(super) fn shows_session(self, session: &SessionRecord) -> bool {
        let is_child_process = session.kind == SessionKind::Process && session.parent.is_some();
        let is_helper = is_child_process || session.role.as_deref() == Some(COMMAND_ROLE);

        self == Self::All || !is_helper
    }
}
