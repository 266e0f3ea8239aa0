//! Shows in a terminal what a task's agents have said and done.

use std::path::PathBuf;

use agentcoord::core::task::Task;
use agentcoord_team::{Action, ActionKind, ActionReader};
use anyhow::Context as _;
use serde::Serialize;

use super::logs::LogFile;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Tone};

const MAX_SHOWN_ACTIONS: usize = 8;
/// We read more actions than we show, because the output of commands and the diffs of edits are left out.
const MAX_READ_ACTIONS: usize = 3 * MAX_SHOWN_ACTIONS;
/// How much of a command, its output or an error is shown.
const MAX_DETAIL_LINES: usize = 3;
/// How much of a message is shown, unless the whole transcript is.
const MAX_MESSAGE_LINES: usize = 6;

/// The end of a task's transcript.
#[derive(Debug, Serialize)]
pub struct LatestActions {
    #[serde(rename = "steps")]
    actions: Vec<Action>,
    /// The shell command that opens the agent's session.
    session_command: Option<String>,
    log: PathBuf,
}

impl LatestActions {
    /// Returns `None` if no team has worked on the task in this clone.
    pub fn read(context: &Context, task: &Task) -> Result<Option<Self>, CliError> {
        let Some(log) = LogFile::find_agent_log(context, &task.key) else {
            return Ok(None);
        };
        let mut reader = ActionReader::new(log.path().to_owned(), MAX_READ_ACTIONS);
        catch_up(&mut reader)?;

        let is_shown = |action: &&Action| !matches!(action.kind, ActionKind::Output | ActionKind::Diff);
        let mut actions: Vec<Action> = reader.actions().iter().filter(is_shown).cloned().collect();
        actions.drain(..actions.len().saturating_sub(MAX_SHOWN_ACTIONS));
        Ok(Some(Self {
            actions,
            session_command: reader.write_session_command(task),
            log: log.path().to_owned(),
        }))
    }

    pub fn print(&self, id: &str, is_over: bool, page: &mut Page) {
        page.gap();
        page.line("latest actions");
        for action in &self.actions {
            print_action(action, MAX_MESSAGE_LINES, page);
        }

        page.gap();
        let purpose = if is_over { "To see every action" } else { "To watch it" };
        page.line(format!("{purpose}: agentcoord tasks show {id} --follow"));
        if !is_over {
            page.line(format!("To redirect it: agentcoord tell {id} MESSAGE"));
        }
        if let Some(command) = &self.session_command {
            print_session_command(command, page);
        }
        page.toned(Tone::Faint, format!("The raw output is in {}", self.log.display()));
    }
}

/// Reads what has been added to a log.
pub fn catch_up(reader: &mut ActionReader) -> Result<(), CliError> {
    let read = reader.catch_up();
    Ok(read.with_context(|| format!("could not read {}", reader.path().display()))?)
}

pub fn print_session_command(command: &str, page: &mut Page) {
    page.line("To open its agent's session:");
    page.line(format!("  {command}"));
}

/// Returns the word that introduces an action, if it has one.
pub fn label_action(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::Told => "was told",
        ActionKind::Said => "said",
        ActionKind::Read => "read",
        ActionKind::Searched => "searched",
        ActionKind::Edited => "edited",
        ActionKind::Ran => "ran",
        ActionKind::Used => "used",
        ActionKind::Error => "error",
        ActionKind::Turn | ActionKind::Output | ActionKind::Diff | ActionKind::Text => "",
    }
}

/// Puts an action on one line.
pub fn summarize_action(action: &Action) -> String {
    let words: Vec<&str> = action.text.split_whitespace().collect();
    match action.kind {
        ActionKind::Turn => "starting".to_owned(),
        ActionKind::Text => words.join(" "),
        ActionKind::Said | ActionKind::Told | ActionKind::Error => {
            format!("{}: {}", label_action(action.kind), words.join(" "))
        }
        kind => format!("{} {}", label_action(kind), words.join(" ")),
    }
}

/// An agent's text always comes after a label or a bar, or is indented further, so it can't pass for another action.
pub fn print_action(action: &Action, max_message_lines: usize, page: &mut Page) {
    let lines: Vec<&str> = action.text.lines().filter(|line| !line.trim().is_empty()).collect();
    let (tone, shown) = match action.kind {
        ActionKind::Diff => return,
        ActionKind::Turn => return page.wrapped(Tone::Strong, "  ", &action.text),
        ActionKind::Text => return page.wrapped(Tone::Plain, "    | ", &action.text),
        ActionKind::Told => (Tone::Warn, keep_first(&lines, max_message_lines)),
        ActionKind::Said => (Tone::Plain, keep_last(&lines, max_message_lines)),
        ActionKind::Output => (Tone::Faint, keep_last(&lines, MAX_DETAIL_LINES)),
        ActionKind::Error => (Tone::Bad, keep_last(&lines, MAX_DETAIL_LINES)),
        _ => (Tone::Plain, keep_first(&lines, MAX_DETAIL_LINES)),
    };

    let mut label = label_action(action.kind);
    for line in shown {
        page.wrapped(tone, &format!("    {label:8}  "), &line.replace('\t', "    "));
        label = "";
    }
}

/// Replaces the lines after the first `max_lines` with an ellipsis, unless there's only one, which takes no more room.
fn keep_first<'a>(lines: &[&'a str], max_lines: usize) -> Vec<&'a str> {
    match lines.split_at_checked(max_lines) {
        Some((first, [_, _, ..])) => [first, &["…"]].concat(),
        _ => lines.to_vec(),
    }
}

/// Like [`keep_first`], but keeps the end.
fn keep_last<'a>(lines: &[&'a str], max_lines: usize) -> Vec<&'a str> {
    match lines.split_at(lines.len().saturating_sub(max_lines)) {
        ([_, _, ..], last) => [&["…"], last].concat(),
        _ => lines.to_vec(),
    }
}
