//! Deletes a namespace from Redis. The namespace is closed first, so that no transaction runs in it and no process
//! mistakes partial data for the whole. Then its keys are deleted, ending with the meta record. If that's interrupted,
//! another call finishes the job.

use agentcoord_core::record::State;
use agentcoord_core::{Result, script};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{self, Keys, STATE_FIELD};
use crate::namespace::Meta;
use crate::routing::{call_server, with_server};
use crate::snapshot::Cursor;
use crate::wire::ServerConnection;

/// The result of [`retire_namespace`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetireOutcome {
    /// The namespace was closed permanently, by this call or an earlier one that was interrupted. Holds the number of
    /// keys deleted.
    Closed(u64),
    /// The namespace is still open, because its state shows this many live sessions.
    HasSessions(i64),
    /// The namespace is still open, because it was written to or recreated after its state was read.
    Changed,
}

/// Closes a namespace permanently, as long as it still matches `expected`. An active namespace is only closed if it has
/// no live sessions and hasn't been written to since that was checked. If `is_copy` is set, the namespace isn't active,
/// so it's closed even if its state lists sessions.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived. It's safe to retry.
pub async fn retire_namespace(
    url: &RedisUrl,
    namespace: &str,
    expected: &Meta,
    is_copy: bool,
    deadlines: Deadlines,
) -> Result<RetireOutcome> {
    let keys = &Keys::new(namespace, &expected.generation)?;
    let exchange = |conn: ServerConnection| async move {
        let bytes: Option<Vec<u8>> = conn.call(redis::cmd("HGET").arg(keys.hot()).arg(STATE_FIELD)).await?;
        let bytes = bytes.unwrap_or_default();
        if !is_copy && !bytes.is_empty() {
            let sessions = count_sessions(keys, &bytes)?;
            if sessions > 0 {
                return Ok(RetireOutcome::HasSessions(sessions));
            }
        }

        let mut command = redis::cmd("EVAL");
        command.arg(script::RETIRE).arg(4);
        command.arg(&[keys.meta(), keys.hot(), keys.index(), keys.events()]);
        // The script compares the state, because a session may have started since it was read.
        command.arg(&expected.instance).arg(u8::from(is_copy)).arg(bytes);

        let deleted: i64 = conn.call(&command).await?;
        Ok(u64::try_from(deleted).map_or(RetireOutcome::Changed, RetireOutcome::Closed))
    };

    with_server(url, deadlines, exchange).await.map_err(Fault::into_error)
}

pub(crate) fn count_sessions(keys: &Keys, bytes: &[u8]) -> Result<i64, Fault> {
    let state = State::decode(bytes, "the shared state").map_err(|error| Fault::Corrupt {
        key: keys.hot(),
        detail: error.to_string(),
    })?;
    Ok(state.counts.sessions)
}

/// Deletes all of a closed namespace's keys, in every generation, and returns how many there were.
///
/// # Errors
/// `Unavailable` if the request to Redis fails. Some keys may remain, and the namespace stays closed.
pub async fn purge_namespace(url: &RedisUrl, namespace: &str, instance: &str, deadlines: Deadlines) -> Result<u64> {
    let meta_key = &keys::meta(namespace)?;
    // A cluster node only lists its own keys, so send a keyed command first to get redirected to the right node.
    let (_, conn) = call_server::<u64>(url, redis::cmd("EXISTS").arg(meta_key), deadlines).await?;

    // The meta record stays until the end, because it keeps the namespace closed.
    let pattern = keys::all(namespace)?;
    let deleted = delete_matching(&conn, pattern, |key| key != meta_key, || async { Ok(true) }).await?;

    // The script only deletes the record if it still belongs to the closed namespace.
    let mut remove_meta = redis::cmd("EVAL");
    remove_meta.arg(script::REMOVE).arg(1).arg(meta_key).arg(instance);
    Ok(deleted + conn.call::<u64>(&remove_meta).await.map_err(Fault::into_error)?)
}

/// Deletes the keys that match both `pattern` and `filter`, for as long as `may_delete` returns `true`. Returns how
/// many were deleted.
pub(crate) async fn delete_matching<F: Future<Output = Result<bool>>>(
    conn: &ServerConnection,
    pattern: String,
    filter: impl Fn(&str) -> bool,
    may_delete: impl Fn() -> F,
) -> Result<u64> {
    let mut deleted = 0;
    let mut cursor = Cursor::with_large_pages(pattern);

    while let Some(mut names) = cursor.next(conn).await.map_err(Fault::into_error)? {
        // Check between finding and deleting, because a generation may have become active in the meantime. Checking
        // for every page lets the caller keep its lease through a long scan.
        if !may_delete().await? {
            break;
        }
        names.retain(|key| filter(key));
        if names.is_empty() {
            continue;
        }

        // Unlike DEL, this frees memory in the background, so it doesn't block other clients.
        let unlinked = conn.call::<u64>(redis::cmd("UNLINK").arg(names)).await;
        deleted += unlinked.map_err(Fault::into_error)?;
    }

    Ok(deleted)
}
