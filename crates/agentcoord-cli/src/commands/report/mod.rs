//! `report`: sums up what the agents did in a range of time.

mod json;
mod layout;
mod sections;

use agentcoord_history::History;
use agentcoord_history::report::Report;
use serde::{Serialize, Serializer};

use self::layout::Layout;
use crate::clock::moment;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Format, Page, Render, Stamp};

/// The range, and the format.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Every figure comes from the event log, which keeps the workspace's last 100,000 events. The text output shortens long \
lists, while Markdown and JSON are complete. In JSON, durations are in milliseconds. If the log doesn't go back as far \
as --since, `complete_since` says when its data starts.

Examples:
  agentcoord report --since 8h
  agentcoord report --since yesterday --markdown > report.md")]
pub(crate) struct Args {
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
    report: Report,
    is_markdown: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut layout = Layout::new(page, self.is_markdown);
        sections::write(&mut layout, &self.report);
    }

    fn ids(&self) -> Vec<String> {
        self.report.finished.iter().map(|task| task.id.clone()).collect()
    }
}

impl Serialize for View {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        json::ReportJson::new(&self.report).serialize(serializer)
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

    let history = History::read(&context.store().await?, args.since.0).await?;
    Ok(View {
        report: Report::new(&history.timeline()),
        is_markdown: args.markdown,
    })
}
