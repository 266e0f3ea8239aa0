//! Tells the tags that people have chosen from those that a team's run has added.

use agentcoord::attention::QUESTION_TAG;
use agentcoord_land::is_target_tag;
use agentcoord_team::{is_mark_tag, is_notice_tag};

/// Joins the tags of a task or a thread. Those that a team's run has added mean little to a person.
pub(crate) fn join_tags(tags: &[String], is_for_terminal: bool) -> String {
    let is_in_run = is_for_terminal && tags.iter().any(|tag| is_mark_tag(tag) || is_notice_tag(tag));
    let is_internal = |tag: &str| is_target_tag(tag) || is_mark_tag(tag) || is_in_run && is_bookkeeping(tag);
    let shown = tags.iter().map(String::as_str).filter(|tag| !is_internal(tag));
    shown.collect::<Vec<_>>().join(", ")
}

fn is_bookkeeping(tag: &str) -> bool {
    tag.starts_with("plan:") || tag == QUESTION_TAG || is_notice_tag(tag)
}
