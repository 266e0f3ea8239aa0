//! The agent of an event: that of the conversation, or one of its subagents.

use agentcoord::core::agent::{Deregister, Register};
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::Lock;
use agentcoord::core::op::{Actor, sha256};
use agentcoord::core::owner::{Lane, Owner};
use agentcoord::core::store::Backend;
use agentcoord::{Error, Store};
use agentcoord_caller::variables::OWNER;
use agentcoord_caller::{CallerError, CodingAgent, IfUnknown, nearest_coding_agent};

use super::event::{Event, Subagent};
use super::memory::Memory;
use crate::context::Context;
use crate::error::CliError;

/// An agent, and the part of its session that owns what hooks lock for it.
#[derive(Clone, Debug)]
pub(super) struct Agent {
    pub(super) owner: Owner,
    pub(super) name: String,
}

impl Agent {
    /// Returns the agent of an event, and registers it on its first call.
    ///
    /// # Errors
    /// As [`owner::known`].
    #[boxed]
    pub(super) async fn of(context: &Context, event: &Event, memory: &Memory) -> Result<Self, CliError> {
        let mut main = match context.invocation().lock_owner(IfUnknown::Register).await {
            Ok(known) => Self {
                owner: known.owner,
                name: known.name,
            },
            // A variable of the shell names an agent of another conversation, or a session that has ended.
            Err(
                CallerError::NameTaken { .. }
                | CallerError::SessionEnded(_)
                | CallerError::OwnerSessionEnded(_)
                | CallerError::Backend(Error::Stale { .. }),
            ) => Self::of_conversation(context).await?,
            Err(error) => return Err(error.into()),
        };
        if is_below_a_command(context) {
            // The command may run several programs, which exclude each other too.
            let conversation = Subagent {
                id: event.session.clone(),
                kind: event.sender.to_owned(),
            };
            main = main.subagent(context, &conversation, memory).await?;
        }
        match &event.subagent {
            Some(subagent) => main.subagent(context, subagent, memory).await,
            None => Ok(main),
        }
    }

    /// Binds the session of a conversation that goes on to the process that it goes on in.
    ///
    /// # Errors
    /// Those of the registration.
    pub(super) async fn rebind(context: &Context) -> Result<(), CliError> {
        let Some(conversation) = context.invocation().conversation() else {
            return Ok(());
        };
        let name = context.settings().agent().unwrap_or(&conversation.name);
        if let Some(agent) = context
            .invocation()
            .find_live_agent(name, &context.invocation().host_key())
            .await?
        {
            context
                .invocation()
                .register(context.invocation().new_registration(name, &agent.role))
                .await?;
        }
        Ok(())
    }

