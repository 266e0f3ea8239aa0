//! Wraps long lines for a narrow screen.

use agentcoord_views::output::tone::Line;
use ratatui::buffer::CellWidth;
use textwrap::{Options, WordSplitter};

/// Breaks a line into lines of at most `width` columns, between words where possible.
pub(super) fn wrap_line((tone, text): &Line, width: usize) -> Vec<Line> {
    let text = text.replace('\t', "    ");

    // textwrap counts two columns for every character that may be wide. So nothing is ever cut off, but it would break
    // a line that just fits.
    if text.chars().count() <= width && usize::from(text.cell_width()) <= width {
        return vec![(*tone, text)];
    }

    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    let lines = textwrap::wrap(&text, options);
    lines.into_iter().map(|line| (*tone, line.into_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use agentcoord_views::output::Tone;

    #[test]
    fn no_text_is_lost_at_any_width() {
        let text = "rm -rf build  && git push --force 日本語 ❤️❤️❤️ ｶﾞｶﾞｶﾞ x";

        for width in 2..=text.len() {
            let lines = wrap_line(&(Tone::Plain, text.to_owned()), width);
            let joined: String = lines.iter().map(|(_, line)| line.as_str()).collect();
            assert_eq!(joined.replace(' ', ""), text.replace(' ', ""), "at width {width}");
            assert!(lines.iter().all(|(_, line)| usize::from(line.cell_width()) <= width));
        }
    }

    #[test]
    fn long_lines_are_wrapped_not_truncated() {
        let line = (Tone::Added, "+\tlet 日本語 = 1;".to_owned());
        let lines = wrap_line(&line, 12);
        assert_eq!(
            lines,
            [
                (Tone::Added, "+    let".to_owned()),
                (Tone::Added, "日本語 = 1;".to_owned())
            ]
        );
        assert_eq!(wrap_line(&(Tone::Plain, String::new()), 12).len(), 1);
        let lines = wrap_line(&(Tone::Plain, "11 done, 22 failed".to_owned()), 12);
        assert_eq!(
            lines,
            [
                (Tone::Plain, "11 done, 22".to_owned()),
                (Tone::Plain, "failed".to_owned())
            ]
        );
    }
}
