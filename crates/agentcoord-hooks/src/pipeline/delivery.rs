//! Gets text to the model.
//!
//! Coding agents only show some responses to their model. Text that comes up at any other time waits in the
//! conversation's state file.

use crate::event::Event;
use crate::integrations::{EventKind, Reply};
use crate::state::conversation::StateFile;

/// Adds `context` and pending text to a reply, or saves them for later if the model wouldn't see them.
pub(super) fn deliver(reply: Reply, mut context: Vec<String>, event: &Event, state: &StateFile) -> Option<Reply> {
    match reply {
        Reply::Silence => {}
        Reply::AddContext(lines) if event.continues_with_context() => {
            return Some(Reply::AddContext([context, lines].concat()));
        }
        Reply::AddContext(lines) => context.extend(lines),
        // These replies have no field for additional text.
        Reply::BlockTool(_) | Reply::ContinueTurn(_) | Reply::Allow | Reply::Deny(_) => {
            state.update(|state| state.pending_context.extend(context));
            return Some(reply);
        }
    }

    // The state file has just been removed, and touching it would create it again.
    if event.kind == EventKind::SessionEnd {
        return None;
    }
    if context.is_empty() && !state.has_pending_context() {
        return Some(Reply::Silence);
    }

    let deliverable = state.update(|state| {
        state.pending_context.extend(context);
        if event.response_reaches_model() {
            std::mem::take(&mut state.pending_context)
        } else {
            Vec::new()
        }
    });
    Some(Reply::from_lines(&deliverable))
}

/// Combines two replies to one event. The first decision, such as a refusal, wins over any text, and text wins over
/// silence.
pub(super) fn combine_replies(first: Reply, second: Reply) -> Reply {
    match (first, second) {
        (Reply::AddContext(first), Reply::AddContext(second)) => Reply::AddContext([first, second].concat()),
        (first, Reply::Silence) => first,
        (Reply::Silence | Reply::AddContext(_), second) => second,
        (first, _) => first,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_beats_text_and_text_beats_silence() {
        let text = |text: &str| Reply::AddContext(text.lines().map(str::to_owned).collect());
        let refusal = |reason: &str| Reply::BlockTool(reason.to_owned());

        for (first, second, combined) in [
            (Reply::Silence, Reply::Silence, Reply::Silence),
            (Reply::Silence, text("b"), text("b")),
            (text("a"), Reply::Silence, text("a")),
            (text("a"), text("b"), text("a\nb")),
            (text("a"), refusal("b"), refusal("b")),
            (refusal("a"), text("b"), refusal("a")),
            (refusal("a"), refusal("b"), refusal("a")),
        ] {
            assert_eq!(combine_replies(first, second), combined);
        }
    }
}
