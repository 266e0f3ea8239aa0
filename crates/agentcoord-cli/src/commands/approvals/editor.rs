//! Lets a person edit a text in their editor.

use std::path::Path;

use agentcoord_plan::decode_text;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::programs::is_installed;
use anyhow::Context as _;

use crate::process::build_command;
use crate::terminal::input::can_ask;
use crate::terminal::{share_stderr, stdout_is_terminal};

/// Without `VISUAL` or `EDITOR`, we use the first of these that's installed.
const DEFAULT_EDITORS: [&str; 4] = ["editor", "nano", "vi", "notepad"];

/// Returns the edited text, or `None` if the editor exits with an error, as Vim does after `:cq`.
///
/// # Errors
/// `USAGE` if there's no editor to use, or if the editor can't be started or the text can't be read.
pub(super) async fn edit(context: &Context, file_name: &str, text: &str) -> Result<Option<String>, CliError> {
    let words = choose_editor(context)?;
    let directory = tempfile::tempdir().context("could not create a directory for the editor's file")?;
    let path = directory.path().join(file_name);
    // Most editors end the last line, so we do too, and take that off again afterwards.
    std::fs::write(&path, format!("{text}\n")).context("could not write the editor's file")?;

    let mut command = build_command(&words);
    command.arg(&path);
    if !stdout_is_terminal() {
        command.stdout(share_stderr());
    }
    let status = command.status().await;
    if !status
        .with_context(|| format!("could not start the editor `{}`", words.join(" ")))?
        .success()
    {
        return Ok(None);
    }

    let bytes = std::fs::read(&path).context("could not read the editor's file")?;
    let edited = decode_text(&bytes).map_err(|error| CliError::invalid(format!("the edited text is {error}")))?;
    let last_break = if text.ends_with('\r') || !edited.ends_with("\r\n") {
        "\n"
    } else {
        "\r\n"
    };
    Ok(Some(edited.strip_suffix(last_break).unwrap_or(&edited).to_owned()))
}

/// Returns the editor's program and arguments.
fn choose_editor(context: &Context) -> Result<Vec<String>, CliError> {
    let refuse = |message: &str| CliError::new(Exit::Invalid, "USAGE", message);
    if context.options().no_input {
        return Err(refuse("an editor can't be opened with --no-input"));
    }

    let environment = context.environment();
    match environment
        .variable("VISUAL")
        .or_else(|| environment.variable("EDITOR"))
    {
        // A bare path may have spaces or backslashes.
        Some(editor) if Path::new(&editor).is_file() => Ok(vec![editor]),
        Some(editor) => shlex::split(&editor)
            .filter(|words| !words.is_empty())
            .ok_or_else(|| refuse("VISUAL or EDITOR isn't a valid command")),
        None if can_ask(context) => match DEFAULT_EDITORS.into_iter().find(|name| is_installed(name)) {
            Some(editor) => Ok(vec![editor.to_owned()]),
            None => Err(refuse("no editor was found; set EDITOR")),
        },
        None => Err(refuse(
            "editing needs a terminal, or EDITOR set to a program that works without one",
        )),
    }
}
