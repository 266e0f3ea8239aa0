//! Registers agents when a session or subagent starts, and deregisters them when it ends, which releases their locks.

use agentcoord::Error;
use agentcoord::backend::state_file;
use agentcoord::core::agent::Deregister;
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord_caller::{CodingAgent, IfUnknown, Invocation, nearest_coding_agent, session_id_from_process};

use super::event_handler::EventHandler;
use crate::briefing::brief::write_brief;
use crate::briefing::landings::announce_landings;
use crate::context::agent::{is_inside_agentcoord_command, refresh_registration};
use crate::context::audience::Audience;
use crate::context::error::Result;
use crate::event::Event;
use crate::guard::inheritance::{inherit_locks, list_changed_files};
use crate::guard::left_behind::follow_workspace;
use crate::integrations::{EventKind, Reply};
use crate::state::cleanup::sweep;
use crate::state::conversation::StateFile;
use crate::state::presence::Presence;
use crate::state::session::session_file;

impl EventHandler {
    pub(super) async fn on_session_start(&self) -> Result<Reply> {
        refresh_registration(&self.invocation, &self.conversation).await?;
        deregister_replaced_conversations(&self.invocation, &self.event).await?;
        let agent = self.identify_agent().await?;

        self.state.update(|state| agent.record_session(state));
        self.authorship(&agent).abandon();
        let saving = self.saving(Some(&agent));
        let mut lines = saving
            .announce(&agent, &saving.finish_turn(self.event.is_compaction))
            .await;
        sweep(&self.settings().state_dir);

        if agent.is_in_team() {
            return Ok(Reply::Silence);
        }
        if let Some(reason) = agent.connection.unseen() {
            self.notices.add(reason);
        }

        if let Some(pid) = self.conversation.also_in {
            lines.push(format!(
                "This conversation is also running in process {pid}. You count as two agents, so your locks block \
                 each other. Tell the user."
            ));
        }
        lines.extend(write_brief(&agent, self.settings()).await?);
        lines.extend(announce_landings(&agent, &self.event, &self.invocation));
        if agent.is_wakeable && self.event.begins_idleness() {
            self.record_idleness(&agent, true);
        }
        Ok(Reply::from_lines(&lines))
    }

    pub(super) async fn on_subagent_start(&self) -> Result<Reply> {
        let subagent = self.identify_agent().await?;
        let name = &subagent.name;
        let greeting = format!(
            "You are {name} in AgentCoord. Files you edit are locked automatically, even against other subagents.{}",
            subagent.audience.mention_restore(self.settings())
        );

        Ok(match subagent.audience {
            Audience::Shell => Reply::from_line(format!("{greeting} Add `--as {name}` to `agentcoord` commands.")),
            Audience::Sandboxed => Reply::from_line(greeting),
            Audience::Team => Reply::Silence,
        })
    }

    pub(super) async fn on_subagent_stop(&self) -> Result<Reply> {
        // Cursor may not say which one has stopped. That one then stays until the conversation ends.
        if self.event.subagent.is_some() {
            let subagent = self.identify_agent().await?;
            self.finish_turn(&subagent).await;

            // Only Claude Code is known to let a hook keep a subagent going.
            if self.event.sender == "claude"
                && self.event.kind == EventKind::SubagentStop
                && let Some(Reply::ContinueTurn(mut lines)) = self.extend_turn_for_news(&subagent).await?
            {
                lines.push("Only your last message is passed on, so end with your full report again.".to_owned());
                return Ok(Reply::ContinueTurn(lines));
            }

            follow_workspace(&self.locker(&subagent), &[]).await?;
            let locks = subagent.held_locks(&subagent.store().await?).await?;
            let changed = list_changed_files(&self.locker(&subagent), &locks)?;
            let parent = subagent.to_parent(&self.settings().state_dir);
            let session = subagent.owner.session;
            self.state.update(|state| state.subagents.remove(&session));

            // The subagent's locks would block its parent, so the files are free for a moment.
            deregister(&self.invocation, &session).await?;
            if let Some(parent) = parent {
                inherit_locks(&self.locker(&parent), changed).await?;
            }
        }
        Ok(Reply::Silence)
    }

    pub(super) async fn on_session_end(&self) -> Result<Reply> {
        if self.event.subagent.is_some() {
            self.on_subagent_stop().await?;
        } else {
            Presence::record_end(&self.settings().state_dir, &self.conversation.key);
            let result = deregister_conversation(&self.invocation, &self.state).await;
            // This may have to wait for git, and the hook has little time.
            self.saving(None).finish_turn(false);
            result?;
        }

        // This comes second, because the state file lists the subagents to deregister.
        self.state.remove();
        Ok(Reply::Silence)
    }
}

/// Deregisters the agents of this process's earlier conversations. After `/clear` or a restart, some coding agents
/// don't report that the previous conversation has ended.
async fn deregister_replaced_conversations(invocation: &Invocation, event: &Event) -> Result<()> {
    let Some(coding_agent) = nearest_coding_agent().filter(CodingAgent::has_single_conversation) else {
        return Ok(());
    };
    // An event without a session ID may well be from one of those conversations.
    if session_id_from_process().as_ref() == Some(&event.reported_session_id) {
        return Ok(());
    }
    let store = invocation.store().await?;
    let own_key = invocation.host_key();

    for agent in store.agents().list(false).await? {
        if agent.process.as_ref() != Some(&coding_agent.process) {
            continue;
        }

        let session = store.session(&agent.session).await?;
        let is_main_agent = session.is_some_and(|session| session.parent.is_none());

        // A resumed conversation is already registered, under the same key.
        if is_main_agent && store.agent(&agent.name).await?.host_key != own_key {
            tracing::debug!(agent = agent.name, "deregistering an earlier conversation");
            deregister(invocation, &agent.session).await?;
        }
    }
    Ok(())
}

/// Deregisters the conversation's subagents, and then its main agent.
async fn deregister_conversation(invocation: &Invocation, state: &StateFile) -> Result<()> {
    for session in state.update(|state| std::mem::take(&mut state.subagents)) {
        deregister(invocation, &session).await?;
    }

    // The enclosing command's session outlives the conversation.
    if is_inside_agentcoord_command(invocation.environment()) {
        return Ok(());
    }

    match invocation.find_lock_owner(IfUnknown::Fail).await {
        Ok(Some(main_agent)) => deregister(invocation, &main_agent.owner.session).await,
        Ok(None) => Ok(()),
        // Usually the agent never registered, or has left already. If the backend failed, the session will expire.
        Err(error) => {
            tracing::debug!(%error, "could not find the agent to deregister");
            Ok(())
        }
    }
}

async fn deregister(invocation: &Invocation, session: &Id) -> Result<()> {
    // A file that's left behind is swept up later.
    drop(state_file::remove(
        session_file(&invocation.settings().state_dir, session).path(),
    ));

    let connection = invocation.connection().await?;
    let actor = Actor::Session(session.clone());

    match connection.run(&actor, Deregister { reason: None }).await {
        // A stale session has already ended.
        Ok(_) | Err(Error::Stale { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
