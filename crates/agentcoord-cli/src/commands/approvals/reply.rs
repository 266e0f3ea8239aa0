//! Gets a person's reply to a question, from the command line or from their editor.

use std::io::Write;

use agentcoord::core::json::JsonText;
use agentcoord_system::quote::shell_quote;
use agentcoord_views::approvals::changes::describe_changes;
use agentcoord_views::approvals::draft::{Draft, Syntax};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::text;

use super::editor;
use crate::terminal::{self, create_page, input};

/// The options that give a reply.
#[derive(Debug, clap::Args)]
pub(crate) struct ReplyArgs {
    /// The reply to a question, as JSON or plain text; @FILE reads it from a file, and - from stdin
    #[arg(long, value_name = "JSON", allow_hyphen_values = true)]
    reply: Option<String>,
    /// Like --reply, but always a string, even if it looks like JSON
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, conflicts_with = "reply")]
    reply_text: Option<String>,
}

impl ReplyArgs {
    pub(super) fn is_given(&self) -> bool {
        self.reply.is_some() || self.reply_text.is_some()
    }

    pub(super) fn reads_stdin(&self) -> bool {
        self.reply.as_deref().or(self.reply_text.as_deref()) == Some("-")
    }

    /// Returns the reply without its layout, so that a signature doesn't depend on that.
    pub(super) fn read(self, context: &Context) -> Result<Option<JsonText>, CliError> {
        let json = input::json(context, "reply", self.reply, self.reply_text)?;
        Ok(json.as_deref().map(JsonText::parse_or_quote))
    }
}

/// Opens the draft in an editor, and returns the reply. On a terminal, the person then sees their changes, and confirms.
///
/// # Errors
/// `NO_REPLY` if they give up, or if they change nothing and can't be asked whether that's intended.
pub(super) async fn edit_reply(context: &Context, id: &str, draft: &Draft) -> Result<JsonText, CliError> {
    let field = draft.to_whole_field();
    let extension = if field.syntax == Syntax::Json { "json" } else { "txt" };
    let file_name = format!("reply-{id}.{extension}");

    let give_up =
        |reason: &str| CliError::new(Exit::Nothing, "NO_REPLY", format!("{reason}, so {id} is still waiting"));
    let keep_edit = |error: CliError, text: &str| match field.syntax.parse("the reply", text) {
        _ if text == field.text => error,
        Ok(reply) => keep_reply(error, id, &reply.pretty()),
        Err(_) => keep_reply(error, id, text),
    };

    let mut text = field.text.clone();
    loop {
        text = match editor::edit(context, &file_name, &text).await {
            Ok(Some(edited)) if edited.trim().is_empty() => return Err(give_up("the reply is empty")),
            Ok(Some(edited)) => edited,
            Ok(None) => return Err(keep_edit(give_up("the editor exited with an error"), &text)),
            Err(error) => return Err(keep_edit(error, &text)),
        };

        let reply = field.syntax.parse("the reply", &text);
        if !input::can_ask(context) {
            // An editor that opens a window may return before the person has typed anything.
            if text == field.text {
                return Err(give_up("nothing was changed"));
            }
            return reply.map_err(|error| keep_edit(error, &text));
        }

        match (ask_what_to_do(context, draft, reply.as_ref())?, reply) {
            (Next::Approve, Ok(reply)) => return Ok(reply),
            (Next::Cancel, _) => return Err(keep_edit(give_up("you cancelled"), &text)),
            _ => {}
        }
    }
}

enum Next {
    Approve,
    Edit,
    Cancel,
}

fn ask_what_to_do(context: &Context, draft: &Draft, reply: Result<&JsonText, &CliError>) -> Result<Next, CliError> {
    let question = match reply {
        Ok(reply) => {
            show_changes(context, draft, reply);
            "[a]pprove with this reply, [e]dit it again or [c]ancel?"
        }
        Err(error) => {
            terminal::write_stderr(&text::error(error));
            "[e]dit it again or [c]ancel?"
        }
    };

    loop {
        return Ok(match input::ask(context, question)?.as_deref() {
            Some("a" | "approve" | "y" | "yes") if reply.is_ok() => Next::Approve,
            Some("e" | "edit") => Next::Edit,
            Some("c" | "cancel" | "n" | "no" | "q" | "quit" | "") | None => Next::Cancel,
            Some(_) => continue,
        });
    }
}

fn show_changes(context: &Context, draft: &Draft, reply: &JsonText) {
    let mut page = create_page(context.options().colour);
    match draft.payload.as_ref().map(|payload| describe_changes(payload, reply)) {
        Some(changes) if changes.is_empty() => page.line("You haven't changed the payload."),
        Some(changes) => {
            page.line("changes");
            page.diff(&changes, 2);
        }
        None => {
            page.line("reply");
            page.block(reply.to_text().unwrap_or_else(|| reply.pretty()), 2);
        }
    }
    terminal::write_stderr(&format!("{}\n", page.finish()));
}

/// Saves an edit that hasn't been sent, and makes the error say where it is.
pub(super) fn keep_reply(error: CliError, id: &str, json: &str) -> CliError {
    let save = || {
        let mut file = tempfile::Builder::new()
            .prefix("agentcoord-reply-")
            .suffix(".json")
            .tempfile()?;
        file.write_all(json.as_bytes())?;
        std::io::Result::Ok(file.keep()?.1)
    };

    match save() {
        Ok(path) => {
            let file = shell_quote(&path.to_string_lossy());
            error.next(
                "your edit has been saved; to send it",
                format!("agentcoord approve {id} --reply @{file}"),
            )
        }
        Err(_) => error.notes(Vec::from_iter(json.lines().map(str::to_owned))),
    }
}
