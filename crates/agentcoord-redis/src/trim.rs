//! Deletes the start of a namespace's event log, even if the server is out of memory.

use agentcoord_core::ids::Csn;
use agentcoord_core::{Error, Result, script};

use crate::config::{Deadlines, RedisUrl};
use crate::keys::Keys;
use crate::namespace::Meta;
use crate::wire::call_server;

/// Deletes the events up to and including `last`, and returns how many there were.
///
/// # Errors
/// `Fenced` if the namespace no longer matches `expected`, and `Unavailable` if the request fails. It's safe to retry.
pub async fn trim_events(
    url: &RedisUrl,
    namespace: &str,
    expected: &Meta,
    last: Csn,
    deadlines: Deadlines,
) -> Result<u64> {
    let keys = Keys::new(namespace, &expected.generation)?;
    let mut command = redis::cmd("EVAL");
    command.arg(script::TRIM).arg(2).arg(keys.meta()).arg(keys.events());
    command.arg(&expected.instance).arg(expected.epoch.0).arg(last.0 + 1);

    let mut total = 0;
    loop {
        let (deleted, _) = call_server::<i64>(url, &command, deadlines).await?;
        match u64::try_from(deleted) {
            Ok(0) => return Ok(total),
            Ok(deleted) => total += deleted,
            Err(_) => {
                return Err(Error::Fenced {
                    epoch: expected.epoch,
                    reason: "another epoch began while the event log was being trimmed".to_owned(),
                });
            }
        }
    }
}
