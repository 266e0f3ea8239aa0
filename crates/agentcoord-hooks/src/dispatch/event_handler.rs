//! The inputs for handling one event in one repository, and which of them each guard gets.

use std::sync::{Arc, OnceLock};

use agentcoord::monitoring::outcome::Refusal;
use agentcoord::settings::Settings;
use agentcoord_caller::{Conversation, Invocation, NoticeLog};

use crate::context::Checkouts;
use crate::context::agent::{Agent, identify_agent};
use crate::context::error::Result;
use crate::context::options::HookOptions;
use crate::event::Event;
use crate::event::targets::RepoChanges;
use crate::guard::authorship::Authorship;
use crate::guard::committed::CommittedLocks;
use crate::guard::foreign_changes::ForeignChanges;
use crate::guard::locking::Locker;
use crate::guard::running_commands::RunningCommands;
use crate::guard::saving::Saving;
use crate::state::conversation::StateFile;
use crate::state::presence::Presence;

/// Handles one event in one repository. It connects to the backend on first use.
#[derive(Debug)]
pub(crate) struct EventHandler {
    pub(crate) event: Event,
    /// What the event changes in this repository.
    pub(crate) changes: RepoChanges,
    pub(super) conversation: Conversation,
    pub(crate) options: HookOptions,
    pub(crate) invocation: Invocation,
    /// Notices that come up along the way. They're added to the response.
    pub(crate) notices: Arc<NoticeLog>,
    pub(crate) state: StateFile,
    /// Who was refused and why, if the tool call was refused because of another agent.
    pub(super) refusal: OnceLock<(Agent, Refusal)>,
    /// What the snapshot has to say to the agent's user, once it's been taken.
    pub(crate) user_notes: OnceLock<Vec<String>>,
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
            user_notes: OnceLock::new(),
        }
    }

    pub(crate) fn settings(&self) -> &Settings {
        self.invocation.settings()
    }

    pub(crate) async fn identify_agent(&self) -> Result<Agent> {
        identify_agent(&self.event, &self.conversation, &self.invocation, &self.state).await
    }

    pub(crate) fn checkouts(&self) -> Checkouts<'_> {
        Checkouts {
            settings: self.settings(),
            own_root: &self.settings().root,
            state_dir: &self.settings().state_dir,
            changed: &self.changes.checkouts,
        }
    }

    pub(super) fn authorship<'a>(&'a self, agent: &'a Agent) -> Authorship<'a> {
        Authorship {
            agent,
            event: &self.event,
            changes: &self.changes,
            root: &self.settings().root,
        }
    }

    pub(super) fn committed_locks<'a>(&'a self, agent: &'a Agent) -> CommittedLocks<'a> {
        CommittedLocks::new(&agent.connection, &self.settings().state_dir)
    }

    pub(super) fn foreign_changes<'a>(&'a self, agent: &'a Agent) -> ForeignChanges<'a> {
        ForeignChanges {
            agent,
            event: &self.event,
            state: &self.state,
            checkouts: self.checkouts(),
        }
    }

    pub(super) fn locker<'a>(&'a self, agent: &'a Agent) -> Locker<'a> {
        Locker {
            agent,
            event: &self.event,
            state: &self.state,
            checkouts: self.checkouts(),
        }
    }

    pub(super) fn saving<'a>(&'a self, agent: Option<&'a Agent>) -> Saving<'a> {
        Saving {
            agent,
            conversation: Presence::find_first(&self.settings().state_dir, &self.conversation.key),
            event: &self.event,
            changes: &self.changes,
            settings: self.settings(),
            state: &self.state,
            user_notes: &self.user_notes,
        }
    }

    pub(super) fn running_commands<'a>(&'a self, agent: &'a Agent) -> RunningCommands<'a> {
        RunningCommands {
            agent,
            event: &self.event,
            changes: &self.changes,
            state: &self.state,
        }
    }
}
