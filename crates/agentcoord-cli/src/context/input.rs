//! Long texts that a command line names instead of containing: `-` is stdin, `@FILE` is a file. And the yes or
//! no of a person.

use std::fs::File;
use std::io::{IsTerminal, Read};

use agentcoord::core::limits;
use serde_json::Value;

use super::Context;
use crate::error::CliError;
use crate::output;

/// Returns the typed text, or stdin for `-`.
///
/// # Errors
/// `INVALID` for text that is too long or not UTF-8.
pub(crate) fn text(field: &str, typed: String) -> Result<String, CliError> {
    if typed == "-" {
        read(field, "stdin", std::io::stdin().lock())
    } else {
        Ok(typed)
    }
}

/// Returns the typed text, the file for `@FILE`, or stdin for `-`.
///
/// # Errors
/// As [`text`], and for files that cannot be read.
pub(crate) fn text_or_file(context: &Context, field: &str, typed: String) -> Result<String, CliError> {
    let Some(name) = typed.strip_prefix('@') else {
        return text(field, typed);
    };
    let file = File::open(context.settings().cwd.join(name))
        .map_err(|e| CliError::invalid(format!("{field}: {name} cannot be read: {e}")))?;
    read(field, name, file)
}

/// Returns JSON text from a source as in [`text_or_file`]. Plain text becomes a JSON string; text that begins as an
/// object, a list or a string must be JSON.
///
/// # Errors
/// As [`text_or_file`], and for broken JSON.
pub(crate) fn json(context: &Context, field: &str, typed: String) -> Result<String, CliError> {
    let text = text_or_file(context, field, typed)?;
    match serde_json::from_str::<serde::de::IgnoredAny>(&text) {
        Ok(_) => Ok(text),
        Err(_) if !text.trim_start().starts_with(['{', '[', '"']) => Ok(Value::String(text).to_string()),
        Err(cause) => {
            Err(CliError::invalid(format!("{field} is not valid JSON: {cause}"))
                .next("from a file or stdin", "@FILE or -"))
        }
    }
}

/// Parses stored JSON text. Text that is no JSON becomes a string.
pub(crate) fn value(stored: String) -> Value {
    serde_json::from_str(&stored).unwrap_or(Value::String(stored))
}

/// Asks a person, and returns whether the answer is yes; none when no person can be asked.
///
/// # Errors
/// When stdin cannot be read.
pub(crate) fn confirm(context: &Context, question: &str) -> Result<Option<bool>, CliError> {
    // Both the question and the answer go through the terminal.
    if context.options().no_input || !std::io::stdin().is_terminal() || !output::is_watched() {
        return Ok(None);
    }
    output::complain(&format!("{question} [y/N] "));
    let mut answer = String::new();
    std::io::stdin()
        .read_line(&mut answer)
        .map_err(|e| CliError::internal("the answer cannot be read", e))?;
    Ok(Some(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")))
}

fn read(field: &str, name: &str, source: impl Read) -> Result<String, CliError> {
    let mut bytes = Vec::new();
    // One byte more than the limit is enough to detect a text that is too long.
    let most = limits::BLOB_BYTES as u64 + 1;
    source
        .take(most)
        .read_to_end(&mut bytes)
        .map_err(|e| CliError::invalid(format!("{field}: {name} cannot be read: {e}")))?;
    if bytes.len() > limits::BLOB_BYTES {
        return Err(CliError::invalid(format!(
            "{field}: {name} has more than {} bytes",
            limits::BLOB_BYTES
        )));
    }
    String::from_utf8(bytes).map_err(|_| CliError::invalid(format!("{field}: {name} is not UTF-8")))
}
