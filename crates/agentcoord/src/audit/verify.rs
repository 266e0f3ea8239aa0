//! Verifies the whole log against its seals, and against the heads saved outside the backend.

use std::fmt;

use agentcoord_core::audit::chain::Head;
use agentcoord_core::audit::verify::{Finding, Place, Stop, Tampering, Verifier, Witness};
use agentcoord_core::audit::{AuditLog, Extent};
use agentcoord_core::limits::SEAL_RUN;
use agentcoord_core::{Result, Store};
use agentcoord_fs::AuditCheckpoint;
use agentcoord_system::spawn::spawn;
use serde::Serialize;
use tokio::sync::mpsc;

use super::seal;
use crate::backend::connection::Connection;

/// The number of entries to read at a time.
const PAGE_SIZE: u64 = 8 * SEAL_RUN;
/// The number of pages to read ahead.
const READ_AHEAD_PAGES: usize = 3;

/// The result of verifying the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// How many entries the log has, and how many of them are sealed.
    pub extent: Extent,
    /// The head that's saved in the state directory.
    pub kept: Option<Head>,
    /// The latest head among the anchors that the caller supplied.
    pub anchored: Option<Head>,
    /// The last valid head. This is the end of the log, or the entry just before the first bad one.
    pub head: Head,
    /// The first bad entry, if there is one.
    pub finding: Option<Finding>,
}

/// A range of entries that were sealed but are no longer in the log. New entries may have taken their place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Missing {
    /// The sequence number of the first missing entry.
    pub first: u64,
    /// The sequence number of the last missing entry.
    pub last: u64,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self { first, last } if first == last => write!(f, "entry {first}"),
            Self { first, last } => write!(f, "entries {first} to {last}"),
        }
    }
}

impl Report {
    /// Returns the missing entries, provided that nothing else is wrong. They may have been lost to a crash, a power
    /// failure or a restore from backup, or someone may have deleted them.
    #[must_use]
    pub fn missing(&self) -> Option<Missing> {
        let finding = self.finding.as_ref()?;
        let heads = [self.kept, self.anchored].into_iter().flatten();
        let last = heads.map(|head| head.seq).max()?;

        let is_missing = matches!(finding.what, Tampering::Truncated | Tampering::Recomputed);
        (is_missing && finding.seq <= last).then_some(Missing {
            first: finding.seq,
            last,
        })
    }
}

/// Verifies the whole log against its seals, the head saved in the state directory, and `anchors`. If the log is valid,
/// this also seals any unsealed entries.
///
/// `progress` is called with the number of entries verified so far.
///
/// # Errors
/// `Corrupt` if the head saved in the state directory is unreadable. This also fails if the backend is unreachable.
pub async fn verify(connection: &Connection, anchors: Vec<Witness>, mut progress: impl FnMut(u64)) -> Result<Report> {
    let checkpoint = AuditCheckpoint::new(connection.host().namespace());
    let heads = checkpoint.read()?;
    let anchored = anchors.iter().map(|anchor| anchor.head).max_by_key(|head| head.seq);

    let mut witnesses = anchors;
    let file = checkpoint.path().display();
    witnesses.extend(heads.first().map(|head| Witness {
        head: *head,
        kept: file.to_string(),
    }));

    let store = connection.store().await?;
    // Read this after the witnesses, because the log may have grown in the meantime but can't have shrunk.
    let mut extent = store.extent().await?;
    let mut verifier = Verifier::new(extent, witnesses).with_history(heads);

    let mut pages = read_ahead(&store, extent.entries);
    let mut stopped = None;
    while let Some(page) = pages.recv().await {
        if let Err(stop) = verifier.check(page?) {
            stopped = Some(stop);
            break;
        }
        progress(verifier.head().seq);
    }
    drop(pages);

    let head = verifier.head();
    let finding = match stopped {
        None => verifier.end().err(),
        Some(Stop::Found(finding)) => Some(finding),
        // An entry doesn't match its seal. It takes a second pass over the log to work out what happened to it.
        Some(Stop::Misfit(mut search)) => {
            let mut pages = read_ahead(&store, extent.entries);
            while let Some(page) = pages.recv().await {
                search.examine(page?);
            }
            Some(search.conclude())
        }
    };

    if finding.is_none() {
        let sealed = seal::seal(connection, extent.entries - extent.sealed).await?.sealed;
        extent.sealed = sealed.min(extent.entries);
    }
    let kept = checkpoint.read()?.first().copied();
    Ok(Report {
        extent,
        kept,
        anchored,
        head,
        finding,
    })
}

/// Streams the log in pages, staying a few pages ahead of the receiver.
fn read_ahead(store: &Store, entries: u64) -> mpsc::Receiver<Result<Vec<Place>>> {
    let (sender, pages) = mpsc::channel(READ_AHEAD_PAGES);
    let store = store.clone();

    spawn(async move {
        let mut first = 1;
        while first <= entries {
            let last = entries.min(first + PAGE_SIZE - 1);
            let page = store.inspect(first, last).await;
            let failed = page.is_err();

            // The receiver is dropped when verification stops early at a bad entry.
            if sender.send(page).await.is_err() || failed {
                return;
            }
            first = last + 1;
        }
    });
    pages
}
