//! Locks whichever of several files are free, or waits for the first one, as `locks acquire --any` does.

use agentcoord::Result;
use agentcoord::backend::Connection;
use agentcoord::core::lock::{Acquire, AcquireLock, Conflict, Grant, ReleaseLock};
use agentcoord::core::op::Actor;
use agentcoord::internal::Spelling;
use futures_util::future::select_all;

/// The outcome of a request that may have locked only some of its files.
pub(crate) struct PartialAcquire {
    pub(crate) outcome: Acquire,
    /// What blocks the files that were left out.
    pub(crate) skipped: Vec<Conflict>,
}

impl From<Acquire> for PartialAcquire {
    fn from(outcome: Acquire) -> Self {
        let skipped = Vec::new();
        Self { outcome, skipped }
    }
}

/// Locks the files that are free right now.
pub(crate) async fn acquire_free(
    connection: &Connection,
    actor: &Actor,
    request: &AcquireLock,
) -> Result<PartialAcquire> {
    // With a wait, a single busy file would keep the request for all of them in the queue.
    let mut request = AcquireLock {
        wait: Some(0),
        ..request.clone()
    };
    let spelling = Spelling::of(&connection.config().root);
    let mut skipped = Vec::new();

    // A request is all or nothing, so we ask again without the busy files. Another agent may lock more in between.
    while !request.paths.is_empty() {
        match connection.acquire(actor, request.clone()).await? {
            Acquire::Contended { conflicts } => {
                request
                    .paths
                    .retain(|path| !conflicts.iter().any(|conflict| spelling.overlaps(&conflict.path, path)));
                skipped.extend(conflicts);
            }
            outcome => return Ok(PartialAcquire { outcome, skipped }),
        }
    }
    Ok(Acquire::Contended { conflicts: skipped }.into())
}

/// Queues for each file separately, and returns the first outcome. Call `settle` on the connection afterward to
/// withdraw the other requests and release whatever they've locked in the meantime.
///
/// A deadlock counts as an outcome even though another file might become free, because that file's holder is waiting
/// for the caller, who can do something about it.
///
/// # Panics
/// If the request has no paths.
pub(crate) async fn acquire_first(connection: &Connection, actor: &Actor, request: &AcquireLock) -> Result<Acquire> {
    let waits = request.paths.iter().map(|path| {
        let single = AcquireLock {
            paths: vec![path.clone()],
            ..request.clone()
        };
        Box::pin(connection.acquire(actor, single))
    });

    let (outcome, ..) = select_all(waits).await;
    outcome
}

/// Extends a grant from [`acquire_first`] with any other files that are now free. Files often become free together, for
/// example when a commit releases them.
pub(crate) async fn add_free_files(
    connection: &Connection,
    actor: &Actor,
    request: &AcquireLock,
    first: Grant,
) -> Result<PartialAcquire> {
    let PartialAcquire { outcome, skipped } = acquire_free(connection, actor, request).await?;
    let Acquire::Granted(all) = outcome else {
        let outcome = Acquire::Granted(first);
        return Ok(PartialAcquire { outcome, skipped });
    };

    // The new lock includes the first file. The caller only learns the new ID, so it couldn't release the first lock.
    if all.number != first.number {
        let release = ReleaseLock {
            number: first.number,
            paths: Vec::new(),
        };
        connection.run(actor, release).await?;
    }

    let outcome = Acquire::Granted(Grant {
        reacquired: false,
        ..all
    });
    Ok(PartialAcquire { outcome, skipped })
}
