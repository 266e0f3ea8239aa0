//! `inbox`: lists what needs a person.

use agentcoord::attention::{Backlog, Omitted};
use agentcoord::core::store::Backend;
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_caller::is_agent;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::blocked::{find_blocks, view_needs};
use crate::operations::runs::settle_reviews;
use crate::output::needs::{self, NeedView};
use crate::output::{Page, Render, items};

/// Whether to check or to show the inbox.
#[derive(Debug, clap::Args)]
#[command(after_help = "In JSON output, an item's `blocks` field lists any tasks that it's holding up.")]
pub(crate) struct Args {
    /// Exit with code 8 if anything needs your attention
    #[arg(long)]
    check: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<NeedView>,
    #[serde(skip_serializing_if = "needs::is_complete")]
    omitted: Omitted,
    #[serde(skip)]
    check: bool,
    #[serde(skip)]
    is_for_agent: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        needs::add_table(page, &self.items, self.omitted, page.rows(), self.is_for_agent);
    }

    items!(|need| need.id.clone());

    fn exit(&self) -> Exit {
        if self.check && !self.items.is_empty() {
            Exit::CheckFailed
        } else {
            Exit::Done
        }
    }
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let store = context.store().await?;
    let (agents, backlog) = tokio::try_join!(biased; store.agents().list(false), Backlog::read(&store))?;

    let omitted = backlog.omitted();
    let stuck_after = context.settings().duration(STUCK_AFTER);
    let needs = settle_reviews(context, backlog.into_needs(&store, &agents, stuck_after).await?).await?;
    let blocks = find_blocks(&store, &agents).await?;

    Ok(View {
        items: view_needs(&needs, &blocks),
        omitted,
        check: args.check,
        is_for_agent: is_agent(context.settings()),
    })
}
