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

    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn word_survives_the_shell() {
        assert_eq!(shell_quote("src/a.rs"), "src/a.rs");
        assert_eq!(shell_quote("it's $HOME"), r"'it'\''s $HOME'");
        assert_eq!(shell_quote(""), "''");
    }
}
