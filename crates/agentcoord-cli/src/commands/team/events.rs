//! Shows a run's events as they happen. A terminal has a live row for each active task, and only outcomes and questions
//! scroll. Anywhere else, each event is a line.

use std::collections::BTreeMap;

use agentcoord_team::{ActionReader, Event, TaskName};
use agentcoord_util::duration::format_short;
use agentcoord_util::escape::{escape_line, excerpt};
use agentcoord_util::text::{shorten_title, truncate};
use agentcoord_views::clock::Stamp;
use agentcoord_views::context::Context;
use agentcoord_views::output::Format;
use agentcoord_views::story::{LogFile, summarize_action};

use crate::terminal;
use crate::terminal::live::{self, LiveRow};

const MAX_TITLE_CHARS: usize = 60;
const MAX_QUESTION_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 1_000;
/// Enough to find the latest action behind an agent's warnings.
const MAX_READ_ACTIONS: usize = 20;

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
    action: Option<(LiveRow, ActionReader)>,
}

impl TaskRow {
    /// Shows the task's new state, and removes the action that belonged to the previous one.
    fn show_state(&mut self, agent: &str, state: &str) {
        self.row.set_state(&format!("{agent:>10} {state:9}"));
        self.action = None;
    }

    fn show_without_agent(&mut self, state: &str) {
        self.show_state("", state);
    }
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
            terminal::say(&format!("{}\n", escape_line(activity)));
        }
        Some(LiveRow::new(activity, options.colour))
    }

    /// Shows an event. Only `-o jsonl` prints events to stdout, which otherwise has nothing but the summary.
    pub(super) fn print(&mut self, event: &Event) {
        let options = self.context.options();
        if options.format == Format::Jsonl {
            terminal::print(&format!("{}\n", serde_json::json!(event)));
            return;
        }
        if options.quiet {
            return;
        }

        if live::is_supported() {
            // A task's progress only shows in its row. Any other event gets a line, which stays on the screen.
            match event {
                Event::Started { task, agent } => return self.show_started(task, agent),
                Event::Queued { task } => return self.row_for(task).show_without_agent("landing"),
                Event::SentBack { task, .. } => {
                    let row = self.row_for(task);
                    row.is_fix = true;
                    return row.show_without_agent("sent back");
                }
                Event::PutBack { task, .. }
                | Event::Landed { task, .. }
                | Event::Unchanged { task, .. }
                | Event::Asked { task, .. }
                | Event::Failed { task, .. } => {
                    self.rows.remove(&task.id);
                }
                _ => {}
            }
        }
        terminal::say(&format!("{}\n", describe(event)));
    }

    /// Shows that an agent is working on a task, and starts following its log.
    fn show_started(&mut self, task: &TaskName, agent: &str) {
        let context = self.context;
        let task_row = self.row_for(task);
        let state = if task_row.is_fix { "fixing" } else { "working" };
        task_row.show_state(agent, state);

        if let Some(log) = LogFile::find_agent_log(context, &task.id) {
            let reader = ActionReader::new(log.path().to_owned(), MAX_READ_ACTIONS);
            task_row.action = Some((task_row.row.add_detail(context.options().colour), reader));
        }
    }

    /// Returns a task's row, adding one if it has none yet.
    fn row_for(&mut self, task: &TaskName) -> &mut TaskRow {
        let colour = self.context.options().colour;
        self.rows.entry(task.id.clone()).or_insert_with(|| TaskRow {
            row: LiveRow::new(&format!("{} {}", task.id, shorten_title(&task.title)), colour),
            is_fix: false,
            action: None,
        })
    }

    /// Shows what each agent has done last.
    pub(super) fn update_actions(&mut self) {
        for (line, reader) in self.rows.values_mut().filter_map(|row| row.action.as_mut()) {
            // If the log can't be read, the line stays as it is.
            if reader.catch_up().is_ok()
                && let Some(action) = reader.find_latest_action()
            {
                line.set_subject(&summarize_action(action));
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
                quote_question(question),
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
fn quote_question(question: &str) -> String {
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
