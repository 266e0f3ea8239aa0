//! Renders the form for the reply to a question, and what a person has changed in it so far.

use agentcoord::core::json::JsonText;
use agentcoord_util::escape::escape_line;
use agentcoord_views::approvals::changes::describe_changes;
use agentcoord_views::approvals::draft::{Draft, Field, Syntax};
use agentcoord_views::error::CliError;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::panes::actions::ActionKind;
use maud::{Html, html};

use super::output::render_diff;
use crate::view::details_url;

// The form also submits these actions, which change nothing.
pub(crate) const PREVIEW_REPLY: &str = "preview reply";
pub(crate) const EDIT_AS_JSON: &str = "edit as json";

pub(crate) fn render_reply_form(id: &str, title: &str, digest: Option<&str>, draft: &Draft) -> Html {
    let fields = draft.list_fields();
    let untouched = draft.apply_edits(&[].into()).ok();

    html! {
        form.reply id={ "reply-" (id) } action=(details_url(RowKind::Approval, id))
            data-action=(ActionKind::Approve.form_value()) data-title=(escape_line(title)) data-digest=[digest]
        {
            div.fields { @for (position, field) in fields.iter().enumerate() { (render_field(position, field)) } }
            div.changes aria-live="polite" { @if let Some(reply) = &untouched { (render_preview(draft, Ok(reply))) } }
            button.primary { "send reply" }
            @if fields[0].name.is_some() { " " button.as-json type="button" { "edit as JSON" } }
        }
    }
}

fn render_field(position: usize, field: &Field) -> Html {
    let hint = match field.syntax {
        Syntax::JsonOrText => Some("JSON or text"),
        Syntax::Json if field.text.starts_with(['{', '[']) => Some("JSON"),
        _ => None,
    };

    html! {
        label {
            span { (escape_line(field.name.as_deref().unwrap_or("Your reply"))) }
            @for hint in field.description.as_deref().into_iter().chain(hint) { small { (escape_line(hint)) } }
            @if field.choices.is_empty() {
                // Enter in an `input` would cast the vote. A browser drops the first line break in a `textarea`.
                textarea.json[field.syntax == Syntax::Json] data-position=(position) rows="1" { "\n" (field.text) }
            } @else {
                select data-position=(position) {
                    @for choice in &field.choices {
                        option value=(choice.get()) selected[choice.pretty() == field.text] {
                            (escape_line(&choice.to_text().unwrap_or_else(|| choice.to_string())))
                        }
                    }
                }
            }
        }
    }
}

/// Renders the field that replaces an object's fields, so that a person can add or remove some.
pub(crate) fn render_json_field(reply: &JsonText) -> Html {
    html! { label { span { "Your reply" } small { "JSON" } textarea.json name="json" { (reply.pretty()) } } }
}

pub(crate) fn render_preview(draft: &Draft, reply: Result<&JsonText, &CliError>) -> Html {
    html! {
        @match (reply, &draft.payload) {
            (Err(error), _) => p.bad { (escape_line(&error.message)) },
            (Ok(reply), Some(payload)) => {
                @let changes = describe_changes(payload, reply);
                @if changes.is_empty() {
                    p.faint { "No changes" }
                } @else {
                    p.faint { "Your changes" }
                    pre.diff tabindex="0" { (render_diff(&changes)) }
                }
            }
            (Ok(_), None) => {}
        }
    }
}
