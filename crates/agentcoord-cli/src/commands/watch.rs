//! `watch`: prints the workspace's events as they happen.

use agentcoord::core::ids::Csn;
use agentcoord_history::narration::Detail;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::events;

/// Where to begin, and which events to show.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Prints one line per event, or one object with -o jsonl. The JSON stream can also contain three \
        markers. A `gap` marker means that some events are no longer in the log. A `lost` marker means that the \
        backend lost events that you've already seen. An `ahead` marker means that the event given with --since isn't \
        in the log."
)]
pub(crate) struct Args {
    /// Start after the event with this number [default: new events only]
    #[arg(long, value_name = "NUMBER")]
    since: Option<u64>,
    /// Only show events of this kind (can be repeated); `history` covers refusals, landings, checks and builds
    #[arg(long = "noun", value_name = "KIND", value_parser = ["lock", "agent", "task", "board", "approval", "audit", "history"])]
    nouns: Vec<String>,
    /// Also show internal locks, helper sessions, renewals and repeated refusals. JSON output always includes these
    #[arg(long)]
    all: bool,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let stream = context.connection().await?.events(args.since.map(Csn));
    events::print_events(context, stream, args.nouns, Detail::from_flag(args.all)).await
}
