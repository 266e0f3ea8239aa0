//! Keeps a run's branch in the inbox until that's merged or deleted.

use agentcoord::backend::Connection;
use agentcoord::core::board::{Mail, OpenThread, Thread, ThreadStatus, UpdateThread};
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord_system::quote::shell_quote;

use crate::error::Result;
use crate::formats::threads::parse_review_title;
use crate::state::{Fate, LastStop, RunState};

/// The tag of a thread that asks for a review. Its link is the run's branch.
const REVIEW_TAG: &str = "team-review";
/// The same for a thread about a run that has stopped early, with nothing to review.
const STOP_TAG: &str = "team-stopped";

/// Returns whether a tag marks a thread in which a run reports that it has stopped.
pub fn is_notice_tag(tag: &str) -> bool {
    tag == REVIEW_TAG || tag == STOP_TAG
}

/// Returns the branch that a thread is about, if it asks for the review of a run.
pub fn find_reviewed_branch(thread: &Thread) -> Option<&str> {
    if thread.posted_by != "system" {
        return None;
    }
    if thread.tags.iter().any(|tag| tag == REVIEW_TAG) {
        return thread.link.as_deref();
    }
    parse_review_title(thread)
}

/// Takes a branch out of the inbox.
pub async fn close_review(connection: &Connection, branch: &str) -> Result<()> {
    for Mail { thread, .. } in connection.store().await?.questions().await? {
        let is_about_stop = thread.tags.iter().any(|tag| tag == STOP_TAG) && thread.link.as_deref() == Some(branch);
        if is_about_stop || find_reviewed_branch(&thread) == Some(branch) {
            connection
                .run(&Actor::System, UpdateThread::to(thread.key, ThreadStatus::Resolved))
                .await?;
        }
    }
    Ok(())
}

/// Saves the state, and tells people if the branch has work that its base lacks, or the run has stopped early.
pub(crate) async fn ask_for_review(connection: &Connection, state: &RunState) -> Result<()> {
    LastStop::save(&state.dir, state)?;

    // Another machine may have just finished the same run.
    close_review(connection, &state.target).await?;
    let has_work = state.awaits_review && state.tasks.iter().any(|task| matches!(task.fate, Fate::Landed { .. }));
    let branch = shell_quote(&state.target);

    // The thread has neither figures nor the next step, because feedback would outdate them.
    let stop = explain_early_stop(state);
    let (tag, news, advice) = if has_work {
        let advice = format!("Read `agentcoord report {branch}`, which ends with the next step.");
        (REVIEW_TAG, "is ready for your review", advice)
    } else if stop.is_some() {
        let advice = format!("Read `agentcoord report {branch}`. `agentcoord status` says how to continue.");
        (STOP_TAG, "has stopped early", advice)
    } else {
        return Ok(());
    };
    let text = match stop {
        Some(stop) => format!("{stop}\n{advice}"),
        None => advice,
    };

    let thread = OpenThread {
        to: vec![Principal::ANY_PERSON.to_string()],
        mentions: Vec::new(),
        tags: vec![tag.to_owned()],
        link: Some(state.target.clone()),
        ..OpenThread::new(format!("{} {news}", state.target), Some(text))
    };
    connection.run(&Actor::System, thread.seal()).await?;
    Ok(())
}

/// Says why a run has left work undone. Failed tasks and questions are in the inbox already.
fn explain_early_stop(state: &RunState) -> Option<String> {
    let fates = || state.tasks.iter().map(|task| &task.fate);

    // If the run was stopped with work left, the reason for the stop is the best explanation, even for a lost task.
    if let Some(stop) = state.describe_stop()
        && fates().any(is_left_to_do)
    {
        let mut lines = vec![stop];
        lines.extend(state.describe_retired_agents());
        return Some(lines.join("\n"));
    }
    if fates().any(has_gone_missing) {
        return Some("Some of its tasks have gone missing.".to_owned());
    }
    None
}

fn is_left_to_do(fate: &Fate) -> bool {
    matches!(fate, Fate::Unfinished | Fate::Blocked | Fate::Lost)
}

/// Returns whether a task has disappeared from the queue, or its commit from the target.
fn has_gone_missing(fate: &Fate) -> bool {
    matches!(fate, Fate::Lost | Fate::Missing { .. })
}
