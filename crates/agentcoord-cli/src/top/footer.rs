//! The bottom of the screen: a confirmation or the outcome of an action, and then the keys that work right now.

use agentcoord_util::escape::escape_line;
use agentcoord_views::output::Tone;
use agentcoord_views::output::tone::Line;
use agentcoord_views::panes::actions::Input;
use ratatui::text::{Line as StyledLine, Span};

use super::details::{Confirmation, Details};
use super::state::State;
use super::style;
use super::wrap::wrap_line;

/// The most lines that a confirmation or an outcome may take.
const MAX_MESSAGE_LINES: usize = 6;
/// The last key hints are shown however narrow the screen is, because one of them opens the full list.
const PINNED_HINTS: usize = 2;
/// The space after each key hint.
const HINT_GAP: &str = "   ";

struct KeyHint {
    key: &'static str,
    meaning: &'static str,
}

/// Renders the pending confirmation, or else the outcome of the last action.
pub(super) fn message_lines(state: &State, width: usize) -> Vec<Line> {
    let lines = match &state.details.confirmation {
        Some(confirmation) => confirmation_lines(confirmation, &state.details),
        None => state.notices.clone(),
    };

    elide_middle(lines.iter().flat_map(|line| wrap_line(line, width)).collect())
}

fn confirmation_lines(Confirmation { action, text }: &Confirmation, details: &Details) -> Vec<Line> {
    let mut lines = vec![(Tone::Strong, format!("{}?", action.kind.label()))];
    for request in details.list_requests() {
        lines.push((Tone::Warn, escape_line(&request.command().to_string())));
    }

    if let Some(input) = action.input {
        let label = match input {
            Input::Reason => "reason",
            Input::Message => "message",
            Input::AgentName => "agent",
            Input::StepName => "step",
        };
        lines.push((Tone::Strong, format!("{label}: {}_", escape_line(text))));
    }
    lines
}

/// Replaces excess lines with their count. The end is kept, because that's where the user is typing.
fn elide_middle(mut lines: Vec<Line>) -> Vec<Line> {
    if lines.len() > MAX_MESSAGE_LINES {
        let start = MAX_MESSAGE_LINES / 2;
        let hidden = lines.len() - (MAX_MESSAGE_LINES - 1);
        lines.splice(start..start + hidden, [(Tone::Faint, format!("{hidden} more"))]);
    }
    lines
}

/// Renders the last line: the filter that's being edited, or as many of the available keys as fit.
pub(super) fn key_bar(state: &State, width: usize) -> StyledLine<'static> {
    if state.is_editing_filter {
        return StyledLine::from(vec![
            Span::raw(format!("/{}_", escape_line(&state.list.filter))),
            Span::styled("   enter apply   esc clear", style::for_tone(Tone::Faint)),
        ]);
    }

    let summary = Span::styled(summarize_filter_and_marks(state), style::for_tone(Tone::Warn));
    let mut hints = key_hints(state);
    loop {
        let spans = hints.iter().flat_map(KeyHint::to_spans);
        let line: StyledLine<'static> = [summary.clone()].into_iter().chain(spans).collect();

        // The gap after the last hint doesn't have to fit.
        if hints.len() <= PINNED_HINTS || line.width() <= width + HINT_GAP.len() {
            return line;
        }
        hints.remove(hints.len() - PINNED_HINTS - 1);
    }
}

fn summarize_filter_and_marks(state: &State) -> String {
    let mut summary = String::new();
    if state.are_details_open {
        return summary;
    }

    if !state.list.filter.is_empty() {
        summary += &format!("/{}{HINT_GAP}", escape_line(&state.list.filter));
    }
    if !state.list.marked.is_empty() {
        summary += &format!("{} marked{HINT_GAP}", state.list.marked.len());
    }
    summary
}

fn key_hints(state: &State) -> Vec<KeyHint> {
    let mut hints = Vec::new();
    let mut add = |key, meaning| hints.push(KeyHint { key, meaning });

    if state.details.confirmation.is_some() {
        if state.details.can_confirm() {
            add("enter", "run it");
        }
        add("esc", "cancel");
        add("up down", "scroll");
        return hints;
    }

    let actions = state.available_actions();
    for action in &actions {
        add(action.kind.key(), action.kind.label());
    }

    if state.are_details_open {
        add("up down", "scroll");
        add("esc", "back");
    } else {
        if !actions.is_empty() {
            add("space", "mark");
        }
        if state.list.selected().is_some() {
            add("enter", "show");
        }
        add("/", "filter");
    }

    add("?", "keys");
    add("q", "quit");
    hints
}

impl KeyHint {
    fn to_spans(&self) -> [Span<'static>; 2] {
        [
            Span::styled(self.key, style::BOLD),
            Span::raw(format!(" {}{HINT_GAP}", self.meaning)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_that_do_not_fit_are_counted() {
        let state = State {
            notices: (1..=7).map(|n| (Tone::Plain, n.to_string())).collect(),
            ..State::default()
        };

        let shown: Vec<String> = message_lines(&state, 80).into_iter().map(|(_, line)| line).collect();
        assert_eq!(shown, ["1", "2", "3", "2 more", "6", "7"]);
    }
}
