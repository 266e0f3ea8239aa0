//! Quotes words for the user's shell, in commands that we suggest.

use crate::programs::USES_POWERSHELL;

/// Quotes `word` if the shell would otherwise split or expand it.
#[must_use]
pub fn shell_quote(word: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_./@:=,+%".contains(c);

    // PowerShell reads `@name` as a variable.
    let is_splat = USES_POWERSHELL && word.starts_with('@');
    if !word.is_empty() && !is_splat && word.chars().all(is_safe) {
        return word.to_owned();
    }

    // Inside single quotes, PowerShell doubles an apostrophe, while `sh` has to close the quotes to escape it.
    let apostrophe = if USES_POWERSHELL { "''" } else { r"'\''" };
    format!("'{}'", word.replace('\'', apostrophe))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn word_survives_the_shell() {
        assert_eq!(shell_quote("src/a.rs"), "src/a.rs");
        let expected = if USES_POWERSHELL {
            "'it''s $HOME'"
        } else {
            r"'it'\''s $HOME'"
        };
        assert_eq!(shell_quote("it's $HOME"), expected);
        assert_eq!(shell_quote(""), "''");
    }
}
