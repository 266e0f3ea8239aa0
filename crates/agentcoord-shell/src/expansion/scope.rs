//! The shell's working directory and variables at one point in a command line.

use std::collections::HashMap;
use std::path::PathBuf;

use agentcoord_system::machine::HOME;
use agentcoord_system::programs::path_in_sh;

use super::MAX_WORDS;
use super::braces::expand_braces;
use super::env::ShellEnv;
use super::globs::expand_glob;
use crate::syntax::word::{Word, escape, find_unescaped, is_variable_name, unescape};

/// The state that determines what a word expands to.
#[derive(Clone, Debug)]
pub(crate) struct Scope<'a> {
    env: ShellEnv<'a>,
    /// The working directory, or `None` if it's unknown.
    cwd: Option<PathBuf>,
    /// The directories that `popd` returns to.
    dir_stack: Vec<Option<PathBuf>>,
    /// The possible values of each variable that the command line has set.
    variables: HashMap<String, Vec<Word>>,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(env: &ShellEnv<'a>) -> Self {
        Self {
            env: *env,
            cwd: Some(env.cwd.to_owned()),
            dir_stack: Vec::new(),
            variables: HashMap::new(),
        }
    }

    /// Changes the working directory. `None` means that it's unknown from now on.
    pub(crate) fn set_cwd(&mut self, cwd: Option<PathBuf>) {
        self.cwd = cwd;
    }

    /// Saves the working directory for [`pop_dir`](Self::pop_dir).
    pub(crate) fn push_dir(&mut self) {
        self.dir_stack.push(self.cwd.clone());
    }

    /// Returns to the last saved directory. If there's none, the working directory becomes unknown.
    pub(crate) fn pop_dir(&mut self) {
        self.cwd = self.dir_stack.pop().flatten();
    }

    /// Sets a variable's possible values. A loop variable has several, and an unknown one has none.
    pub(crate) fn set_variable(&mut self, name: String, values: Vec<Word>) {
        self.variables.insert(name, values);
    }

    /// Returns the path that a program would open, or `None` if that depends on an unknown working directory.
    pub(crate) fn resolve_path(&self, name: &str) -> Option<PathBuf> {
        let path = path_in_sh(name);

        match &self.cwd {
            Some(cwd) => Some(cwd.join(path)),
            None if path.is_absolute() => Some(path),
            None => None,
        }
    }

    /// Expands words, and resolves each result as a path.
    pub(crate) fn expand_to_paths(&self, words: &[Word]) -> Vec<PathBuf> {
        words
            .iter()
            .flat_map(|word| self.expand(word))
            .filter_map(|name| self.resolve_path(&name))
            .collect()
    }

    /// Returns the arguments that a program gets for a word. There are none if they can't be worked out.
    pub(crate) fn expand(&self, word: &str) -> Vec<String> {
        self.expand_variables(word)
            .iter()
            .flat_map(|word| expand_braces(word))
            .take(MAX_WORDS)
            .flat_map(|word| self.expand_pathname(&word))
            .take(MAX_WORDS)
            .collect()
    }

    /// Expands variables and a leading `~`, giving one word for each combination of values.
    fn expand_variables(&self, word: &str) -> Vec<Word> {
        let (mut prefixes, mut rest) = match word.strip_prefix('~') {
            Some(rest) if rest.is_empty() || rest.starts_with('/') => (self.variable_values("HOME"), rest),
            // This is another user's home directory.
            Some(_) => return Vec::new(),
            None => (vec![Word::new()], word),
        };

        while let Some(start) = find_unescaped(rest, &['$', '`']) {
            let (literal, expansion) = rest.split_at(start);
            // Command substitutions and forms like `${NAME:-default}` have unknown values.
            let Some((name, after)) = split_leading_variable(expansion) else {
                return Vec::new();
            };

            let values = self.variable_values(name);
            prefixes = prefixes
                .iter()
                .flat_map(|prefix| values.iter().map(move |value| format!("{prefix}{literal}{value}")))
                .take(MAX_WORDS)
                .collect();
            rest = after;
        }

        prefixes.iter().map(|prefix| format!("{prefix}{rest}")).collect()
    }

    fn variable_values(&self, name: &str) -> Vec<Word> {
        if let Some(values) = self.variables.get(name) {
            return values.clone();
        }

        let inherited = match name {
            "PWD" => self.cwd.as_ref().map(|cwd| cwd.to_string_lossy().into_owned()),
            // Windows has another name for this variable.
            "HOME" => (self.env.lookup_variable)(HOME),
            _ => (self.env.lookup_variable)(name),
        };
        inherited.iter().map(|value| escape(value)).collect()
    }

    /// Expands a word as a glob, unless it's relative to an unknown directory.
    fn expand_pathname(&self, word: &str) -> Vec<String> {
        let text = unescape(word);
        if self.cwd.is_none() && !path_in_sh(&text).is_absolute() {
            return vec![text];
        }

        expand_glob(word, self.cwd.as_deref()).unwrap_or_else(|| vec![text])
    }
}

/// Splits `${NAME}rest` into the name and the rest.
fn split_leading_variable(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix("${")?
        .split_once('}')
        .filter(|(name, _)| is_variable_name(name))
}
