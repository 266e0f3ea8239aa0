//! Recognizes a secret within a single word, by its shape or by the label in front of it.

use super::MASK;
use super::url::origin;

/// How the names of secrets end, as in `--password`, `GITHUB_TOKEN` or `apiKey`.
const LABELS: [&str; 16] = [
    "auth",
    "authorization",
    "basic",
    "bearer",
    "cookie",
    "credential",
    "credentials",
    "key",
    "otp",
    "pass",
    "passphrase",
    "passwd",
    "password",
    "pwd",
    "secret",
    "token",
];

/// How the tokens of well-known services begin.
const TOKEN_PREFIXES: [&str; 21] = [
    "AIza",
    "AKIA",
    "ASIA",
    "dop_",
    "eyJ",
    "gho_",
    "ghp_",
    "ghr_",
    "ghs_",
    "ghu_",
    "github_pat_",
    "glpat-",
    "hf_",
    "npm_",
    "pypi-",
    "rk_",
    "sk-",
    "sk_",
    "tk_",
    "whsec_",
    "xox",
];

const MIN_PREFIXED_TOKEN_LEN: usize = 12;

/// Letters and digits that run for this long without a break aren't a word.
const MIN_UNBROKEN_TOKEN_LEN: usize = 16;

/// Base64 and UUIDs have breaks, as paths do, so it takes more characters to tell them apart.
const MIN_ENCODED_TOKEN_LEN: usize = 20;

/// Returns the word with anything that may be a secret masked.
pub(super) fn scrub(word: &str) -> String {
    let scrubbed = match split_labelled_value(word) {
        Some((label, _)) if !has_login(word) => format!("{label}{MASK}"),
        _ if word.contains("://") => shorten_url(word),
        _ if has_login(word) => MASK.to_owned(),
        _ => word.to_owned(),
    };

    if has_token(&scrubbed) {
        MASK.to_owned()
    } else {
        scrubbed
    }
}

/// The path of a webhook or a signed link is as secret as a password.
fn shorten_url(word: &str) -> String {
    let origin = origin(word);

    if *origin == *word.trim_end_matches('/') {
        word.to_owned()
    } else {
        format!("{origin}/{MASK}")
    }
}

/// Whether the word contains something like `user:password@host`.
fn has_login(word: &str) -> bool {
    word.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
}

/// Splits `NAME=value` or `password:value` after the separator. Any assignment counts, whatever its name.
fn split_labelled_value(word: &str) -> Option<(&str, &str)> {
    // Nothing in a URL is a label: the `=` in `https://ann:a=b@host` is part of a password.
    let before_url = word.split("://").next().unwrap_or(word);
    let (at, _) = before_url
        .match_indices(['=', ':'])
        .find(|&(at, separator)| separator == "=" || is_label(&word[..at]))?;

    let (label, value) = word.split_at(at + 1);
    // `==`, `!=` and `=>` assign nothing.
    let is_operator = !word.contains(char::is_alphanumeric);
    // Neither does a path such as `auth::login`.
    let is_path = value.starts_with(':');
    if value.is_empty() || is_operator || is_path {
        return None;
    }
    Some((label, value))
}

/// Whether this word announces that a secret follows.
pub(super) fn is_label(word: &str) -> bool {
    let name = word.trim_end_matches(|c: char| !c.is_alphanumeric()).as_bytes();

    LABELS.iter().any(|label| {
        let start = name.len().saturating_sub(label.len());
        name[start..].eq_ignore_ascii_case(label.as_bytes())
    })
}

/// Whether any part of the word looks like a token. Each kind of token allows different punctuation.
fn has_token(word: &str) -> bool {
    split_runs(word, "_-").any(has_token_prefix)
        || split_runs(word, "").any(is_unbroken_token)
        || split_runs(word, "_-+/").any(is_encoded_token)
}

/// Splits a word into runs that consist of letters, digits and the given punctuation.
fn split_runs<'a>(word: &'a str, punctuation: &'static str) -> impl Iterator<Item = &'a str> {
    word.split(move |c: char| !c.is_ascii_alphanumeric() && !punctuation.contains(c))
}

pub(super) fn has_token_prefix(run: &str) -> bool {
    run.len() >= MIN_PREFIXED_TOKEN_LEN && TOKEN_PREFIXES.iter().any(|prefix| run.starts_with(prefix))
}

fn is_unbroken_token(run: &str) -> bool {
    let has_digit = run.bytes().any(|byte| byte.is_ascii_digit());
    run.len() >= MIN_UNBROKEN_TOKEN_LEN && (has_digit || has_random_case(run))
}

fn is_encoded_token(run: &str) -> bool {
    run.len() >= MIN_ENCODED_TOKEN_LEN && (has_random_case(run) || is_frequent(run, u8::is_ascii_digit))
}

/// Unlike `CamelCase` and `UPPER_CASE`, random text has plenty of both kinds of letter.
pub(super) fn has_random_case(run: &str) -> bool {
    is_frequent(run, u8::is_ascii_uppercase) && is_frequent(run, u8::is_ascii_lowercase)
}

/// Whether at least a quarter of the characters are of this kind.
fn is_frequent(run: &str, is_kind: fn(&u8) -> bool) -> bool {
    run.bytes().filter(is_kind).count() * 4 >= run.len()
}
