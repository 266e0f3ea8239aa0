//! Renders the log of recent events.

use std::slice;

use agentcoord_util::escape::shorten_principal;
use agentcoord_views::events::Line;
use agentcoord_views::output::grid::RowKind;
use maud::{Html, html};

use super::prose::render_code_spans;
use super::style::render_agent_link;
use crate::view::{View, ViewParams, details_url};

/// The label of each filter, and the noun that it keeps.
const FILTERS: [(&str, &str); 7] = [
    ("All", ""),
    ("Tasks", "task"),
    ("Landings", "landing"),
    ("Locks", "lock"),
    ("Agents", "agent"),
    ("Board", "board"),
    ("Approvals", "approval"),
];

/// Renders the lines that match the filter and the search.
pub(crate) fn render_log(lines: &[Line], params: &ViewParams) -> Html {
    let is_wanted = |line: &&Line| {
        (params.noun.is_empty() || params.noun == line.noun) && params.matches(slice::from_ref(&line.text))
    };
    let matching: Vec<&Line> = lines.iter().filter(is_wanted).collect();

    html! {
        div.ranges.filters role="group" aria-label="Kind of event" {
            @for (label, noun) in FILTERS {
                @let url = View::Log.url_with(&ViewParams { noun: noun.to_owned(), ..params.clone() });
                a href=(url) aria-current=[(params.noun == noun).then_some("true")] { (label) }
            }
        }
        @if lines.is_empty() { p.faint { "no events yet" } } @else if matching.is_empty() { p.faint { "nothing found" } }
        @if matching.len() < lines.len() { (render_limit()) }
        (render_lines(&matching))
    }
}

/// Says that a search may have missed older events.
pub(crate) fn render_limit() -> Html {
    html! { p.faint { "Only recent events were searched. " code.inline { "agentcoord log" } " goes back further." } }
}

pub(crate) fn render_lines(lines: &[&Line]) -> Html {
    html! { ol.log { @for line in lines { li { (render_line(line)) } } } }
}

/// Renders a line as `agentcoord log` prints it: the event's number, its time and a sentence, separated by two spaces.
fn render_line(line: &Line) -> Html {
    let columns: Vec<&str> = line.text.trim_end().splitn(3, "  ").collect();
    let [_number, time, sentence] = columns[..] else {
        // A notice about missing events has no columns.
        return html! { (line.text) };
    };

    // If the sentence starts with the name of whoever acted, that name becomes a link.
    let rest = strip_actor(sentence, &line.actor);
    let text = render_code_spans(rest.unwrap_or(sentence));

    html! {
        time { (time) } " "
        span {
            @if rest.is_some() { (render_agent_link(&line.actor)) }
            @match &line.task {
                Some(key) => a href=(details_url(RowKind::Task, key)) { (text) },
                None => (text),
            }
        }
    }
}

/// Returns the rest of a sentence that starts with the actor's name. For `agent:ann`, `ann took a lock` becomes
/// ` took a lock`.
fn strip_actor<'a>(sentence: &'a str, actor: &str) -> Option<&'a str> {
    // An actor without a prefix, such as `system`, has no page to link to.
    if !actor.contains(':') {
        return None;
    }

    let rest = sentence.strip_prefix(shorten_principal(actor))?;
    let is_whole_name = rest.starts_with([' ', ':']);
    is_whole_name.then_some(rest)
}
