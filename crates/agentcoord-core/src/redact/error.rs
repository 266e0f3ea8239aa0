//! Removes credentials from an error's text, which can quote a URL, a header or a server's reply.
//!
//! A replayed workflow acts on that text, and people search for it, so anything that may be an ID or a cursor stays.

use std::cmp::Reverse;

use super::Redacted;
use super::text::{Word, has_digit, is_labelled_secret, is_login, mask_words};
use super::word::has_token_prefix;

const MASK: &str = "[redacted]";

/// How the names of credentials end, without their separators.
const NAMES: [&str; 17] = [
    "accesskey",
    "accesstoken",
    "apikey",
    "apitoken",
    "authorization",
    "authtoken",
    "bottoken",
    "cookie",
    "password",
    "privatekey",
    "privatetoken",
    "refreshtoken",
    "secret",
    "secretkey",
    "securitytoken",
    "sessiontoken",
    "subscriptionkey",
];
/// These are too common to go by, unless the value looks like a key too.
const VAGUE_NAMES: [&str; 4] = ["key", "sig", "signature", "token"];
const HARMLESS_NAMES: [&str; 3] = ["idempotencykey", "pagekey", "pagetoken"];

/// Anything shorter is likely to appear in other text by chance.
const MIN_CREDENTIAL_LEN: usize = 12;
/// The same for a word that only has a token's prefix.
const MIN_TOKEN_LEN: usize = 16;
/// The same for a value with a vague name, and for a webhook's path.
const MIN_KEY_LEN: usize = 20;

/// The credentials that a process is known to have.
#[derive(Clone, Default)]
#[allow(missing_debug_implementations, reason = "that would print them")]
pub struct Credentials {
    /// Longest first, because one may contain another.
    values: Vec<String>,
    webhook_paths: Vec<String>,
}

impl Credentials {
    /// Adds the value of a setting, a header or a parameter, if it may be a credential.
    pub fn add(&mut self, name: &str, value: &str) {
        let is_vague = has_ending(name, &VAGUE_NAMES) && !has_ending(name, &HARMLESS_NAMES);
        if names_credential(name) || (is_vague && looks_like_key(value.trim())) {
            // A header has a scheme before its key, as in `Bearer KEY`.
            let words = value.split_whitespace().filter(|word| word.len() >= MIN_CREDENTIAL_LEN);
            self.values.extend(words.map(str::to_owned));
            self.values.sort_by_key(|value| Reverse(value.len()));
        }
    }

    /// Adds an environment variable. If it's a URL, a long path counts too, because a webhook's path is its password.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        self.add(name, value);

        let Some(("http" | "https", url)) = value.trim().split_once("://") else {
            return;
        };
        let url = url.split('#').next().unwrap_or_default();
        let with_query = &url[url.find(['/', '?']).unwrap_or(url.len())..];
        let path = with_query.split('?').next().unwrap_or_default();

        let secrets = [with_query, path].map(|secret| secret.trim_matches('/').to_owned());
        self.webhook_paths
            .extend(secrets.into_iter().filter(|secret| secret.len() >= MIN_KEY_LEN));
        self.webhook_paths.sort_by_key(|path| Reverse(path.len()));
    }

    /// Masks these credentials in an error's text, and any others that are in a common form, such as `Bearer …`.
    #[must_use]
    pub fn redact(&self, text: &str) -> Redacted {
        let mut text = text.to_owned();
        for path in &self.webhook_paths {
            text = mask_path(&text, path);
        }
        for value in &self.values {
            text = text.replace(value, MASK);
        }
        mask_words(&text, MASK, find_credential)
    }
}

/// Whether a field or a variable with this name holds a credential, whatever its value.
#[must_use]
pub fn names_credential(name: &str) -> bool {
    has_ending(name, &NAMES)
}

/// Ignores case and separators, so `apikey` matches `X-Api-Key`.
fn has_ending(name: &str, endings: &[&str]) -> bool {
    let name = name.to_ascii_lowercase().replace(['-', '_'], "");
    endings.iter().any(|ending| name.ends_with(ending))
}

fn looks_like_key(value: &str) -> bool {
    let is_key_char = |c: char| c.is_alphanumeric() || "_+%=:-".contains(c);
    value.len() >= MIN_KEY_LEN && has_digit(value) && value.chars().all(is_key_char)
}

/// Masks a URL's path, which some errors quote without its host. If it continues, it was only a base URL.
fn mask_path(text: &str, path: &str) -> String {
    let mut parts = text.split(path);
    let mut masked = parts.next().unwrap_or_default().to_owned();

    for after in parts {
        let next = after.strip_prefix('/').unwrap_or(after);
        let continues = next.starts_with(|c: char| c.is_alphanumeric() || c == '_' || c == '-');
        let is_whole = masked.ends_with('/') && !continues;
        masked.extend([if is_whole { MASK } else { path }, after]);
    }
    masked
}

