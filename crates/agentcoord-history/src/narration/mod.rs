//! Puts events into words, for `log`, `watch`, the histories of tasks and agents, and the dashboard.

mod detail;
mod name_cache;
mod outcomes;
mod sentences;
mod subjects;

use agentcoord::Result;
use agentcoord::backend::Connection;
use agentcoord::core::principal::Principal;
use agentcoord::core::record::Event;
use agentcoord::monitoring::outcome::Record;
use agentcoord::monitoring::task_state::is_holder_name;
use agentcoord_util::escape::shorten_principal;

pub use self::detail::{COMMAND_ROLE, Detail};
use self::name_cache::NameCache;
pub(crate) use self::name_cache::fetch_session;
pub use self::outcomes::{Repeats, describe_landing_result, format_cost};
pub(crate) use self::outcomes::{describe_outcome, describe_turn};
use self::sentences::describe_event;
pub use self::subjects::{affects_agent, find_task_key};
use self::subjects::{find_claimant, find_subject_session};
pub(crate) use self::subjects::{find_subject_approval, find_successors, list_withdrawn_waits};

/// An event in words.
#[derive(Debug)]
pub struct Description {
    /// Who caused it, or who an outcome happened to, such as `agent:finch` or `human:ada`.
    pub actor: String,
    /// What happened, or `None` for an internal event.
    pub sentence: Option<String>,
}

impl Description {
    /// Returns the sentence without the actor's name, for output that shows that separately.
    #[must_use]
    pub fn predicate(&self) -> Option<&str> {
        let sentence = self.sentence.as_deref()?;
        let rest = sentence.strip_prefix(shorten_principal(&self.actor));
        let without_name = rest.and_then(|rest| rest.strip_prefix(": ").or_else(|| rest.strip_prefix(' ')));
        Some(without_name.unwrap_or(sentence))
    }
}

/// Describes events. Give it events in order, since later ones rely on names and paths from earlier ones.
#[derive(Debug, Default)]
pub struct Narrator {
    detail: Detail,
    names: NameCache,
}

impl Narrator {
    /// Creates a narrator that has yet to hear of any event.
    #[must_use]
    pub fn new(detail: Detail) -> Self {
        Self {
            detail,
            names: NameCache::default(),
        }
    }

    /// Reads the locks that are held right now, so that their release can be described by path.
    pub async fn load_held_locks(&mut self, connection: &Connection) -> Result<()> {
        let locks = connection.store().await?.locks().list().await?;
        self.names.add_held_locks(locks);
        Ok(())
    }

    /// Works out who an event is by, and what happened.
    pub async fn describe(&mut self, connection: &Connection, event: &Event) -> Result<Description> {
        let mut description = self.describe_request(connection, event).await?;

        // An agent has no session to act through until it has registered, so the event names the system instead.
        if event.verb == "agent/register"
            && let Some(session) = find_subject_session(event, "register")
        {
            description.actor = Principal::Agent(&session.name).to_string();
        }
        Ok(description)
    }

    /// Like [`Self::describe`], but a registration is by whoever sent the request.
    pub async fn describe_request(&mut self, connection: &Connection, event: &Event) -> Result<Description> {
        self.names.prepare_for_event(connection, event).await?;
        let mut actor = match Record::from_event(event) {
            Some(record) => record.who,
            None => self.names.actor_name(&event.actor),
        };

        // The merge queue completes or gives up a task in its agent's name.
        if self.detail == Detail::Normal
            && Principal::parse_agent(&actor).is_some_and(is_holder_name)
            && let Some(name) = find_claimant(event)
        {
            actor = Principal::Agent(&name).to_string();
        }

        let sentence = describe_event(event, &actor, &self.names, self.detail);
        self.names.finish_event(event);

        Ok(Description { actor, sentence })
    }
}
