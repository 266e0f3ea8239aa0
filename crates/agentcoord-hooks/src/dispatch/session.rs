//! Registers agents when a session or subagent starts, and deregisters them when it ends, which releases their locks.

use agentcoord::Error;
use agentcoord::core::agent::Deregister;
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord_caller::{CodingAgent, IfUnknown, nearest_coding_agent, session_id_from_process};

use crate::handler::EventHandler;
use crate::handler::error::Result;
use crate::integrations::Reply;
use crate::state::cleanup::sweep;

impl EventHandler {
    pub(super) async fn on_session_start(&self) -> Result<Reply> {
        self.rebind_resumed_session().await?;
        self.deregister_replaced_conversations().await?;
        let agent = self.identify_agent().await?;

        self.state
            .update(|state| self.record_session(state, &agent.owner.session));
        self.abandon_changes(&agent);
        sweep(&self.settings().state_dir);

        if let Some(reason) = self.connection().await?.unseen() {
            self.notices.add(reason);
        }

        let mut lines = Vec::new();
        if let Some(pid) = self.conversation.also_in {
            lines.push(format!(
                "This conversation is also running in process {pid}. You count as two agents, so your locks block \
                 each other. Tell the user."
            ));
        }
        if !self.is_in_team() {
            lines.extend(self.write_brief(&agent).await?);
        }
        lines.extend(self.announce_landings(&agent));
        Ok(Reply::from_lines(&lines))
    }

    pub(super) async fn on_subagent_start(&self) -> Result<Reply> {
        let name = self.identify_agent().await?.name;

        Ok(Reply::from_line(format!(
            "You are {name} in AgentCoord. Files you edit are locked automatically, even against other subagents. Add \
             `--as {name}` to `agentcoord` commands."
        )))
    }

    pub(super) async fn on_subagent_stop(&self) -> Result<Reply> {
        // Cursor may not say which one has stopped. That one then stays until the conversation ends.
        if self.event.subagent.is_some() {
            self.deregister_ending_agents().await?;
        }
        Ok(Reply::Silence)
    }

    pub(super) async fn on_session_end(&self) -> Result<Reply> {
        self.deregister_ending_agents().await?;

        // This comes second, because the state file lists the subagents to deregister.
        self.state.remove();
        Ok(Reply::Silence)
    }

    /// Ties a resumed conversation's session to the process that it's now running in.
    async fn rebind_resumed_session(&self) -> Result<()> {
        let invocation = &self.invocation;
        let name = self.settings().agent().unwrap_or(&self.conversation.name);

        if let Some(agent) = invocation.find_live_agent(name, &invocation.host_key()).await? {
            let registration = invocation.new_registration(name, &agent.role);
            invocation
                .register(self.conversation.registration(registration))
                .await?;
        }
        Ok(())
    }

    /// Deregisters the agents of this process's earlier conversations. After `/clear` or a restart, some coding agents
    /// don't report that the previous conversation has ended.
    async fn deregister_replaced_conversations(&self) -> Result<()> {
        let Some(coding_agent) = nearest_coding_agent().filter(CodingAgent::has_single_conversation) else {
            return Ok(());
        };
        // An event without a session ID may well be from one of those conversations.
        if session_id_from_process().as_ref() == Some(&self.event.reported_session_id) {
            return Ok(());
        }
        let store = self.store().await?;
        let own_key = self.invocation.host_key();

        for agent in store.agents().list(false).await? {
            if agent.process.as_ref() != Some(&coding_agent.process) {
                continue;
            }

            let session = store.session(&agent.session).await?;
            let is_main_agent = session.is_some_and(|session| session.parent.is_none());

            // A resumed conversation is already registered, under the same key.
            if is_main_agent && store.agent(&agent.name).await?.host_key != own_key {
                tracing::debug!(agent = agent.name, "deregistering an earlier conversation");
                self.deregister(&agent.session).await?;
            }
        }
        Ok(())
    }

    /// Deregisters the event's subagent if it has one, or else the whole conversation.
    async fn deregister_ending_agents(&self) -> Result<()> {
        if self.event.subagent.is_some() {
            let subagent = self.identify_agent().await?;
            self.finish_turn(&subagent);

            let session = subagent.owner.session;
            self.state.update(|state| state.subagents.remove(&session));
            return self.deregister(&session).await;
        }

        for session in self.state.update(|state| std::mem::take(&mut state.subagents)) {
            self.deregister(&session).await?;
        }

        // The enclosing command's session outlives the conversation.
        if self.is_inside_agentcoord_command() {
            return Ok(());
        }

        match self.invocation.find_lock_owner(IfUnknown::Fail).await {
            Ok(Some(main_agent)) => self.deregister(&main_agent.owner.session).await,
            // An agent that never registered has no session to end.
            Ok(None) | Err(_) => Ok(()),
        }
    }

    async fn deregister(&self, session: &Id) -> Result<()> {
        let actor = Actor::Session(session.clone());

        match self.connection().await?.run(&actor, Deregister { reason: None }).await {
            // A stale session has already ended.
            Ok(_) | Err(Error::Stale { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
