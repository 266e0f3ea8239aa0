//! Input validation shared by several requests. Each error names the field, the given value and the allowed values.

use crate::error::{Error, Result};
use crate::invisible::is_invisible;
use crate::limits;

/// Validates a name, role, tag, capability or type. It must be non-empty, with no invisible characters and no
/// surrounding whitespace.
pub(crate) fn name(field: &'static str, value: &str) -> Result<()> {
    if value.is_empty()
        || value.len() > limits::NAME_BYTES
        || value.trim() != value
        || value.chars().any(char::is_control)
    {
        let allowed = format!(
            "1 to {} bytes, with no control characters and no leading or trailing spaces",
            limits::NAME_BYTES
        );
        return Err(Error::invalid(field, value, allowed));
    }

    if value.chars().any(is_invisible) {
        let shown: String = value.chars().flat_map(char::escape_unicode).collect();
        return Err(Error::invalid(field, shown, "visible characters only"));
    }
    Ok(())
}

/// Validates a person's name. It can't have a kind prefix, because `human:eve` would be a second way to spell `eve`.
pub(crate) fn person(field: &'static str, value: &str) -> Result<()> {
    name(field, value)?;

    let is_kind = |prefix: &str| {
        ["human", "agent"]
            .iter()
            .any(|kind| prefix.trim().eq_ignore_ascii_case(kind))
    };
    if value.split_once(':').is_some_and(|(prefix, _)| is_kind(prefix)) {
        let allowed = "a person's name, without a `human:` or `agent:` prefix";
        return Err(Error::invalid(field, value, allowed));
    }
    Ok(())
}

/// Like [`name`], with an example in the error.
pub(crate) fn name_like(field: &'static str, value: &str, example: &str) -> Result<()> {
    name(field, value).map_err(|mut error| {
        if let Error::Invalid { allowed, .. } = &mut error {
            *allowed = format!("{allowed}, such as `{example}`");
        }
        error
    })
}

/// Checks that a list has at most `max` items.
pub(crate) fn count(field: &'static str, list: &[String], max: usize) -> Result<()> {
    if list.len() > max {
        return Err(Error::invalid(
            field,
            format!("{} items", list.len()),
            format!("at most {max}"),
        ));
    }
    Ok(())
}

/// Validates a list of at most `max` names.
pub(crate) fn names(field: &'static str, list: &[String], max: usize) -> Result<()> {
    count(field, list, max)?;
    list.iter().try_for_each(|value| name(field, value))
}

/// Validates text that can't be empty or only whitespace.
pub(crate) fn nonblank_text(field: &'static str, value: &str, max: usize) -> Result<()> {
    if value.trim().is_empty() {
        return Err(Error::invalid(field, value, "some text"));
    }
    text(field, value, max)
}

pub(crate) fn nonblank_text_opt(field: &'static str, value: Option<&str>, max: usize) -> Result<()> {
    value.map_or(Ok(()), |value| nonblank_text(field, value, max))
}

/// Validates text that may be empty or span several lines.
pub(crate) fn text(field: &'static str, value: &str, max: usize) -> Result<()> {
    if value.len() > max {
        return Err(Error::invalid(
            field,
            format!("{} bytes", value.len()),
            format!("at most {max} bytes of UTF-8"),
        ));
    }
    if value.contains('\0') {
        return Err(Error::invalid(field, value, "text without NUL characters"));
    }
    Ok(())
}

pub(crate) fn text_opt(field: &'static str, value: Option<&str>, max: usize) -> Result<()> {
    value.map_or(Ok(()), |value| text(field, value, max))
}

pub(crate) fn blob(field: &'static str, bytes: Option<&[u8]>) -> Result<()> {
    match bytes {
        Some(bytes) if bytes.len() > limits::BLOB_BYTES => Err(Error::invalid(
            field,
            format!("{} bytes", bytes.len()),
            format!("at most {} bytes of UTF-8", limits::BLOB_BYTES),
        )),
        _ => Ok(()),
    }
}

/// Checks the size and the depth of a payload, or of a similar value.
pub(crate) fn json(field: &'static str, json: Option<&str>) -> Result<()> {
    blob(field, json.map(str::as_bytes))?;
    depth(field, json.unwrap_or_default())
}

/// Checks that JSON isn't nested too deeply for a language that reads it recursively, as Python does.
fn depth(field: &'static str, json: &str) -> Result<()> {
    // Counting is much faster than parsing, and most values don't have enough brackets to be too deep.
    if json.bytes().filter(|byte| matches!(byte, b'[' | b'{')).count() <= limits::JSON_DEPTH {
        return Ok(());
    }

    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }

        if depth > limits::JSON_DEPTH {
            let allowed = format!("at most {} levels of arrays and objects", limits::JSON_DEPTH);
            return Err(Error::invalid(field, "deeply nested JSON", allowed));
        }
    }
    Ok(())
}

/// Checks the size and the depth of the result of a task or a step.
#[doc(hidden)]
pub fn result(json: Option<&str>) -> Result<()> {
    match json.map(str::len) {
        Some(bytes) if bytes > limits::STEP_BYTES => Err(oversized_result(format!("{bytes} bytes"))),
        _ => depth("result", json.unwrap_or_default()),
    }
}

/// Returns the error for reading a task's result that wasn't stored.
#[doc(hidden)]
#[must_use]
pub fn lost_result(task: &str) -> Error {
    oversized_result(format!("of task {task}, which was too large to store"))
}

/// Returns the error for a result that's too large for a task or a step.
#[doc(hidden)]
#[must_use]
pub fn oversized_result(given: String) -> Error {
    let allowed = format!(
        "at most {} MiB; store the data elsewhere, and return a reference to it, such as a path or a URL",
        limits::STEP_BYTES >> 20
    );
    Error::Invalid {
        field: "result",
        given,
        allowed,
    }
}

/// Checks that a duration in milliseconds is greater than zero and at most ten years.
pub(crate) fn duration(field: &'static str, ms: Option<u64>) -> Result<()> {
    match ms {
        Some(ms) if ms == 0 || ms > limits::DURATION => Err(Error::invalid(
            field,
            format!("{ms} ms"),
            "a duration above zero and no longer than ten years",
        )),
        _ => Ok(()),
    }
}

/// Parses an enum value from its name. The error lists the valid names.
pub(crate) fn parse_variant<T: Copy>(
    field: &'static str,
    given: &str,
    variants: &[T],
    to_name: fn(T) -> &'static str,
) -> Result<T> {
    if let Some(&variant) = variants.iter().find(|&&variant| to_name(variant) == given) {
        return Ok(variant);
    }

    let names: Vec<_> = variants.iter().copied().map(to_name).collect();
    Err(Error::invalid(field, given, format!("one of {}", names.join(", "))))
}

pub(crate) fn range(field: &'static str, value: u64, low: u64, high: u64) -> Result<()> {
    if (low..=high).contains(&value) {
        return Ok(());
    }
    Err(Error::invalid(field, value.to_string(), format!("{low} to {high}")))
}