/// Returns the credential that starts at this word, if any.
fn find_credential<'a>(word: &Word<'a>) -> Option<&'a str> {
    // An error may be redacted more than once.
    if word.gap.ends_with('[') && word.text == "redacted" {
        return None;
    }

    // Only look past the word where a credential could start. Doing so for every word would take quadratic time.
    let is_labelled = word.previous == "Bearer" || names_credential(word.previous);
    let value = if is_labelled || word.gap.starts_with(':') {
        word.value()
    } else {
        word.text
    };
    if let Some(password) = word.find_url_password(value) {
        return Some(password);
    }

    let value = value.trim_end_matches([')', '}', ']', '.']);
    let is_basic_login = word.previous == "Basic" && names_credential(word.second_previous);
    if is_basic_login
        || is_login(word.second_previous, word.gap, value)
        || (is_labelled && is_labelled_secret(word.previous, word.gap, value))
    {
        return Some(value);
    }
    find_token(word)
}

/// Recognizes a well-known service's token without any label.
fn find_token<'a>(word: &Word<'a>) -> Option<&'a str> {
    // That's how base64 encodes the start of any JSON object, such as a cursor. A JSON web token has two of them.
    if word.text.starts_with("eyJ") {
        let is_web_token = word.tail[word.text.len()..].starts_with(".eyJ");
        return is_web_token.then(|| word.value());
    }

    // Telegram's URLs contain `/bot123:TOKEN/`.
    let before_digits = word.previous.trim_end_matches(|c: char| c.is_ascii_digit());
    let follows_bot = word.gap == ":" && before_digits.ends_with("/bot");
    let is_long = |part: &&str| part.len() >= MIN_TOKEN_LEN && has_digit(part);
    if follows_bot {
        return word.text.split('/').next().filter(is_long);
    }

    let mut parts = word.text.split('/').filter(is_long);
    parts
        .any(|part| has_token_prefix(part) && !part.starts_with("eyJ"))
        .then_some(word.text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials() -> Credentials {
        let mut credentials = Credentials::default();
        for (name, value) in [
            ("SHOP_API_KEY", "a-plain-looking-value"),
            ("GH_TOKEN", "0123456789abcdef0123"),
            ("WEBHOOK_URL", "https://example.org/services/T0/B0/abcdefgh"),
            ("IDEMPOTENCY_KEY", "order-0123456789abcdef"),
            ("SORT_KEY", "created_at_descending"),
            ("DB_PASSWORD", "error"),
        ] {
            credentials.add_variable(name, value);
        }
        credentials
    }

    #[test]
    fn credentials_are_masked_once() {
        for (text, expected) in [
            ("no a-plain-looking-value, x0123456789abcdef0123", "no #, x#"),
            ("with url: /services/T0/B0/abcdefgh?wait=1", "with url: /#?wait=1"),
            ("(Authorization: Bearer abc123def)", "(Authorization: Bearer #)"),
            ("Authorization: Basic YW5uOmFiYw", "Authorization: Basic #"),
            (
                r#"{"x-api-key": "abc123def", "a": 1}"#,
                r##"{"x-api-key": "#", "a": 1}"##,
            ),
            ("DB_PASSWORD=swordfish make", "DB_PASSWORD=# make"),
            (
                "redis://:abc@db, https://ann:a@b@host/a.git",
                "redis://:#@db, https://ann:#@host/a.git",
            ),
            ("https://h/bot12:abcdefgh12345678/send", "https://h/bot12:#/send"),
            (concat!("bad key sk-", "ant-0123456789abcdef."), "bad key #."),
            (
                concat!("expired: eyJ", "hbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2ln"),
                "expired: #",
            ),
        ] {
            let redacted = credentials().redact(text);

            assert_eq!(*redacted, expected.replace('#', MASK));
            assert_eq!(credentials().redact(&redacted), redacted);
        }
    }

    #[test]
    fn ids_cursors_and_ordinary_words_stay() {
        for text in [
            "error in req_011CSHoEeqs5C35K2UUqR7Fy for ch_3MmlLrLkdIwHu7ix0snN0B15",
            r#"{"next_page_token": "eyJvZmZzZXQiOjEwMDB9", "idempotency_key": "order-0123456789abcdef"}"#,
            "can't sort by created_at_descending; password: too short; max_tokens=100000",
            "404 for https://example.org/services/T0/B0/abcdefgh/orders and https://example.org:8080/a@b",
        ] {
            assert_eq!(&*credentials().redact(text), text);
        }
    }
}
