//! Locks whichever of several files are free, or waits for the first one, for `locks acquire --any`.

use agentcoord::core::lock::{Acquire, AcquireLock, Conflict};
use agentcoord::core::op::Actor;
use agentcoord::{Connection, Result};
use futures_util::future::select_all;

/// Locks the files that are free, without waiting. Also returns what blocks the others.
pub(crate) async fn free(
    connection: &Connection,
    actor: &Actor,
    body: &AcquireLock,
) -> Result<(Acquire, Vec<Conflict>)> {
    let mut taken = Vec::new();
    // With a wait, one taken file would keep the request for all of them in the queue.
    let mut body = AcquireLock {
        wait: Some(0),
        ..body.clone()
    };
    while !body.paths.is_empty() {
        match connection.acquire(actor, body.clone()).await? {
            Acquire::Contended { conflicts } => {
                // A lock is all or nothing, so the rest is asked for again. Another agent can take one of the rest
                // meanwhile, hence the loop.
                body.paths
                    .retain(|path| !conflicts.iter().any(|conflict| conflict.path.overlaps(path)));
                taken.extend(conflicts);
            }
            outcome => return Ok((outcome, taken)),
        }
    }
    Ok((Acquire::Contended { conflicts: taken }, Vec::new()))
}

/// Waits in the queue of each file, and returns the first answer. The caller settles the connection: that withdraws the other
/// requests, and releases what they have locked meanwhile.
///
/// A deadlock is an answer too, although another file may become free: its holder waits for the caller, which can help.
///
/// # Panics
/// For a request without a path.
pub(crate) async fn first(connection: &Connection, actor: &Actor, body: &AcquireLock) -> Result<Acquire> {
    let wait = |path| {
        connection.acquire(
            actor,
            AcquireLock {
                paths: vec![path],
                ..body.clone()
            },
        )
    };
    let (answer, ..) = select_all(body.paths.iter().cloned().map(|path| Box::pin(wait(path)))).await;
    answer
}
