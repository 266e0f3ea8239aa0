//! Lays a run's report out for a terminal, where it should fit on one screen.

use agentcoord_system::quote::shell_quote;
use agentcoord_team::Fate;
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
    pub fn render(self, page: &mut Page) {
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
        for task in &self.0.tasks {
            // A follow-up's title has the whole of a short request.
            for text in task.decisions.iter().filter(|text| !task.name.title.ends_with(*text)) {
                let words = Vec::from_iter(text.split_whitespace()).join(" ");
                let line = format!(
                    "Decided for {}: {}",
                    shorten_title(&task.name.title),
                    truncate(&words, MAX_LINE_CHARS)
                );
                page.wrapped(Tone::Plain, "", &line);
            }
        }

        let mut grid = Grid::new(["ID", "TASK", "RESULT", "COMMIT", "LINES", "COST"]).prose(["TASK"]);
        for (task, is_nested) in self.list_nested() {
            let TaskFacts {
                state,
                commit,
                size,
                cost,
            } = task.into();
            let tone = match task.fate {
                Fate::Failed { .. } => Tone::Bad,
                Fate::Landed { .. } => Tone::Plain,
                _ => Tone::Faint,
            };
            let title = format!(
                "{}{}",
                if is_nested { "↳ " } else { "" },
                shorten_title(&task.name.title)
            );
            grid.row(tone, [task.name.id.clone(), title, state, commit, size, cost]);
        }
        page.gap();
        let room = page.rows().saturating_sub(page.len()).max(MIN_ROWS);
        page.excerpt(grid, room);
    }

    pub fn render_next_steps(self, page: &mut Page) {
        let run = self.0;
        if let Some(sentence) = self.describe_delivery() {
            page.line(sentence);
        }

        let mut steps = self.list_next_steps();
        if let Some(base) = &run.base
            && run.awaits_review
            && run.takes_feedback()
        {
            let range = format!("{}...{}", shell_quote(base), shell_quote(&run.target));
            steps.insert(0, ("Review it", format!("git diff {range}, or agentcoord serve")));
            steps.push(("Ask for a change", "agentcoord tell TASK MESSAGE".to_owned()));
            steps.push(("Drop a task", "agentcoord tasks cancel TASK --revert".to_owned()));
        }
        let width = steps
            .iter()
            .map(|(purpose, _)| purpose.len() + 1)
            .max()
            .unwrap_or_default();
        for (purpose, command) in steps {
            page.line(format!("{:width$}  {command}", format!("{purpose}:")));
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
