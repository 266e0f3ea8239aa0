//! Recognizes errors that have the same cause, although their texts differ in IDs, numbers and addresses.

/// How many words of an error identify its cause.
const MAX_WORDS: usize = 40;
/// A word that changes from lowercase to uppercase this often is taken for a random ID.
const ID_CASE_CHANGES: usize = 4;
const WILDCARD: &str = "*";

/// Returns whether an error contains `pattern`, ignoring case and spacing. A `*` in the pattern matches any text.
#[must_use]
pub fn error_matches(error: &str, pattern: &str) -> bool {
    let normalize = |text: &str| text.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ");
    let (error, pattern) = (normalize(error), normalize(pattern));
    let rest = pattern
        .split(WILDCARD)
        .try_fold(error.as_str(), |rest, part| Some(rest.split_once(part)?.1));
    rest.is_some()
}

/// Returns a text that's the same for all errors with this one's cause.
#[must_use]
pub fn identify_cause(error: &str) -> String {
    let mut previous = ":";
    let mask = |word| {
        let is_kept = is_error_type(word) || is_http_status(previous, word) || !is_variable(word);
        previous = word;
        if is_kept { word } else { WILDCARD }
    };
    words(error).map(mask).collect::<Vec<_>>().join(" ")
}

/// Recognizes a class such as `psycopg2.OperationalError:`, whose digits don't vary.
fn is_error_type(word: &str) -> bool {
    let class = word
        .strip_suffix(':')
        .and_then(|path| path.rsplit('.').next())
        .unwrap_or_default();
    class.starts_with(char::is_uppercase) && class.chars().all(char::is_alphabetic)
}

fn is_http_status(previous: &str, word: &str) -> bool {
    let label = previous.trim_end_matches(':').to_lowercase();
    let is_expected = ["", "http", "status", "code", "error"].contains(&label.as_str());
    is_expected
        && matches!(
            word.trim_matches(|character: char| character.is_ascii_punctuation())
                .parse(),
            Ok(400..600u16)
        )
}

fn words(error: &str) -> impl Iterator<Item = &str> {
    error.split_whitespace().take(MAX_WORDS)
}

fn is_variable(word: &str) -> bool {
    let case_changes = word
        .as_bytes()
        .windows(2)
        .filter(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
    case_changes.count() >= ID_CASE_CHANGES
        || word.contains(|character: char| character.is_ascii_digit() || "=/@\\".contains(character))
}

/// Returns what errors with one cause have in common, with a `*` for each word that differs.
pub(crate) fn merge<'a>(mut errors: impl Iterator<Item = &'a str>) -> String {
    let first: Vec<&str> = words(errors.next().unwrap_or_default()).collect();
    let mut common: Vec<String> = first.iter().map(ToString::to_string).collect();
    for error in errors {
        for ((kept, original), word) in common.iter_mut().zip(&first).zip(words(error)) {
            if *original != word {
                let punctuation = &word[word.trim_end_matches([')', ']', '}', ',', ':']).len()..];
                *kept = format!("{WILDCARD}{punctuation}");
            }
        }
    }
    common.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAUSES: [[&str; 2]; 11] = [
        ["HTTP 401 for order 450", "HTTP 401 for order 7"],
        ["HTTP 503 for order 450", "HTTP 503 for order 7"],
        ["psycopg2.DataError: row 1", "psycopg2.DataError: row 2"],
        ["psycopg2.InternalError: row 1", "psycopg2.InternalError: row 2"],
        ["KeyError: 'PAYMENT_WEBHOOK_SECRET'"; 2],
        ["KeyError: 'customer_billing_address'"; 2],
        [
            "anthropic.APIStatusError: Error code: 529 - {'message': 'Overloaded', 'request_id': 'req_011CRk'}",
            "anthropic.APIStatusError: Error code: 529 - {'message': 'Overloaded', 'request_id': 'req_qWeRtYuIoPaSdFgHjK'}",
        ],
        [
            "anthropic.APIStatusError: Error code: 400 - prompt is too long: 210034 tokens",
            "anthropic.APIStatusError: Error code: 400 - prompt is too long: 340000 tokens",
        ],
        [
            "no mailbox for a@example.com\nat https://example.com/a",
            "no mailbox for b@example.com\r\n  at https://example.com/b",
        ],
        ["KeyError: 'currency'", "KeyError: 'currency'"],
        ["KeyError: 'größe'", "KeyError: 'größe'"],
    ];

    #[test]
    fn each_cause_gets_a_pattern_that_matches_only_its_own_errors() {
        for own in CAUSES {
            let pattern = &merge(own.into_iter());

            for error in CAUSES.concat() {
                assert_eq!(
                    identify_cause(error) == identify_cause(own[0]),
                    own.contains(&error),
                    "{error}"
                );
                assert_eq!(
                    error_matches(error, pattern),
                    own.contains(&error),
                    "{pattern} in {error}"
                );
            }
        }
    }
}
