//! Verification: reads the whole log, with read-ahead, and checks it against its seals and the heads kept outside.

use std::fmt;

use agentcoord_core::audit::chain::Head;
use agentcoord_core::audit::verify::{Finding, Place, Stop, Tampering, Verifier, Witness};
use agentcoord_core::audit::{AuditLog, Extent};
use agentcoord_core::limits::SEAL_RUN;
use agentcoord_core::{Result, Store};
use agentcoord_fs::AuditCheckpoint;
use serde::Serialize;
use tokio::sync::mpsc;

use super::seal;
use crate::connection::Connection;

/// Entries read at once.
const PAGE: u64 = 8 * SEAL_RUN;
/// Pages read ahead.
const AHEAD: usize = 3;

/// Result of a verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Extent of the log and of its seals.
    pub extent: Extent,
    /// The head that the state directory keeps.
    pub kept: Option<Head>,
    /// The last head among the anchors of the caller.
    pub anchored: Option<Head>,
    /// Head of the valid part: the whole log, or the part before the first bad entry.
    pub head: Head,
    /// The first bad entry.
    pub finding: Option<Finding>,
}

/// Entries that were sealed and are not in the log. New entries may be in their places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Missing {
    /// The first one.
    pub first: u64,
    /// The last one.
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
    /// Returns the entries that are missing, if nothing else is wrong. A crash, a power cut, a restored backup or a
    /// person can have removed them.
    #[must_use]
    pub fn missing(&self) -> Option<Missing> {
        let finding = self.finding.as_ref()?;
        let last = [self.kept, self.anchored]
            .into_iter()
            .flatten()
            .map(|head| head.seq)
            .max()?;
        let is_missing = matches!(finding.what, Tampering::Truncated | Tampering::Recomputed);
        (is_missing && finding.seq <= last).then_some(Missing {
            first: finding.seq,
            last,
        })
    }
}

/// Verifies the whole log against its seals, the head that the state directory keeps, and anchors. If the log is valid,
/// seals the entries that are not sealed yet.
///
/// `progress` is called with the number of verified entries.
///
/// # Errors
/// `Corrupt` when the state directory's file is unreadable; others when the engine cannot be reached.
pub async fn verify(connection: &Connection, anchors: Vec<Witness>, mut progress: impl FnMut(u64)) -> Result<Report> {
    let checkpoint = AuditCheckpoint::of(connection.host().namespace());
    let heads = checkpoint.read()?;
    let anchored = anchors.iter().map(|anchor| anchor.head).max_by_key(|head| head.seq);
    let mut witnesses = anchors;
    let file = checkpoint.path().display();
    witnesses.extend(heads.first().map(|head| Witness {
        head: *head,
        kept: file.to_string(),
    }));
    let store = connection.store().await?;
    // Read after the witnesses: the log may have grown since, but it cannot have become shorter.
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
        Some(Stop::Misfit(mut search)) => {
            let mut pages = read_ahead(&store, extent.entries);
            while let Some(page) = pages.recv().await {
                search.look(page?);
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

/// Reads the log in pages, some of them ahead of the receiver.
fn read_ahead(store: &Store, entries: u64) -> mpsc::Receiver<Result<Vec<Place>>> {
    let (sender, pages) = mpsc::channel(AHEAD);
    let store = store.clone();
    tokio::spawn(async move {
        let mut first = 1;
        while first <= entries {
            let last = entries.min(first + PAGE - 1);
            let page = store.inspect(first, last).await;
            let failed = page.is_err();
            // The receiver is dropped when a finding ends the verification.
            if sender.send(page).await.is_err() || failed {
                return;
            }
            first = last + 1;
        }
    });
    pages
}
