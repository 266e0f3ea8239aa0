//! Input validation shared by several requests. Each error names the field, the given value and the allowed values.

use crate::error::{Error, Result};
use crate::invisible::is_invisible;
use crate::limits;

/// Validates a name, role, tag, capability or type. It must be non-empty, with no invisible characters and no
/// surrounding whitespace.
pub(crate) fn name(field: &'static str, text: &str) -> Result<()> {
    if text.is_empty() || text.len() > limits::NAME_BYTES || text.trim() != text || text.chars().any(char::is_control) {
        let allowed = format!(
            "1 to {} bytes, with no control characters and no leading or trailing spaces",
            limits::NAME_BYTES
        );
        return Err(Error::invalid(field, text, allowed));
    }
    if text.chars().any(is_invisible) {
        let shown: String = text.chars().flat_map(char::escape_unicode).collect();
        return Err(Error::invalid(field, shown, "visible characters only"));
    }
    Ok(())
}

/// Validates a person's name. It can't have a kind prefix, because `human:eve` would be a second way to spell `eve`.
pub(crate) fn person(field: &'static str, text: &str) -> Result<()> {
    name(field, text)?;
    match text.split_once(':') {
        Some((kind, _))
            if ["human", "agent"]
                .iter()
                .any(|known| kind.trim().eq_ignore_ascii_case(known)) =>
        {
            Err(Error::invalid(
                field,
                text,
                "a person's name, without a `human:` or `agent:` prefix",
            ))
        }
        _ => Ok(()),
    }
}

/// Checks that a list has at most `most` items.
pub(crate) fn count(field: &'static str, list: &[String], most: usize) -> Result<()> {
    if list.len() > most {
        return Err(Error::invalid(
            field,
            format!("{} items", list.len()),
            format!("at most {most}"),
        ));
    }
    Ok(())
}

/// Validates a list of at most `most` names.
pub(crate) fn names(field: &'static str, list: &[String], most: usize) -> Result<()> {
    count(field, list, most)?;
    list.iter().try_for_each(|text| name(field, text))
}

/// Validates text that can't be empty.
pub(crate) fn line(field: &'static str, text: &str, most: usize) -> Result<()> {
    if text.trim().is_empty() {
        return Err(Error::invalid(field, text, "some text"));
    }
    note(field, text, most)
}

pub(crate) fn line_opt(field: &'static str, text: Option<&str>, most: usize) -> Result<()> {
    text.map_or(Ok(()), |t| line(field, t, most))
}

/// Validates text that may be empty or span several lines.
pub(crate) fn note(field: &'static str, text: &str, most: usize) -> Result<()> {
    if text.len() > most {
        return Err(Error::invalid(
            field,
            format!("{} bytes", text.len()),
            format!("at most {most} bytes of UTF-8"),
        ));
    }
    if text.contains('\0') {
        return Err(Error::invalid(field, text, "text without NUL characters"));
    }
    Ok(())
}

pub(crate) fn note_opt(field: &'static str, text: Option<&str>, most: usize) -> Result<()> {
    text.map_or(Ok(()), |t| note(field, t, most))
}

pub(crate) fn blob(field: &'static str, bytes: Option<&[u8]>) -> Result<()> {
    match bytes {
        Some(b) if b.len() > limits::BLOB_BYTES => Err(Error::invalid(
            field,
            format!("{} bytes", b.len()),
            format!("at most {} bytes of UTF-8", limits::BLOB_BYTES),
        )),
        _ => Ok(()),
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
pub(crate) fn word<T: Copy>(field: &'static str, given: &str, all: &[T], word: fn(T) -> &'static str) -> Result<T> {
    all.iter().copied().find(|value| word(*value) == given).ok_or_else(|| {
        let words: Vec<_> = all.iter().map(|value| word(*value)).collect();
        Error::invalid(field, given, format!("one of {}", words.join(", ")))
    })
}

pub(crate) fn range(field: &'static str, value: u64, low: u64, high: u64) -> Result<()> {
    if (low..=high).contains(&value) {
        return Ok(());
    }
    Err(Error::invalid(field, value.to_string(), format!("{low} to {high}")))
}
