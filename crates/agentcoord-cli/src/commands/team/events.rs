//! Shows a run's events as they happen: a line each, and on a terminal also what's in progress.

use std::collections::BTreeMap;

use agentcoord_plan::shorten_title;
use agentcoord_team::{Event, TaskName};
use agentcoord_util::duration::format_short;
use agentcoord_util::escape::{escape_line, excerpt};
use agentcoord_util::text::truncate;

use crate::clock::Stamp;
use crate::context::Context;
use crate::output::{self, Format};

const MAX_TITLE_CHARS: usize = 40;
const MAX_QUESTION_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 1_000;
const ERASE_LINE: &str = "\r\u{1b}[K";

pub(super) struct Printer<'a> {
    context: &'a Context,
    /// Whether each task in progress is in the merge queue, rather than with an agent.
    in_progress: BTreeMap<String, bool>,
    done: usize,
}

impl<'a> Printer<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self {
            context,
            in_progress: BTreeMap::new(),
            done: 0,
        }
    }

    /// With `--json`, stdout only has the summary.
    pub(super) fn print(&mut self, event: &Event) {
        let options = self.context.options();
        if options.format == Format::Jsonl {
            output::print(&format!("{}\n", serde_json::json!(event)));
        } else if !options.quiet {
            self.draw(ERASE_LINE);
            output::write_stderr(&format!("{}\n", describe(event)));
            self.track(event);
        }
    }

    fn track(&mut self, event: &Event) {
        match event {
            Event::Started { task, .. } | Event::SentBack { task, .. } | Event::Queued { task } => {
                let is_landing = matches!(event, Event::Queued { .. });
                self.in_progress.insert(task.id.clone(), is_landing);
            }
            Event::Landed { task, .. } | Event::Unchanged { task, .. } => {
                self.in_progress.remove(&task.id);
                self.done += 1;
            }
            Event::Asked { task, .. } | Event::Failed { task, .. } | Event::PutBack { task, .. } => {
                self.in_progress.remove(&task.id);
            }
            Event::Paused { .. }
            | Event::Retired { .. }
            | Event::Remark { .. }
            | Event::Note { .. }
            | Event::WaitingForAnswers => {}
        }

        let landing = self.in_progress.values().filter(|is_landing| **is_landing).count();
        let working = self.in_progress.len() - landing;
        self.draw(&format!(
            "{working} being worked on, {landing} landing, {} done ",
            self.done
        ));
    }

    fn draw(&self, text: &str) {
        if output::stderr_is_terminal() && !self.context.options().quiet {
            output::draw(text);
        }
    }
}

impl Drop for Printer<'_> {
    fn drop(&mut self) {
        self.draw(ERASE_LINE);
    }
}

fn describe(event: &Event) -> String {
    let line = |mark: char, task: &TaskName, text: &str| format!("{mark} {}: {}", label(task), escape_line(text));

    match event {
        Event::Started { task, agent } => line('>', task, &format!("{agent} is working on it")),
        Event::Queued { task } => line('>', task, "landing"),
        Event::SentBack { task, reason } | Event::PutBack { task, reason } => line('!', task, reason),
        Event::Landed { task, seconds, .. } => {
            line('✓', task, &format!("landed after {}", format_short(seconds * 1_000)))
        }
        Event::Unchanged { task, reason } => line('✓', task, &format!("needs no change: {}", excerpt(reason))),
        Event::Asked { task, question, thread } => {
            let asked = line('?', task, "its agent has a question");
            format!(
                "{asked}\n{}\n  To answer: agentcoord board reply {thread} TEXT",
                indent(question)
            )
        }
        Event::Failed {
            task,
            reason,
            is_final: true,
        } => line('✗', task, &format!("failed: {reason}")),
        Event::Failed { task, reason, .. } => line('!', task, &format!("will be tried again: {reason}")),
        Event::Paused { agent, until, reason } => {
            format!(
                "‖ {agent} is paused until {}, because {}",
                Stamp(*until).local(),
                escape_line(reason)
            )
        }
        Event::Remark { task, text } => line('!', task, text),
        Event::Retired { agent, reason } => format!("✗ {agent} gets no more tasks, because {}", escape_line(reason)),
        Event::Note { text } => format!("note: {}", escape_line(text)),
        Event::WaitingForAnswers => {
            "Only questions are left. Answer them, or press Ctrl-C and continue later.".to_owned()
        }
    }
}

/// Shows the end of a question, which is where an agent asks it. The thread has the rest.
pub(super) fn indent(question: &str) -> String {
    let lines: Vec<&str> = question.lines().collect();
    let start = lines.len().saturating_sub(MAX_QUESTION_LINES);
    let ellipsis = (start > 0).then_some(&"…");

    let shown = ellipsis.into_iter().chain(&lines[start..]);
    let shown = shown.map(|line| format!("    | {}", escape_line(&truncate(line, MAX_LINE_CHARS))));
    shown.collect::<Vec<_>>().join("\n")
}

pub(super) fn label(task: &TaskName) -> String {
    let title = truncate(shorten_title(&task.title), MAX_TITLE_CHARS);
    format!("{} {}", task.id, escape_line(&title))
}
