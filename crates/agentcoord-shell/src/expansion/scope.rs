//! What a shell puts in the place of a word: values of variables, alternatives in braces, and the files of a pattern.

use std::collections::HashMap;
use std::path::PathBuf;

use agentcoord::environment::Environment;
use agentcoord_system::machine::HOME;
use agentcoord_system::programs::path_in_sh;
use glob::{MatchOptions, Pattern, glob_with};

use super::words::{Word, plain, protected};

/// Most files of one pattern that are named one by one. More stand for the directory that has them all.
const FILES: usize = 512;
/// Most words that one word becomes.
const WORDS: usize = 4_096;

// Each pair of braces can double the number of words.
const BRACES: usize = 16;

/// Most bytes of a word with alternatives, as of a path.
const LONGEST: usize = 4_096;

/// How shells match: `*` stops at a slash, and hidden files need their dot.
const OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// What the words of a command line depend on.
#[derive(Clone, Debug)]
pub(super) struct Surroundings {
    /// The working directory; none when the text does not show it.
    pub(super) cwd: Option<PathBuf>,
    /// The directories to which `popd` returns.
    pub(super) pushed: Vec<Option<PathBuf>>,
    /// The values of variables that the text sets, protected; none of them when it does not show the value.
    pub(super) variables: HashMap<String, Vec<Word>>,
}

impl Surroundings {
    /// Returns a path as the command would open it; none when the text does not show where it leads.
    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        match &self.cwd {
            Some(cwd) => Some(cwd.join(path_in_sh(name))),
            None => Some(path_in_sh(name)).filter(|path| path.is_absolute()),
        }
    }

    /// Returns the words that the command gets for one word; nothing when the text does not show them.
    pub(super) fn expand(&self, word: &str) -> Vec<String> {
        let mut words = self.values(word);
        words = words
            .iter()
            .flat_map(|word| alternatives(word, BRACES))
            .take(WORDS)
            .collect();
        words.iter().flat_map(|word| self.files(word)).take(WORDS).collect()
    }

    /// Replaces variables, and `~` at the beginning.
    fn values(&self, word: &str) -> Vec<Word> {
        let (mut done, mut rest) = match word.strip_prefix('~') {
            Some(rest) if rest.is_empty() || rest.starts_with('/') => (self.value("HOME"), rest),
            // Another user's home directory.
            Some(_) => return Vec::new(),
            None => (vec![Word::new()], word),
        };
        while let Some(at) = find(rest, "$`") {
            let name = rest[at..].strip_prefix("${").and_then(|name| name.split_once('}'));
            // A substitution, or `${NAME:-..}` and the like, has a value that the text does not show.
            let Some((name, after)) = name.filter(|(name, _)| is_name(name)) else {
                return Vec::new();
            };
            let (before, values) = (&rest[..at], self.value(name));
            let with = |done: &Word| {
                values
                    .iter()
                    .map(|value| format!("{done}{before}{value}"))
                    .collect::<Vec<_>>()
            };
            done = done.iter().flat_map(with).take(WORDS).collect();
            rest = after;
        }
        done.iter().map(|done| format!("{done}{rest}")).collect()
    }

    /// Returns the values of a variable. One that the text does not set has that of this process: the program starts its
    /// hooks and its shells alike.
    fn value(&self, name: &str) -> Vec<Word> {
        match self.variables.get(name) {
            Some(values) => values.clone(),
            None if name == "PWD" => self.cwd.iter().map(|cwd| protected(&cwd.to_string_lossy())).collect(),
            None if name == "HOME" => Environment::process()
                .variable(HOME)
                .iter()
                .map(|home| protected(home))
                .collect(),
            None => Environment::process()
                .variable(name)
                .map(|value| protected(&value))
                .into_iter()
                .collect(),
        }
    }

    /// Returns the files that a pattern matches, or the word itself if it is none. A pattern without a match names no file.
    fn files(&self, word: &str) -> Vec<String> {
        let text = plain(word);
        let Some(first) = find(word, "*?[").filter(|_| self.path(&text).is_some()) else {
            return vec![text];
        };
        // The name of the working directory is no pattern, whatever signs it has.
        let base = Pattern::escape(&self.cwd.clone().unwrap_or_default().to_string_lossy());
        let pattern = PathBuf::from(base).join(path_in_sh(&escaped(word)));
        let Ok(found) = glob_with(&pattern.to_string_lossy(), OPTIONS) else {
            return vec![text];
        };
        let found: Vec<String> = found
            .flatten()
            .take(FILES + 1)
            .map(|path| path.to_string_lossy().into_owned())
            .collect();
        if found.len() > FILES {
            let directory = word[..first].rfind('/').map_or(".", |end| &word[..=end]);
            return vec![plain(directory)];
        }
        found
    }
}

/// Returns the characters that no backslash protects, with their places.
fn unprotected(word: &str) -> impl Iterator<Item = (usize, char)> {
    let mut is_protected = false;
    word.char_indices().filter(move |(_, c)| {
        let is_free = !is_protected;
        is_protected = is_free && *c == '\\';
        is_free
    })
}

/// Returns the place of the first of some signs that nothing protects.
fn find(word: &str, signs: &str) -> Option<usize> {
    unprotected(word).find(|(_, c)| signs.contains(*c)).map(|(at, _)| at)
}

/// Returns a pattern in the form of the library, which protects a character by brackets.
fn escaped(word: &str) -> String {
    let mut chars = word.chars();
    let mut pattern = String::new();
    while let Some(c) = chars.next() {
        match c {
            '\\' => pattern.extend(chars.next().map(|c| Pattern::escape(&c.to_string()))),
            c => pattern.push(c),
        }
    }
    pattern
}

/// Returns the words for `a{b,c}d`: abd and acd. Replaces at most `most` braces one after another, or in another.
fn alternatives(word: &str, most: usize) -> Vec<Word> {
    if most == 0 || word.len() > LONGEST {
        return vec![word.to_owned()];
    }
    let (mut depth, mut begin, mut ends) = (0_usize, None, Vec::new());
    for (at, c) in unprotected(word) {
        match c {
            '{' => {
                depth += 1;
                begin.get_or_insert(at);
            }
            ',' if depth == 1 => ends.push(at),
            '}' if depth > 0 => {
                depth -= 1;
                let Some(start) = begin.filter(|_| depth == 0) else {
                    continue;
                };
                if ends.is_empty() {
                    // `{}` and `{a}` stand for themselves.
                    begin = None;
                    continue;
                }
                ends.push(at);
                let mut from = start + 1;
                let inner: Vec<&str> = ends
                    .iter()
                    .map(|end| &word[std::mem::replace(&mut from, end + 1)..*end])
                    .collect();
                let (before, after) = (&word[..start], alternatives(&word[at + 1..], most - 1));
                let inner = inner.into_iter().flat_map(|inner| alternatives(inner, most - 1));
                return inner
                    .flat_map(|inner| after.iter().map(move |after| format!("{before}{inner}{after}")))
                    .take(WORDS)
                    .collect();
            }
            _ => {}
        }
    }
    vec![word.to_owned()]
}

/// Returns whether a text can name a variable.
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}
