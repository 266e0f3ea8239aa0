//! Waits for, or cancels, a landing whose worker was started before an upgrade from 45eb191e.

use std::time::Duration;

use agentcoord::settings::Settings;
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord_git::Checkout;
use agentcoord_land::{Delivery, Position, Queue, Target};
use agentcoord_system::signals::{Signal, send};
use tokio::time::Instant;

use super::view::View;
use crate::error::CliError;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits for such a worker to exit, after which [`Queue::open`] imports its outcome. Returns the command's result if it
/// doesn't exit in time, or has been cancelled.
pub(super) async fn finish_older_landing(
    settings: &Settings,
    checkout: &Checkout,
    is_cancelled: bool,
    deadline: Option<Instant>,
) -> Result<Option<View>, CliError> {
    let Some((branch, process)) = Queue::find_older_landing(checkout) else {
        return Ok(None);
    };
    let onto = Target::find(&checkout.git, settings.value(LAND_ONTO), Delivery::Local)?.branch;

    if is_cancelled {
        send(process, Signal::TERM);
    }
    while Queue::find_older_landing(checkout).is_some() {
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(Some(View::waiting(branch, onto, Position::default())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    // A cancelled landing leaves no entry.
    let has_outcome = Queue::open(checkout, Some(&onto))?
        .find(&branch)?
        .is_some_and(|entry| entry.outcome.is_some());
    Ok((is_cancelled && !has_outcome).then(|| View::cancelled_on_request(branch, onto)))
}
