//! Finds the lines of a private key in a text that's read one line at a time.

/// A shorter line is more likely a word than the start of a key's body.
const MIN_BODY_LINE_LEN: usize = 20;

/// Keeps track of whether a text is in the middle of a private key.
#[derive(Debug, Default)]
pub struct PrivateKeyScanner {
    position: Position,
}

#[derive(Clone, Copy, Debug, Default)]
enum Position {
    #[default]
    Outside,
    Inside,
    /// PGP keys and encrypted PEM keys have a blank line before their body. But the key may also have been cut short,
    /// and a missing end marker mustn't hide the rest of the text. The next line decides.
    AfterBlankLine,
}

impl PrivateKeyScanner {
    /// Reads the next line, and returns whether it belongs to a key that began on an earlier one.
    pub fn advance(&mut self, line: &str) -> bool {
        let is_blank = line.trim().is_empty();
        let continues_key = match self.position {
            Position::Outside => false,
            Position::Inside => true,
            Position::AfterBlankLine => is_blank || is_body(line.trim()),
        };

        let is_in_key = continues_key || begins_key(line);
        self.position = if !is_in_key || has_marker(line, "-----END") {
            Position::Outside
        } else if is_blank {
            Position::AfterBlankLine
        } else {
            Position::Inside
        };
        continues_key
    }
}

pub(super) fn begins_key(line: &str) -> bool {
    has_marker(line, "-----BEGIN")
}

fn has_marker(line: &str, marker: &str) -> bool {
    line.contains(marker) && line.contains("PRIVATE KEY")
}

/// Whether a line looks like Base64.
fn is_body(line: &str) -> bool {
    line.len() >= MIN_BODY_LINE_LEN && line.chars().all(|c| c.is_ascii_alphanumeric() || "+/=".contains(c))
}
