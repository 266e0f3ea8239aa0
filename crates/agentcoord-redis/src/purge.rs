//! Deletes a namespace from Redis. The namespace is closed first, so that no step runs in it and no process reads a
//! part as the whole. Then its keys are deleted, the meta record last. After an interruption, another call finishes the
//! deletion.

use agentcoord_core::op::decode;
use agentcoord_core::record::State;
use agentcoord_core::{Result, script};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{self, Keys, STATE};
use crate::namespace::Meta;
use crate::snapshot::Cursor;
use crate::wire::{Live, call_server, with_server};

/// Result of [`retire`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// The namespace is closed for good, by this call or an earlier interrupted one. This many keys were deleted.
    Closed(u64),
    /// The namespace is open, because this many sessions live in it according to its state.
    Lived(i64),
    /// The namespace is open, because it was written to or founded again after the state was read.
    Changed,
}

/// Closes a namespace for good, if it is still as it was `seen`. A namespace that serves is closed only when no session
/// lives in it; any write since the check prevents the closing. A `copy`, which does not serve any more, is closed even
/// when its state has sessions.
///
/// # Errors
/// `Unavailable` when it did not happen, or when no answer came. Repeating the call is harmless.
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
        // The script compares the state, because a session may have begun since it was read.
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

/// Deletes every key of a closed namespace, of all generations, and returns their number.
///
/// # Errors
/// `Unavailable`: some keys may be left, and the namespace stays closed.
pub async fn purge(url: &RedisUrl, namespace: &str, instance: &str, deadlines: Deadlines) -> Result<u64> {
    let meta = &keys::meta(namespace)?;
    // A node of a cluster lists only its own keys, so a command with a key comes first.
    let (_, live) = call_server::<u64>(url, redis::cmd("EXISTS").arg(meta), deadlines).await?;
    // The meta record stays until the end, because it keeps the namespace closed.
    let gone = sweep(&live, keys::all(namespace)?, |key| key != meta, || async { Ok(true) }).await?;
    // The script deletes the record only if it still is that of the closed namespace.
    let mut last = redis::cmd("EVAL");
    last.arg(script::REMOVE).arg(1).arg(meta).arg(instance);
    Ok(gone + live.call::<u64>(&last).await.map_err(Fault::without_epoch)?)
}

/// Deletes the keys that match a pattern and `is_meant`, as long as `may_go` returns true. Returns their number.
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
        // Asked between finding and deleting: a generation may have become valid since.
        if !may_go().await? {
            break;
        }
        // Unlike DEL, this frees the memory in the background, so that other clients do not wait.
        gone += live
            .call::<u64>(redis::cmd("UNLINK").arg(names))
            .await
            .map_err(Fault::without_epoch)?;
    }
    Ok(gone)
}
