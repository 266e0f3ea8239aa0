//! Settles in-doubt requests: those of dead processes and those that callers have given up. A packet that arrives late
//! then has no effect, and journals need not keep the request.

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::op::Actor;
use agentcoord_core::request::VoidRequest;
use agentcoord_core::{Result, boxed};
use agentcoord_fs::Journal;
use agentcoord_fs::journal::InDoubtRequest;

use super::Connection;

/// Settles the in-doubt requests of all dead processes and of this process. The leader calls this periodically.
///
/// # Errors
/// The first failure; the other requests are retried next time.
#[boxed]
pub(crate) async fn settle_all(link: &Connection) -> Result<()> {
    settle_own(link).await?;
    let Some((epoch, journal)) = journal(link).await? else {
        return Ok(());
    };
    let namespace = link.host().namespace();
    for mut orphaned in journal.orphaned(epoch) {
        let requests = orphaned.requests();
        if !requests.is_empty() {
            let csn = void_all(link, &requests).await?;
            orphaned.settled(&requests, csn)?;
        }
        orphaned.tidy(namespace.csn()?);
    }
    Ok(())
}

/// Settles the in-doubt requests in this process' journal, including those of the process that used the same slot
/// before. Commands and sessions call this for themselves.
///
/// # Errors
/// The first failure.
pub(super) async fn settle_own(link: &Connection) -> Result<()> {
    // Usually there are none, and then no engine is opened.
    if link
        .host()
        .journal_if_open()
        .is_none_or(|journal| journal.in_doubt().is_empty())
    {
        return Ok(());
    }
    let Some((_, journal)) = journal(link).await? else {
        return Ok(());
    };
    let in_doubt = journal.in_doubt();
    let csn = void_all(link, &in_doubt).await?;
    journal.settled(&in_doubt, csn)
}

/// Returns the epoch in which Redis serves and this process' journal; none when its answers are not journaled.
async fn journal(link: &Connection) -> Result<Option<(Epoch, Journal)>> {
    let opened = link.opened().await?;
    let journal = opened.journaled().and_then(|_| link.host().journal_if_open());
    Ok(journal.map(|journal| (opened.epoch, journal)))
}

/// Voids the requests that have not been executed. Returns the end of the log afterwards.
#[boxed]
async fn void_all(link: &Connection, in_doubt: &[InDoubtRequest]) -> Result<Csn> {
    for request in in_doubt {
        void(link, request).await?;
    }
    // Read last: what any of these requests has changed is not after this event, so a journal may forget them once the
    // replica has it.
    Ok(link.store().await?.state().await?.csn)
}

async fn void(link: &Connection, request: &InDoubtRequest) -> Result<()> {
    let body = VoidRequest {
        client: request.client.clone(),
        request: request.request,
    };
    let voided = link.run(&Actor::System, body).await?;
    tracing::debug!(client = %request.client, request = %request.request, voided.settled, "settled an abandoned request");
    Ok(())
}
