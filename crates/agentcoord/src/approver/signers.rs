//! Parses OpenSSH's allowed signers and revoked keys files.
//!
//! A single invalid line makes the whole file unusable, so we never act on a partial list of approvers.

use std::fmt;
use std::path::Path;

use agentcoord_core::Error;
use agentcoord_core::time::WallMs;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use ssh_key::PublicKey;
use ssh_key::public::KeyData;

use super::SIGNATURE_NAMESPACE;
use super::signature::{self, Doubt, fingerprint};

/// The time zones in which a day begins first and last.
const EASTERNMOST_ZONE: Offset = Offset::constant(14);
const WESTERNMOST_ZONE: Offset = Offset::constant(-12);

/// The people who can approve requests, and their keys.
#[derive(Clone, Default)]
pub struct Roll {
    signers: Vec<Signer>,
    revoked: Vec<KeyData>,
}

impl fmt::Debug for Roll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Roll")
            .field("signers", &self.signers.len())
            .field("revoked", &self.revoked.len())
            .finish_non_exhaustive()
    }
}

/// One line of an allowed signers file.
#[derive(Clone, Debug)]
struct Signer {
    names: Patterns,
    namespaces: Option<Patterns>,
    valid_after: Option<WallMs>,
    valid_before: Option<WallMs>,
    key: KeyData,
}

/// A line that couldn't be parsed.
#[derive(Debug)]
pub(super) struct ParseError {
    line: usize,
    given: String,
    allowed: String,
}

impl ParseError {
    fn new(line: usize, given: &str, allowed: impl Into<String>) -> Self {
        Self {
            line,
            given: given.to_owned(),
            allowed: allowed.into(),
        }
    }

    pub(super) fn in_file(self, field: &'static str, path: &Path) -> Error {
        let allowed = format!("{}; see line {} of {}", self.allowed, self.line, path.display());
        Error::invalid(field, self.given, allowed)
    }
}

impl Roll {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, ParseError> {
        let mut roll = Self::default();
        for (line, text) in numbered_lines(bytes)? {
            let signer = parse_signer(text).map_err(|allowed| ParseError::new(line, text, allowed))?;
            roll.signers.extend(signer);
        }
        Ok(roll)
    }

    pub(super) fn revoke_keys(&mut self, bytes: &[u8]) -> Result<(), ParseError> {
        if bytes.starts_with(b"SSHKRL") {
            let allowed = "public keys, one per line; binary revocation lists are not supported";
            return Err(ParseError::new(1, "SSHKRL", allowed));
        }

        for (line, text) in numbered_lines(bytes)? {
            let key = parse_key(text).map_err(|allowed| ParseError::new(line, text, allowed))?;
            self.revoked.push(key);
        }
        Ok(())
    }

    /// Verifies a signature over `text`, and returns the key's fingerprint. The key must be listed under `name` and be
    /// valid at `now`.
    pub(super) fn verify_signature(&self, name: &str, text: &str, armored: &str, now: WallMs) -> Result<String, Doubt> {
        let signature = signature::parse(armored)?;
        let key = signature.public_key();
        if self.revoked.contains(key) {
            return Err(Doubt::KeyRevoked(fingerprint(key)));
        }
        signature::verify(&signature, text)?;

        // A key can appear on several lines, for example with different validity periods. One match is enough.
        // If no line matches, the last one's reason is reported.
        let mut rejection = Doubt::UnknownKey(fingerprint(key));
        for signer in self.signers.iter().filter(|signer| signer.key == *key) {
            rejection = match signer.check_allowed(name, now) {
                Ok(()) => return Ok(fingerprint(key)),
                Err(reason) => reason,
            };
        }
        Err(rejection)
    }

    /// Returns whether the key with this fingerprint is listed under `name`, regardless of its validity period and
    /// namespaces.
    pub(super) fn is_key_of(&self, key_fingerprint: &str, name: &str) -> bool {
        self.signers
            .iter()
            .any(|signer| signer.names.matches(name) && fingerprint(&signer.key) == key_fingerprint)
    }

