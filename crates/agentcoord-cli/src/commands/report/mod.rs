//! `report`: sums up what the agents did in a range of time, or in a team's run.

mod json;
mod layout;
mod sections;

use agentcoord_history::History;
use agentcoord_history::report::Report;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::RunState;
use agentcoord_views::clock::moment;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::runs::{REPORT_FILE, list_waiting_runs, read_run};
use agentcoord_views::output::{Format, Page, Render, Stamp};
use agentcoord_views::run_report::RunReport;
use serde::{Serialize, Serializer};

use self::layout::Layout;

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
    Run(Box<RunState>),
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        match &self.subject {
            Subject::Range(report) => sections::write(&mut Layout::new(page, self.is_markdown), report),
            Subject::Run(run) if self.is_markdown => page.block(RunReport(run).to_markdown(), 0),
            Subject::Run(run) => {
                RunReport(run).render(page);
                page.gap();
                RunReport(run).render_next_steps(page);
            }
        }
    }

    fn ids(&self) -> Vec<String> {
        match &self.subject {
            Subject::Range(report) => report.finished.iter().map(|task| task.id.clone()).collect(),
            Subject::Run(run) => run.tasks.iter().map(|one| one.name.id.clone()).collect(),
        }
    }
}

impl Serialize for View {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.subject {
            Subject::Range(report) => json::ReportJson::new(report).serialize(serializer),
            Subject::Run(run) => run.serialize(serializer),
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
        Some(branch) => Subject::Run(Box::new(read_reported_run(context, branch).await?)),
        None => {
            for branch in list_waiting_runs(context)
                .await
                .iter()
                .map(|run| shell_quote(&run.target))
            {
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

/// Scripts tell from `NOT_FOUND` that a run has yet to stop for the first time.
async fn read_reported_run(context: &Context, branch: &str) -> Result<RunState, CliError> {
    let run = read_run(context, branch).await?;
    let has_stopped = run.finished_at.is_some() || run.dir.join(REPORT_FILE).exists();
    if has_stopped || (run.standing.unfinished == 0 && !run.standing.is_running) {
        return Ok(run);
    }

    let hint = "A run writes its report when it stops. If it was killed, repeat the command that started it.";
    let mut error = CliError::new(
        Exit::NotFound,
        "NOT_FOUND",
        format!("this clone has no report on {branch} yet"),
    );
    for (purpose, command) in RunReport(&run).list_next_steps() {
        error = error.next(purpose.to_lowercase(), command);
    }
    Err(error.notes(vec![hint.to_owned()]))
}
