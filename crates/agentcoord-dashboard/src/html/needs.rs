//! Renders the list of what needs a person. One of its rows can be expanded.

use agentcoord_util::escape::escape_line;
use agentcoord_views::output::ago;
use agentcoord_views::output::needs::{NeedView, Review, to_row_kind};
use maud::{Html, html};

use super::prose::{render_prose_block, render_row_text};
use super::style::{label_class, render_agent};
use crate::view::{View, ViewParams};

/// Renders needs, with `details` below the expanded one. Clicking a row expands or collapses it, except
/// that a review leads to its run.
pub(crate) fn render_needs(needs: &[&NeedView], view: &View, params: &ViewParams, details: &Html) -> Html {
    html! {
        ul.list.needs {
            @for need in needs {
                @let is_expanded = need.id == params.expanded_id;
                @let toggled = if is_expanded { params.collapsed() } else { params.with_expanded(&need.id) };

                // The ID lets `page.js` recognize the row when others are inserted above it.
                li id={ "need-" (escape_line(&need.id)) } class=(label_class(need.label())) {
                    @match &need.branch {
                        Some(branch) => a.line href=(View::Run(branch.clone()).url()) { (render_summary(need)) },
                        None => a.line href=(view.url_with(&toggled)) aria-expanded=(is_expanded) { (render_summary(need)) },
                    }
                    @match &need.question {
                        _ if is_expanded => div.opened { (details) },
                        Some((title, text)) if title != text => div.opened { pre.prose.asked { (render_prose_block(text)) } },
                        _ => {},
                    }
                }
            }
        }
    }
}

fn render_summary(need: &NeedView) -> Html {
    let subject: &str = match (&need.review, &need.question) {
        (Some(Review { news: Some(news), .. }), _) => news,
        (Some(Review { branch, .. }), _) => &format!("{branch} is ready for your review"),
        // Its text is below.
        (None, Some((title, _))) => title,
        (None, None) => strip_repeated_prefix(&need.description),
    };

    html! {
        span.kind { (need.label()) }
        span.what {
            (render_row_text(to_row_kind(need.kind), subject))
            @if let Some(location) = &need.location { small { (escape_line(location)) } }
        }
        span { @if let Some(agent) = &need.agent { (render_agent(agent)) } }
        span.when {
            (ago(need.since))
            @if let Some(expiry) = need.expires_at { span { "expires " (expiry.ahead()) } }
        }
    }
}

/// Turns `deploy: Deploy the shop` into `Deploy the shop`.
fn strip_repeated_prefix(description: &str) -> &str {
    match description.split_once(": ") {
        Some((prefix, rest)) if rest.to_lowercase().starts_with(&prefix.to_lowercase()) => rest,
        _ => description,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_is_only_stripped_if_the_rest_repeats_it() {
        for (description, expected) in [
            ("deploy: Deploy shop 2.0.0", "Deploy shop 2.0.0"),
            ("migration: Run 42", "migration: Run 42"),
            (
                "Which key?: Which key may I delete?",
                "Which key?: Which key may I delete?",
            ),
        ] {
            assert_eq!(strip_repeated_prefix(description), expected);
        }
    }
}
