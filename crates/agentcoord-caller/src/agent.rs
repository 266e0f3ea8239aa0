//! The agent and session that a command acts for.
//!
//! 1. A shell below `agentcoord run` or `tasks work` acts as that session: `AGENTCOORD_SESSION` names it.
//! 2. Otherwise `--as`, or `AGENTCOORD_AGENT`, names a shell agent.
//! 3. Otherwise the [conversation](super::conversation) of a coding agent is the agent, under a generated name.
//! 4. Otherwise the shell is. It gets a generated name from the first command that needs one.
//!
//! Verbs that begin something register a name that no live agent has; all others refuse it. A name belongs to one
//! conversation. A caller without a known conversation shares the name, and gets a note about it.

use std::process::{Command, Stdio};

use agentcoord::core::agent::{Identity, Register, SessionKind, UpdateAgent};
use agentcoord::core::ids::{Id, SHORT_ID};
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::core::{boxed, limits};
use agentcoord::{Connection, Error, Noun, Store};
use agentcoord_system::machine;
use serde_json::json;

use super::conversation::{self, Conversation};
use super::place::Place;
use super::recall;
use crate::context::Context;
use crate::environment::variable;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::text::shell;
use crate::output::{Stamp, ago};
use crate::suggest;

/// Filters a list by agent.
#[derive(Debug, Default, clap::Args)]
#[group(multiple = false)]
pub(crate) struct Whose {
    /// Only show your own
    #[arg(long)]
    mine: bool,
    /// Only show this agent's
    #[arg(long = "agent", aliases = ["by", "claimed-by"], value_name = "NAME")]
    name: Option<String>,
}

impl Whose {
    /// Returns the name of the agent; none for the whole list.
    ///
    /// # Errors
    /// `NO_AGENT` for `--mine` when nothing names the caller; as [`caller`].
    pub(crate) async fn agent(&self, context: &Context) -> Result<Option<String>, CliError> {
        if self.mine {
            caller(context, Unknown::NotFound).await.map(|caller| Some(caller.name))
        } else {
            Ok(self.name.clone())
        }
    }
}

/// What a verb does when no agent has the caller's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unknown {
    /// Register the name: the verb begins something.
    Register,
    /// Fail: the verb continues something.
    NotFound,
}

/// End reason of a session that its own agent has ended.
const LEFT: &str = "deregistered";

#[derive(Clone, Debug)]
pub(crate) struct Caller {
    /// The session as the engine's actor.
    pub(crate) actor: Actor,
    pub(crate) session: Id,
    /// The agent's short id.
    pub(crate) agent: String,
    /// The agent's name.
    pub(crate) name: String,
}

impl Caller {
    fn new(session: Id, agent: String, name: String) -> Self {
        Self {
            actor: Actor::Session(session.clone()),
            session,
            agent,
            name,
        }
    }

    fn of(agent: Identity) -> Self {
        Self::new(agent.session, agent.key, agent.name)
    }
}

/// Returns the key that distinguishes agents of one name: the session around this shell, else the conversation; empty
/// when neither is known.
pub(crate) fn host_key() -> String {
    let conversation = || Conversation::current().map(|conversation| conversation.key);
    variable("AGENTCOORD_SESSION").or_else(conversation).unwrap_or_default()
}

/// Prefers `by`, then the login name, then the user id.
pub(crate) fn human(by: Option<&str>) -> String {
    let login = || machine::LOGIN.iter().find_map(|name| variable(name)).or_else(user);
    let uid = || format!("uid-{}", machine::user());
    by.map(ToOwned::to_owned).or_else(login).unwrap_or_else(uid)
}

fn user() -> Option<String> {
    let output = Command::new("id").arg("-un").stderr(Stdio::null()).output().ok()?;
    let name = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (output.status.success() && !name.is_empty()).then_some(name)
}

/// # Errors
/// `NO_AGENT` when nothing names the agent; `NOT_FOUND` for an unknown name, unless the verb registers it; `AMBIGUOUS`.
#[boxed]
pub(crate) async fn caller(context: &Context, unknown: Unknown) -> Result<Caller, CliError> {
    if let Some(caller) = maybe(context, unknown).await? {
        return Ok(caller);
    }
    let shell = Conversation::of_shell()
        .filter(|_| unknown == Unknown::Register)
        .ok_or_else(no_agent)?;
    let body = Register {
        key: shell.key,
        ..shell_agent(&shell.name, "agent")
    };
    let caller = anew(context, &shell.name, body).await?;
    context.note(&format!(
        "you are {}; choose another name with --as, or AGENTCOORD_AGENT",
        caller.name
    ));
    Ok(caller)
}

