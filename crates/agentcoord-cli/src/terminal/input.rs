//! Reads user input: long values given as `-` (stdin) or `@FILE`, and yes-or-no confirmations.

use std::fs::File;
use std::io::{IsTerminal, Read};
use std::path::Path;

use agentcoord::core::json::JsonText;
use agentcoord::core::limits;
use agentcoord_plan::decode_text;
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::typed_json::to_json;
use anyhow::Context as _;
use serde::de::IgnoredAny;

use crate::terminal;

/// The field for a task's result, which may be longer than any other.
pub(crate) const RESULT: &str = "result";

/// Returns the argument itself, or the contents of stdin for `-`.
///
/// # Errors
/// `INVALID` if the text is too long or in an unknown encoding.
pub(crate) fn text(field: &str, typed: String) -> Result<String, CliError> {
    if typed == "-" {
        read(field, "stdin", std::io::stdin().lock())
    } else {
        Ok(typed)
    }
}

/// Returns the argument itself, the file's contents for `@FILE`, or the contents of stdin for `-`.
///
/// # Errors
/// The same as [`text`], or if the file can't be read.
pub(crate) fn text_or_file(context: &Context, field: &str, typed: String) -> Result<String, CliError> {
    let Some(name) = typed.strip_prefix('@') else {
        return text(field, typed);
    };
    let file = File::open(context.settings().cwd.join(name))
        .map_err(|error| CliError::invalid(format!("could not read the {field} file `{name}`: {error}")))?;
    read(field, name, file)
}

/// Reads a JSON value from `--FIELD` or `--FIELD-text`, which have the same sources as [`text_or_file`].
///
/// `--FIELD-text` always becomes a JSON string. `--FIELD` does too if it's plain text, but anything that starts like an
/// object, array or string must be valid JSON.
///
/// # Errors
/// The same as [`text_or_file`], or if the JSON is invalid.
pub(crate) fn json(
    context: &Context,
    field: &str,
    typed: Option<String>,
    typed_as_text: Option<String>,
) -> Result<Option<String>, CliError> {
    let is_text = typed_as_text.is_some();
    let Some(typed) = typed_as_text.or(typed) else {
        return Ok(None);
    };
    let file = typed.strip_prefix('@').unwrap_or_default().to_owned();
    let is_json_file = Path::new(&file)
        .extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
    let text = text_or_file(context, field, typed)?;

    if is_text {
        return Ok(Some(JsonText::quote(&text).to_string()));
    }

    let json = to_json(&text).map_err(|cause| invalid_json(field, &file, &cause))?;
    if is_json_file && let Err(cause) = serde_json::from_str::<IgnoredAny>(&text) {
        terminal::logging::warn(&format!(
            "`{file}` is not valid JSON ({cause}), so the {field} is stored as a string; if that's intended, use \
             --{field}-text"
        ));
    }
    Ok(Some(json))
}

/// `file` is empty if the text didn't come from one.
fn invalid_json(field: &str, file: &str, cause: &serde_json::Error) -> CliError {
    if file.is_empty() {
        CliError::invalid(format!("{field} is not valid JSON: {cause}"))
            .next("store it as text", format!("--{field}-text TEXT"))
            .next("read from a file or stdin", "@FILE or -")
    } else {
        CliError::invalid(format!("the {field} file `{file}` is not valid JSON: {cause}"))
            .next("store it as text", format!("--{field}-text @{}", shell_quote(file)))
    }
}

/// Asks a yes-or-no question. Returns `None` if there's nobody to ask.
///
/// # Errors
/// If stdin can't be read.
pub(crate) fn confirm(context: &Context, question: &str) -> Result<Option<bool>, CliError> {
    let answer = ask(context, &format!("{question} [y/N]"))?;
    Ok(answer.map(|answer| matches!(answer.as_str(), "y" | "yes")))
}

/// Asks a question on the terminal, and returns the answer in lowercase, or `None` if nobody can be asked.
///
/// # Errors
/// If the answer can't be read.
pub(crate) fn ask(context: &Context, question: &str) -> Result<Option<String>, CliError> {
    Ok(ask_for_text(context, question)?.map(|answer| answer.to_ascii_lowercase()))
}

/// Returns whether there's someone to ask. Both the question and the answer go through the terminal.
pub(crate) fn can_ask(context: &Context) -> bool {
    !context.options().no_input && std::io::stdin().is_terminal() && terminal::stderr_is_terminal()
}

/// Like [`ask`], but returns the answer as it was typed.
pub(crate) fn ask_for_text(context: &Context, question: &str) -> Result<Option<String>, CliError> {
    if !can_ask(context) {
        return Ok(None);
    }

    terminal::say(&format!("{question} "));
    let mut answer = String::new();
    std::io::stdin()
        .read_line(&mut answer)
        .context("could not read your answer")?;
    Ok(Some(answer.trim().to_owned()))
}

fn read(field: &str, name: &str, source: impl Read) -> Result<String, CliError> {
    let max_bytes = match field {
        RESULT => limits::STEP_BYTES,
        _ => limits::BLOB_BYTES,
    };

    let mut bytes = Vec::new();
    // Reading one byte past the limit is enough to tell that the text is too long.
    source
        .take(max_bytes as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| CliError::invalid(format!("{field}: could not read {name}: {error}")))?;

    if bytes.len() > max_bytes {
        return Err(CliError::invalid(format!(
            "{field}: {name} is larger than {max_bytes} bytes"
        )));
    }
    decode_text(&bytes).map_err(|error| CliError::invalid(format!("{field}: {name} is {error}")))
}
