//! What a hook does for each kind of event.
//!
//! The modules here only set the order of the steps. The steps themselves are in [`guard`](crate::guard),
//! [`briefing`](crate::briefing), [`permission`](crate::permission) and [`build_slot`](crate::build_slot). Those never
//! see the [`EventHandler`], only the parts of it that they need.

mod event_handler;
mod news;
mod session;
mod tool_use;
mod turn;
mod waiter;

use agentcoord::core::boxed;

pub(crate) use self::event_handler::EventHandler;
use crate::context::error::Result;
use crate::integrations::{EventKind, Reply};
use crate::permission::prompt::withdraw_answered_prompts;

impl EventHandler {
    /// Acts on the event, and returns the reply.
    #[boxed(?Send)]
    pub(crate) async fn dispatch(&self) -> Result<Reply> {
        withdraw_answered_prompts(&self.event, &self.invocation, &self.state).await;

        match self.event.kind {
            EventKind::SessionStart => self.on_session_start().await,
            EventKind::SubagentStart => self.on_subagent_start().await,
            EventKind::UserPromptSubmit => self.on_user_prompt().await,
            EventKind::PreToolUse => self.on_pre_tool_use().await,
            EventKind::PermissionRequest => self.on_permission_request().await,
            EventKind::PostToolUse => self.on_post_tool_use().await,
            EventKind::Stop => self.on_stop().await,
            EventKind::Interrupt => self.on_interrupt().await,
            EventKind::SubagentStop => self.on_subagent_stop().await,
            EventKind::SessionEnd => self.on_session_end().await,
        }
    }

    /// Prunes and seals if that's due, since a workspace in which only hooks run has no leader.
    pub(crate) async fn help_with_upkeep(&self) {
        // A tool call is waiting for the first two, and the others have very little time.
        let is_urgent = matches!(
            self.event.kind,
            EventKind::PreToolUse | EventKind::PermissionRequest | EventKind::Interrupt | EventKind::SessionEnd
        );

        if !is_urgent && let Some(connection) = self.invocation.existing_connection() {
            connection.upkeep().await;
        }
    }
}
