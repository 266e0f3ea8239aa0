//! Tells the tags that people have chosen from those that a team's run has added.

use agentcoord::core::task::facts::landing::is_target_tag;
use agentcoord::core::task::facts::run::{is_mark_tag, is_plan_tag};
use agentcoord::monitoring::attention::QUESTION_TAG;
use agentcoord_team::is_notice_tag;

/// Joins the tags of a task or a thread, except for those that only mean something to the run that it belongs to.
pub(crate) fn join_tags(tags: &[String], belongs_to_run: bool, is_for_terminal: bool) -> String {
    let mut shown: Vec<&str> = tags.iter().map(String::as_str).collect();
    if belongs_to_run {
        shown.retain(|tag| !is_target_tag(tag) && !is_mark_tag(tag));
    }
    if belongs_to_run && is_for_terminal {
        shown.retain(|tag| !is_bookkeeping(tag));
    }
    shown.join(", ")
}

/// Like [`join_tags`]. A thread belongs to a run if it's one of its notices, or a question about one of its tasks.
pub(crate) fn join_thread_tags(tags: &[String], is_for_terminal: bool) -> String {
    let is_notice = tags.iter().any(|tag| is_notice_tag(tag));
    let is_question = tags.iter().any(|tag| tag == QUESTION_TAG) && tags.iter().any(|tag| is_mark_tag(tag));
    join_tags(tags, is_notice || is_question, is_for_terminal)
}

/// Whether a run adds this tag to its tasks or threads. A script may filter by it, but it tells a person nothing.
fn is_bookkeeping(tag: &str) -> bool {
    is_plan_tag(tag) || tag == QUESTION_TAG || is_notice_tag(tag)
}