    /// Returns the name that a public key can vote under at `now`.
    ///
    /// This is the first name in `wanted` that the key is listed under. Failing that, it's the name that the list gives
    /// for the key, provided that there's exactly one and it has no wildcards.
    ///
    /// `line` is the key in the format used by `.pub` files and `ssh-add -L`.
    #[must_use]
    pub fn voter(&self, line: &str, wanted: &[&str], now: WallMs) -> Option<String> {
        let key = parse_key(line).ok()?;
        if self.revoked.contains(&key) {
            return None;
        }

        let signers = || self.signers.iter().filter(|signer| signer.key == key);
        let is_allowed = |name: &&str| signers().any(|signer| signer.check_allowed(name, now).is_ok());
        if let Some(name) = wanted.iter().copied().find(is_allowed) {
            return Some(name.to_owned());
        }

        let mut names: Vec<&str> = signers().filter_map(|signer| signer.names.single_name()).collect();
        names.retain(is_allowed);
        names.dedup();
        match names.as_slice() {
            [name] => Some((*name).to_owned()),
            _ => None,
        }
    }
}

impl Signer {
    /// Checks that this line lets `name` sign a vote at `now`.
    fn check_allowed(&self, name: &str, now: WallMs) -> Result<(), Doubt> {
        if !self.names.matches(name) {
            return Err(Doubt::NotTheirKey(fingerprint(&self.key)));
        }
        if let Some(namespaces) = &self.namespaces
            && !namespaces.matches(SIGNATURE_NAMESPACE)
        {
            return Err(Doubt::OtherUse(fingerprint(&self.key)));
        }

        if self.valid_after.is_some_and(|from| now < from) || self.valid_before.is_some_and(|until| now > until) {
            return Err(Doubt::KeyNotValidNow(fingerprint(&self.key)));
        }
        Ok(())
    }
}

/// Returns each line with its line number, skipping blank lines and comments.
fn numbered_lines(bytes: &[u8]) -> Result<Vec<(usize, &str)>, ParseError> {
    let text = std::str::from_utf8(bytes).map_err(|_| ParseError::new(1, "bytes", "UTF-8 text"))?;

    let numbered = text.lines().enumerate().map(|(index, line)| (index + 1, line.trim()));
    Ok(numbered
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .collect())
}

/// Returns the offset of the first separator that isn't inside double quotes.
fn find_unquoted(text: &str, is_separator: impl Fn(char) -> bool) -> Option<usize> {
    let mut is_quoted = false;
    for (offset, c) in text.char_indices() {
        if c == '"' {
            is_quoted = !is_quoted;
        } else if !is_quoted && is_separator(c) {
            return Some(offset);
        }
    }
    None
}

/// Splits off the first word, which may contain whitespace inside double quotes. Returns `None` if there's no word, or
/// if a quote is never closed.
fn split_word(text: &str) -> Option<(&str, &str)> {
    let end = find_unquoted(text, |c| c.is_ascii_whitespace()).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);

    let has_unclosed_quote = word.matches('"').count() % 2 == 1;
    if word.is_empty() || has_unclosed_quote {
        return None;
    }
    Some((word, rest.trim_start()))
}

/// Parses a key in the form `type base64 comment`.
fn parse_key(text: &str) -> Result<KeyData, String> {
    let mut words = text.split_ascii_whitespace();
    let kind = words.next().unwrap_or_default();
    let base64 = words.next().unwrap_or_default();

    match PublicKey::from_openssh(&format!("{kind} {base64}")) {
        Ok(key) => Ok(key.key_data().clone()),
        Err(error) => Err(format!("a public key in the format of a .pub file ({error})")),
    }
}

