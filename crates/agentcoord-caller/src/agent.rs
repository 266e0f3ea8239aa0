//! Finds the agent that a command acts for. The first of these that applies wins:
//!
//! 1. the session of an enclosing `agentcoord run` or `tasks work`, unless `--as` names a different agent;
//! 2. the agent named by `--as` or `AGENTCOORD_AGENT`;
//! 3. the coding agent's [conversation](crate::Conversation), under a generated name;
//! 4. the shell, which gets a generated name from the first command that needs one.
//!
//! A name belongs to one conversation. Callers without a conversation can't be told apart, so they share a name and
//! get a notice about it.

use agentcoord::backend::Store;
use agentcoord::core::agent::{Identity, Register, UpdateAgent};
use agentcoord::core::boxed;
use agentcoord::core::ids::{Id, SHORT_ID};
use agentcoord::core::op::Actor;
use agentcoord::settings::keys;
use agentcoord::{Error, Noun};
use agentcoord_util::suggest;

use crate::conversation::{Conversation, is_generated_name};
use crate::error::CallerError;
use crate::invocation::Invocation;
use crate::notice::Notice;
use crate::registration::{Caller, DEFAULT_ROLE};
use crate::variables::{AGENT, SESSION};

/// The reason that's recorded when an agent ends its own session.
const DEREGISTERED: &str = "deregistered";

/// What to do if no live agent has the caller's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfUnknown {
    /// Register it. This is for commands that start something, such as acquiring a lock.
    Register,
    /// Fail. This is for commands that continue something, such as releasing a lock.
    Fail,
}

impl Invocation {
    /// Finds the calling agent. With [`IfUnknown::Register`], a shell that has no name is given one.
    #[boxed]
    pub async fn caller(&self, if_unknown: IfUnknown) -> Result<Caller, CallerError> {
        if let Some(caller) = self.find_caller(if_unknown).await? {
            return Ok(caller);
        }
        if if_unknown == IfUnknown::Fail {
            return Err(CallerError::NoAgent);
        }

        let shell = Conversation::from_parent_shell().ok_or(CallerError::NoAgent)?;
        let registration = Register {
            key: shell.key,
            is_generated: true,
            ..self.new_registration(&shell.name, DEFAULT_ROLE)
        };
        let caller = self.register_and_cache(&shell.name, registration).await?;

        self.report(&Notice::NameAssigned(caller.name.clone()));
        Ok(caller)
    }

    /// Finds the calling agent, or `None` if nothing names one.
    pub async fn find_caller(&self, if_unknown: IfUnknown) -> Result<Option<Caller>, CallerError> {
        let caller = self.identify(if_unknown).await?;

        if let Some(caller) = &caller {
            tracing::debug!(name = caller.name, session = %caller.session, "identified the calling agent");
            self.record_agent_name(&caller.name);
        }
        Ok(caller)
    }

    #[boxed]
    async fn identify(&self, if_unknown: IfUnknown) -> Result<Option<Caller>, CallerError> {
        if let Some(caller) = self.find_enclosing_session().await? {
            return Ok(Some(caller));
        }

        if let Some(name) = self.settings().agent() {
            let agent = self.find_named_agent(name, if_unknown).await?;
            return self.resume_or_register(name, agent, if_unknown).await.map(Some);
        }

        if let Some(conversation) = self.conversation() {
            // Two conversations can get the same generated name. The backend adds a number to the second one.
            let agent = self.find_agent(&conversation.name, &self.host_key()).await?;
            return self
                .resume_or_register(&conversation.name, agent, if_unknown)
                .await
                .map(Some);
        }

        // A plain shell is never registered here, because only some commands need to give it a name.
        let Some(shell) = Conversation::from_parent_shell() else {
            return Ok(None);
        };
        Ok(self.find_live_agent(&shell.name, &shell.key).await?.map(Caller::from))
    }

    /// Acts as `agent`, which is the result of looking up `name`. If there's none, or its session has ended,
    /// `if_unknown` decides what happens.
    async fn resume_or_register(
        &self,
        name: &str,
        agent: Option<Identity>,
        if_unknown: IfUnknown,
    ) -> Result<Caller, CallerError> {
        match (agent, if_unknown) {
            (Some(agent), _) if agent.is_live => {
                self.report_news(&agent).await?;
                Ok(Caller::from(agent))
            }
            (Some(ended), IfUnknown::Register) => self.restart_session(name, ended).await,
            (Some(ended), IfUnknown::Fail) => Err(CallerError::SessionEnded((&ended).into())),
            (None, IfUnknown::Register) => self.register_new_name(name).await,
            (None, IfUnknown::Fail) => {
                let suggestion = suggest_name(&self.store().await?, name).await?;
                Err(CallerError::UnknownAgent {
                    name: name.to_owned(),
                    suggestion,
                })
            }
        }
    }

    /// Finds the session of the `agentcoord run` or `tasks work` that this command runs inside.
    async fn find_enclosing_session(&self) -> Result<Option<Caller>, CallerError> {
        let store = self.store().await?;
        let session = self
            .environment()
            .variable(SESSION)
            .and_then(|text| text.parse::<Id>().ok());
        let Some((session, name)) = session.zip(self.environment().variable(AGENT)) else {
            return Ok(None);
        };

        // `--as` asks for a different agent.
        if self.settings().agent().is_some_and(|named| named != name) {
            return Ok(None);
        }

        match store.session(&session).await? {
            // A script inside the command has exported a different name.
            Some(record) if record.name != name => Ok(None),
            Some(record) if record.ended_at.is_some() => Err(Error::Stale {
                noun: Noun::Session,
                id: session.to_string(),
                owner: None,
                current: None,
            }
            .into()),
            Some(record) => Ok(Some(Caller::new(session, record.agent, record.name))),
            None => Ok(None),
        }
    }

