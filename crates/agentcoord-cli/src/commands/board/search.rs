//! `board search`.

use agentcoord::core::board::Search;
use agentcoord_views::board::search::{View, search_threads};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::number;

/// What to look for.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Searches the titles, tags and messages of open and resolved threads for this exact text, ignoring \
     case. Each call scans up to 10,000 messages, then prints a cursor to continue from."
)]
pub(crate) struct Args {
    /// The text to find
    text: String,
    /// Show at most this many threads
    #[arg(long, value_name = "N", default_value = "20", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Continue from the cursor printed by the previous search
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let search = Search {
        text: args.text,
        limit: args.limit.into(),
        cursor: args.cursor,
    };
    search_threads(context, search).await
}
