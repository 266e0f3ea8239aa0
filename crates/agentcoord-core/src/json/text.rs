//! A JSON value that's kept as text.

use std::borrow::Cow;
use std::{fmt, iter};

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

/// How many levels [`JsonText::pretty`] indents. Without a limit, the indentation could dwarf the value.
const MAX_INDENTED_DEPTH: usize = 16;

/// A valid JSON value on a single line, with its numbers and the order of its keys exactly as they were written.
///
/// Only use it with serde_json's own serializer and deserializer. `json!` and `to_value` would round its numbers.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct JsonText(Box<RawValue>);

impl JsonText {
    /// Parses JSON, dropping whitespace and unnecessary escapes.
    ///
    /// # Errors
    /// If the text isn't valid JSON.
    pub fn parse(json: &str) -> serde_json::Result<Self> {
        // Validate first, because `tokens` relies on valid JSON.
        serde_json::from_str::<IgnoredAny>(json)?;
        RawValue::from_string(tokens(json).map(simplify_escapes).collect()).map(Self)
    }

    /// Makes a JSON string of the text, even if it looks like JSON itself.
    #[must_use]
    pub fn quote(text: &str) -> Self {
        Self(serde_json::value::to_raw_value(text).expect("every string can be serialized"))
    }

    /// Parses the text if it's valid JSON, and otherwise makes a JSON string of it.
    #[must_use]
    pub fn parse_or_quote(text: &str) -> Self {
        Self::parse(text).unwrap_or_else(|_| Self::quote(text))
    }

    /// Returns the JSON.
    #[must_use]
    pub fn get(&self) -> &str {
        self.0.get()
    }

    /// Returns the text of a JSON string, or `None` for any other type.
    #[must_use]
    pub fn to_text(&self) -> Option<String> {
        serde_json::from_str(self.get()).ok()
    }

    /// Returns the JSON with one element per line, indented by two spaces.
    #[must_use]
    pub fn pretty(&self) -> String {
        let mut pretty = String::new();
        let mut depth = 0;
        let mut previous = "";

        for token in tokens(self.get()) {
            // A closing bracket counts as inside its container here, so that both brackets are treated alike.
            let is_indented = depth <= MAX_INDENTED_DEPTH;
            if matches!(token, "}" | "]") {
                depth -= 1;
            }

            if is_indented && has_line_break_between(previous, token) {
                pretty.push('\n');
                pretty.extend(iter::repeat_n("  ", depth));
            }
            pretty.push_str(if token == ":" { ": " } else { token });

            if matches!(token, "{" | "[") {
                depth += 1;
            }
            previous = token;
        }
        pretty
    }
}

impl fmt::Display for JsonText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.get())
    }
}

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        Self::parse(raw.get()).map_err(serde::de::Error::custom)
    }
}

/// Returns whether pretty output starts a new line between two adjacent tokens.
fn has_line_break_between(previous: &str, next: &str) -> bool {
    let closes_container = matches!(next, "}" | "]");
    match previous {
        // An empty object or array stays on one line.
        "{" | "[" => !closes_container,
        "," => true,
        _ => closes_container,
    }
}

/// Splits valid JSON into strings, numbers, keywords and punctuation.
fn tokens(mut json: &str) -> impl Iterator<Item = &str> {
    iter::from_fn(move || {
        json = json.trim_ascii_start();
        let length = match json.bytes().next()? {
            b'{' | b'}' | b'[' | b']' | b':' | b',' => 1,
            _ => {
                // Let serde_json find the end of the string, number or keyword. It can't fail on valid JSON.
                let mut values = serde_json::Deserializer::from_str(json).into_iter::<IgnoredAny>();
                values.next()?.ok()?;
                values.byte_offset()
            }
        };

        let (token, rest) = json.split_at(length);
        json = rest;
        Some(token)
    })
}

/// Rewrites `"\u00e9"` as `"é"`, so that people can read it. A string with a lone surrogate is left alone.
fn simplify_escapes(token: &str) -> Cow<'_, str> {
    if token.contains('\\')
        && let Ok(string) = serde_json::from_str::<Value>(token)
    {
        return string.to_string().into();
    }
    token.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whitespace_and_escapes_change() {
        let cases = [
            (" 3.10\n", "3.10"),
            (
                "{\"z\": [8214e07, -0, 1E999],\r\n\t\"a\": 123456789012345678901234}",
                r#"{"z":[8214e07,-0,1E999],"a":123456789012345678901234}"#,
            ),
            (r#"["\u00e9 \" \\", "\ud800 ,"]"#, r#"["é \" \\","\ud800 ,"]"#),
            ("1 2", r#""1 2""#),
            ("NaN", r#""NaN""#),
        ];

        for (given, expected) in cases {
            assert_eq!(JsonText::parse_or_quote(given).get(), expected);
        }
    }

    #[test]
    fn pretty_output_matches_serde_json() {
        for json in ["1", "[]", r#"{"a":[1,{},[],{"b":":"}],"c":"[","d":null}"#] {
            let value: Value = serde_json::from_str(json).expect("valid");
            assert_eq!(JsonText::parse_or_quote(json).pretty(), format!("{value:#}"));
        }
    }

    #[test]
    fn deep_nesting_is_kept_without_being_indented() {
        let json = "[".repeat(10_000) + &"]".repeat(10_000);
        let pretty = JsonText::parse(&json).expect("valid").pretty();

        assert_eq!(pretty.lines().count(), 2 * MAX_INDENTED_DEPTH + 1);
        assert_eq!(JsonText::parse_or_quote(&pretty).get(), json);
    }
}
