//! The digest that's stored with an idempotency key, to tell a repeated request from a key that's reused for different
//! content.
//!
//! Different releases can share a workspace, so the hashed text must never change. It lists the request's fields like a
//! Rust tuple:
//!
//! ```text
//! ("Fix the build", Normal, ["ci", "linux"], None, Some("two\nlines"))
//! ```

use crate::op::sha256;

/// The length of a digest in hex digits.
const DIGEST_LEN: usize = 16;

/// A value that can be part of a request's digest.
pub(crate) trait DigestField {
    /// Appends the text that's hashed for this value.
    fn write_to(&self, out: &mut String);
}

/// Computes the digest of a request's fields.
pub(crate) fn content_digest(fields: &[&dyn DigestField]) -> String {
    let mut text = String::from("(");
    write_separated(fields.iter().copied(), &mut text);
    text.push(')');

    sha256(text.as_bytes())[..DIGEST_LEN].to_owned()
}

fn write_separated<'a>(fields: impl Iterator<Item = &'a dyn DigestField>, out: &mut String) {
    for (index, field) in fields.enumerate() {
        if index > 0 {
            out.push_str(", ");
        }
        field.write_to(out);
    }
}

impl DigestField for String {
    fn write_to(&self, out: &mut String) {
        self.as_str().write_to(out);
    }
}

impl DigestField for &str {
    fn write_to(&self, out: &mut String) {
        out.push('"');
        for c in self.chars() {
            match c {
                '\'' => out.push(c),
                // Unassigned characters are escaped, so a new Unicode version can change the digest of text that uses
                // its additions. Digests are only compared for a day, which limits the harm.
                _ => out.extend(c.escape_debug()),
            }
        }
        out.push('"');
    }
}

impl<T: DigestField> DigestField for Option<T> {
    fn write_to(&self, out: &mut String) {
        match self {
            Some(value) => {
                out.push_str("Some(");
                value.write_to(out);
                out.push(')');
            }
            None => out.push_str("None"),
        }
    }
}

impl<T: DigestField> DigestField for Vec<T> {
    fn write_to(&self, out: &mut String) {
        out.push('[');
        write_separated(self.iter().map(|item| item as &dyn DigestField), out);
        out.push(']');
    }
}

impl DigestField for u64 {
    fn write_to(&self, out: &mut String) {
        out.push_str(&self.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_quoted_and_escaped() {
        let mut text = String::new();
        "it's \"é\" \\ 🦀\n\t\r\0\u{1b}\u{200b}e\u{301}"
            .to_owned()
            .write_to(&mut text);

        assert_eq!(text, r#""it's \"é\" \\ 🦀\n\t\r\0\u{1b}\u{200b}e\u{301}""#);
    }

    /// Earlier releases hash the `Debug` output of a tuple.
    #[test]
    fn digest_matches_earlier_releases_for_every_character() {
        let text: String = (char::MIN..=char::MAX).collect();
        let list = vec![Some(1_u64), None];
        let expected = sha256(format!("{:?}", (&text, &list)).as_bytes());

        assert_eq!(content_digest(&[&text, &list]), expected[..DIGEST_LEN]);
    }
}
