//! Takes the long texts out of an approval's payload, so that people can read them without JSON's escapes.
//!
//! This works on the JSON's text. Parsing it would round numbers and drop repeated keys, and voters have to see both.

use std::ops::Range;

use agentcoord::core::json::JsonText;

use super::text::count;

/// A string with more characters than this is shown separately, even if it's a single line.
const MAX_INLINE_CHARS: usize = 200;

pub struct SplitPayload {
    /// The indented JSON, with a reference in place of each long text.
    pub outline: String,
    /// The long texts, each after a unique name.
    pub texts: Vec<(String, String)>,
}

pub fn split_payload(payload: &JsonText) -> SplitPayload {
    let json = payload.pretty();
    let found = find_long_strings(&json);
    let is_numbered = found.len() > 1;

    let mut outline = String::new();
    let mut texts = Vec::new();
    let mut copied = 0;
    for (number, LongString { range, key, text }) in (1..).zip(found) {
        let name = if is_numbered {
            format!("{key} #{number}")
        } else {
            key.to_owned()
        };
        // The count tells real line breaks from wrapping, which matters in a shell command.
        let lines = count(text.lines().count() as u64, "line");

        outline += &json[copied..range.start];
        outline += &format!("({lines}, see {name} below)");
        copied = range.end;
        texts.push((name, text));
    }
    outline += &json[copied..];
    SplitPayload { outline, texts }
}

struct LongString<'a> {
    /// Where it is in the JSON, including its quotes.
    range: Range<usize>,
    /// The field that it's in, or `text` if that name could be mistaken for more JSON.
    key: &'a str,
    text: String,
}

fn find_long_strings(json: &str) -> Vec<LongString<'_>> {
    let mut found = Vec::new();
    let mut key = None;
    let mut outer_keys = Vec::new();

    let mut at = 0;
    while let Some(byte) = json.as_bytes().get(at) {
        let start = at;
        at += 1;
        match byte {
            b'{' => outer_keys.push(key),
            b'}' => key = outer_keys.pop().flatten(),
            b'"' => {
                at = find_string_end(json, at);
                let literal = &json[start..at];

                if json[at..].starts_with(':') {
                    key = Some(literal.trim_matches('"')).filter(|key| is_plain_name(key));
                } else if let Ok(text) = serde_json::from_str::<String>(literal)
                    && is_long(&text)
                {
                    found.push(LongString {
                        range: start..at,
                        key: key.unwrap_or("text"),
                        text,
                    });
                }
            }
            _ => {}
        }
    }
    found
}

/// Returns the position after the closing quote of the string whose content starts at `at`.
fn find_string_end(json: &str, mut at: usize) -> usize {
    loop {
        match json.as_bytes().get(at) {
            Some(b'"') => return at + 1,
            Some(b'\\') => at += 2,
            Some(_) => at += 1,
            None => return json.len(),
        }
    }
}

fn is_plain_name(key: &str) -> bool {
    (1..=MAX_INLINE_CHARS).contains(&key.len()) && key.chars().all(|c| c.is_alphanumeric() || "_-./ ".contains(c))
}

fn is_long(text: &str) -> bool {
    text.trim_end().contains('\n') || text.chars().count() > MAX_INLINE_CHARS
}
