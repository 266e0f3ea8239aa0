//! Writes a run's report as Markdown, which is saved with the run and describes its pull request.

use agentcoord_team::RunTask;
use agentcoord_util::text::{shorten_title, truncate};

use super::{Concern, RunReport, TaskFacts};
use crate::output::markdown::{code_block, escape_for_github};

/// What each section may take. GitHub refuses a description of more than 65,536 characters.
const CONCERNS_BYTES: usize = 20_000;
const TASKS_BYTES: usize = 21_000;
const DECISIONS_BYTES: usize = 4_000;
const SUMMARIES_BYTES: usize = 12_000;
const FILES_BYTES: usize = 4_000;
const REMARKS_BYTES: usize = 2_000;
/// One text mustn't crowd out the others.
const MAX_TEXT_CHARS: usize = 2_000;
const MAX_TITLE_CHARS: usize = 100;

impl RunReport<'_> {
    /// It has no paths or commands, which only make sense on this machine.
    pub fn to_markdown(self) -> String {
        let run = self.0;
        let concerns = self.list_concerns();
        let files = run.changes.iter().flat_map(|changes| &changes.files);

        [
            format!(
                "**{}.** {}\n",
                escape_for_github(&self.headline()),
                escape_for_github(&self.totals())
            ),
            write_section(
                "Needs attention",
                "",
                concerns.iter().map(write_concern),
                CONCERNS_BYTES,
            ),
            write_section(
                "Tasks",
                "| Task | Result | Commit | Lines | Cost |\n|---|---|---|---|---|\n",
                self.list_nested().into_iter().map(write_row),
                TASKS_BYTES,
            ),
            write_section(
                "What was decided",
                "",
                run.tasks.iter().filter_map(write_decisions),
                DECISIONS_BYTES,
            ),
            write_section(
                "The rest of the plan",
                "",
                self.list_remarks()
                    .iter()
                    .map(|remark| format!("- {}\n", escape_for_github(remark))),
                REMARKS_BYTES,
            ),
            write_section(
                "What the agents said",
                "",
                run.tasks.iter().filter_map(write_summary),
                SUMMARIES_BYTES,
            ),
            write_section(
                "Files",
                "",
                files.map(|file| code_block(&format!("{} +{} -{}", file.path, file.added, file.removed))),
                FILES_BYTES,
            ),
        ]
        .concat()
    }
}

/// Includes as many items as fit, and counts the rest.
fn write_section(heading: &str, header: &str, items: impl Iterator<Item = String>, max_bytes: usize) -> String {
    let mut body = String::new();
    let mut omitted = 0;
    for item in items {
        if body.len() + item.len() <= max_bytes {
            body += &item;
        } else {
            omitted += 1;
        }
    }

    match omitted {
        0 if body.is_empty() => String::new(),
        0 => format!("\n## {heading}\n\n{header}{body}"),
        _ => format!(
            "\n## {heading}\n\n{header}{body}\nAnother {omitted} didn't fit here. `agentcoord report BRANCH --json` has them all.\n"
        ),
    }
}

fn write_concern(concern: &Concern<'_>) -> String {
    let heading = concern
        .task
        .map_or(concern.topic.to_owned(), |task| write_title(&task.title));
    let points = concern
        .points
        .iter()
        .map(|point| format!("- {}\n", escape_for_github(&truncate(point, MAX_TEXT_CHARS))));
    // A code block right after a list would become part of its last item.
    let quote = match concern.quote {
        "" => String::new(),
        quote => format!("It ends with:\n\n{}\n", code_block(&truncate(quote, MAX_TEXT_CHARS))),
    };
    format!("### {heading}\n\n{}\n{quote}", points.collect::<String>())
}

fn write_row((task, is_nested): (&RunTask, bool)) -> String {
    let TaskFacts {
        state,
        commit,
        size,
        cost,
    } = task.into();
    format!(
        "| {}{} | {state} | {commit} | {size} | {} |\n",
        if is_nested { "↳ " } else { "" },
        write_title(&task.name.title),
        escape_for_github(&cost)
    )
}

fn write_decisions(task: &RunTask) -> Option<String> {
    let blocks: String = task
        .decisions
        .iter()
        .map(|text| code_block(&truncate(text, MAX_TEXT_CHARS)))
        .collect();
    (!blocks.is_empty()).then(|| format!("### {}\n\n{blocks}\n", write_title(&task.name.title)))
}

fn write_summary(task: &RunTask) -> Option<String> {
    let text = task.summary.as_ref().filter(|text| !text.is_empty())?;
    Some(format!(
        "### {}\n\n{}\n",
        write_title(&task.name.title),
        code_block(text)
    ))
}

fn write_title(title: &str) -> String {
    escape_for_github(&truncate(shorten_title(title), MAX_TITLE_CHARS))
}
