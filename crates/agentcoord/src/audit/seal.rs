//! Sealing hashes new entries and stores the hashes alongside them. The latest hash is also saved outside the backend.
//!
//! Appending never waits for this. The leader seals new entries within seconds, and the audit commands seal the log
//! before they return.

use agentcoord_core::audit::chain::Head;
use agentcoord_core::audit::verify::{Place, Stored};
use agentcoord_core::audit::{AuditLog, Extent, SealAudit, label};
use agentcoord_core::limits::SEAL_RUN;
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, Store, boxed};
use agentcoord_fs::AuditCheckpoint;

use crate::connection::Connection;

/// Seals up to `most` entries. Returns how many entries the log has, and how many of them are now sealed.
///
/// # Errors
/// `Corrupt` if an entry or the latest seal is missing. Call [`verify`](super::verify) for details.
pub async fn seal(connection: &Connection, most: u64) -> Result<Extent> {
    let store = connection.store().await?;
    let kept = AuditCheckpoint::of(connection.host().namespace()).read().ok();
    let kept = kept
        .and_then(|heads| heads.first().map(|head| head.seq))
        .unwrap_or_default();
    // Usually just one entry has been added since this machine last sealed the log, so prefetch it.
    let ahead = (kept, kept + 1);
    let (mut extent, places) = tokio::try_join!(biased; store.extent(), store.inspect(ahead.0, ahead.1))?;
    let mut places = Some(places);
    let goal = extent.entries.min(extent.sealed.saturating_add(most));
    let mut heads = Vec::new();
    while extent.sealed < goal {
        let run_ends = (extent.sealed / SEAL_RUN + 1) * SEAL_RUN;
        let wanted = (extent.sealed, goal.min(run_ends));
        let places = match places.take().filter(|_| wanted == ahead) {
            Some(places) => places,
            None => store.inspect(wanted.0, wanted.1).await?,
        };
        let from = head_in(&places, extent.sealed)?;
        let (body, to) = seals(places, from)?;
        let sealed = connection.run(&Actor::System, body).await?.sealed;
        if sealed <= extent.sealed {
            // The log has just been replaced. The next call will seal it.
            break;
        }
        extent.sealed = sealed;
        heads = vec![from, to];
    }
    keep(connection, &store, extent.sealed, &heads).await?;
    Ok(extent)
}

/// Returns the head of the sealed part of the log.
///
/// # Errors
/// `Corrupt` if the latest seal is missing.
pub async fn head(connection: &Connection) -> Result<Head> {
    let store = connection.store().await?;
    head_at(&store, store.extent().await?.sealed).await
}

fn seals(places: Vec<Place>, from: Head) -> Result<(SealAudit, Head)> {
    let (mut head, mut hashes, mut labels) = (from, String::new(), String::new());
    for place in places.into_iter().filter(|place| place.seq > from.seq) {
        let Stored::Entry(record) = place.stored else {
            let source = Some("it cannot be sealed; run `agentcoord audit verify` for details".into());
            return Err(Error::Corrupt {
                key: format!("audit/{}", place.seq),
                source,
            });
        };
        head = head.then(record.at, &record.entry);
        hashes.push_str(&head.hash.to_string());
        labels.push_str(&label::of(&record.entry));
    }
    Ok((
        SealAudit {
            after: from.seq,
            hashes,
            labels,
        },
        head,
    ))
}

#[boxed]
async fn head_at(store: &Store, seq: u64) -> Result<Head> {
    head_in(&store.inspect(seq, seq).await?, seq)
}

fn head_in(places: &[Place], seq: u64) -> Result<Head> {
    if seq == 0 {
        return Ok(Head::START);
    }
    let seal = places
        .iter()
        .find(|place| place.seq == seq)
        .and_then(|place| place.seal);
    let hash = seal.ok_or_else(|| Error::Corrupt {
        key: format!("seal of audit/{seq}"),
        source: None,
    })?;
    Ok(Head { seq, hash })
}

/// Saves the new head outside the backend, provided that the log still contains the previously saved one. `heads` are
/// already known to be in the log.
#[boxed]
async fn keep(connection: &Connection, store: &Store, sealed: u64, heads: &[Head]) -> Result<()> {
    let checkpoint = AuditCheckpoint::of(connection.host().namespace());
    let at = async |seq| match heads.iter().find(|head| head.seq == seq) {
        Some(head) => Ok(*head),
        None => head_at(store, seq).await,
    };
    loop {
        let kept = checkpoint.read()?;
        let last = kept.first();
        if sealed == 0 || last.is_some_and(|last| last.seq >= sealed) {
            return Ok(());
        }
        if let Some(last) = last
            && at(last.seq).await.ok() != Some(*last)
        {
            // Keep the older head, because it's the evidence of tampering.
            tracing::warn!(
                entry = last.seq,
                "the audit log has changed since it was sealed; run `agentcoord audit verify`"
            );
            return Ok(());
        }
        let heads = [&[at(sealed).await?], &kept[..]].concat();
        // If another process has saved a head in the meantime, go around again to check that one.
        if checkpoint.replace(&kept, heads)? {
            return Ok(());
        }
    }
}
