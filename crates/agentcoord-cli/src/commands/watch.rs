//! `watch`: prints the events of the workspace as they happen.

use agentcoord::core::ids::Csn;

use crate::context::Context;
use crate::error::CliError;
use crate::events;
use crate::exit::Exit;

/// Where to begin, and which events to show.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "One line per event; with -o jsonl one object. {\"gap\": {\"from\", \"to\"}} stands for events that \
     the log no longer keeps, {\"lost\": ..} for events that were shown and that the store has lost since. {\"ahead\": \
     {\"since\", \"last\"}} says that the log does not have the event of --since."
)]
pub(crate) struct Args {
    /// Start after the event with this number [default: new events only]
    #[arg(long, value_name = "CSN")]
    since: Option<u64>,
    /// Only events of this noun; repeat for several
    #[arg(long = "noun", value_name = "NOUN", value_parser = ["lock", "agent", "task", "board", "approval", "audit"])]
    nouns: Vec<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let stream = context.connection().await?.events(args.since.map(Csn));
    events::print_events(context, stream, args.nouns).await
}
