//! Words, and the escaping that records which of their characters were quoted.

/// A word with its quotes removed. Each special character that was quoted has a backslash before it, so that expansion
/// can still tell `'*'` from `*`.
///
/// A variable is written `${NAME}`, or `${=NAME}` if it was unquoted, so that its value is split and used as a glob.
/// The name may be followed by `:-` and a default.
pub(crate) type Word = String;

/// Stands for text that's only known once the command runs, in a word or in what it expands to. No real argument can
/// contain this character.
pub(crate) const UNKNOWN: char = '\0';

/// The variable that stands in for the output of `git rev-parse --show-toplevel`.
pub(crate) const CHECKOUT_ROOT: &str = "__checkout_root";

/// Characters that have a meaning in a word unless they're quoted or escaped.
const SPECIAL_CHARS: &str = "\\$*?[]{},~";

/// Turns text into a word that expands to exactly that text.
pub(crate) fn escape(text: &str) -> Word {
    let mut word = Word::new();
    for c in text.chars() {
        push_escaped(&mut word, c);
    }
    word
}

/// Appends a character that expansion will leave alone.
pub(crate) fn push_escaped(word: &mut Word, c: char) {
    if SPECIAL_CHARS.contains(c) {
        word.push('\\');
    }
    word.push(c);
}

/// Returns the text that a program would get for a word if the shell expanded nothing in it.
pub(crate) fn unescape(word: &str) -> String {
    let mut chars = word.chars();
    let mut text = String::new();

    while let Some(c) = chars.next() {
        match c {
            '\\' => text.extend(chars.next()),
            c => text.push(c),
        }
    }
    text
}

/// Like [`str::char_indices`], but skips every character that's escaped.
pub(crate) fn unescaped_char_indices(word: &str) -> impl Iterator<Item = (usize, char)> {
    let mut chars = word.char_indices();

    std::iter::from_fn(move || {
        let (index, c) = chars.next()?;
        if c == '\\' {
            chars.next();
        }
        Some((index, c))
    })
}

/// Returns the byte index of the first unescaped occurrence of any of `needles`.
pub(crate) fn find_unescaped(word: &str, needles: &[char]) -> Option<usize> {
    unescaped_char_indices(word)
        .find(|(_, c)| needles.contains(c))
        .map(|(index, _)| index)
}

/// Splits `NAME=value` into the name and the value. `NAME+=value` is treated as `NAME=${NAME}value`.
pub(crate) fn split_assignment(word: &str) -> Option<(&str, Word)> {
    let (target, value) = word.split_once('=')?;

    match target.strip_suffix('+') {
        Some(name) => is_variable_name(name).then(|| (name, format!("${{{name}}}{value}"))),
        None => is_variable_name(target).then(|| (target, value.to_owned())),
    }
}

pub(crate) fn is_variable_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_variable_char)
}

pub(crate) fn is_variable_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_text_round_trips_and_has_nothing_to_expand() {
        for text in ["", "plain", r"C:\dir\*.rs", "${HOME}/{a,b}", "é*"] {
            let word = escape(text);

            assert_eq!(unescape(&word), text);
            assert_eq!(find_unescaped(&word, &['$', '*', '{']), None, "{text}");
        }
    }

    #[test]
    fn an_escaped_backslash_does_not_escape_the_next_character() {
        assert_eq!(find_unescaped(r"\*\\*", &['*']), Some(4));
    }
}
