//! The inputs for handling one event in one repository.

use std::sync::{Arc, OnceLock};

use agentcoord::core::ids::Id;
use agentcoord::outcome::Refusal;
use agentcoord::settings::{HookMode, Settings};
use agentcoord::{Connection, Store};
use agentcoord_caller::{Conversation, Invocation, NoticeLog, Principal};

use super::error::Result;
use super::options::HookOptions;
use crate::event::Event;
use crate::event::targets::RepoChanges;
use crate::state::conversation::{ConversationState, StateFile};

/// Handles one event in one repository. It connects to the backend on first use.
#[derive(Debug)]
pub(crate) struct EventHandler {
    pub(crate) event: Event,
    /// What the event changes in this repository.
    pub(crate) changes: RepoChanges,
    pub(crate) conversation: Conversation,
    pub(crate) options: HookOptions,
    pub(crate) invocation: Invocation,
    /// Notices that come up along the way. They're added to the response.
    pub(crate) notices: Arc<NoticeLog>,
    pub(crate) state: StateFile,
    /// Who was refused and why, if the tool call was refused because of another agent.
    pub(super) refusal: OnceLock<(Principal, Refusal)>,
}

impl EventHandler {
    pub(crate) fn new(
        event: &Event,
        changes: RepoChanges,
        conversation: &Conversation,
        settings: Settings,
        options: &HookOptions,
    ) -> Self {
        let state = StateFile::new(&settings.state_dir, &conversation.key);
        let notices = Arc::new(NoticeLog::default());
        let invocation = Invocation::new(settings, notices.clone()).for_hook(conversation.clone());

        Self {
            event: event.clone(),
            changes,
            conversation: conversation.clone(),
            options: options.clone(),
            invocation,
            notices,
            state,
            refusal: OnceLock::new(),
        }
    }

    pub(crate) fn settings(&self) -> &Settings {
        self.invocation.settings()
    }

    /// Whether changes that would be refused go ahead with a warning instead.
    pub(crate) fn is_warn_mode(&self) -> bool {
        self.settings().hook_mode() == HookMode::Warn
    }

    /// Stores the main agent's session in the conversation's state, so that pruning can tell when it has ended.
    pub(crate) fn record_session(&self, state: &mut ConversationState, session: &Id) {
        if self.event.subagent.is_none() {
            state.session = Some(session.clone());
        }
    }

    pub(crate) async fn connection(&self) -> Result<&Connection> {
        Ok(self.invocation.connection().await?)
    }

    pub(crate) async fn store(&self) -> Result<Store> {
        Ok(self.invocation.store().await?)
    }
}
