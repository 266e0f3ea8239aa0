//! Removes credentials from an error's text, which can quote a URL, a header or a server's reply.
//!
//! A replayed workflow acts on that text, and people search for it, so anything that may be an ID or a cursor stays.

use std::cmp::Reverse;
use std::ops::Range;

use super::Redacted;
use super::text::{Word, ends_value, has_digit, is_assignment, is_labelled_secret, is_login, mask_words};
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
/// The parameters that sign a URL or a connection string.
const SIGNING_NAMES: [&str; 4] = ["AccountKey", "X-Amz-Signature", "X-Goog-Signature", "sig"];
/// These show that a `password` field holds a validation error.
const COMPLAINTS: [&str; 11] = [
    "blank",
    "characters",
    "empty",
    "incorrect",
    "invalid",
    "missing",
    "must",
    "not",
    "password",
    "required",
    "too",
];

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
        mask_words(&mask_urls(&text), MASK, find_credential)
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

/// Masks the credentials in URLs that don't start at a word, or that look like a part of the path.
fn mask_urls(text: &str) -> String {
    let mut parts = text.split("://");
    let mut masked = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let url = part.split(ends_value).next().unwrap_or_default();
        match find_in_url(url) {
            Some(secret) => masked.extend(["://", &part[..secret.start], MASK, &part[secret.end..]]),
            None => masked.extend(["://", part]),
        }
    }
    masked
}

/// Finds a credential in a URL that has no scheme.
fn find_in_url(url: &str) -> Option<Range<usize>> {
    if let Some(path) = url.strip_prefix("hooks.slack.com/services/") {
        let len = path
            .find(|c: char| !c.is_alphanumeric() && c != '/')
            .unwrap_or(path.len());
        let start = url.len() - path.len();
        return (len >= MIN_KEY_LEN).then_some(start..start + len);
    }

    // Both a password and a path may contain an `@`, so prefer one that's clearly followed by a host.
    let mut signs = url.match_indices('@').map(|(at, _)| at);
    let precedes_host = |at: &usize| {
        let host = url[at + 1..].split('/').next().unwrap_or_default();
        host.contains('.') && !host.contains('@')
    };
    let login = &url[..signs.find(precedes_host).or_else(|| url.rfind('@'))?];

    let Some((user, password)) = login.split_once(':') else {
        return looks_like_key(login).then_some(0..login.len());
    };
    let is_port = password
        .split_once(['/', '?'])
        .is_some_and(|(port, _)| port.bytes().all(|byte| byte.is_ascii_digit()));
    (!is_port && !password.is_empty() && !user.contains(['/', '?', '['])).then_some(user.len() + 1..login.len())
}

/// Returns the password if this word starts one in quotes, which may contain spaces.
fn find_quoted_password<'a>(word: &Word<'a>, gap: &str) -> Option<&'a str> {
    let quote = word.gap.chars().next_back().filter(|c| matches!(c, '"' | '\''))?;
    if !has_ending(word.previous, &["password"]) || !is_assignment(word.previous, gap) {
        return None;
    }

    let (password, _) = word.tail.split_once(quote)?;
    let lowercase = password.to_lowercase();
    let mut words = lowercase.split([' ', '.', ',']);
    let is_message = words.any(|part| COMPLAINTS.contains(&part));
    (password.contains(' ') && !is_message).then_some(password.trim_end_matches('\\'))
}

/// Returns the credential that starts at this word, if any.
fn find_credential<'a>(word: &Word<'a>) -> Option<&'a str> {
    // An error may be redacted more than once.
    if word.gap.ends_with('[') && word.text == "redacted" {
        return None;
    }

    // Only look past the word where a credential could start. Doing so for every word would take quadratic time.
    // In `PWD=/home/ann`, it's the working directory.
    let is_pwd = word.previous.eq_ignore_ascii_case("pwd") && word.gap == "=" && !word.text.starts_with('/');
    let is_labelled = is_pwd || matches!(word.previous, "Bearer" | "--token") || names_credential(word.previous);
    let value = if is_labelled || word.gap.starts_with(':') {
        word.value()
    } else {
        word.text
    };
    if let Some(password) = word.find_url_password(value) {
        return Some(password);
    }

    // Python prints a command as a list, as in `['--password', 'abc']`.
    let is_listed_option = word.previous.starts_with("--") && matches!(word.gap, "', '" | "\", \"");
    let gap = if is_listed_option && !word.text.starts_with('-') {
        " "
    } else {
        word.gap
    };
    if let Some(password) = find_quoted_password(word, gap) {
        return Some(password);
    }
    if word.gap == "=" && SIGNING_NAMES.contains(&word.previous) {
        let signature = word.tail.split(|c: char| ends_value(c) || "&)".contains(c)).next();
        return signature.filter(|signature| signature.len() >= MIN_KEY_LEN);
    }

    let value = value.trim_end_matches([')', '}', ']', '.']);
    let has_scheme = word.previous == "Basic" || (word.previous == "Token" && has_digit(value));
    if (has_scheme && names_credential(word.second_previous))
        || is_login(word.second_previous, word.gap, value)
        || (is_labelled && is_labelled_secret(word.previous, gap, value))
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
            ("Authorization: Token 9944b09199c6", "Authorization: Token #"),
            ("cli --token abc123def failed", "cli --token # failed"),
            ("['cli', '--password', 'abc123']", "['cli', '--password', '#']"),
            ("{'password': 'my horse battery'}", "{'password': '#'}"),
            (
                "Uid=sa;Pwd=abc123;AccountKey=abcdEFGH1234/bcdEFGH12==;",
                "Uid=sa;Pwd=#;AccountKey=#;",
            ),
            (
                "/b?X-Amz-Signature=0123456789abcdef0123&a=1",
                "/b?X-Amz-Signature=#&a=1",
            ),
            ("https://0123456789abcdef0123@example.org/a", "https://#@example.org/a"),
            ("postgres://app:p@ss/3@example.org/x", "postgres://app:#@example.org/x"),
            (
                "https://ann:abc@example.org/a.git@v1.2",
                "https://ann:#@example.org/a.git@v1.2",
            ),
            (
                "(https://hooks.slack.com/services/T01/B01/abcdefgh12345678)",
                "(https://hooks.slack.com/services/#)",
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
            "Authorization: Token missing; --token expired; ['--password', '--ipv6-only']; PWD=/home/ann2024",
            "{'password': 'This field is required.'} for ssh://git@example.org/a and file://C:/a@b.txt",
            "can't sort by created_at_descending; password: too short; max_tokens=100000",
            "404 for https://example.org/services/T0/B0/abcdefgh/orders and https://example.org:8080/a@b",
        ] {
            assert_eq!(&*credentials().redact(text), text);
        }
    }
}
