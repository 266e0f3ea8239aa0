//! `board list`.

use agentcoord::core::board::{ThreadFilter, ThreadStatus};
use agentcoord_views::board::list::{View, list_threads};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::number;

/// Which threads to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only list threads in this state (repeatable) [default: active and waiting]
    #[arg(long = "status", value_name = "STATE", value_parser = parse_status)]
    statuses: Vec<ThreadStatus>,
    /// Only list threads with this tag
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    /// Only list threads about this path or task
    #[arg(long, value_name = "PATH|ID")]
    link: Option<String>,
    /// Only list threads started by this agent or person, such as amber or human:ada
    #[arg(long = "agent", value_name = "NAME")]
    by: Option<String>,
    /// Show at most this many threads
    #[arg(long, value_name = "N", default_value = "50", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Continue from the cursor printed with the previous page
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

pub(super) fn parse_status(word: &str) -> Result<ThreadStatus, String> {
    ThreadStatus::parse(word).map_err(|_| "expected active, waiting or resolved".to_owned())
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let filter = ThreadFilter {
        statuses: args.statuses,
        tag: args.tag,
        link: args.link,
        posted_by: args.by,
        limit: args.limit.into(),
        cursor: args.cursor,
    };
    list_threads(context, filter).await
}
