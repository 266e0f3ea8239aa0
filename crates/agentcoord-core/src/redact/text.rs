//! Masks the secrets in a text that has to stay readable in full, such as an agent's final message or a log.

use super::private_key::{PrivateKeyScanner, begins_key};
use super::word::{has_random_case, has_token_prefix, is_label};
use super::{MASK, Redacted};

/// A shorter value after a label is more likely a word or a number.
const MIN_LABELLED_LEN: usize = 6;
/// Without a known prefix or a label, it takes this many random letters and digits.
const MIN_RANDOM_LEN: usize = 20;
/// A random-looking word of this length is a token, even if it could be read as a name in camel case.
const MIN_CERTAIN_TOKEN_LEN: usize = 32;
/// The words in a camel-case name have at least this many characters on average.
const MIN_CAMEL_WORD_LEN: usize = 5;

/// Labels that have other meanings too. For example, Go prints `PASS:` before the name of a test.
const VAGUE_LABELS: [&str; 3] = ["key", "auth", "pass"];
/// Words that describe a password without revealing it, as in "the password is invalid".
const VERDICTS: [&str; 6] = ["invalid", "incorrect", "correct", "missing", "optional", "unknown"];

/// Masks what's clearly a secret, and leaves everything else as it is, including commit IDs, URLs and line breaks.
///
/// That's a token with a known prefix or in random case, the password in a URL, a private key, and a value that follows
/// a name such as `API_KEY=` or `password:`.
#[must_use]
pub fn secrets(text: &str) -> Redacted {
    mask_words(text, MASK, |word| word.find_secret())
}

/// Returns the secret that starts at a word, if any.
type FindSecret = for<'a> fn(&Word<'a>) -> Option<&'a str>;

/// Replaces private keys, and whatever `find_secret` finds, with `mask`.
pub(super) fn mask_words(text: &str, mask: &str, find_secret: FindSecret) -> Redacted {
    let mut masked = String::with_capacity(text.len());
    let mut keys = PrivateKeyScanner::default();

    for line in text.split_inclusive('\n') {
        // A single mask replaces all the lines of a private key.
        let continues_key = keys.advance(line);
        if begins_key(line) {
            masked.extend([mask, "\n"]);
        } else if !continues_key {
            mask_line(line, mask, find_secret, &mut masked);
        }
    }
    Redacted(masked)
}

/// Appends a line to `masked` word by word, replacing each secret with the mask.
fn mask_line(line: &str, mask: &str, find_secret: FindSecret, masked: &mut String) {
    let mut second_previous = "";
    let mut previous = "";
    let mut rest = line;

    while let Some(start) = rest.find(is_word_char) {
        let (gap, tail) = rest.split_at(start);
        let end = tail.find(|c| !is_word_char(c)).unwrap_or(tail.len());
        let word = Word {
            text: &tail[..end],
            head: &line[..line.len() - tail.len()],
            tail,
            gap,
            previous,
            second_previous,
        };

        let (shown, consumed) = match find_secret(&word) {
            Some(secret) => (mask, secret),
            None => (word.text, word.text),
        };
        masked.extend([gap, shown]);

        rest = &tail[consumed.len()..];
        second_previous = previous;
        previous = word.text;
    }
    masked.push_str(rest);
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-+/".contains(c)
}

pub(super) fn ends_value(c: char) -> bool {
    c.is_whitespace() || "\"'`,;\\".contains(c)
}

/// A word and its surroundings. The examples are for `abc` in the line `export TOKEN="abc!123" && make`.
pub(super) struct Word<'a> {
    /// The word itself: `abc`.
    pub(super) text: &'a str,
    /// The line up to the word: `export TOKEN="`.
    head: &'a str,
    /// The line from the word onward: `abc!123" && make`.
    pub(super) tail: &'a str,
    /// The spaces and punctuation in front of the word: `="`.
    pub(super) gap: &'a str,
    /// The word before the gap: `TOKEN`.
    pub(super) previous: &'a str,
    /// The word before that one: `export`.
    pub(super) second_previous: &'a str,
}

impl<'a> Word<'a> {
    /// Returns the secret that starts at this word, if any. A secret may contain punctuation, so it can be longer than
    /// the word.
    fn find_secret(&self) -> Option<&'a str> {
        let (label, gap_after_label) = self.label_and_gap();

        // Only look past the word where a password could start. Doing so for every word would take quadratic time.
        let value = if self.gap.starts_with(':') || is_label(label) {
            self.value()
        } else {
            self.text
        };

