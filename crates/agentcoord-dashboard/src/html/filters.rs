//! Renders the controls that narrow a list down.

use std::hash::{DefaultHasher, Hash, Hasher};

use agentcoord_util::escape::escape_line;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use maud::{Html, html};

use crate::view::{View, ViewParams};

/// Renders a field for each of these parameters. `page.js` puts them into the URL.
pub(crate) fn render_filter_form(view: &View, params: &ViewParams, names: &[&str]) -> Html {
    let fields = Vec::from_iter(params.to_pairs().into_iter().filter(|(name, _)| names.contains(name)));
    let cleared = ViewParams {
        state: params.state.clone(),
        noun: params.noun.clone(),
        ..ViewParams::for_search(&params.search)
    };
    // An update keeps what has been typed. With other filters, the new ID makes it replace the form.
    let mut hasher = DefaultHasher::new();
    fields.hash(&mut hasher);

    html! {
        form.task-filters id={ "filters-" (hasher.finish()) } {
            @for &(name, value) in &fields {
                @let example = match name { "since" => "2h, yesterday", "until" => "now", _ => "any" };
                label.set[!value.is_empty()] {
                    span { (name) }
                    input name=(name) value=(value) placeholder=(example) autocomplete="off" autocapitalize="off";
                }
            }
            button { "filter" }
            @if fields.iter().any(|(_, value)| !value.is_empty()) { a.link href=(view.url_with(&cleared)) { "Clear" } }
        }
    }
}

/// Renders a tab for the rows that are listed by default, and one for each of these states.
pub(crate) fn render_state_choices(view: &View, params: &ViewParams, default: &str, states: &[&str]) -> Html {
    html! {
        div.ranges.filters role="group" aria-label="State" {
            @for &state in [""].iter().chain(states) {
                @let chosen = ViewParams { state: state.to_owned(), cursor: String::new(), ..params.clone() };
                a href=(view.url_with(&chosen)) aria-current=[(params.state == state).then_some("true")] {
                    (if state.is_empty() { default } else { state })
                }
            }
        }
    }
}

/// Shows an invalid filter's error in place of the list, so that the form stays on the page to be corrected.
pub(crate) fn render_list_or_error(list: Result<Html, CliError>) -> Result<Html, CliError> {
    match list {
        Err(error) if error.exit == Exit::Invalid => Ok(html! { p.bad role="alert" { (escape_line(&error.message)) } }),
        list => list,
    }
}
