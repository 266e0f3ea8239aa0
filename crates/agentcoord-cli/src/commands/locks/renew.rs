//! `locks renew`: moves a lock's deadline. Paths that were locked together share one deadline, so they're all renewed.

use std::time::Duration;

use agentcoord::core::lock::RenewLock;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::locks::view::GrantView;
use agentcoord_views::output::{Page, Render, items};
use serde::Serialize;

use super::selection::{LockSelector, SelectedLock};

/// What to renew, and for how long.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    selector: LockSelector,
    /// How long the locks should last, starting now
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    ttl: Duration,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<GrantView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if self.items.is_empty() {
            page.line("nothing to renew");
        }
        for grant in &self.items {
            grant.print("renewed", page);
        }
    }

    items!(|grant| grant.id.clone());
}

/// Renews the locks.
///
/// # Errors
/// `STALE` if the caller doesn't hold one of the paths.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let connection = context.connection().await?;
    let renew = async |selected: &SelectedLock| {
        let body = RenewLock {
            number: selected.number,
            ttl: Some(duration::millis(args.ttl)),
        };
        connection.run(&selected.actor, body).await
    };
    let selection = args.selector.resolve(context).await?;
    let grants = args
        .selector
        .for_each_lock(context, selection, "renewed", renew)
        .await?;

    Ok(View {
        items: grants.into_iter().map(|grant| GrantView::new(context, grant)).collect(),
    })
}
