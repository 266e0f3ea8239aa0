//! Expands globs such as `src/*.rs` by looking at the file system.

use std::path::{Path, PathBuf};

use agentcoord_system::programs::path_in_sh;
use glob::{MatchOptions, Pattern, glob_with};

use crate::syntax::word::{find_unescaped, unescape};

/// The most matches that are listed individually. Beyond that, the directory that contains them stands in for them.
const MAX_GLOB_MATCHES: usize = 512;

/// As in a shell, `*` matches neither a slash nor the leading dot of a hidden file.
const MATCH_OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// Lists the files that a word matches, which may be none. Returns `None` if the word isn't a valid glob.
pub(super) fn expand_glob(word: &str, cwd: Option<&Path>) -> Option<Vec<String>> {
    let first_wildcard = find_unescaped(word, &['*', '?', '['])?;

    // The working directory is literal, whatever characters its name contains.
    let base = cwd
        .map(|cwd| Pattern::escape(&cwd.to_string_lossy()))
        .unwrap_or_default();
    let pattern = PathBuf::from(base).join(path_in_sh(&to_glob_syntax(word)));

    // Like a shell, treat a malformed pattern as plain text and skip directories that can't be read.
    let matches: Vec<String> = glob_with(&pattern.to_string_lossy(), MATCH_OPTIONS)
        .ok()?
        .flatten()
        .take(MAX_GLOB_MATCHES + 1)
        .map(|path| path.to_string_lossy().into_owned())
        .collect();

    if matches.len() > MAX_GLOB_MATCHES {
        tracing::debug!("a glob matches more than {MAX_GLOB_MATCHES} files; using their directory instead");
        let dir = word[..first_wildcard].rfind('/').map_or(".", |slash| &word[..=slash]);
        return Some(vec![unescape(dir)]);
    }
    Some(matches)
}

/// Converts backslash escapes to the brackets that the `glob` crate uses.
fn to_glob_syntax(word: &str) -> String {
    let mut chars = word.chars();
    let mut pattern = String::new();

    while let Some(c) = chars.next() {
        match c {
            '\\' => pattern.extend(chars.next().map(|escaped| Pattern::escape(&escaped.to_string()))),
            c => pattern.push(c),
        }
    }
    pattern
}
