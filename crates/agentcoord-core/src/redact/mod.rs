//! Keeps secrets out of text that we capture in passing: commands, prompts, errors and URLs.
//!
//! Nobody chose to publish such text, so it's reduced to a [`Redacted`] summary before it's stored or shown. Text
//! that's handed over on purpose, such as payloads, results, messages and logged decisions, is never altered.
//!
//! Hooks call this for every command and prompt, so a summary only looks at a bounded prefix, and nothing uses regular
//! expressions.

mod command;
mod error;
mod private_key;
mod prose;
mod text;
mod url;
mod word;

use std::fmt;
use std::ops::Deref;

pub use self::command::command;
pub use self::error::{Credentials, names_credential};
pub use self::private_key::PrivateKeyScanner;
pub use self::prose::{message, prose};
pub use self::text::secrets;
pub use self::url::{origin, url};

/// Stands for something that was hidden.
const MASK: &str = "***";

/// Marks the point where text was cut short.
const ELLIPSIS: char = '…';

/// Text with its secrets removed. Only the functions of this module can create it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redacted(String);

impl Redacted {
    /// Cuts text that's already safe. Cutting first could leave a piece of a token that's too short to recognize.
    fn truncated(mut text: String, max_chars: usize) -> Self {
        if let Some((end, _)) = text.char_indices().nth(max_chars) {
            text.truncate(end);
            text.push(ELLIPSIS);
        }
        Self(text)
    }
}

impl Deref for Redacted {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether `text` contains everything that's visible in `summary`, and so could be what it summarizes.
#[must_use]
pub fn could_be(summary: &str, text: &str) -> bool {
    let mut visible = summary
        .split_whitespace()
        .flat_map(|word| word.split(['*', ELLIPSIS]))
        .filter(|part| !part.is_empty())
        .peekable();

    visible.peek().is_some() && visible.all(|part| text.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made-up credentials in the formats of real ones. They're split so that secret scanners don't report this file.
    const TOKENS: [&str; 8] = [
        concat!("ghp", "_0123456789abcdefXYZ0123456789abcdefX"),
        concat!("sk-", "ant-api03-abcdefghijklmnop"),
        concat!("xox", "b-1234-5678-abcdefgh"),
        concat!("AKI", "AIOSFODNNEXAMPLEX"),
        concat!("wJal", "rXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"),
        concat!("eyJ", "hbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2lnbmF0dXJl"),
        "9f86d081884c7d659a2feaa0c55ad015",
        "123e4567-e89b-12d3-a456-426614174000",
    ];

    #[test]
    fn no_part_of_a_token_survives_at_any_position() {
        for token in TOKENS {
            for padding in 0..110 {
                for (before, after) in [
                    ("", ""),
                    ("(", "),"),
                    ("a=", ""),
                    ("x:", "."),
                    ("dir/", ".txt"),
                    ("ä", ""),
                ] {
                    let text = format!("ls {} {before}{token}{after}", "x".repeat(padding));

                    for summary in [command(&text), prose(&text)] {
                        assert!(!summary.contains(&token[..6]), "{summary}");
                    }
                }
            }
        }
    }

    #[test]
    fn summary_matches_the_process_that_runs_its_command() {
        let line = "TOKEN=abc curl -u ann:pw example.org|wc -l";

        assert!(could_be(&command(line), &format!("bash -c {line}")));
        assert!(!could_be(&command(line), "bash -c make"));
        assert!(!could_be(MASK, "bash -c make"));
    }
}
