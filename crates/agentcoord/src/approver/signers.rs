//! Parses OpenSSH's allowed signers and revoked keys files.
//!
//! A single invalid line makes the whole file unusable, so we never act on a partial list of approvers.

use std::fmt;
use std::path::Path;

use agentcoord_core::Error;
use agentcoord_core::time::WallMs;
use ssh_key::PublicKey;
use ssh_key::public::KeyData;
use time::{Date, Month, PrimitiveDateTime, Time, UtcOffset};

use super::SIGNATURE_NAMESPACE;
use super::signature::{self, Doubt, fingerprint};

/// The time zones in which a day begins first and last.
const EASTERNMOST: UtcOffset = utc_offset(14);
const WESTERNMOST: UtcOffset = utc_offset(-12);

const fn utc_offset(hours: i8) -> UtcOffset {
    match UtcOffset::from_hms(hours, 0, 0) {
        Ok(offset) => offset,
        Err(_) => panic!("not a valid UTC offset"),
    }
}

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
pub(super) struct Wrong {
    line: usize,
    given: String,
    allowed: String,
}

impl Wrong {
    pub(super) fn in_file(self, field: &'static str, path: &Path) -> Error {
        let allowed = format!("{}; see line {} of {}", self.allowed, self.line, path.display());
        Error::invalid(field, self.given, allowed)
    }
}

impl Roll {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, Wrong> {
        let mut roll = Self::default();
        for (line, text) in lines(bytes)? {
            let wrong = |allowed: String| Wrong {
                line,
                given: text.to_owned(),
                allowed,
            };
            roll.signers.extend(signer(text).map_err(wrong)?);
        }
        Ok(roll)
    }

    pub(super) fn revoke(&mut self, bytes: &[u8]) -> Result<(), Wrong> {
        if bytes.starts_with(b"SSHKRL") {
            let allowed = "public keys, one per line; binary revocation lists are not supported".to_owned();
            return Err(Wrong {
                line: 1,
                given: "SSHKRL".to_owned(),
                allowed,
            });
        }
        for (line, text) in lines(bytes)? {
            let key = key(text).map_err(|allowed| Wrong {
                line,
                given: text.to_owned(),
                allowed,
            })?;
            self.revoked.push(key);
        }
        Ok(())
    }

    /// Verifies a signature over `text`, and returns the key's fingerprint. The key must be listed under `name` and be
    /// valid at `now`.
    pub(super) fn check(&self, name: &str, text: &str, armored: &str, now: WallMs) -> Result<String, Doubt> {
        let signed = signature::read(armored)?;
        let print = fingerprint(signed.public_key());
        if self.revoked.contains(signed.public_key()) {
            return Err(Doubt::KeyRevoked(print));
        }
        signature::check(&signed, text)?;
        // A key can appear on several lines, for example with different validity periods. One match is enough.
        let mut doubt = Doubt::UnknownKey(print.clone());
        for signer in self.signers.iter().filter(|s| s.key == *signed.public_key()) {
            doubt = match signer.admits(name, now) {
                Ok(()) => return Ok(print),
                Err(reason) => reason,
            };
        }
        Err(doubt)
    }

    /// Returns whether the key with this fingerprint is listed under `name`, regardless of its validity period and
    /// namespaces.
    pub(super) fn is_key_of(&self, print: &str, name: &str) -> bool {
        self.signers
            .iter()
            .any(|s| s.names.fit(name) && fingerprint(&s.key) == print)
    }

    /// Returns the name that a public key can vote under at `now`.
    ///
    /// This is the first name in `wanted` that the key is listed under. Failing that, it's the name that the list gives
    /// for the key, provided that there's exactly one and it has no wildcards.
    ///
    /// `line` is the key in the format used by `.pub` files and `ssh-add -L`.
    #[must_use]
    pub fn voter(&self, line: &str, wanted: &[&str], now: WallMs) -> Option<String> {
        let key = key(line).ok()?;
        if self.revoked.contains(&key) {
            return None;
        }
        let lines = || self.signers.iter().filter(|s| s.key == key);
        if let Some(name) = wanted.iter().find(|name| lines().any(|s| s.admits(name, now).is_ok())) {
            return Some((*name).to_owned());
        }
        let mut spelled: Vec<&str> = lines().filter_map(|s| s.names.single()).collect();
        spelled.retain(|name| lines().any(|s| s.admits(name, now).is_ok()));
        spelled.dedup();
        match spelled.as_slice() {
            [name] => Some((*name).to_owned()),
            _ => None,
        }
    }
}

