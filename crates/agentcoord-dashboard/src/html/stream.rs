//! Renders what a task's latest steps have emitted.

use agentcoord::task::{Chunk, ChunkKind};
use agentcoord_util::escape::escape_line;
use agentcoord_views::output::text::count;
use agentcoord_views::story::format_value;
use indexmap::IndexMap;
use maud::{Html, html};

/// These are kept small, because the whole page is sent again with every update.
const MAX_STEPS: usize = 5;
const MAX_BYTES_PER_STEP: usize = 20_000;

#[derive(Default)]
struct StepOutput {
    text: String,
    has_gap: bool,
}

/// `chunks` are a new reader's, so there are no resets among them.
pub(crate) fn render_stream(chunks: &[Chunk]) -> Html {
    let mut steps: IndexMap<&str, StepOutput> = IndexMap::new();
    let mut is_start_missing = false;
    for chunk in chunks {
        match (&chunk.step, chunk.kind) {
            (Some(step), ChunkKind::Value) => steps.entry(step).or_default().text += &format_value(chunk),
            (Some(step), _) => steps.entry(step).or_default().has_gap = true,
            (None, _) => is_start_missing = true,
        }
    }
    let hidden = steps.len().saturating_sub(MAX_STEPS);

    html! {
        @if !chunks.is_empty() { h2 { "Output" } }
        @if is_start_missing { p.faint { "Earlier output is no longer stored." } }
        @if hidden > 0 { p.faint { (count(hidden as u64, "earlier step")) " not shown" } }
        @for (step, output) in steps.iter().skip(hidden) {
            div.output {
                small.faint { (escape_line(step)) @if output.has_gap { " (some of it is missing)" } }
                @if !output.text.is_empty() { pre.prose { span { (keep_end(&output.text)) } } }
            }
        }
    }
}

fn keep_end(text: &str) -> String {
    match (text.len().saturating_sub(MAX_BYTES_PER_STEP)..).find(|start| text.is_char_boundary(*start)) {
        Some(0) | None => text.to_owned(),
        Some(start) => format!("…{}", &text[start..]),
    }
}
