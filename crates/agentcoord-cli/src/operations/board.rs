//! Posts to the board as the calling agent or person.

use agentcoord::core::board::{Board, Posted, Thread, address};
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::op::Verb;
use agentcoord::core::store::Backend;
use agentcoord::{Error, Noun};
use agentcoord_caller::IfUnknown;
use agentcoord_caller::variables::TEAM;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::QUESTION_TAG;
use agentcoord_util::suggest;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// A post or a change that the board has accepted.
pub(crate) struct SentPost {
    pub(crate) reply: Posted,
    pub(crate) thread: Thread,
    pub(crate) author: String,
}

/// Sends a message, or a change to a thread.
pub(crate) async fn send_post(context: &Context, request: impl Verb<Reply = Posted>) -> Result<SentPost, CliError> {
    let author = context.invocation().principal(IfUnknown::Register).await?;

    let reply = match context.connection().await?.run(&author.actor, request).await {
        Ok(reply) => reply,
        Err(Error::NotFound { noun: Noun::Agent, id }) => return Err(explain_unknown_addressee(context, &id).await),
        Err(error) => return Err(error.into()),
    };

    let thread = find_thread(context, &reply.thread).await?;
    Ok(SentPost {
        reply,
        thread,
        author: author.name,
    })
}

/// Finds a thread by the ID that a user typed.
pub(crate) async fn find_thread(context: &Context, typed_id: &str) -> Result<Thread, CliError> {
    let prefix = IdPrefix::parse("id", typed_id)?;
    Ok(Board::find(&context.store().await?, &prefix).await?)
}

/// Finds a thread that the caller is about to change. Whatever a team has started can't settle a team's question.
///
/// # Errors
/// The same as [`find_thread`], or `HUMANS_ONLY`.
pub(crate) async fn find_thread_to_change(context: &Context, typed_id: &str) -> Result<Thread, CliError> {
    let thread = find_thread(context, typed_id).await?;
    let is_question = thread.record.tags.iter().any(|tag| tag == QUESTION_TAG);

    if is_question && context.environment().variable(TEAM).is_some() {
        let message = "this question is for the person who runs the team, so its agents can't answer or close it";
        return Err(CliError::new(Exit::Refused, "HUMANS_ONLY", message));
    }
    Ok(thread)
}

async fn explain_unknown_addressee(context: &Context, addressee: &str) -> CliError {
    let mut error = CliError::from(Error::NotFound {
        noun: Noun::Agent,
        id: addressee.to_owned(),
    });
    error.message = format!("unknown recipient `{addressee}`: it isn't an agent's name or a live agent's role");

    // The suggestion is optional, and a second failure mustn't hide the first.
    let agents = match context.store().await {
        Ok(store) => store.agents().list(true).await.unwrap_or_default(),
        Err(_) => Vec::new(),
    };
    let names = agents
        .iter()
        .flat_map(|agent| [agent.name.as_str(), agent.role.as_str()]);

    if let Some(closest) = suggest::closest(address::split(addressee).1, names) {
        error = error
            .details(json!({"noun": "agent", "id": addressee, "did_you_mean": closest}))
            .next("did you mean", format!("--to {}", shell_quote(&format!("@{closest}"))));
    }
    error.next("send the message to a person", "--to @human")
}
