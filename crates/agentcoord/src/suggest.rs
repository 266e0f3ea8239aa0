//! "Did you mean": the nearest known word.

use strsim::levenshtein;

/// Returns the known word nearest to the typed one, if it is near enough to be a typo.
pub(crate) fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // In a short word, two other letters make another word.
    let limit = (typed.chars().count() / 3).max(1);
    known
        .into_iter()
        .map(|word| (levenshtein(typed, word), word))
        .filter(|(d, _)| *d <= limit)
        .min_by_key(|(d, _)| *d)
        .map(|(_, word)| word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slip_is_corrected_and_another_word_is_not() {
        assert_eq!(nearest("namspace", ["backend", "namespace"]), Some("namespace"));
        assert_eq!(nearest("colour", ["backend", "namespace"]), None);
    }
}
