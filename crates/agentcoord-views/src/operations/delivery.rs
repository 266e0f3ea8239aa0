//! Tells a message's author when coding agents will read it, and how to wait for a reply.

use agentcoord::core::agent::Agent;
use agentcoord::core::board::Board;
use agentcoord::core::principal::Principal;
use agentcoord::monitoring::activity::Activity;
use agentcoord_hooks::{MAX_WAKES, Reach};
use agentcoord_util::escape::mention;

use super::board::SentPost;
use crate::context::Context;
use crate::error::CliError;

/// Adds the notes for a message that has just been posted.
pub async fn note_delivery(context: &Context, post: &SentPost) {
    // Finding out takes a few round trips.
    if post.reply.duplicate
        || post
            .thread
            .audience
            .iter()
            .flatten()
            .all(|address| *address == post.author)
    {
        return;
    }

    // The message has been sent, and an error would make its author send it again.
    for note in describe_delivery(context, post).await.unwrap_or_default() {
        context.note(&note);
    }
}

async fn describe_delivery(context: &Context, post: &SentPost) -> Result<Vec<String>, CliError> {
    let store = context.store().await?;
    let message = store.messages(&post.thread, post.reply.messages.saturating_sub(1), 1);
    let (mut messages, agents) = tokio::try_join!(biased; message, store.agents().list(false))?;
    let recipients = messages.pop().map(|message| message.to).unwrap_or_default();

    let is_from_person = Principal::parse_person(&post.author).is_some();
    let mut notes = Vec::new();
    for agent in &agents {
        let address = Principal::Agent(&agent.name).to_string();
        let reach = || Reach::read(&context.settings().state_dir, &agent.session);

        if address == post.author {
            notes.extend(reach().map(|reach| advise_author(reach, &post.thread.key)));
        } else if recipients.contains(&address) {
            notes.extend(describe_recipient(agent, reach(), is_from_person));
        }
    }
    Ok(notes)
}

fn advise_author(reach: Reach, thread: &str) -> String {
    if reach.is_wakeable && reach.has_wakes_left {
        "if you need a reply, you can end your turn: you'll be woken when it arrives".to_owned()
    } else {
        format!("if you need a reply, wait for it: agentcoord board show {thread} --wait 2m")
    }
}

/// Returns `None` unless the recipient is a coding agent.
fn describe_recipient(agent: &Agent, reach: Option<Reach>, is_from_person: bool) -> Option<String> {
    let name = mention(&agent.name);
    if reach.is_some_and(|reach| !reach.hears_after_tools) {
        return Some(format!("{name} may not see this until it checks its messages"));
    }
    // A session has no activity before its first prompt.
    let unprompted = reach.filter(|reach| reach.has_waiter).map(|_| Activity::Idle);
    if Activity::from_agent(agent).or(unprompted)? != Activity::Idle {
        return Some(format!(
            "{name} is working, and should see this after its next tool call"
        ));
    }

    Some(match reach {
        // Its hooks run on another machine, or in another clone.
        None => format!("{name} has ended its turn and may not see this until its next prompt"),
        Some(reach) if !reach.has_wakes_left && !is_from_person => {
            format!(
                "other agents have already woken {name} {MAX_WAKES} times, so it won't see this until its next prompt"
            )
        }
        Some(reach) if reach.has_waiter => format!("{name} has ended its turn, and will be woken to read this"),
        Some(_) => format!("{name} has ended its turn and won't see this until its next prompt"),
    })
}
