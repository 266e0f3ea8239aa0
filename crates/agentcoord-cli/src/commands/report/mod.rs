//! `report`: sums up what the agents did in a range of time, or in a team's run.

mod json;
mod layout;
mod sections;

use agentcoord_history::History;
use agentcoord_history::report::Report;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::Summary;
use serde::{Serialize, Serializer};

use self::layout::Layout;
use crate::clock::moment;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::runs::{awaits_review, list_waiting_runs};
use crate::output::{Format, Page, Render, Stamp};
use crate::run_report::{RunReport, find_run, note_if_outdated};

/// The range, and the format.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Every figure comes from the event log, which keeps up to 100,000 of the latest events. The text output shortens long \
lists, while Markdown and JSON are complete. In JSON, durations are in milliseconds. If the log doesn't go back as far \
as --since, `complete_since` says when its data starts.

Examples:
  agentcoord report --since 8h
  agentcoord report team/plan
  agentcoord report --since yesterday --markdown > report.md")]
pub(crate) struct Args {
    /// The branch of a team's run, such as team/plan, to show its report again
    #[arg(value_name = "RUN", conflicts_with = "since")]
    run: Option<String>,
    /// How far back to go: a time (9:00, yesterday) or a duration (8h)
    #[arg(
        long,
        value_name = "TIME|DURATION",
        default_value = "24h",
        value_parser = moment::parse_past,
        allow_hyphen_values = true
    )]
    since: Stamp,
    /// Format the report as Markdown
    #[arg(long)]
    markdown: bool,
}

/// The report.
#[derive(Debug)]
pub(crate) struct View {
    subject: Subject,
    is_markdown: bool,
}

#[derive(Debug)]
enum Subject {
    Range(Report),
    /// A run, and whether its branch still has to be landed, if this clone can tell.
    Run(Summary, Option<bool>),
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        match &self.subject {
            Subject::Range(report) => sections::write(&mut Layout::new(page, self.is_markdown), report),
            Subject::Run(summary, _) if self.is_markdown => page.block(RunReport(summary).to_markdown(), 0),
            Subject::Run(summary, is_waiting) => {
                RunReport(summary).render(page);
                page.gap();
                match (is_waiting, &summary.base) {
                    (Some(true), _) => RunReport(summary).render_next_steps(page),
                    (Some(false), Some(base)) if RunReport(summary).land_command().is_some() => {
                        page.line(format!(
                            "{} has since been merged into {base}, or deleted.",
                            summary.target
                        ));
                    }
                    _ => {}
                }
            }
        }
    }

    fn ids(&self) -> Vec<String> {
        match &self.subject {
            Subject::Range(report) => report.finished.iter().map(|task| task.id.clone()).collect(),
            Subject::Run(summary, _) => summary.tasks.iter().map(|one| one.task.id.clone()).collect(),
        }
    }
}

impl Serialize for View {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.subject {
            Subject::Range(report) => json::ReportJson::new(report).serialize(serializer),
            Subject::Run(summary, _) => summary.serialize(serializer),
        }
    }
}

/// Reads the range's events and sums them up.
///
/// # Errors
/// `INVALID` if the range starts in the future, or if `--markdown` is combined with another output format.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    if args.markdown && context.options().format != Format::Table {
        let error = CliError::invalid("--markdown can't be combined with another output format");
        return Err(error.next("for Markdown", "agentcoord report --markdown -o table"));
    }
    if args.since > Stamp::now() {
        let error = CliError::invalid(format!("--since must be in the past, got {}", args.since.local()));
        return Err(error.next("for the last 8 hours", "agentcoord report --since 8h"));
    }

    let subject = match &args.run {
        Some(branch) => {
            let summary = find_run(context, branch)?;
            note_if_outdated(context, &summary);
            Subject::Run(summary, awaits_review(context, branch))
        }
        None => {
            for branch in list_waiting_runs(context).iter().map(|branch| shell_quote(branch)) {
                context.note(&format!(
                    "{branch} is waiting for your review; to see its report: agentcoord report {branch}"
                ));
            }
            let history = History::read(&context.store().await?, args.since.0).await?;
            Subject::Range(Report::new(&history.timeline()))
        }
    };
    Ok(View {
        subject,
        is_markdown: args.markdown,
    })
}
