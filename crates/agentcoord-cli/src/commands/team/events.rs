//! Shows a run's events as they happen. A terminal has a live row for each active task, and only outcomes and questions
//! scroll. Anywhere else, each event is a line.

use std::collections::BTreeMap;

use agentcoord_team::{Event, StepReader, TaskName};
use agentcoord_util::duration::format_short;
use agentcoord_util::escape::{escape_line, excerpt};
use agentcoord_util::text::{shorten_title, truncate};

use crate::clock::Stamp;
use crate::context::Context;
use crate::output::live::{self, LiveRow};
use crate::output::{self, Format};
use crate::story::{LogFile, summarize_step};

const MAX_TITLE_CHARS: usize = 60;
const MAX_QUESTION_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 1_000;
/// Enough to find the latest action behind an agent's warnings.
const MAX_READ_STEPS: usize = 20;

pub(super) struct Printer<'a> {
    context: &'a Context,
    /// The row of each active task.
    rows: BTreeMap<String, TaskRow>,
}

struct TaskRow {
    row: LiveRow,
    /// Whether its work has been sent back.
    is_fix: bool,
    /// While an agent works on it, the line with that agent's latest action.
    action: Option<(LiveRow, StepReader)>,
}

impl<'a> Printer<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self {
            context,
            rows: BTreeMap::new(),
        }
    }

    /// Shows the current step, until the row that this returns is dropped.
    pub(super) fn announce(&self, activity: &str) -> Option<LiveRow> {
        let options = self.context.options();
        if options.quiet || options.format == Format::Jsonl {
            return None;
        }
        if !live::is_supported() {
            output::say(&format!("{}\n", escape_line(activity)));
        }
        Some(LiveRow::new(activity, options.colour))
    }

    /// With `--json`, stdout only has the summary.
    pub(super) fn print(&mut self, event: &Event) {
        let options = self.context.options();
        if options.format == Format::Jsonl {
            output::print(&format!("{}\n", serde_json::json!(event)));
        } else if !(options.quiet || live::is_supported() && self.update_rows(event)) {
            output::say(&format!("{}\n", describe(event)));
        }
    }

    /// Returns whether the rows say all there is to say about an event.
    fn update_rows(&mut self, event: &Event) -> bool {
        let task = match event {
            Event::Started { task, .. } | Event::Queued { task } | Event::SentBack { task, .. } => task,
            Event::PutBack { task, .. }
            | Event::Landed { task, .. }
            | Event::Unchanged { task, .. }
            | Event::Asked { task, .. }
            | Event::Failed { task, .. } => {
                self.rows.remove(&task.id);
                return false;
            }
            _ => return false,
        };

        let subject = format!("{} {}", task.id, shorten_title(&task.title));
        let colour = self.context.options().colour;
        let new_row = || TaskRow {
            row: LiveRow::new(&subject, colour),
            is_fix: false,
            action: None,
        };
        let TaskRow { row, is_fix, action } = self.rows.entry(task.id.clone()).or_insert_with(new_row);
        *is_fix |= matches!(event, Event::SentBack { .. });

        let (agent, state) = match event {
            Event::Started { agent, .. } => (agent.as_str(), if *is_fix { "fixing" } else { "working" }),
            Event::Queued { .. } => ("", "landing"),
            _ => ("", "sent back"),
        };
        row.set_state(&format!("{agent:>10} {state:9}"));

        *action = None;
        if matches!(event, Event::Started { .. })
            && let Some(log) = LogFile::find_agent_log(self.context, &task.id)
        {
            let reader = StepReader::new(log.path().to_owned(), MAX_READ_STEPS);
            *action = Some((row.add_detail(colour), reader));
        }
        true
    }

    /// Shows what each agent has done last.
    pub(super) fn update_actions(&mut self) {
        for (line, reader) in self.rows.values_mut().filter_map(|row| row.action.as_mut()) {
            // If the log can't be read, the line stays as it is.
            if reader.catch_up().is_ok()
                && let Some(step) = reader.find_latest_action()
            {
                line.set_subject(&summarize_step(step));
            }
        }
    }
}

fn describe(event: &Event) -> String {
    let line = |mark: char, task: &TaskName, text: &str| format!("{mark} {}: {}", label(task), escape_line(text));

    match event {
        Event::Started { task, agent } => line('>', task, &format!("{agent} is working on it")),
        Event::Told { task } => line('>', task, "passing on a message"),
        Event::Queued { task } => line('>', task, "landing"),
        Event::SentBack { task, reason } | Event::PutBack { task, reason } => line('!', task, reason),
        Event::Landed { task, seconds, .. } => {
            line('✓', task, &format!("done after {}", format_short(seconds * 1_000)))
        }
        Event::Unchanged { task, reason } => line('✓', task, &format!("needs no change: {}", excerpt(reason))),
        Event::Asked { task, question, .. } => {
            let asked = line('?', task, "its agent has a question");
            format!(
                "{asked}\n{}\n  To answer: agentcoord tell {} ANSWER",
                indent(question),
                task.id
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
            "Only questions are left. Answer with `agentcoord tell` in another terminal, or press Ctrl-C.".to_owned()
        }
    }
}

/// Shows the end of a question, which is where an agent asks it. The thread has the rest.
fn indent(question: &str) -> String {
    let lines: Vec<&str> = question.lines().collect();
    let start = lines.len().saturating_sub(MAX_QUESTION_LINES);
    let ellipsis = (start > 0).then_some(&"…");

    let shown = ellipsis.into_iter().chain(&lines[start..]);
    let shown = shown.map(|line| format!("    | {}", escape_line(&truncate(line, MAX_LINE_CHARS))));
    shown.collect::<Vec<_>>().join("\n")
}

fn label(task: &TaskName) -> String {
    let title = truncate(shorten_title(&task.title), MAX_TITLE_CHARS);
    format!("{} {}", task.id, escape_line(&title))
}