    /// Finds the agent that an explicit name or id refers to. This fails if it belongs to another conversation.
    #[boxed]
    pub async fn find_named_agent(&self, name: &str, if_unknown: IfUnknown) -> Result<Option<Identity>, CallerError> {
        let host_key = self.host_key();
        if let Some(agent) = self.find_live_agent(name, &host_key).await? {
            return Ok(Some(agent));
        }

        let store = self.store().await?;
        let agent = match store.agent(name).await {
            Ok(agent) => agent,
            Err(Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };

        let matched_by_id = agent.name != name;
        if matched_by_id {
            // "ada" could be a new name or the start of an id. When registering, it's a name unless it's a whole short
            // id.
            let is_new_name = if_unknown == IfUnknown::Register && name.len() < SHORT_ID;
            return Ok(if is_new_name { None } else { Some(agent) });
        }

        // Once an agent's session has ended, any conversation may take over its name.
        if !agent.is_live {
            return Ok(Some(agent));
        }

        // If either side has no conversation, we can't tell whether they're the same caller, so they share the name.
        if host_key.is_empty() || agent.host_key.is_empty() {
            self.report(&Notice::NameShared {
                name: name.to_owned(),
                last_seen: agent.last_seen,
            });
            return Ok(Some(agent));
        }

        Err(CallerError::NameTaken {
            name: name.to_owned(),
            agent_id: agent.key,
            last_seen: agent.last_seen,
            free_name: find_free_name(&store, name).await?,
        })
    }

    /// Passes on what the backend has recorded for the agent. With `--quiet`, that's kept for the next command.
    async fn report_news(&self, agent: &Identity) -> Result<(), CallerError> {
        if agent.news.is_empty() {
            return Ok(());
        }
        for news in &agent.news {
            let was_shown = self.report(&Notice::News(news.clone()));
            if !was_shown {
                return Ok(());
            }
        }

        // If this fails, as on a full disk, the news is just repeated, and read-only commands keep working.
        let update = UpdateAgent {
            heard: Some(agent.news.len() as u64),
            ..UpdateAgent::default()
        };
        drop(
            self.connection()
                .await?
                .run(&Actor::Session(agent.session.clone()), update)
                .await,
        );
        Ok(())
    }

    async fn restart_session(&self, name: &str, ended: Identity) -> Result<Caller, CallerError> {
        // An agent that ended its own session already knows.
        if ended.ended_because.as_deref() != Some(DEREGISTERED) {
            self.report(&Notice::SessionRestarted((&ended).into()));
        }

        let mut registration = Register {
            capabilities: ended.capabilities,
            ..self.new_registration(&ended.name, &ended.role)
        };
        // A plain shell only borrows a generated name. Without the key, its conversation would never find it again.
        if registration.key.is_empty() && is_generated_name(&ended.name, &ended.host_key) {
            registration.key = ended.host_key;
        }
        self.register_and_cache(name, self.to_request(registration)).await
    }

    async fn register_new_name(&self, name: &str) -> Result<Caller, CallerError> {
        // The search takes several round trips, so it skips the names that nobody typed.
        if self.may_be_mistyped(name)
            && let Some(existing) = find_similar_name(&self.store().await?, name).await?
        {
            self.report(&Notice::SimilarName {
                name: name.to_owned(),
                existing,
            });
        }

        let registration = self.new_registration(name, DEFAULT_ROLE);
        self.register_and_cache(name, self.to_request(registration)).await
    }

    /// Whether someone is likely to have typed `name` by hand. That's the case if it was given with `--as`, or if it
    /// doesn't look like the names that programs generate, such as `claude-wren` or `worker-2`.
    fn may_be_mistyped(&self, name: &str) -> bool {
        let settings = self.settings();
        let is_from_flag = settings.agent().is_some() && !settings.is_set_by_variable(keys::AGENT);
        let looks_generated = name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-'));

        is_from_flag || !looks_generated
    }

    async fn register_and_cache(&self, name: &str, registration: Register) -> Result<Caller, CallerError> {
        let host_key = registration.key.clone();
        let caller = self.register(registration).await?;

        self.cache_agent(name, &host_key, &caller.agent, &caller.session)
            .await?;
        Ok(caller)
    }
}

/// Finds an agent whose name differs from `name` only in case, in punctuation or by a typo.
async fn find_similar_name(store: &Store, name: &str) -> Result<Option<String>, Error> {
    let agents = store.agents().list(false).await?;
    let mut names = agents.into_iter().map(|agent| agent.name.clone());
    Ok(names.find(|other| is_similar(name, other)))
}

fn is_similar(name: &str, other: &str) -> bool {
    let normalize = |name: &str| -> String { name.to_lowercase().matches(char::is_alphanumeric).collect() };
    // Names such as `w1` and `w2`, or `agent-a` and `agent-b`, differ on purpose.
    let is_word = |name: &str| name.len() >= 3 && name.chars().all(char::is_alphabetic);

    let is_typo = is_word(name) && is_word(other) && suggest::closest(name, [other]).is_some();
    is_typo || normalize(name) == normalize(other)
}

async fn find_free_name(store: &Store, name: &str) -> Result<String, Error> {
    let mut number = 2;
    loop {
        let candidate = format!("{name}-{number}");
        match store.agent(&candidate).await {
            Ok(_) => number += 1,
            Err(Error::NotFound { .. }) => return Ok(candidate),
            Err(error) => return Err(error),
        }
    }
}

async fn suggest_name(store: &Store, typed: &str) -> Result<Option<String>, Error> {
    let agents = store.agents().list(false).await?;
    Ok(suggest::closest(typed, agents.iter().map(|agent| agent.name.as_str())).map(str::to_owned))
}
