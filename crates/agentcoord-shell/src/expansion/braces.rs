//! Expands braces: `a{b,c}d` becomes `abd` and `acd`.

use super::MAX_WORDS;
use crate::syntax::word::{Word, unescaped_char_indices};

/// The most groups that are expanded in a row or inside each other. Each can double the number of words.
const MAX_GROUPS: usize = 16;

/// Longer words aren't expanded, since they can't be paths.
const MAX_WORD_BYTES: usize = 4_096;

pub(super) fn expand_braces(word: &str) -> Vec<Word> {
    expand_groups(word, MAX_GROUPS)
}

fn expand_groups(word: &str, max_groups: usize) -> Vec<Word> {
    if max_groups == 0 || word.len() > MAX_WORD_BYTES {
        return vec![word.to_owned()];
    }
    let Some(Group {
        prefix,
        alternatives,
        suffix,
    }) = find_first_group(word)
    else {
        return vec![word.to_owned()];
    };

    let suffixes = expand_groups(suffix, max_groups - 1);
    alternatives
        .into_iter()
        .flat_map(|alternative| expand_groups(alternative, max_groups - 1))
        .flat_map(|middle| suffixes.iter().map(move |suffix| format!("{prefix}{middle}{suffix}")))
        .take(MAX_WORDS)
        .collect()
}

/// A word that's split as `prefix{alternative,alternative}suffix`.
struct Group<'a> {
    prefix: &'a str,
    alternatives: Vec<&'a str>,
    suffix: &'a str,
}

/// Finds the first outermost pair of braces that has a comma of its own. `{}` and `{a}` are literal.
fn find_first_group(word: &str) -> Option<Group<'_>> {
    let mut depth = 0_usize;
    let mut prefix = "";
    let mut alternatives = Vec::new();
    let mut alternative_start = 0;

    for (index, c) in unescaped_char_indices(word) {
        match (c, depth) {
            ('{', 0) => {
                depth = 1;
                prefix = &word[..index];
                alternative_start = index + 1;
            }
            ('{', _) => depth += 1,
            (',', 1) => {
                alternatives.push(&word[alternative_start..index]);
                alternative_start = index + 1;
            }
            ('}', 1) if !alternatives.is_empty() => {
                alternatives.push(&word[alternative_start..index]);
                let suffix = &word[index + 1..];
                return Some(Group {
                    prefix,
                    alternatives,
                    suffix,
                });
            }
            ('}', 1..) => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_closed_groups_with_a_comma_expand() {
        for (word, expected) in [
            ("a{b,c}d", "abd acd"),
            ("{a,b}{1,2}", "a1 a2 b1 b2"),
            ("{a,b{1,2}}", "a b1 b2"),
            ("a{,.bak}", "a a.bak"),
            ("{}{a}{b,c}", "{}{a}b {}{a}c"),
            ("}{a,b", "}{a,b"),
            (r"{a\,b}", r"{a\,b}"),
        ] {
            assert_eq!(expand_braces(word).join(" "), expected, "{word}");
        }
    }
}
