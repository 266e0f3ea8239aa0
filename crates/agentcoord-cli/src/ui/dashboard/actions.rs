//! What a person can do about a row, and what the page says afterwards.

use agentcoord::escape::escape_line;
use maud::{Markup, html};
use serde::Deserialize;

use super::view::{View, address};
use crate::commands::panes::{self, Action, Text, actions, typed};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

#[derive(Deserialize)]
pub(super) struct Deed {
    action: String,
    /// The digest that was shown. A vote counts for this action only.
    digest: Option<String>,
    #[serde(default)]
    title: String,
    #[serde(default)]
    text: String,
}

/// Runs an action on the row of a view, and returns what to say about it.
pub(super) async fn run(context: &Context, is_writable: bool, view: &View, deed: &Deed) -> Result<Markup, Markup> {
    let outcome = async {
        let (action, words) = chosen(is_writable, view, deed)?;
        panes::run(context, &words).await.map(|_| action)
    };
    match outcome.await {
        Ok(action) => Ok(html! { p { strong { (past(action.name)) ":" } " " (escape_line(&deed.title)) } }),
        Err(error) => Err(html! { p.bad { strong { "Not done:" } " " (escape_line(&error.message)) } }),
    }
}

/// Returns an action on the row of a view, and its command.
fn chosen(is_writable: bool, view: &View, deed: &Deed) -> Result<(Action, Vec<String>), CliError> {
    if !is_writable {
        let message = "this server changes nothing; start it with --allow-changes";
        return Err(CliError::new(Exit::Refused, "READ_ONLY", message));
    }
    let (View::Row(opens, row), digest) = (view, deed.digest.as_deref()) else {
        return Err(CliError::invalid("this page has no actions"));
    };
    // In any state: the row may have changed since the page was shown, and the command then says what is wrong.
    let action = actions(opens, None)
        .into_iter()
        .find(|action| action.name == deed.action);
    let action = action.ok_or_else(|| CliError::invalid(format!("there is no action `{}`", deed.action)))?;
    // `--digest` takes any number of first digits, and a few of them fit many actions.
    if *opens == "approvals show" && digest.is_none_or(|digest| digest.len() < 16) {
        return Err(CliError::invalid(
            "a vote needs the digest of the action that was shown",
        ));
    }
    Ok((action, action.words(row, digest, deed.text.trim())))
}

/// Returns the actions on a row. Each shows its command. `agents` are the names among which a person can choose.
pub(super) fn forms(
    (opens, row): (&str, &str),
    title: &str,
    digest: Option<&str>,
    actions: &[Action],
    agents: &[String],
) -> Markup {
    let form = |action: &Action, field: &Markup| {
        let text = if action.text == Text::None { "" } else { "…" };
        html! {
            form action=(address(opens, row)) data-action=(action.name) data-title=(escape_line(title)) data-digest=[digest] {
                (field)
                button.danger[is_destructive(action)] { (label(action)) }
                @if action.text != Text::None { " " button type="reset" { "never mind" } }
                code { (escape_line(&typed(&action.words(row, digest, text)))) }
            }
        }
    };
    html! {
        @if !actions.is_empty() {
            div.actions {
                @for action in actions {
                    @match field(action.text, agents) {
                        None => (form(action, &Markup::default())),
                        // A form that's already open invites a click, so only a harmless one may be.
                        Some(field) => details open[actions.len() == 1 && !is_destructive(action)] {
                            summary { (label(action)) "…" }
                            (form(action, &field))
                        },
                    }
                }
            }
        }
    }
}

/// Returns the text of an action's button. On its own, "Cancel" would read as the way to close the form.
fn label(action: &Action) -> &'static str {
    match action.name {
        "cancel" => "cancel task",
        "end" => "stop agent",
        "free" => "revoke lock",
        name => name,
    }
}

/// Returns whether an action stops someone's work. Those are the ones that ask for a reason.
fn is_destructive(action: &Action) -> bool {
    action.text == Text::Reason
}

/// Returns the field for the text of an action.
fn field(text: Text, agents: &[String]) -> Option<Markup> {
    let area = |hint: &str| html! { textarea name="text" required placeholder=(hint) aria-label=(hint) {} };
    match text {
        Text::None => None,
        Text::Reason => Some(area("Reason (the agent will see it)")),
        Text::Message => Some(area("Your message")),
        Text::Agent => Some(html! {
            select name="text" aria-label="Agent" { @for agent in agents { option value=(agent) { (escape_line(agent)) } } }
        }),
    }
}

fn past(action: &str) -> &str {
    match action {
        "approve" => "Approved",
        "reject" => "Rejected",
        "write" => "Sent",
        "leave alone" => "Left alone",
        "end" => "Ended",
        "free" => "Free again",
        "try again" => "Starts again",
        "back to the queue" => "Back in the queue",
        "hand over" => "Handed over",
        "cancel" => "Cancelled",
        _ => "Done",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::panes::KINDS;

    #[test]
    fn page_has_words_for_each_action_that_was_done() {
        for action in KINDS.iter().flat_map(|kind| kind.actions) {
            assert_ne!(past(action.name), "Done", "{}", action.name);
        }
    }
}
