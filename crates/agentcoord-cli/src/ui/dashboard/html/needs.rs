//! What needs a person: a line for each thing, of which one can be open.

use agentcoord::escape::escape_line;
use maud::{Markup, html};

use super::html;
use super::view::{Choice, View};
use crate::output::grid::Row;

/// Returns rows of `inbox` for a view. `opened` is what the open one is about.
pub(super) fn list(rows: &[&Row], (view, choice): (&View, &Choice), opened: &Markup) -> Markup {
    html! {
        ul.list.needs {
            @for row in rows {
                @let [kind, agent, what, since, expires, place] = [1, 2, 3, 4, 5, 6].map(|i| row.cells[i].as_str());
                @let is_open = id(row) == choice.open;
                // `page.js` knows the line by this id when others come before it.
                li id={ "need-" (escape_line(id(row))) } class=(html::name(kind)) {
                    a.line href=(choice.opening(view, if is_open { "" } else { id(row) })) aria-expanded=(is_open) {
                        span.kind { (kind) }
                        span.what { (escape_line(brief(what))) @if !place.is_empty() { small { (escape_line(place)) } } }
                        span { @if !agent.is_empty() { (html::agent(agent)) } }
                        span.when { (since) @if !expires.is_empty() { span { (left(expires)) } } }
                    }
                    @if is_open { div.opened { (opened) } }
                }
            }
        }
    }
}

/// Returns what tells a row from others.
fn id(row: &Row) -> &str {
    row.subject.as_ref().map_or("", |about| &about.id)
}

/// Returns how long there is time to decide, from a text such as `in 5m`.
fn left(expires: &str) -> String {
    expires
        .strip_prefix("in ")
        .map_or_else(|| format!("ends {expires}"), |time| format!("{time} left"))
}

/// Returns a text without a first word that the others repeat, as in `deploy: Deploy the shop`.
fn brief(what: &str) -> &str {
    match what.split_once(": ") {
        Some((first, rest)) if rest.to_lowercase().starts_with(&first.to_lowercase()) => rest,
        _ => what,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_said_twice() {
        for (what, said) in [
            ("deploy: Deploy shop 2.0.0", "Deploy shop 2.0.0"),
            ("migration: Run 42", "migration: Run 42"),
            (
                "Which key?: Which key may I delete?",
                "Which key?: Which key may I delete?",
            ),
        ] {
            assert_eq!(brief(what), said);
        }
    }
}
