//! Lays a run's report out for a terminal, where it should fit on one screen.

use agentcoord_system::quote::shell_quote;
use agentcoord_team::TaskState;
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::{shorten_title, truncate};

use super::{Concern, RunReport, TaskFacts};
use crate::output::{Grid, Page, Tone};

/// How much of the end of a log is shown. A question has to be answered, so it gets more.
const MAX_LOG_LINES: usize = 4;
const MAX_QUESTION_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 1_000;
/// However much needs attention, this many tasks are listed.
const MIN_ROWS: usize = 12;

impl RunReport<'_> {
    pub(crate) fn render(self, page: &mut Page) {
        page.toned(
            Tone::Strong,
            format!("{}. {}", self.headline(), self.totals()).trim_end(),
        );
        for concern in self.list_concerns() {
            render_concern(&concern, page);
        }
        for remark in self.list_remarks() {
            page.line(remark);
        }

        let mut grid = Grid::new(["ID", "TASK", "RESULT", "COMMIT", "LINES", "COST"]).prose(["TASK"]);
        for task in &self.0.tasks {
            let TaskFacts {
                state,
                commit,
                size,
                cost,
            } = task.into();
            let tone = match task.state {
                TaskState::Failed { .. } => Tone::Bad,
                TaskState::Landed { .. } => Tone::Plain,
                _ => Tone::Faint,
            };
            let title = shorten_title(&task.task.title).to_owned();
            grid.row(tone, [task.task.id.clone(), title, state, commit, size, cost]);
        }
        page.gap();
        let room = page.rows().saturating_sub(page.len()).max(MIN_ROWS);
        page.excerpt(grid, room);
    }

    pub(crate) fn render_next_steps(self, page: &mut Page) {
        if let Some((command, base)) = self.land_command().zip(self.0.base.as_ref()) {
            let range = format!("{}...{}", shell_quote(base), shell_quote(&self.0.target));
            page.line(format!(
                "This work is on {}, and hasn't reached {base} yet.",
                self.0.target
            ));
            page.line(format!("Review it:         git diff {range}, or agentcoord serve"));
            page.line(format!("Land it:           {command}"));
            page.line("Ask for a change:  agentcoord tell TASK MESSAGE");
            page.line("Drop a task:       agentcoord tasks cancel TASK --revert");
        }
    }
}

fn render_concern(concern: &Concern<'_>, page: &mut Page) {
    let mark = if concern.tone == Tone::Bad { '✗' } else { '!' };
    let mut points = concern.points.iter();
    let heading = match concern.task {
        Some(task) => format!("{} {}", task.id, shorten_title(&task.title)),
        None => points.next().cloned().unwrap_or_default(),
    };
    page.wrapped(concern.tone, &format!("{mark} "), &heading);

    for point in points {
        page.wrapped(Tone::Plain, "    ", point);
    }
    let max_lines = if concern.log.is_some() {
        MAX_LOG_LINES
    } else {
        MAX_QUESTION_LINES
    };
    let lines: Vec<&str> = concern.quote.lines().collect();
    for line in &lines[lines.len().saturating_sub(max_lines)..] {
        page.wrapped(Tone::Plain, "    | ", &truncate(line, MAX_LINE_CHARS));
    }

    if let Some(log) = concern.log {
        page.toned(Tone::Faint, format!("    log: {}", escape_line(&log.to_string_lossy())));
    }
    if let Some(next) = &concern.next {
        page.toned(Tone::Faint, format!("    next: {next}"));
    }
}