impl Signer {
    fn admits(&self, name: &str, now: WallMs) -> Result<(), Doubt> {
        let print = || fingerprint(&self.key);
        if !self.names.fit(name) {
            return Err(Doubt::NotTheirKey(print()));
        }
        if !self.namespaces.as_ref().is_none_or(|n| n.fit(SIGNATURE_NAMESPACE)) {
            return Err(Doubt::OtherUse(print()));
        }
        if self.valid_after.is_some_and(|from| now < from) || self.valid_before.is_some_and(|until| now > until) {
            return Err(Doubt::KeyNotValidNow(print()));
        }
        Ok(())
    }
}

/// Returns each line with its line number, skipping blank lines and comments.
fn lines(bytes: &[u8]) -> Result<Vec<(usize, &str)>, Wrong> {
    let text = std::str::from_utf8(bytes).map_err(|_| Wrong {
        line: 1,
        given: "bytes".to_owned(),
        allowed: "UTF-8 text".to_owned(),
    })?;
    let numbered = text.lines().enumerate().map(|(at, line)| (at + 1, line.trim()));
    Ok(numbered
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .collect())
}

/// Splits off the first word, which may contain whitespace inside double quotes.
fn word(text: &str) -> Option<(&str, &str)> {
    let mut quoted = false;
    let end = text.find(|c: char| {
        quoted ^= c == '"';
        !quoted && c.is_ascii_whitespace()
    });
    let end = end.unwrap_or(text.len());
    (end > 0 && !quoted).then(|| (&text[..end], text[end..].trim_start()))
}

/// Parses a key in the form `type base64 comment`.
fn key(text: &str) -> Result<KeyData, String> {
    let mut words = text.split_ascii_whitespace();
    let (kind, base64) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let key = PublicKey::from_openssh(&format!("{kind} {base64}"));
    key.map(|key| key.key_data().clone())
        .map_err(|e| format!("a public key in the format of a .pub file ({e})"))
}

/// Parses a line in the form `names [options] key`. Returns `None` for a certificate authority, because certificates
/// aren't supported and the authority's own key can't sign votes.
fn signer(line: &str) -> Result<Option<Signer>, String> {
    let shape = || "names, options and a public key; see ALLOWED SIGNERS in ssh-keygen(1)".to_owned();
    let (names, rest) = word(line).ok_or_else(shape)?;
    let names = Patterns::new(names.trim_matches('"'));
    let (options, rest) = match key(rest) {
        Ok(_) => ("", rest),
        Err(_) => word(rest).ok_or_else(shape)?,
    };
    let mut signer = Signer {
        names,
        namespaces: None,
        valid_after: None,
        valid_before: None,
        key: key(rest)?,
    };
    for option in split(options) {
        let (name, value) = option
            .split_once('=')
            .map_or((option, None), |(n, v)| (n, Some(v.trim_matches('"'))));
        match (name.to_ascii_lowercase().as_str(), value) {
            ("cert-authority", None) => return Ok(None),
            ("namespaces", Some(list)) => signer.namespaces = Some(Patterns::new(list)),
            ("valid-after", Some(at)) => signer.valid_after = Some(moment(at, WESTERNMOST)?),
            ("valid-before", Some(at)) => signer.valid_before = Some(moment(at, EASTERNMOST)?),
            _ => return Err("the options namespaces, valid-after, valid-before and cert-authority".to_owned()),
        }
    }
    Ok(Some(signer))
}

/// Splits options on commas, except inside double quotes.
fn split(options: &str) -> impl Iterator<Item = &str> {
    let mut quoted = false;
    let parts = options.split(move |c: char| {
        quoted ^= c == '"';
        !quoted && c == ','
    });
    parts.filter(|part| !part.is_empty())
}