pub(crate) fn no_agent() -> CliError {
    CliError::new(
        Exit::Invalid,
        "NO_AGENT",
        "this command needs an agent name, and none is set",
    )
    .next("set it once", "export AGENTCOORD_AGENT=NAME")
    .next("or each time", "agentcoord --as NAME ...")
}

/// Returns the calling agent; none when nothing names it.
///
/// # Errors
/// As [`caller`], except `NO_AGENT`.
pub(crate) async fn maybe(context: &Context, unknown: Unknown) -> Result<Option<Caller>, CliError> {
    let caller = find(context, unknown).await?;
    if let Some(caller) = &caller {
        context.acts_as(&caller.name);
    }
    Ok(caller)
}

#[boxed]
async fn find(context: &Context, unknown: Unknown) -> Result<Option<Caller>, CliError> {
    let connection = context.connection().await?;
    let store = connection.store().await?;
    let named = context.settings().value("agent");
    if let Some(caller) = parent_session(&store, named).await? {
        return Ok(Some(caller));
    }
    let (name, agent) = match (named, Conversation::current()) {
        (Some(name), _) => (name.to_owned(), by_name(context, &store, name, unknown).await?),
        // Conversations can have the same generated name: the store adds a number when it registers the second.
        (None, Some(Conversation { name, .. })) => {
            let agent = recall::agent(context, &name, &host_key()).await?;
            (name, agent)
        }
        (None, None) => {
            let Some(shell) = Conversation::of_shell() else {
                return Ok(None);
            };
            return Ok(recall::live(context, &shell.name, &shell.key).await?.map(Caller::of));
        }
    };
    match (agent, unknown) {
        (Some(agent), _) if agent.is_live => {
            // With `--quiet`, nothing is said. The news then wait for the next command.
            if !agent.news.is_empty() && agent.news.iter().all(|news| context.note(news)) {
                let heard = UpdateAgent {
                    heard: Some(agent.news.len() as u64),
                    ..UpdateAgent::default()
                };
                // On a full disk, the news are told again, and reads go on.
                drop(connection.run(&Actor::Session(agent.session.clone()), heard).await);
            }
            Ok(Some(Caller::of(agent)))
        }
        (Some(agent), Unknown::NotFound) => Err(ended(&agent)),
        (Some(agent), Unknown::Register) => {
            // An agent that has ended its session itself need not be told.
            if agent.ended_because.as_deref() != Some(LEFT) {
                context.note(&format!("{}; a new session begins", how_it_ended(&agent)));
            }
            let body = Register {
                capabilities: agent.capabilities,
                ..shell_agent(&agent.name, &agent.role)
            };
            anew(context, &name, body).await.map(Some)
        }
        (None, Unknown::Register) => {
            if let Some(other) = spelled_alike(&store, &name).await? {
                context.note(&format!(
                    "{name} is a new agent; to act as {other}, add `--as {}`",
                    shell(&other)
                ));
            }
            anew(context, &name, shell_agent(&name, "agent")).await.map(Some)
        }
        (None, Unknown::NotFound) => Err(not_found(&store, &name).await?),
    }
}

/// Returns the agent whose name has the same letters and digits, but others in upper case or other signs between them.
async fn spelled_alike(store: &Store, name: &str) -> Result<Option<String>, CliError> {
    // Most names are plain, and a search takes several round trips.
    if name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-')) {
        return Ok(None);
    }
    let letters = |name: &str| {
        name.to_lowercase()
            .chars()
            .filter(|c| c.is_alphanumeric())
            .collect::<String>()
    };
    let agents = store.agents().list(false).await?;
    Ok(agents
        .into_iter()
        .map(|agent| agent.name.clone())
        .find(|other| letters(other) == letters(name)))
}

/// Returns the error of a verb that continues something, for an agent with an ended session.
fn ended(agent: &Identity) -> CliError {
    let error = CliError::new(Exit::Stale, "STALE", how_it_ended(agent));
    let error = error.details(json!({"agent": agent.key, "reason": agent.ended_because}));
    error.next(
        "start a new session",
        format!("agentcoord --as {} agents register", shell(&agent.name)),
    )
}

fn how_it_ended(agent: &Identity) -> String {
    let reason = agent
        .ended_because
        .as_deref()
        .unwrap_or("no call within its time to live");
    let ended = ago(Stamp(agent.last_seen));
    format!(
        "the session of {} ended {ended} ({reason}); its locks and claims are released",
        agent.name
    )
}

