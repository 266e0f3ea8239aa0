//! `board list`.

use agentcoord::Store;
use agentcoord::core::board::{Thread, ThreadFilter, ThreadStatus};
use agentcoord::core::store::Backend;
use serde::Serialize;

use super::view::{ThreadView, grid};
use crate::context::Context;
use crate::error::CliError;
use crate::number;
use crate::output::{Page, Render, Total, items};

/// Which threads to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only list threads in this state (repeatable) [default: active and waiting]
    #[arg(long = "status", value_name = "STATE", value_parser = status)]
    statuses: Vec<ThreadStatus>,
    /// Only list threads with this tag
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    /// Only list threads about this path or task
    #[arg(long, value_name = "PATH|ID")]
    link: Option<String>,
    /// Only list threads started by this agent or person, such as amber or human:ada
    #[arg(long = "agent", alias = "by", value_name = "NAME")]
    by: Option<String>,
    /// Show at most this many threads
    #[arg(long, value_name = "N", default_value = "50", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Continue from the cursor printed with the previous page
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

pub(super) fn status(word: &str) -> Result<ThreadStatus, String> {
    ThreadStatus::parse(word).map_err(|_| "expected active, waiting or resolved".to_owned())
}

/// We stop counting matching threads at this number.
const COUNTED: usize = 1_000;

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<ThreadView>,
    cursor: Option<String>,
    #[serde(flatten)]
    total: Total,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.list(
            grid(&self.items).or_line("no threads"),
            self.total,
            "agentcoord board",
            self.cursor.as_deref(),
        );
    }

    items!(|thread| thread.id.clone());
}

/// Lists threads.
///
/// # Errors
/// `INVALID` for an invalid cursor.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let filter = ThreadFilter {
        statuses: args.statuses,
        tag: args.tag,
        link: args.link,
        posted_by: args
            .by
            .map(|by| if by.contains(':') { by } else { format!("agent:{by}") }),
        limit: args.limit.into(),
        cursor: args.cursor,
    };
    let store = context.store().await?;
    let (items, cursor) = read(&store, filter.clone()).await?;
    let total = match (&filter.cursor, &cursor) {
        (None, None) => Total::exactly(items.len()),
        // A cursor doesn't record how many threads came before it, so count from the beginning.
        _ => {
            let (found, rest) = read(
                &store,
                ThreadFilter {
                    cursor: None,
                    limit: COUNTED,
                    ..filter
                },
            )
            .await?;
            if rest.is_none() {
                Total::exactly(found.len())
            } else {
                Total::at_least(found.len())
            }
        }
    };
    Ok(View {
        items: items.into_iter().map(ThreadView::from).collect(),
        cursor,
        total,
    })
}

/// Returns matching threads, and the cursor to continue from.
async fn read(store: &Store, mut filter: ThreadFilter) -> Result<(Vec<Thread>, Option<String>), CliError> {
    let mut items = Vec::new();
    loop {
        // The backend scans a limited number of threads per page, so a short page isn't necessarily the last.
        let page = store.board().list(&filter).await?;
        filter.limit -= page.items.len();
        items.extend(page.items);
        filter.cursor = page.cursor;
        if filter.cursor.is_none() || filter.limit == 0 {
            return Ok((items, filter.cursor));
        }
    }
}
