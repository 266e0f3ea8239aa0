//! Shows in a terminal what a task's agents have said and done.

use std::path::PathBuf;

use agentcoord::core::task::Task;
use agentcoord_team::{Step, StepKind, StepReader};
use anyhow::Context as _;
use serde::Serialize;

use super::logs::LogFile;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Tone};

const MAX_SHOWN_STEPS: usize = 8;
/// We read more steps than we show, because the output of commands and the diffs of edits are left out.
const MAX_READ_STEPS: usize = 3 * MAX_SHOWN_STEPS;
/// How much of a command, its output or an error is shown.
const MAX_DETAIL_LINES: usize = 3;
/// How much of a message is shown, unless the whole transcript is.
const MAX_MESSAGE_LINES: usize = 6;

/// The end of a task's transcript.
#[derive(Debug, Serialize)]
pub(crate) struct LatestSteps {
    steps: Vec<Step>,
    /// The shell command that opens the agent's session.
    session_command: Option<String>,
    log: PathBuf,
}

impl LatestSteps {
    /// Returns `None` if no team has worked on the task in this clone.
    pub(crate) fn read(context: &Context, task: &Task) -> Result<Option<Self>, CliError> {
        let Some(log) = LogFile::find_agent_log(context, &task.key) else {
            return Ok(None);
        };
        let mut reader = StepReader::new(log.path().to_owned(), MAX_READ_STEPS);
        catch_up(&mut reader)?;

        let is_shown = |step: &&Step| !matches!(step.kind, StepKind::Output | StepKind::Diff);
        let mut steps: Vec<Step> = reader.steps().iter().filter(is_shown).cloned().collect();
        steps.drain(..steps.len().saturating_sub(MAX_SHOWN_STEPS));
        Ok(Some(Self {
            steps,
            session_command: reader.write_session_command(task),
            log: log.path().to_owned(),
        }))
    }

    pub(crate) fn print(&self, id: &str, is_over: bool, page: &mut Page) {
        page.gap();
        page.line("latest actions");
        for step in &self.steps {
            print_step(step, MAX_MESSAGE_LINES, page);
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
pub(crate) fn catch_up(reader: &mut StepReader) -> Result<(), CliError> {
    let read = reader.catch_up();
    Ok(read.with_context(|| format!("could not read {}", reader.path().display()))?)
}

pub(crate) fn print_session_command(command: &str, page: &mut Page) {
    page.line("To open its agent's session:");
    page.line(format!("  {command}"));
}

/// Returns the word that introduces a step, if it has one.
pub(crate) fn label_step(kind: StepKind) -> &'static str {
    match kind {
        StepKind::Told => "was told",
        StepKind::Said => "said",
        StepKind::Read => "read",
        StepKind::Searched => "searched",
        StepKind::Edited => "edited",
        StepKind::Ran => "ran",
        StepKind::Used => "used",
        StepKind::Error => "error",
        StepKind::Turn | StepKind::Output | StepKind::Diff | StepKind::Text => "",
    }
}

/// Puts a step on one line.
pub(crate) fn summarize_step(step: &Step) -> String {
    let words: Vec<&str> = step.text.split_whitespace().collect();
    match step.kind {
        StepKind::Turn => "starting".to_owned(),
        StepKind::Text => words.join(" "),
        StepKind::Said | StepKind::Told | StepKind::Error => format!("{}: {}", label_step(step.kind), words.join(" ")),
        kind => format!("{} {}", label_step(kind), words.join(" ")),
    }
}

/// An agent's text always comes after a label or a bar, or is indented further, so it can't pass for another step.
pub(crate) fn print_step(step: &Step, max_message_lines: usize, page: &mut Page) {
    let lines: Vec<&str> = step.text.lines().filter(|line| !line.trim().is_empty()).collect();
    let (tone, shown) = match step.kind {
        StepKind::Diff => return,
        StepKind::Turn => return page.wrapped(Tone::Strong, "  ", &step.text),
        StepKind::Text => return page.wrapped(Tone::Plain, "    | ", &step.text),
        StepKind::Told => (Tone::Warn, keep_first(&lines, max_message_lines)),
        StepKind::Said => (Tone::Plain, keep_last(&lines, max_message_lines)),
        StepKind::Output => (Tone::Faint, keep_last(&lines, MAX_DETAIL_LINES)),
        StepKind::Error => (Tone::Bad, keep_last(&lines, MAX_DETAIL_LINES)),
        _ => (Tone::Plain, keep_first(&lines, MAX_DETAIL_LINES)),
    };

    let mut label = label_step(step.kind);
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