/// Parses `YYYYMMDD[HHMM[SS]]` into Unix milliseconds. The time is UTC if it ends in `Z`, and `local` otherwise.
///
/// OpenSSH treats a time without the `Z` as local. But agents in different time zones count the same votes and have to
/// agree, so a key is only valid while it's valid in every zone. The caller passes the westernmost zone for the start
/// of a validity period, and the easternmost for the end.
fn moment(text: &str, local: UtcOffset) -> Result<WallMs, String> {
    let wrong = || "a UTC time in the form YYYYMMDDZ, YYYYMMDDHHMMZ or YYYYMMDDHHMMSSZ".to_owned();
    let (digits, zone) = text
        .strip_suffix(['Z', 'z'])
        .map_or((text, local), |digits| (digits, UtcOffset::UTC));
    if !matches!(digits.len(), 8 | 12 | 14) || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(wrong());
    }
    let number = |from: usize, to: usize| digits.get(from..to).and_then(|d| d.parse::<u16>().ok()).unwrap_or(0);
    let small = |from| u8::try_from(number(from, from + 2)).unwrap_or(u8::MAX);
    let date = Month::try_from(small(4))
        .and_then(|month| Date::from_calendar_date(i32::from(number(0, 4)), month, small(6)))
        .map_err(|_| wrong())?;
    let time = Time::from_hms(small(8), small(10), small(12)).map_err(|_| wrong())?;
    let seconds = PrimitiveDateTime::new(date, time).assume_offset(zone).unix_timestamp();
    u64::try_from(seconds).map(|s| s * 1_000).map_err(|_| wrong())
}

/// A comma-separated list of names, which may use the wildcards `*` and `?`. A leading `!` excludes a name.
#[derive(Clone, Debug)]
struct Patterns(Vec<String>);

impl Patterns {
    fn new(list: &str) -> Self {
        Self(
            list.split(',')
                .map(str::trim)
                .filter(|p| !p.is_empty())
                .map(str::to_owned)
                .collect(),
        )
    }

    fn fit(&self, text: &str) -> bool {
        let (denied, named): (Vec<_>, Vec<_>) = self.0.iter().partition(|p| p.starts_with('!'));
        named.iter().any(|p| fits(p, text)) && !denied.iter().any(|p| fits(&p[1..], text))
    }

    /// Returns the name, if the list has exactly one and it has no wildcards.
    fn single(&self) -> Option<&str> {
        match self.0.as_slice() {
            [name] if !name.contains(['*', '?', '!']) => Some(name),
            _ => None,
        }
    }
}

fn fits(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text) = (pattern.chars(), text.chars());
    loop {
        match pattern.next() {
            None => return text.next().is_none(),
            Some('*') => {
                let text = text.as_str();
                return (0..=text.len())
                    .filter_map(|at| text.get(at..))
                    .any(|tail| fits(pattern.as_str(), tail));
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
    fn patterns_are_those_of_openssh() {
        let fit = |list: &str, text: &str| Patterns::new(list).fit(text);
        assert!(fit("ada", "ada") && fit("eve,ada", "ada") && fit("*@example.com", "ada@example.com"));
        assert!(fit("a?a", "ada") && fit("*", "") && fit("a*a*", "abracadabra"));
        assert!(!fit("ada", "Ada") && !fit("ad", "ada") && !fit("a?", "ada") && !fit("", "ada"));
        assert!(
            !fit("*,!eve", "eve") && fit("*,!eve", "ada") && !fit("!eve", "ada"),
            "a denial alone matches no name"
        );
    }

    #[test]
    fn times_with_a_z_are_utc_and_others_hold_in_every_time_zone() {
        let utc = |text: &str| moment(text, UtcOffset::UTC);
        assert_eq!(utc("19700102Z"), Ok(86_400_000));
        assert_eq!(utc("202601020304Z"), Ok(1_767_323_040_000));
        assert_eq!(utc("20260102030405Z"), Ok(1_767_323_045_000));
        assert_eq!(moment("19700102Z", EASTERNMOST), Ok(86_400_000));
        assert_eq!(moment("19700102", WESTERNMOST), Ok(36 * 3_600_000));
        assert_eq!(moment("19700102", EASTERNMOST), Ok(10 * 3_600_000));
        for wrong in [
            "2026010",
            "2026010203Z",
            "20261302Z",
            "20260132",
            "202601022460Z",
            "Z",
            "soon",
            "",
        ] {
            assert!(utc(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn lines_that_cannot_be_read_make_the_file_unusable() {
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
        for wrong in [
            "ada",
            "ada ssh-ed25519",
            "ada ssh-ed25519 AAAA",
            "ada colour=\"red\" KEY",
            "ada valid-before=\"2030\" KEY",
        ] {
            let text = format!("ada {KEY}\n{}", wrong.replace("KEY", KEY));
            assert_eq!(Roll::parse(text.as_bytes()).expect_err(wrong).line, 2);
        }
        assert!(Roll::default().revoke(b"SSHKRL\n\0").is_err());
        assert!(Roll::default().revoke(KEY.as_bytes()).is_ok());
    }
}
