//! Detects invisible characters, which can make text impersonate other text or control a terminal.

/// Returns whether `c` is a control character, or an invisible character that affects how others are displayed.
///
/// That includes directional overrides, all zero-width characters, fillers that look like spaces, Unicode line
/// separators and tag characters. The text and emoji variation selectors are allowed, because they only affect one
/// visible character.
#[must_use]
pub fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(c,
            '\u{00ad}' | '\u{034f}' | '\u{061c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
            | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0d}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}'
            | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visible_text_has_no_invisible_characters() {
        for text in [
            "src/main.rs",
            "Jürgen",
            "日本語",
            "⚠\u{fe0f}",
            "naïve (λ → 0) — “ok”",
            "한국어",
            "עברית",
            "\u{a0}",
        ] {
            assert!(!text.chars().any(is_invisible), "{text}");
        }
        for c in [
            '\n',
            '\u{1b}',
            '\u{9b}',
            '\u{ad}',
            '\u{200b}',
            '\u{202e}',
            '\u{2066}',
            '\u{2028}',
            '\u{e0041}',
        ] {
            assert!(is_invisible(c), "{}", c.escape_unicode());
        }
    }
}