/// Parses a line in the form `names [options] key`, such as `ada,eve valid-before="20300101Z" ssh-ed25519 AAAA...`.
///
/// Returns `None` for a certificate authority, because certificates aren't supported and the authority's own key can't
/// sign votes.
fn parse_signer(line: &str) -> Result<Option<Signer>, String> {
    let expected = || "names, options and a public key; see ALLOWED SIGNERS in ssh-keygen(1)".to_owned();
    let (names, rest) = split_word(line).ok_or_else(expected)?;
    let names = Patterns::new(names.trim_matches('"'));

    // Nothing marks the options as such. If a key doesn't follow the names directly, the next word must be the options.
    let (options, key) = match parse_key(rest) {
        Ok(_) => ("", rest),
        Err(_) => split_word(rest).ok_or_else(expected)?,
    };

    let mut signer = Signer {
        names,
        namespaces: None,
        valid_after: None,
        valid_before: None,
        key: parse_key(key)?,
    };

    for option in split_options(options) {
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, Some(value.trim_matches('"'))),
            None => (option, None),
        };

        match (name.to_ascii_lowercase().as_str(), value) {
            ("cert-authority", None) => return Ok(None),
            ("namespaces", Some(list)) => signer.namespaces = Some(Patterns::new(list)),
            ("valid-after", Some(at)) => signer.valid_after = Some(parse_time(at, WESTERNMOST_ZONE)?),
            ("valid-before", Some(at)) => signer.valid_before = Some(parse_time(at, EASTERNMOST_ZONE)?),
            _ => return Err("the options namespaces, valid-after, valid-before and cert-authority".to_owned()),
        }
    }
    Ok(Some(signer))
}

/// Splits options on commas, except inside double quotes.
fn split_options(mut text: &str) -> Vec<&str> {
    let mut options = Vec::new();
    while let Some(comma) = find_unquoted(text, |c| c == ',') {
        options.push(&text[..comma]);
        text = &text[comma + 1..];
    }
    options.push(text);

    options.retain(|option| !option.is_empty());
    options
}

/// Parses `YYYYMMDD[HHMM[SS]]` into Unix milliseconds. The time is UTC if it ends in `Z`, and `local` otherwise.
///
/// OpenSSH treats a time without the `Z` as local. But agents in different time zones count the same votes and have to
/// agree, so a key is only valid while it's valid in every zone. The caller passes the westernmost zone for the start
/// of a validity period, and the easternmost for the end.
fn parse_time(text: &str, local: Offset) -> Result<WallMs, String> {
    let expected = || "a UTC time in the form YYYYMMDDZ, YYYYMMDDHHMMZ or YYYYMMDDHHMMSSZ".to_owned();

    let (digits, zone) = match text.strip_suffix(['Z', 'z']) {
        Some(digits) => (digits, Offset::UTC),
        None => (text, local),
    };
    if !matches!(digits.len(), 8 | 12 | 14) || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(expected());
    }

    let time = DateTime::strptime("%Y%m%d%H%M%S", format!("{digits:0<14}")).map_err(|_| expected())?;
    // Unlike a `Timestamp`, this reaches the end of the year 9999.
    let since_epoch = time.duration_since(Offset::UTC.to_datetime(Timestamp::UNIX_EPOCH));
    let seconds = u64::try_from(since_epoch.as_secs() - i64::from(zone.seconds())).map_err(|_| expected())?;
    Ok(seconds * 1_000)
}

/// A comma-separated list of names, which may use the wildcards `*` and `?`. A leading `!` excludes a name.
#[derive(Clone, Debug)]
struct Patterns(Vec<String>);

impl Patterns {
    fn new(list: &str) -> Self {
        Self(
            list.split(',')
                .map(str::trim)
                .filter(|pattern| !pattern.is_empty())
                .map(str::to_owned)
                .collect(),
        )
    }

    fn matches(&self, text: &str) -> bool {
        let (excluded, included): (Vec<_>, Vec<_>) = self.0.iter().partition(|pattern| pattern.starts_with('!'));

        included.iter().any(|pattern| matches_wildcard(pattern, text))
            && !excluded.iter().any(|pattern| matches_wildcard(&pattern[1..], text))
    }

    /// Returns the name, if the list has exactly one and it has no wildcards.
    fn single_name(&self) -> Option<&str> {
        match self.0.as_slice() {
            [name] if !name.contains(['*', '?', '!']) => Some(name),
            _ => None,
        }
    }
}

