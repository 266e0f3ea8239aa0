//! Resolves in-doubt requests, which belong to dead processes or were abandoned by their callers. After that, a packet
//! that arrives late has no effect, and the journals no longer need to keep the request.

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::op::Actor;
use agentcoord_core::request::VoidRequest;
use agentcoord_core::{Result, boxed};
use agentcoord_fs::Journal;
use agentcoord_fs::journal::InDoubtRequest;

use super::Connection;

/// Resolves the in-doubt requests of this process and all dead ones. The leader calls this periodically.
///
/// # Errors
/// Returns the first failure. The remaining requests are retried next time.
#[boxed]
pub(crate) async fn resolve_all(connection: &Connection) -> Result<()> {
    resolve_own(connection).await?;
    let Some((epoch, journal)) = active_journal(connection).await? else {
        return Ok(());
    };

    let namespace = connection.host().namespace();
    for mut orphaned in journal.orphaned_slots(epoch) {
        let requests = orphaned.in_doubt_requests();
        if !requests.is_empty() {
            let csn = void_all(connection, &requests).await?;
            orphaned.mark_resolved(&requests, csn)?;
        }
        orphaned.prune(namespace.csn()?);
    }
    Ok(())
}

/// Resolves the in-doubt requests in this process's journal, including any left by the previous process in the same
/// slot. Commands and sessions call this for themselves.
///
/// # Errors
/// Returns the first failure.
pub(super) async fn resolve_own(connection: &Connection) -> Result<()> {
    // There usually aren't any, so avoid opening the backend.
    let open_journal = connection.host().journal_if_open();
    if open_journal.is_none_or(|journal| journal.in_doubt_requests().is_empty()) {
        return Ok(());
    }
    let Some((_, journal)) = active_journal(connection).await? else {
        return Ok(());
    };

    let in_doubt = journal.in_doubt_requests();
    let csn = void_all(connection, &in_doubt).await?;
    journal.mark_resolved(&in_doubt, csn)
}

/// Returns the current Redis epoch and this process's journal, or `None` if replies aren't being journaled.
async fn active_journal(connection: &Connection) -> Result<Option<(Epoch, Journal)>> {
    let opened = connection.opened().await?;
    let journal = opened.journaled().and_then(|_| connection.host().journal_if_open());
    Ok(journal.map(|journal| (opened.epoch, journal)))
}

/// Voids the requests that haven't run. Returns the position of the end of the log afterwards.
#[boxed]
async fn void_all(connection: &Connection, in_doubt: &[InDoubtRequest]) -> Result<Csn> {
    for request in in_doubt {
        void_request(connection, request).await?;
    }

    // Read this last. None of these requests changed anything after this event, so a journal may forget them once the
    // replica has it.
    Ok(connection.store().await?.state().await?.csn)
}

async fn void_request(connection: &Connection, request: &InDoubtRequest) -> Result<()> {
    let body = VoidRequest {
        client: request.client.clone(),
        request: request.request,
    };

    let voided = connection.run(&Actor::System, body).await?;
    tracing::debug!(client = %request.client, request = %request.request, voided.settled, "resolved in-doubt request");
    Ok(())
}
