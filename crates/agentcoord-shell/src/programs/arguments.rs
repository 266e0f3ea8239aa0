//! A program's arguments, divided into options and operands.

use crate::expansion::Scope;
use crate::syntax::word::Word;

#[derive(Clone)]
pub(crate) struct Argument {
    /// The argument as it was written.
    pub(crate) word: Word,
    /// What it expands to. This is empty if that can't be worked out.
    pub(crate) values: Vec<String>,
}

impl Argument {
    pub(super) fn is_option(&self) -> bool {
        self.word.starts_with('-') && self.word.len() > 1
    }

    fn matches_option(&self, option: &str) -> bool {
        match option.strip_prefix('-') {
            Some(letter) if letter.len() == 1 => self.word == option || self.grouped_letters().contains(letter),
            _ => self.word.split('=').next() == Some(option),
        }
    }

    /// Returns the letters in a group of short options, such as `pi` in `-pi.bak`.
    ///
    /// A capital letter ends the group, because it takes the rest of the word as its value.
    fn grouped_letters(&self) -> &str {
        let group = self.word.strip_prefix('-').unwrap_or_default();
        group
            .split(|c: char| !c.is_ascii_lowercase())
            .next()
            .unwrap_or_default()
    }
}

/// The arguments of one call.
pub(crate) struct Arguments(Vec<Argument>);

impl Arguments {
    pub(crate) fn expand(words: &[Word], scope: &Scope<'_>) -> Self {
        let expand = |word: &Word| Argument {
            word: word.clone(),
            values: scope.expand(word),
        };
        words.iter().map(expand).collect()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Argument> {
        self.0.iter()
    }

    /// Returns whether an option is present. It may have a value attached, and a short one may be part of a group.
    pub(super) fn has_option(&self, option: &str) -> bool {
        self.iter().any(|argument| argument.matches_option(option))
    }

    pub(super) fn has_any_option(&self, options: &[&str]) -> bool {
        options.iter().any(|option| self.has_option(option))
    }

    /// Splits the arguments around the first `--`, if there is one.
    pub(super) fn split_at_double_dash(&self) -> Option<(&[Argument], &[Argument])> {
        let index = self.iter().position(|argument| argument.word == "--")?;
        Some((&self.0[..index], &self.0[index + 1..]))
    }

    /// Returns the arguments that aren't options. We don't know which options take a value, so those values count too.
    pub(crate) fn operands(&self) -> Vec<&Argument> {
        let (before, after) = self.split_at_double_dash().unwrap_or((&self.0, &[]));

        before
            .iter()
            .filter(|argument| !argument.is_option() && !argument.word.is_empty())
            .chain(after)
            .collect()
    }

    /// Returns everything that the operands expand to.
    pub(crate) fn operand_values(&self) -> Vec<String> {
        self.operands()
            .into_iter()
            .flat_map(|operand| &operand.values)
            .cloned()
            .collect()
    }
}

impl FromIterator<Argument> for Arguments {
    fn from_iter<I: IntoIterator<Item = Argument>>(arguments: I) -> Self {
        Self(arguments.into_iter().collect())
    }
}