    /// Ends the agents of earlier conversations of this process. After `/clear` or a restart of a conversation, some programs
    /// do not say that the one before is over.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    pub(super) async fn end_former(context: &Context) -> Result<(), CliError> {
        let Some(process) = nearest_coding_agent()
            .filter(CodingAgent::has_single_conversation)
            .map(|agent| agent.process)
        else {
            return Ok(());
        };
        let (store, key) = (context.store().await?, context.invocation().host_key());
        let agents = store.agents().list(false).await?;
        for agent in agents.iter().filter(|agent| agent.process.as_ref() == Some(&process)) {
            let is_subagent = store
                .session(&agent.session)
                .await?
                .is_none_or(|session| session.parent.is_some());
            // The conversation that begins may be known already: one that a person resumes has the same key.
            if !is_subagent && store.agent(&agent.name).await?.host_key != key {
                deregister(context, &agent.session).await?;
            }
        }
        Ok(())
    }

    /// Returns the agent of the conversation under its generated name, whatever the variables of the shell say.
    async fn of_conversation(context: &Context) -> Result<Self, CliError> {
        let Some(conversation) = context.invocation().conversation() else {
            return Err(CallerError::NoAgent.into());
        };
        if let Some(agent) = context
            .invocation()
            .find_live_agent(&conversation.name, &context.invocation().host_key())
            .await?
        {
            return Ok(Self {
                owner: agent.session.into(),
                name: agent.name,
            });
        }
        let body = context.invocation().new_registration(&conversation.name, "agent");
        let caller = context.invocation().register(body).await?;
        Ok(Self {
            owner: caller.session.into(),
            name: caller.name,
        })
    }

    /// Returns a subagent as a session below this one, so that subagents exclude each other. The name is the same in each
    /// call.
    #[boxed]
    async fn subagent(self, context: &Context, subagent: &Subagent, memory: &Memory) -> Result<Self, CliError> {
        // The program chooses this text, and it becomes a part of a name that people type.
        let kind: String = subagent
            .kind
            .chars()
            .map(|c| if c.is_alphanumeric() { c } else { '-' })
            .take(40)
            .collect();
        let name = format!("{kind}-{}", &sha256(subagent.id.as_bytes())[..4]);
        if let Some(agent) = context
            .invocation()
            .find_live_agent(&name, &context.invocation().host_key())
            .await?
        {
            return Ok(Self {
                owner: agent.session.into(),
                name: agent.name,
            });
        }
        let body = Register {
            parent: Some(self.owner),
            ..context.invocation().new_registration(&name, "subagent")
        };
        let caller = context.invocation().register(body).await?;
        memory.change(|known| known.subagents.insert(caller.session.clone()));
        Ok(Self {
            owner: caller.session.into(),
            name: caller.name,
        })
    }

    pub(super) fn actor(&self) -> Actor {
        Actor::Session(self.owner.session.clone())
    }

    pub(super) fn address(&self) -> String {
        format!("agent:{}", self.name)
    }

    /// # Errors
    /// When the store cannot be read.
    pub(super) async fn path(&self, store: &Store) -> Result<String, CliError> {
        let Owner { session, lane } = &self.owner;
        let record = store.session(session).await?;
        Ok(record
            .map(|record| record.owner(session.as_str()) + lane.as_str())
            .unwrap_or_default())
    }

    /// Returns its own locks, without those of other lanes of its session.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub(super) async fn locks(&self, store: &Store) -> Result<Vec<Lock>, CliError> {
        let mut locks = store.locks().of_session(&self.owner.session).await?;
        if self.owner.lane != Lane::default() {
            locks.retain(|lock| lock.owner.ends_with(self.owner.lane.as_str()));
        }
        Ok(locks)
    }
}

/// Ends what an event ends: one subagent, or the conversation with all its subagents.
///
/// # Errors
/// When the engine cannot be reached.
pub(super) async fn end(context: &Context, event: &Event, memory: &Memory) -> Result<(), CliError> {
    if event.subagent.is_some() {
        let agent = Agent::of(context, event, memory).await?;
        memory.change(|known| known.subagents.remove(&agent.owner.session));
        return deregister(context, &agent.owner.session).await;
    }
    for session in memory.change(|known| std::mem::take(&mut known.subagents)) {
        deregister(context, &session).await?;
    }
    if is_below_a_command(context) {
        // The session of the command goes on.
        return Ok(());
    }
    match context.invocation().find_lock_owner(IfUnknown::Fail).await {
        Ok(Some(known)) => deregister(context, &known.owner.session).await,
        // An agent that has never called has nothing to end.
        _ => Ok(()),
    }
}

/// Returns whether the program runs below `agentcoord run` or a similar command.
fn is_below_a_command(context: &Context) -> bool {
    context.environment().variable("AGENTCOORD_SESSION").is_some() || context.environment().variable(OWNER).is_some()
}

async fn deregister(context: &Context, session: &Id) -> Result<(), CliError> {
    match context
        .connection()
        .await?
        .run(&Actor::Session(session.clone()), Deregister { reason: None })
        .await
    {
        Ok(_) | Err(Error::Stale { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
