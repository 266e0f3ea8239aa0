//! "Did you mean" suggestions for mistyped names.

use strsim::osa_distance;

/// Finds the candidate closest to `typed`, if it's close enough for `typed` to be a typo.
pub fn closest<'a>(typed: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // Changing two letters of a short word usually gives a different word.
    let max_distance = (typed.chars().count() / 3).max(1);

    candidates
        .into_iter()
        .map(|candidate| (osa_distance(typed, candidate), candidate))
        .filter(|(distance, _)| *distance <= max_distance)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_is_corrected_but_a_different_word_is_not() {
        assert_eq!(closest("namspace", ["backend", "namespace"]), Some("namespace"));
        assert_eq!(closest("mial", ["mail"]), Some("mail"));
        assert_eq!(closest("colour", ["backend", "namespace"]), None);
    }
}
