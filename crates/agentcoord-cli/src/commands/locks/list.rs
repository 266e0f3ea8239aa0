//! `locks list`.

use agentcoord::core::store::Backend;
use serde::Serialize;

use super::view::{LockView, roles};
use crate::context::Context;
use crate::context::agent_filter::AgentFilter;
use crate::error::CliError;
use crate::output::text::brief;
use crate::output::{Grid, Page, Render, Tone, Total, ago, items};

/// Which locks to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    whose: AgentFilter,
    /// Maximum number of rows
    #[arg(long, value_name = "N", default_value = "50")]
    limit: usize,
}

/// Locks, by path.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<LockView>,
    #[serde(flatten)]
    total: Total,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.list(
            grid(&self.items).or_line("nothing is locked"),
            self.total,
            "agentcoord locks",
            None,
        );
    }

    items!(|lock| lock.path.clone());
}

fn grid(items: &[LockView]) -> Grid {
    let mut grid = Grid::new(["PATH", "HOLDER", "SINCE", "ENDS", "WAITING", "INTENT"])
        .prose(["INTENT"])
        .path("PATH");
    for lock in items {
        let names: Vec<&str> = lock.waiters.iter().map(|w| w.agent.name.as_str()).collect();
        let cells = [
            lock.path.clone(),
            lock.holder.as_ref().map_or("-", |who| &who.name).to_owned(),
            lock.since.map(ago).unwrap_or_default(),
            lock.deadline.map(|at| at.ahead()).unwrap_or_default(),
            brief(&names),
            lock.intent.clone().unwrap_or_default(),
        ];
        let tone = if names.is_empty() { Tone::Plain } else { Tone::Warn };
        grid.row(tone, cells).about("locks show", &lock.path, lock.standing());
    }
    grid
}

/// Lists locks.
///
/// # Errors
/// When the engine cannot be reached.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    of(context, args.whose.agent(context).await?.as_deref(), args.limit).await
}

/// Returns the locks that an agent holds or waits for, or all locks.
///
/// # Errors
/// When the engine cannot be reached.
pub(crate) async fn of(context: &Context, agent: Option<&str>, limit: usize) -> Result<View, CliError> {
    let store = context.store().await?;
    let connection = context.connection().await?;
    let (paths, agents) = loop {
        let read = tokio::try_join!(biased; store.locks().list(), store.agents().list(false))?;
        // Otherwise the list would name holders that have crashed.
        if !connection.evict_ended(&read.1).await {
            break read;
        }
    };
    let roles = roles(agents);
    let mut items: Vec<_> = paths
        .into_iter()
        .flat_map(|(path, state)| LockView::of(&path, state, &roles))
        .collect();
    items.retain(|lock| agent.is_none_or(|name| lock.concerns(name)));
    let total = Total::exactly(items.len());
    items.truncate(limit);
    Ok(View { items, total })
}
