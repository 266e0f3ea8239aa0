//! Tells the tags that people have chosen from those that a team's run has added.

use agentcoord::attention::QUESTION_TAG;
use agentcoord_land::is_target_tag;
use agentcoord_team::{is_mark_tag, is_notice_tag};

/// Joins the tags of a task or a thread, except for those that only mean something to AgentCoord.
pub(crate) fn join_tags(tags: &[String], is_for_terminal: bool) -> String {
    let mut shown: Vec<&str> = tags.iter().map(String::as_str).collect();
    shown.retain(|tag| !is_target_tag(tag) && !is_mark_tag(tag));

    let belongs_to_run = tags.iter().any(|tag| is_mark_tag(tag) || is_notice_tag(tag));
    if is_for_terminal && belongs_to_run {
        shown.retain(|tag| !is_bookkeeping(tag));
    }
    shown.join(", ")
}

/// Whether a run adds this tag to its tasks or threads. A script may filter by it, but it tells a person nothing.
fn is_bookkeeping(tag: &str) -> bool {
    tag.starts_with("plan:") || tag == QUESTION_TAG || is_notice_tag(tag)
}
