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

use crate::backend::connection::Connection;

/// Seals up to `most` entries. Returns how many entries the log has, and how many of them are now sealed.
///
/// # Errors
/// `Corrupt` if an entry or the latest seal is missing. Call [`verify`](super::verify) for details.
pub async fn seal(connection: &Connection, most: u64) -> Result<Extent> {
    let store = connection.store().await?;
    // This only decides what to prefetch. If the checkpoint is unreadable, `save_checkpoint` reports that.
    let saved_heads = AuditCheckpoint::new(connection.host().namespace())
        .read()
        .unwrap_or_default();
    let saved_seq = saved_heads.first().map_or(0, |head| head.seq);

    // Usually just one entry has been added since this machine last sealed the log, so prefetch it.
    let prefetch_range = (saved_seq, saved_seq + 1);
    let (mut extent, prefetched) = tokio::try_join!(biased; store.extent(), store.inspect(saved_seq, saved_seq + 1))?;
    let mut prefetched = Some(prefetched);

    let target = extent.entries.min(extent.sealed.saturating_add(most));
    let mut known_heads = Vec::new();
    while extent.sealed < target {
        // Seals are stored in runs of `SEAL_RUN` entries, and a batch never goes past the end of a run.
        let run_end = (extent.sealed / SEAL_RUN + 1) * SEAL_RUN;
        let last = target.min(run_end);

        // Only the first batch can use the prefetched entries, and only if they're the ones that it needs.
        let places = match prefetched.take() {
            Some(places) if (extent.sealed, last) == prefetch_range => places,
            _ => store.inspect(extent.sealed, last).await?,
        };

        let from = find_head(&places, extent.sealed)?;
        let (body, to) = compute_seals(places, from)?;
        let sealed = connection.run(&Actor::System, body).await?.sealed;
        if sealed <= extent.sealed {
            // The log has just been replaced. The next call will seal it.
            break;
        }

        extent.sealed = sealed;
        // Remember both ends of the batch, so that saving the checkpoint usually needs no more reads.
        known_heads = vec![from, to];
    }

    save_checkpoint(connection, &store, extent.sealed, &known_heads).await?;
    Ok(extent)
}

/// Returns the head of the sealed part of the log.
///
/// # Errors
/// `Corrupt` if the latest seal is missing.
pub async fn head(connection: &Connection) -> Result<Head> {
    let store = connection.store().await?;
    read_head(&store, store.extent().await?.sealed).await
}

/// Hashes the entries after `from`. Returns the request that stores their seals, and the head after the last of them.
fn compute_seals(places: Vec<Place>, from: Head) -> Result<(SealAudit, Head)> {
    let mut head = from;
    let mut hashes = String::new();
    let mut labels = String::new();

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
        labels.push_str(&label::for_entry(&record.entry));
    }

    let body = SealAudit {
        after: from.seq,
        hashes,
        labels,
    };
    Ok((body, head))
}

#[boxed]
async fn read_head(store: &Store, seq: u64) -> Result<Head> {
    find_head(&store.inspect(seq, seq).await?, seq)
}

/// Returns the head at entry `seq`, whose seal must be among `places`.
fn find_head(places: &[Place], seq: u64) -> Result<Head> {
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

/// Saves the new head outside the backend, provided that the log still contains the previously saved one.
/// `known_heads` are already known to be in the log, so they don't have to be read again.
#[boxed]
async fn save_checkpoint(connection: &Connection, store: &Store, sealed: u64, known_heads: &[Head]) -> Result<()> {
    let checkpoint = AuditCheckpoint::new(connection.host().namespace());
    let look_up_head = async |seq| match known_heads.iter().find(|head| head.seq == seq) {
        Some(head) => Ok(*head),
        None => read_head(store, seq).await,
    };

    loop {
        // The saved heads are listed newest first.
        let saved = checkpoint.read()?;
        let last = saved.first();
        if sealed == 0 || last.is_some_and(|last| last.seq >= sealed) {
            return Ok(());
        }

        // A head that can't be read from the log counts as changed.
        if let Some(last) = last
            && look_up_head(last.seq).await.ok() != Some(*last)
        {
            // Keep the older head, because it's the evidence of tampering.
            tracing::warn!(
                entry = last.seq,
                "the audit log has changed since it was sealed; run `agentcoord audit verify`"
            );
            return Ok(());
        }

        let mut updated = vec![look_up_head(sealed).await?];
        updated.extend_from_slice(&saved);

        // If another process has saved a head in the meantime, go around again to check that one.
        if checkpoint.replace(&saved, updated)? {
            return Ok(());
        }
    }
}
