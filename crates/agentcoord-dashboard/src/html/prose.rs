//! Renders text that's written for people, in which `backticks` mark code.

use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::output::grid::RowKind;
use maud::{Html, html};

/// Renders one line of prose.
pub(super) fn render_prose(text: &str) -> Html {
    render_code_spans(&escape_line(text))
}

/// Renders several lines of prose.
pub(super) fn render_prose_block(text: &str) -> Html {
    let text = escape_block(text);

    html! {
        // In a fenced code block, backticks belong to the code.
        @if text.contains("```") {
            (text)
        } @else {
            @for line in text.split_inclusive('\n') { (render_code_spans(line)) }
        }
    }
}

/// Renders a line that's about a row of this kind.
///
/// Approvals and locks are shown exactly as they are. A backtick changes what a shell command does and which file a path
/// refers to, so hiding one would mislead the person who's deciding.
pub(super) fn render_row_text(row_kind: RowKind, text: &str) -> Html {
    match row_kind {
        RowKind::Task | RowKind::Thread | RowKind::Agent => render_prose(text),
        _ => html! { (escape_line(text)) },
    }
}

/// Shows the text between each pair of backticks as code. A line whose backticks don't pair up is left as it is.
pub(super) fn render_code_spans(line: &str) -> Html {
    let has_only_pairs = line.matches('`').count().is_multiple_of(2) && !line.contains("``");
    if !has_only_pairs {
        return html! { (line) };
    }

    html! {
        @for (index, piece) in line.split('`').enumerate() {
            @if index.is_multiple_of(2) { (piece) } @else { code.inline { (piece) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paired_backticks_become_code_and_everything_is_escaped() {
        for (text, expected) in [
            ("run `make` now", r#"run <code class="inline">make</code> now"#),
            (
                "<i>`<b>\u{202e}`",
                r#"&lt;i&gt;<code class="inline">&lt;b&gt;\u{202e}</code>"#,
            ),
            ("`a` and ` <b>", "`a` and ` &lt;b&gt;"),
            ("``a``", "``a``"),
            ("", ""),
        ] {
            assert_eq!(render_prose(text).into_string(), expected);
        }
    }

    #[test]
    fn code_does_not_span_lines_or_change_a_fenced_block() {
        assert_eq!(
            render_prose_block("a `\n` `b`\n`c`").into_string(),
            "a `\n` `b`\n<code class=\"inline\">c</code>"
        );
        assert_eq!(
            render_prose_block("```\necho `id`\n```").into_string(),
            "```\necho `id`\n```"
        );
    }
}
