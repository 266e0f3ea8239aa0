//! Deletes a namespace from Redis. The namespace is closed first, so that no step runs in it and no process mistakes
//! partial data for the whole. Then its keys are deleted, ending with the meta record. If that's interrupted, another
//! call finishes the job.

use agentcoord_core::op::decode;
use agentcoord_core::record::State;
use agentcoord_core::{Result, script};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{self, Keys, STATE};
use crate::namespace::Meta;
use crate::snapshot::Cursor;
use crate::wire::{Live, call_server, with_server};

/// The result of [`retire`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// The namespace was closed permanently, by this call or an earlier one that was interrupted. Holds the number of
    /// keys deleted.
    Closed(u64),
    /// The namespace is still open, because its state shows this many live sessions.
    Lived(i64),
    /// The namespace is still open, because it was written to or recreated after its state was read.
    Changed,
}

/// Closes a namespace permanently, as long as it still matches `seen`. An active namespace is only closed if it has no
/// live sessions and hasn't been written to since that was checked. A `copy` is no longer active, so it's closed even
/// if its state lists sessions.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived. It's safe to retry.
pub async fn retire(url: &RedisUrl, namespace: &str, seen: &Meta, copy: bool, deadlines: Deadlines) -> Result<Closing> {
    let keys = &Keys::new(namespace, &seen.generation)?;
    let attempt = |live: Live| async move {
        let bytes: Option<Vec<u8>> = live.call(redis::cmd("HGET").arg(keys.hot()).arg(STATE)).await?;
        let bytes = bytes.unwrap_or_default();
        let sessions = if bytes.is_empty() || copy {
            0
        } else {
            sessions(keys, &bytes)?
        };
        if sessions > 0 {
            return Ok(Closing::Lived(sessions));
        }
        let mut command = redis::cmd("EVAL");
        command
            .arg(script::RETIRE)
            .arg(4)
            .arg(keys.meta())
            .arg(keys.hot())
            .arg(keys.index())
            .arg(keys.events());
        // The script compares the state, because a session may have started since it was read.
        command.arg(&seen.instance).arg(u8::from(copy)).arg(bytes);
        let gone: i64 = live.call(&command).await?;
        Ok(u64::try_from(gone).map_or(Closing::Changed, Closing::Closed))
    };
    with_server(url, deadlines, attempt).await.map_err(Fault::without_epoch)
}

fn sessions(keys: &Keys, bytes: &[u8]) -> Result<i64, Fault> {
    let state: Result<State> = decode(bytes, "the shared state");
    let corrupt = |error: agentcoord_core::Error| Fault::Corrupt {
        key: keys.hot(),
        detail: error.to_string(),
    };
    Ok(state.map_err(corrupt)?.counts.sessions)
}

/// Deletes all of a closed namespace's keys, in every generation, and returns how many there were.
///
/// # Errors
/// `Unavailable` if the request to Redis fails. Some keys may remain, and the namespace stays closed.
pub async fn purge(url: &RedisUrl, namespace: &str, instance: &str, deadlines: Deadlines) -> Result<u64> {
    let meta = &keys::meta(namespace)?;
    // A cluster node only lists its own keys, so send a keyed command first to get redirected to the right node.
    let (_, live) = call_server::<u64>(url, redis::cmd("EXISTS").arg(meta), deadlines).await?;
    // The meta record stays until the end, because it keeps the namespace closed.
    let gone = sweep(&live, keys::all(namespace)?, |key| key != meta, || async { Ok(true) }).await?;
    // The script only deletes the record if it still belongs to the closed namespace.
    let mut last = redis::cmd("EVAL");
    last.arg(script::REMOVE).arg(1).arg(meta).arg(instance);
    Ok(gone + live.call::<u64>(&last).await.map_err(Fault::without_epoch)?)
}

/// Deletes the keys that match both `pattern` and `is_meant`, for as long as `may_go` returns `true`. Returns how many
/// were deleted.
pub(crate) async fn sweep<F: Future<Output = Result<bool>>>(
    live: &Live,
    pattern: String,
    is_meant: impl Fn(&str) -> bool,
    may_go: impl Fn() -> F,
) -> Result<u64> {
    let (mut gone, mut cursor) = (0, Cursor::over(pattern));
    while let Some(mut names) = cursor.next(live).await.map_err(Fault::without_epoch)? {
        names.retain(|key| is_meant(key));
        if names.is_empty() {
            continue;
        }
        // Check between finding and deleting, because a generation may have become active in the meantime.
        if !may_go().await? {
            break;
        }
        // Unlike DEL, this frees memory in the background, so it doesn't block other clients.
        gone += live
            .call::<u64>(redis::cmd("UNLINK").arg(names))
            .await
            .map_err(Fault::without_epoch)?;
    }
    Ok(gone)
}
