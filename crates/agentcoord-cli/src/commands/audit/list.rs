//! `audit list`.

use agentcoord_views::audit::list::{Search, View, search_log};
use agentcoord_views::clock::moment;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Stamp;

use crate::number;

/// Which entries to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// How far back to go: a time (2026-01-31T12:00:00Z) or a duration (2h)
    #[arg(long, value_name = "DURATION|TIME", value_parser = moment::parse_past, allow_hyphen_values = true)]
    since: Option<Stamp>,
    /// Only show entries by this agent or person
    #[arg(long, value_name = "NAME")]
    agent: Option<String>,
    /// Only show entries of this type, such as `rejected`
    #[arg(long = "type", value_name = "TYPE")]
    decision_type: Option<String>,
    /// Only show entries that contain all these words
    #[arg(long, value_name = "WORDS")]
    text: Option<String>,
    /// Maximum number of entries to show
    #[arg(long, value_name = "N", default_value = "50", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Show older entries, starting from the cursor printed by the previous page
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<u64>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let search = Search {
        since: args.since,
        agent: args.agent,
        decision_type: args.decision_type,
        text: args.text,
        limit: args.limit,
        cursor: args.cursor,
        ..Search::default()
    };
    search_log(context, search).await
}
