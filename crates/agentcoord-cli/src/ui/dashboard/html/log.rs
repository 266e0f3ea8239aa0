//! Renders the log of recent events.

use std::slice;

use maud::{Markup, html};

use super::prose::render_code_spans;
use crate::ui::dashboard::view::ViewParams;

/// Renders the lines that match the search.
pub(in crate::ui::dashboard) fn render_log(lines: &[String], params: &ViewParams) -> Markup {
    let matching = lines.iter().filter(|line| params.matches(slice::from_ref(line)));

    html! {
        @if lines.is_empty() { p.faint { "no events yet" } }
        ol.log {
            @for line in matching { li { (render_line(line)) } }
        }
    }
}

fn render_line(line: &str) -> Markup {
    let columns: Vec<&str> = line.splitn(3, "  ").collect();

    match columns[..] {
        [_number, time, description] => html! { time { (time) } " " span { (render_code_spans(description)) } },
        // A notice about missing events has no columns.
        _ => html! { (line) },
    }
}
