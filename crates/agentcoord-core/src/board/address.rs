//! Message addresses: how they're typed, stored and mentioned in text.
//!
//! An address looks like `agent:ada`, `role:reviewer` or `human:eve`. A bare `ada` refers to the agent with that name
//! or, failing that, to a role with that name that a live session has. Addresses are resolved by the transaction that
//! posts the message.

use crate::check;
use crate::error::Result;
use crate::limits;
use crate::principal::Principal;

/// Strips the leading `@` and any surrounding whitespace from an address. `human` means any person in the workspace.
#[must_use]
pub fn normalize(typed: &str) -> String {
    let typed = typed.trim();
    match typed.strip_prefix('@').unwrap_or(typed) {
        "human" => Principal::ANY_PERSON.to_string(),
        address => address.to_owned(),
    }
}

/// Splits an address into its kind and its name. A bare name has no kind.
#[must_use]
pub fn split(address: &str) -> (Option<&str>, &str) {
    match address.split_once(':') {
        Some((kind @ ("agent" | "role" | "human"), name)) => (Some(kind), name),
        _ => (None, address),
    }
}

/// Returns the names mentioned in `text`, as in `@ada: look at this`, without checking that they exist.
///
/// A mention must start a word and can't be part of a path, so `a@b.org`, `@scope/package` and `@git/index` don't
/// count.
#[must_use]
pub fn mentions(text: &str) -> Vec<String> {
    let is_name_char = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut names: Vec<String> = Vec::new();
    let mut previous = ' ';

    for (at, c) in text.char_indices() {
        let starts_mention = c == '@' && !is_name_char(previous) && !matches!(previous, '@' | '/');
        previous = c;
        if !starts_mention {
            continue;
        }

        let rest = &text[at + 1..];
        let end = rest.find(|c: char| !is_name_char(c)).unwrap_or(rest.len());
        // A name can contain dots, but a trailing one is punctuation.
        let name = rest[..end].trim_end_matches('.');
        let is_path = rest[end..].starts_with(['/', '@']);
        if name.is_empty() || is_path || name.len() > limits::NAME_BYTES || names.iter().any(|seen| seen == name) {
            continue;
        }

        names.push(name.to_owned());
        if names.len() == limits::ADDRESSEES {
            break;
        }
    }
    names
}

pub(super) fn validate(list: &[String]) -> Result<()> {
    check::count("to", list, limits::ADDRESSEES)?;
    list.iter().try_for_each(|address| check::name("to", split(address).1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mentions_are_words_that_start_with_an_at_sign() {
        assert_eq!(mentions("@ada: look, @bob-2. (@c_3)"), ["ada", "bob-2", "c_3"]);
        assert_eq!(mentions("@ada and @ada again"), ["ada"]);
        assert!(mentions("mail a@b.org, @types/node, @git/index, @@, @ 1, x/@y").is_empty());
        assert_eq!(mentions("@ä"), ["ä"]);
    }

    #[test]
    fn address_has_a_kind_or_is_a_bare_name() {
        assert_eq!(split("agent:a:b"), (Some("agent"), "a:b"));
        assert_eq!(split("a:b"), (None, "a:b"));
        assert_eq!(normalize(" @ada "), "ada");
        assert_eq!(normalize("@human"), "human:anyone");
    }
}