/// Matches all of `text` against a pattern in which `*` stands for any number of characters, and `?` for exactly one.
fn matches_wildcard(pattern: &str, text: &str) -> bool {
    let mut pattern = pattern.chars();
    let mut text = text.chars();

    loop {
        match pattern.next() {
            None => return text.next().is_none(),
            Some('*') => {
                // Try the rest of the pattern on every suffix. `get` skips the offsets that are inside a character.
                let text = text.as_str();
                return (0..=text.len())
                    .filter_map(|at| text.get(at..))
                    .any(|tail| matches_wildcard(pattern.as_str(), tail));
            }
            Some(wanted) => match text.next() {
                Some(c) if wanted == '?' || wanted == c => {}
                _ => return false,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_openssh() {
        let is_match = |list: &str, text: &str| Patterns::new(list).matches(text);

        assert!(is_match("ada", "ada") && is_match("eve,ada", "ada") && is_match("*@example.com", "ada@example.com"));
        assert!(is_match("a?a", "ada") && is_match("*", "") && is_match("a*a*", "abracadabra"));
        assert!(!is_match("ada", "Ada") && !is_match("ad", "ada") && !is_match("a?", "ada") && !is_match("", "ada"));
        assert!(
            !is_match("*,!eve", "eve") && is_match("*,!eve", "ada") && !is_match("!eve", "ada"),
            "a denial alone matches no name"
        );
    }

    #[test]
    fn times_are_utc_with_a_z_and_use_the_given_zone_otherwise() {
        let utc = |text: &str| parse_time(text, Offset::UTC);

        assert_eq!(utc("19700102Z"), Ok(86_400_000));
        assert_eq!(utc("202601020304Z"), Ok(1_767_323_040_000));
        assert_eq!(utc("20260102030405Z"), Ok(1_767_323_045_000));
        assert_eq!(parse_time("19700102Z", EASTERNMOST_ZONE), Ok(86_400_000));
        assert_eq!(parse_time("19700102", WESTERNMOST_ZONE), Ok(36 * 3_600_000));
        assert_eq!(parse_time("19700102", EASTERNMOST_ZONE), Ok(10 * 3_600_000));

        for invalid in [
            "2026010",
            "2026010203Z",
            "20261302Z",
            "20260132",
            "202601022460Z",
            "Z",
            "soon",
            "",
        ] {
            assert!(utc(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn invalid_line_makes_the_file_unusable() {
        const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICw0ZIYj7xAhhCDBeSJZ0mOOpYyjJdMMaWN0GYNKeu8v";
        let signers = |text: &str| Roll::parse(text.as_bytes()).map(|roll| roll.signers.len());

        assert_eq!(signers(&format!("# people\n\n  ada {KEY} a comment\n")).ok(), Some(1));
        assert_eq!(
            signers(&format!(
                "\"ada,eve\" namespaces=\"git,x\",valid-before=\"20300101Z\" {KEY}"
            ))
            .ok(),
            Some(1)
        );
        assert_eq!(
            signers(&format!("*@example.com cert-authority {KEY}")).ok(),
            Some(0),
            "certificates do not count"
        );

        for invalid in [
            "ada",
            "ada ssh-ed25519",
            "ada ssh-ed25519 AAAA",
            "ada colour=\"red\" KEY",
            "ada valid-before=\"2030\" KEY",
        ] {
            let text = format!("ada {KEY}\n{}", invalid.replace("KEY", KEY));
            assert_eq!(Roll::parse(text.as_bytes()).expect_err(invalid).line, 2);
        }

        assert!(Roll::default().revoke_keys(b"SSHKRL\n\0").is_err());
        assert!(Roll::default().revoke_keys(KEY.as_bytes()).is_ok());
    }

    #[test]
    fn times_have_three_lengths_and_must_exist() {
        for (text, seconds) in [
            ("20300101Z", Some(1_893_456_000)),
            ("203001010203z", Some(1_893_463_380)),
            ("20300101020304Z", Some(1_893_463_384)),
            ("20300101", Some(1_893_456_000 - 14 * 3_600)),
            ("99991231235959Z", Some(253_402_300_799)),
            ("20300230Z", None),
            ("2030010102Z", None),
            ("2030 1 1Z", None),
            ("19691231Z", None),
        ] {
            let parsed = parse_time(text, EASTERNMOST_ZONE).ok();
            assert_eq!(parsed, seconds.map(|seconds: u64| seconds * 1_000), "{text}");
        }
    }
}
