//! Long lines on a narrow screen.

use ratatui::buffer::CellWidth;
use ratatui::style::Style;
use ratatui::text::Span;

use crate::output::tone::Line;

/// Breaks a line into lines that fit into a width, so that no part of it is hidden; between words, if that is possible.
pub(super) fn wrapped((tone, line): &Line, width: usize) -> Vec<Line> {
    let line = line.replace('\t', "    ");
    let mut lines = vec![(*tone, String::new())];
    let mut used = 0;
    for grapheme in Span::raw(&line).styled_graphemes(Style::new()) {
        let wide = usize::from(grapheme.symbol.cell_width());
        if used + wide > width {
            let word = lines
                .last_mut()
                .and_then(|(_, last)| last_word(last))
                .filter(|_| grapheme.symbol != " ");
            let word = word.unwrap_or_default();
            used = usize::from(word.cell_width());
            lines.push((*tone, word));
        }
        used += wide;
        if let Some((_, last)) = lines.last_mut() {
            last.push_str(grapheme.symbol);
        }
    }
    lines
}

/// Takes the word at the end of a line that has others before it.
fn last_word(line: &mut String) -> Option<String> {
    let end = line.trim_end_matches(|c| c != ' ').len();
    (!line[..end].trim().is_empty()).then(|| line.split_off(end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Tone;

    #[test]
    fn long_lines_are_broken_and_never_cut() {
        let line = (Tone::Added, "+\tlet 日本語 = 1;".to_owned());
        let lines = wrapped(&line, 12);
        assert_eq!(
            lines,
            [
                (Tone::Added, "+    let ".to_owned()),
                (Tone::Added, "日本語 = 1;".to_owned())
            ]
        );
        assert_eq!(wrapped(&(Tone::Plain, String::new()), 12).len(), 1);
        let lines = wrapped(&(Tone::Plain, "11 done, 22 failed".to_owned()), 12);
        assert_eq!(
            lines,
            [
                (Tone::Plain, "11 done, 22 ".to_owned()),
                (Tone::Plain, "failed".to_owned())
            ]
        );
    }
}