        if let Some(password) = self.find_url_password(value) {
            return Some(password);
        }
        if is_login(self.second_previous, self.gap, value) {
            return Some(value);
        }
        if self.previous == "is" && is_stated_password(label, self.text) {
            return Some(self.text);
        }
        if is_labelled_secret(label, gap_after_label, value) {
            return Some(value);
        }
        is_token(self.text).then_some(self.text)
    }

    /// Returns the word that may be this one's label, and the gap that follows it. In "the password is …" and "set
    /// API_KEY to …", the connecting word counts as a colon.
    fn label_and_gap(&self) -> (&'a str, &'a str) {
        let follows_connector =
            matches!(self.previous, "is" | "to") && self.gap.trim_matches([' ', '"', '\'', '`']).is_empty();

        if follows_connector {
            (self.second_previous, ":")
        } else {
            (self.previous, self.gap)
        }
    }

    /// Extends the word to the next space, quote or separator, such as from `abc` to `abc!123`.
    pub(super) fn value(&self) -> &'a str {
        self.tail.split(ends_value).next().unwrap_or_default()
    }

    /// Returns the password if `value` is the `password@host` in `scheme://user:password@host`.
    pub(super) fn find_url_password(&self, value: &'a str) -> Option<&'a str> {
        let (password, _host) = value.rsplit_once('@')?;
        if !self.gap.starts_with(':') || !ends_with_url_user(self.head) {
            return None;
        }

        // In `https://example.org:8080/a@b`, the colon introduces a port, and the `@` is part of the path.
        if password.contains(['/', '?']) {
            return None;
        }
        Some(password)
    }
}

/// Whether the text ends in the login of a URL, as `connect to postgres://ann:` does.
fn ends_with_url_user(text: &str) -> bool {
    let url = text.rsplit(' ').next().unwrap_or_default();
    url.split_once("://")
        .is_some_and(|(_, user)| !user.is_empty() && !user.contains(['/', '@']))
}

/// Whether an option is followed by `user:password`, as in `curl -u`. A number after the colon is a group ID.
pub(super) fn is_login(option: &str, gap: &str, value: &str) -> bool {
    matches!(option, "-u" | "--user") && gap == ":" && value.parse::<u32>().is_err()
}

/// Whether "the `label` is `word`" gives a password away. Unlike other secrets, it may be an ordinary word.
fn is_stated_password(label: &str, word: &str) -> bool {
    if !matches!(label, "password" | "passphrase") {
        return false;
    }

    // A participle such as "required" or "expired" describes the password too.
    let is_description = VERDICTS.contains(&word) || word.ends_with("ed");
    word.len() >= MIN_LABELLED_LEN && !is_description
}

/// Whether `value` is a secret that's being assigned to a label such as `password`. `gap` is the text between them.
pub(super) fn is_labelled_secret(label: &str, gap: &str, value: &str) -> bool {
    if !is_label(label) || !is_assignment(label, gap) {
        return false;
    }
    if is_harmless_value(label, gap, value) {
        return false;
    }

    // After a vague label, only a long hex string counts.
    if VAGUE_LABELS.iter().any(|vague| label.eq_ignore_ascii_case(vague)) {
        return value.len() >= MIN_RANDOM_LEN && value.bytes().all(|digit| digit.is_ascii_hexdigit());
    }

    // Code has labels too, as in `token = user.name`, but its values rarely have digits, and aren't exported.
    value.len() >= MIN_LABELLED_LEN && (is_environment_variable(label, gap) || has_digit(value))
}

/// Whether the gap gives the label a value, as in `TOKEN=…`, `"token": "…"`, `| token | … |` or `--token …`.
pub(super) fn is_assignment(label: &str, gap: &str) -> bool {
    if is_environment_variable(label, gap) {
        return true;
    }

    // Ignore quotes, which may be escaped, and Markdown's emphasis.
    match gap.trim_matches([' ', '"', '\'', '`', '\\', '*']) {
        "=" | ":" | "|" => true,
        // Options and HTTP authentication schemes take their value after a space.
        "" => label.starts_with("--") || matches!(label, "Bearer" | "Basic"),
        _ => false,
    }
}

fn is_environment_variable(label: &str, gap: &str) -> bool {
    gap.starts_with('=') && !label.contains(char::is_lowercase)
}

/// Recognizes the values that often follow a label without being secret.
fn is_harmless_value(label: &str, gap: &str, value: &str) -> bool {
    // `src/auth:120034`
    let is_line_number = label.contains('/') && gap == ":" && value.starts_with(|c: char| c.is_ascii_digit());
    // `CACHE_KEY=user_profile`
    let is_key_name = label.ends_with("_KEY") && is_snake_case(value);
    // `SECRET_KEY=os.environ["KEY"]`
    let is_expression = value.contains(['(', '[']);

    is_line_number || is_key_name || is_expression
}

fn is_snake_case(value: &str) -> bool {
    value.contains('_') && !value.contains(|c: char| c.is_ascii_digit() || c.is_uppercase())
}

