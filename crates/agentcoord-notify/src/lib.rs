//! Sends a notification to a phone, a webhook or the desktop whenever something needs a person, for `agentcoord notify`.
//! On a phone, approvals come with buttons for voting.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod approvals;
mod channels;
mod message;
mod outage;
mod watcher;

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::feed::MIN_REFRESH_INTERVAL;
use futures_util::future::select_all;

use crate::approvals::ApprovalButtons;
pub use crate::channels::{Channel, Topics, parse_url};
pub use crate::message::Disclosure;
use crate::watcher::RepositoryWatcher;

/// Sends notifications about these workspaces until the future is dropped. Only the `approvable_types` of action get an
/// Approve button, or all of them if that's empty.
///
/// # Errors
/// Fails on a backend error that waiting won't fix.
pub async fn send_notifications(
    contexts: &[&Context],
    mut channel: Channel,
    approvable_types: &[String],
    disclosure: Disclosure,
) -> Result<!, CliError> {
    let mut watchers = Vec::new();
    for context in contexts {
        context.attach_user_interface();
        let buttons = ApprovalButtons::new(approvable_types.to_vec());
        watchers.push(RepositoryWatcher::open(context, buttons, disclosure).await?);
    }

    let mut housekeeping = select_all(contexts.iter().map(|context| Box::pin(context.run_upkeep())));
    loop {
        announce_new_needs(&mut watchers, &channel).await?;

        tokio::select! {
            result = wait_for_any_change(&mut watchers) => result?,
            code = channel.next_button_press() => {
                // Only the repository that sent the button recognizes its code.
                for watcher in &mut watchers {
                    watcher.handle_button_press(&code, &channel).await;
                }
            }
            (never, ..) = &mut housekeeping => match never {},
        }
    }
}

async fn announce_new_needs(watchers: &mut [RepositoryWatcher<'_>], channel: &Channel) -> Result<(), CliError> {
    for watcher in watchers {
        watcher.check(channel).await?;
    }
    Ok(())
}

/// Waits until something changes in any repository, or until it's time to check again anyway.
async fn wait_for_any_change(watchers: &mut [RepositoryWatcher<'_>]) -> Result<(), CliError> {
    tokio::time::sleep(MIN_REFRESH_INTERVAL).await;

    let intervals = watchers.iter().map(RepositoryWatcher::poll_interval);
    let interval = intervals.min().unwrap_or_default();

    let changes = watchers.iter_mut().map(|watcher| Box::pin(watcher.wait_for_change()));
    match tokio::time::timeout(interval, select_all(changes)).await {
        Ok((result, ..)) => result,
        Err(_elapsed) => Ok(()),
    }
}
