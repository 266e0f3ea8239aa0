//! Reads what needs a person, for `inbox` and the dashboard.

use agentcoord::attention::{Backlog, Omitted};
use agentcoord::settings::keys::STUCK_AFTER;

use super::blocked::{find_blocks, view_needs};
use super::runs::settle_reviews;
use crate::context::Context;
use crate::error::CliError;
use crate::output::needs::NeedView;

/// Also returns how many older needs were left out.
pub(crate) async fn read_inbox(context: &Context) -> Result<(Vec<NeedView>, Omitted), CliError> {
    let store = context.store().await?;
    let (agents, backlog) = tokio::try_join!(biased; store.agents().list(false), Backlog::read(&store))?;

    let omitted = backlog.omitted();
    let stuck_after = context.settings().duration(STUCK_AFTER);
    let (needs, reviews) = settle_reviews(context, backlog.into_needs(&store, &agents, stuck_after).await?).await?;
    let blocks = find_blocks(&store, &agents).await?;

    Ok((view_needs(&needs, &blocks, &reviews), omitted))
}
