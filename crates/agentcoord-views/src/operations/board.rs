//! Posts to the board as the calling agent or person.

use agentcoord::backend::Store;
use agentcoord::core::board::{Board, Mail, Posted, Thread, address};
use agentcoord::core::ids::{IdPrefix, SHORT_ID};
use agentcoord::core::op::Verb;
use agentcoord::monitoring::attention::{Need, QUESTION_TAG};
use agentcoord::{Error, Noun};
use agentcoord_caller::{IfUnknown, is_agent};
use agentcoord_plan::TaskLabel;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::find_reviewed_branch;
use agentcoord_util::suggest;
use serde_json::json;

use super::runs::describe_review;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Format;
use crate::output::needs::NeedView;

/// A post or a change that the board has accepted.
pub struct SentPost {
    pub reply: Posted,
    pub thread: Thread,
    pub author: String,
}

/// Sends a message, or a change to a thread.
pub async fn send_post(context: &Context, request: impl Verb<Reply = Posted>) -> Result<SentPost, CliError> {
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

/// Finds a thread by its ID, or by the ID or label of the task that an open question is about.
pub async fn find_thread(context: &Context, typed: &str) -> Result<Thread, CliError> {
    let store = context.store().await?;
    let by_id = match IdPrefix::parse("id", typed) {
        Ok(prefix) => Board::find(&store, &prefix).await,
        Err(error) => Err(error),
    };
    // A whole thread ID settles it. Anything shorter could also refer to a task.
    if by_id.is_ok() && typed.len() >= SHORT_ID {
        return Ok(by_id?);
    }

    let mut found = find_questions_about(&store, typed).await?;
    if found.is_empty() {
        return by_id.map_err(|error| CliError::from(error).next("list the threads and questions", "agentcoord board"));
    }
    // A label such as `2` may also be the start of a thread's ID.
    if let Ok(thread) = by_id
        && found.iter().all(|other| other.key != thread.key)
    {
        found.push(thread);
    }
    if found.len() == 1 {
        return Ok(found.remove(0));
    }
    Err(CliError::from(Error::Ambiguous {
        noun: Noun::Thread,
        prefix: typed.to_owned(),
        candidates: found.into_iter().map(|thread| thread.key).collect(),
    }))
}

/// Finds the open questions about a task, which is given by the start of its ID, or by its label, such as `T2`.
async fn find_questions_about(store: &Store, typed_task: &str) -> Result<Vec<Thread>, CliError> {
    let label = TaskLabel::parse(typed_task);
    let mut threads = Vec::new();

    for Mail { thread, .. } in store.questions().await? {
        // A thread can also be about a path.
        let Some(id) = thread.link.as_deref().and_then(|link| IdPrefix::parse("id", link).ok()) else {
            continue;
        };
        let task = match store.tasks().find(&id).await {
            Ok(task) => task,
            // The task has been pruned, or the link only looked like a task's ID.
            Err(Error::NotFound { .. } | Error::Ambiguous { .. }) => continue,
            Err(error) => return Err(error.into()),
        };

        let matches_id = !typed_task.is_empty() && task.key.starts_with(typed_task);
        let matches_label = label.as_ref().is_some_and(|label| label.starts(&task.title));
        if matches_id || matches_label {
            threads.push(thread);
        }
    }
    Ok(threads)
}

/// Lists the questions that are waiting for the caller, if that's a person who reads text.
pub async fn list_open_questions(context: &Context) -> Result<Vec<NeedView>, CliError> {
    if is_agent(context.settings()) || context.options().format != Format::Table {
        return Ok(Vec::new());
    }
    let questions = context.store().await?.questions().await?;
    let view = |mail: Mail| {
        let review = find_reviewed_branch(&mail.thread).map(|branch| describe_review(branch, None));
        NeedView::from(&Need::from(mail)).with_review(review.as_ref())
    };
    Ok(questions.into_iter().map(view).collect())
}

/// Finds a thread that the caller is about to change. A team's agents aren't allowed to answer or close a question.
///
/// # Errors
/// The same as [`find_thread`], or `HUMANS_ONLY`.
pub async fn find_thread_to_change(context: &Context, typed_id: &str) -> Result<Thread, CliError> {
    let thread = find_thread(context, typed_id).await?;
    let is_question = thread.record.tags.iter().any(|tag| tag == QUESTION_TAG);

    if is_question && context.invocation().is_in_team() {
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
