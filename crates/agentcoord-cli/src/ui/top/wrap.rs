//! Wraps long lines for a narrow screen.

use std::mem;

use ratatui::buffer::CellWidth;
use ratatui::style::Style;
use ratatui::text::Span;

use crate::output::tone::Line;

/// Breaks a line into lines of at most `width` columns, between words where possible.
pub(super) fn wrap_line((tone, text): &Line, width: usize) -> Vec<Line> {
    let text = text.replace('\t', "    ");
    let mut lines = Vec::new();
    let mut current = String::new();
    let mut current_width = 0;

    for grapheme in Span::raw(&text).styled_graphemes(Style::new()) {
        let grapheme_width = usize::from(grapheme.symbol.cell_width());

        if current_width + grapheme_width > width {
            // At a space, the last word is complete and stays on its line.
            let next = if grapheme.symbol == " " {
                String::new()
            } else {
                split_off_last_word(&mut current)
            };
            current_width = usize::from(next.cell_width());
            lines.push((*tone, mem::replace(&mut current, next)));
        }

        current.push_str(grapheme.symbol);
        current_width += grapheme_width;
    }

    lines.push((*tone, current));
    lines
}

/// Removes the word at the end of a line and returns it, unless it's the only word.
fn split_off_last_word(line: &mut String) -> String {
    let start = line.trim_end_matches(|character| character != ' ').len();

    if line[..start].trim().is_empty() {
        String::new()
    } else {
        line.split_off(start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Tone;

    #[test]
    fn no_text_is_lost_at_any_width() {
        let text = "rm -rf build  && git push --force 日本語 x";

        for width in 2..=text.len() {
            let lines = wrap_line(&(Tone::Plain, text.to_owned()), width);
            let joined: String = lines.iter().map(|(_, line)| line.as_str()).collect();
            assert_eq!(joined, text, "at width {width}");
        }
    }

    #[test]
    fn long_lines_are_wrapped_not_truncated() {
        let line = (Tone::Added, "+\tlet 日本語 = 1;".to_owned());
        let lines = wrap_line(&line, 12);
        assert_eq!(
            lines,
            [
                (Tone::Added, "+    let ".to_owned()),
                (Tone::Added, "日本語 = 1;".to_owned())
            ]
        );
        assert_eq!(wrap_line(&(Tone::Plain, String::new()), 12).len(), 1);
        let lines = wrap_line(&(Tone::Plain, "11 done, 22 failed".to_owned()), 12);
        assert_eq!(
            lines,
            [
                (Tone::Plain, "11 done, 22 ".to_owned()),
                (Tone::Plain, "failed".to_owned())
            ]
        );
    }
}