/// Whether a word is recognizable as a token without any label.
fn is_token(word: &str) -> bool {
    word.split('/').any(is_prefixed_token) || is_random_token(word)
}

/// A known prefix isn't enough, because names such as `hf_hub_download` have one too.
fn is_prefixed_token(word: &str) -> bool {
    has_token_prefix(word) && (has_digit(word) || word.contains(char::is_uppercase))
}

fn is_random_token(word: &str) -> bool {
    let looks_random = has_digit(word) && has_random_case(word);
    if word.len() < MIN_RANDOM_LEN || !looks_random {
        return false;
    }

    word.len() >= MIN_CERTAIN_TOKEN_LEN || !could_be_camel_case(word)
}

/// A name such as `testParseISO8601DateWithTZ` consists of words, so it switches to uppercase less often than random
/// text does.
fn could_be_camel_case(word: &str) -> bool {
    let starts_word = |pair: &&[u8]| !pair[0].is_ascii_uppercase() && pair[1].is_ascii_uppercase();
    let word_starts = word.as_bytes().windows(2).filter(starts_word).count();
    word_starts * MIN_CAMEL_WORD_LEN <= word.len()
}

pub(super) fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_in_place() {
        let token = concat!("ghp", "_0123456789abcdefXYZ0123456789abcdefX");
        let random = concat!("wJal", "rXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY");
        let key = concat!(
            "-----BEGIN RSA PRIV",
            "ATE KEY-----\nabc\n-----END RSA PRIV",
            "ATE KEY-----"
        );

        for (text, expected) in [
            (&format!("I used `{token}`.\n\n  Then")[..], "I used `***`.\n\n  Then"),
            (&format!("ä {random} ö"), "ä *** ö"),
            (&format!("Use\n{key}\nthere"), "Use\n***\nthere"),
            (
                &key.replace("abc", "Proc-Type: 4,ENCRYPTED\n\nabcdefghijklmnopqrstuvwx\nyz=="),
                "***\n",
            ),
            (
                &key.replace("abc\n-----END", "abc\n\nIt's cut short:"),
                "***\nIt's cut short: RSA PRIVATE KEY-----",
            ),
            (
                "export DB_PASSWORD=swordfish! && make",
                "export DB_PASSWORD=*** && make",
            ),
            (r#"{"api_key": "abc123def", "a": 1}"#, r#"{"api_key": "***", "a": 1}"#),
            (r#"{\"token\":\"abc123def\"}"#, r#"{\"token\":\"***\"}"#),
            ("Authorization: Bearer abc123def", "Authorization: Bearer ***"),
            ("postgres://a.b:p@ss@db:5432/shop", "postgres://a.b:***@db:5432/shop"),
            (
                "**Password:** abc123def, or --password abc123def",
                "**Password:** ***, or --password ***",
            ),
            ("| password | abc123def |", "| password | *** |"),
            ("curl -u ann:swordfish example.org", "curl -u ann:*** example.org"),
            (
                "The password is hunter2 so set API_KEY to `abc123def`",
                "The password is *** so set API_KEY to `***`",
            ),
            ("DB_PASSWORD=\"@abcdef\"", "DB_PASSWORD=\"@***\""),
        ] {
            assert_eq!(&*secrets(text), expected);
        }
    }

    /// The samples are what each tool printed for a few failing tests.
    #[test]
    fn output_of_test_runners_stays_and_a_secret_in_it_goes() {
        for output in [
            include_str!("samples/pytest.txt"),
            include_str!("samples/cargo.txt"),
            include_str!("samples/go.txt"),
            include_str!("samples/vitest.txt"),
        ] {
            let masked = secrets(&format!("{output}DB_PASSWORD=hunter2\n{output}"));

            assert_eq!(*masked, format!("{output}DB_PASSWORD=***\n{output}"));
        }
    }

    #[test]
    fn everything_else_stays() {
        for text in [
            "assert 'FF' == 'ff'\n==== 1 failed, 2 passed in 0.12s ====\n",
            "Reverts 9f86d081884c7d659a2feaa0c55ad0159f86d081; see https://example.org:8080/a@b?page=2",
            "Auth: OAuth2; sort key: created_at_v2; testParseISO8601DateWithTZ at http://localhost:3000?to=a@b.com",
            "src/auth:123456: CACHE_KEY=user_profile; docker run -u 1000:1000; the token is invalid",
            "The password is required, or the password is incorrect",
            r#"SECRET_KEY=os.environ["X"]"#,
            "sorted(items, key=lambda item: item.name); token = tokens[index1]; password: str",
            "Call hf_hub_download from src/Net2/AbstractConnectionFactory.ts, --- PASS: TestParseUTF8",
        ] {
            assert_eq!(&*secrets(text), text);
        }
    }
}