pub(crate) fn shell_agent(name: &str, role: &str) -> Register {
    Register {
        agent: Id::random(),
        session: Id::random(),
        name: name.to_owned(),
        key: host_key(),
        role: role.to_owned(),
        working_on: None,
        capabilities: Vec::new(),
        host: agentcoord::machine_name(),
        process: conversation::process_of_event(),
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        parent: None,
        resume: true,
        metadata: Place::here().and_then(|place| place.metadata()),
    }
}

/// # Errors
/// Those of the verb.
#[boxed]
pub(crate) async fn register(connection: &Connection, body: Register) -> Result<Caller, CliError> {
    let registered = connection.run(&Actor::System, body).await?;
    Ok(Caller::new(registered.session, registered.agent, registered.name))
}

/// Registers the agent that this shell names, and keeps its session for the next command.
async fn anew(context: &Context, name: &str, body: Register) -> Result<Caller, CliError> {
    let key = body.key.clone();
    let caller = register(context.connection().await?, body).await?;
    recall::keep(context, name, &key, &caller.agent, &caller.session).await?;
    Ok(caller)
}

/// Returns the session of `agentcoord run` or `tasks work` that this shell runs below.
async fn parent_session(store: &Store, named: Option<&str>) -> Result<Option<Caller>, CliError> {
    let exported = variable("AGENTCOORD_SESSION").and_then(|text| text.parse::<Id>().ok());
    let (Some(session), Some(name)) = (exported, variable("AGENTCOORD_AGENT")) else {
        return Ok(None);
    };
    // `--as` names another agent than that of the command around this one.
    if named.is_some_and(|named| named != name) {
        return Ok(None);
    }
    match store.session(&session).await? {
        // The variables come from two places: a script has exported another name below the command.
        Some(record) if record.name != name => Ok(None),
        Some(record) if record.ended_at.is_some() => {
            let id = session.to_string();
            Err(Error::Stale {
                noun: Noun::Session,
                id,
                owner: None,
                current: None,
            }
            .into())
        }
        Some(record) => Ok(Some(Caller::new(session, record.agent, record.name))),
        None => Ok(None),
    }
}

/// # Errors
/// `NAME_TAKEN` for the name of another conversation's agent.
#[boxed]
pub(crate) async fn by_name(
    context: &Context,
    store: &Store,
    name: &str,
    unknown: Unknown,
) -> Result<Option<Identity>, CliError> {
    let key = host_key();
    if let Some(agent) = recall::live(context, name, &key).await? {
        return Ok(Some(agent));
    }
    let agent = match store.agent(name).await {
        Ok(agent) => agent,
        Err(Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    // "ada" is a valid name: verbs that begin something treat a word as an id only from the length of a short id on.
    if agent.name != name && unknown == Unknown::Register && name.len() < SHORT_ID {
        return Ok(None);
    }
    if agent.name != name || !agent.is_live {
        return Ok(Some(agent));
    }
    let seen = ago(Stamp(agent.last_seen));
    // Without a conversation, nothing tells two callers apart, so they share the name.
    if key.is_empty() || agent.host_key.is_empty() {
        context.note(&format!(
            "another shell also uses the agent name {name} (last call: {seen}); to use another name, add `--as`"
        ));
        return Ok(Some(agent));
    }
    let message = format!("the agent name {name} belongs to another conversation (last call: {seen})");
    let error = CliError::new(Exit::Refused, "NAME_TAKEN", message).details(json!({"agent": agent.key}));
    Err(error.next(
        "use a free name",
        format!("agentcoord --as {} ...", shell(&free_name(store, name).await?)),
    ))
}

async fn free_name(store: &Store, name: &str) -> Result<String, CliError> {
    let mut number = 2;
    loop {
        let free = format!("{name}-{number}");
        match store.agent(&free).await {
            Err(Error::NotFound { .. }) => return Ok(free),
            Err(error) => return Err(error.into()),
            Ok(_) => number += 1,
        }
    }
}

async fn not_found(store: &Store, name: &str) -> Result<CliError, CliError> {
    let agents = store.agents().list(false).await?;
    let error = CliError::from(Error::not_found(Noun::Agent, name));
    Ok(match suggest::nearest(name, agents.iter().map(|a| a.name.as_str())) {
        Some(near) => CliError {
            details: json!({"noun": "agent", "id": name, "did_you_mean": near}),
            ..error
        }
        .next("did you mean", format!("agentcoord --as {} ...", shell(near))),
        None => error,
    })
}
