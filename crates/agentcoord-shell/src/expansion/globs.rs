//! Expands globs such as `src/*.rs` by looking at the file system.
//!
//! The `glob` crate only matches names here. Its own walk can't be stopped while it finds nothing.

use std::path::Path;

use agentcoord_system::programs::path_in_sh;
use glob::{MatchOptions, Pattern};

use super::budget::Budget;
use super::listings::Listings;
use crate::syntax::word::{UNKNOWN, find_unescaped, unescape};

/// A longer pattern can't be meant for a file name.
const MAX_PATTERN_BYTES: usize = 1_024;

/// As in a shell, `*` doesn't match the leading dot of a hidden file.
const MATCH_OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// Lists the files that a word matches. As in a shell, a word that matches nothing stands for itself.
///
/// If earlier commands may have removed all the matches, either outcome is possible. The word is then listed after the
/// matches, but only if it names an existing file, such as `[id].tsx`. Otherwise nobody's work is at risk, and the extra
/// word would change how the program's other arguments are read.
pub(super) fn expand_glob(word: &str, cwd: Option<&Path>, listings: &Listings, budget: &Budget) -> Vec<String> {
    let text = unescape(word);
    let is_pattern = find_unescaped(word, &['*', '?', '[']).is_some() && word.len() <= MAX_PATTERN_BYTES;
    if !is_pattern || text.contains(UNKNOWN) {
        return vec![text];
    }
    // A relative pattern can't be matched without knowing the working directory.
    if cwd.is_none() && !path_in_sh(&text).is_absolute() {
        return vec![text];
    }

    let walk = Walk {
        cwd: cwd.unwrap_or(Path::new("")),
        listings,
        budget,
    };
    let Some(mut matches) = walk.find_matches(word) else {
        return vec![UNKNOWN.into()];
    };

    if matches.is_empty() {
        return vec![text];
    }

    let to_path = |name: &str| walk.cwd.join(path_in_sh(name));
    let may_match_nothing = matches.iter().all(|name| listings.may_be_removed(&to_path(name)));
    let names_another_file = || !matches.contains(&text) && listings.exists(&to_path(&text));
    if may_match_nothing && names_another_file() {
        matches.push(text);
    }
    matches
}

/// A search for matching files. Its methods return `None` if they have to give up.
struct Walk<'a> {
    cwd: &'a Path,
    listings: &'a Listings,
    budget: &'a Budget,
}

impl Walk<'_> {
    /// Matches one component of the word at a time, extending each of the paths that have matched so far.
    fn find_matches(&self, word: &str) -> Option<Vec<String>> {
        // The `glob` crate would misread a class such as `[[:digit:]]`.
        if word.contains("[:") {
            return None;
        }

        let mut paths = vec![String::new()];
        let mut components = word.split('/').peekable();

        while let Some(component) = components.next() {
            let separator = if components.peek().is_some() { "/" } else { "" };

            paths = if component == "**" && !separator.is_empty() {
                self.add_subdirectories(paths)?
            } else if let Some(pattern) = to_pattern(component) {
                self.list_entries(&paths, &pattern, separator)?
            } else {
                let name = unescape(component);
                if !self.budget.try_spend(paths.len() * word.len()) {
                    return None;
                }
                paths.iter().map(|dir| format!("{dir}{name}{separator}")).collect()
            };
        }

        paths.retain(|path| self.listings.exists(&self.cwd.join(path_in_sh(path))));
        paths.sort();
        Some(paths)
    }

    /// Returns `dirs` and every directory below them, which is what `**` means in Zsh. Bash matches a subset of those.
    fn add_subdirectories(&self, mut dirs: Vec<String>) -> Option<Vec<String>> {
        let any_name = to_pattern("*")?;
        let mut all = Vec::new();

        while !dirs.is_empty() {
            let mut children = self.list_entries(&dirs, &any_name, "")?;
            children.retain(|child| {
                let metadata = self.cwd.join(path_in_sh(child)).symlink_metadata();
                metadata.is_ok_and(|metadata| metadata.is_dir())
            });

            all.append(&mut dirs);
            dirs.extend(children.into_iter().map(|child| child + "/"));
        }
        Some(all)
    }

    fn list_entries(&self, dirs: &[String], pattern: &Pattern, suffix: &str) -> Option<Vec<String>> {
        let mut matches = Vec::new();

        for dir in dirs {
            for name in self.listings.list(&self.cwd.join(path_in_sh(dir)), self.budget)? {
                self.budget.spend(dir.len() + pattern.as_str().len());

                let name = name.to_string_lossy();
                if pattern.matches_with(&name, MATCH_OPTIONS) {
                    matches.push(format!("{dir}{name}{suffix}"));
                }
            }
        }
        Some(matches)
    }
}

/// Converts one component of a path to the syntax of the `glob` crate. Returns `None` if it's plain text.
fn to_pattern(component: &str) -> Option<Pattern> {
    find_unescaped(component, &['*', '?', '['])?;

    let mut chars = component.chars();
    let mut pattern = String::new();
    while let Some(c) = chars.next() {
        match c {
            '\\' => pattern.extend(chars.next().map(|escaped| Pattern::escape(&escaped.to_string()))),
            '*' if pattern.ends_with('*') => {}
            '^' if pattern.ends_with('[') => pattern.push('!'),
            c => pattern.push(c),
        }
    }

    // Like a shell, treat a malformed pattern as plain text.
    Pattern::new(&pattern).ok()
}
