//! Deletes the start of a namespace's event log, even if the server is out of memory.

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::{Error, Result, script};
use redis::Cmd;

use crate::config::{Deadlines, RedisUrl};
use crate::engine::RedisEngine;
use crate::keys::Keys;
use crate::namespace::Meta;
use crate::routing::call_server;
use crate::wire::convert_reply;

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
    let command = &trim_command(&keys, &expected.instance, expected.epoch, last);
    repeat_until_done(expected.epoch, || async {
        Ok(call_server(url, command, deadlines).await?.0)
    })
    .await
}

impl RedisEngine {
    /// Like [`trim_events`], on this backend's own connection.
    ///
    /// # Errors
    /// The same as [`trim_events`].
    pub async fn trim_events(&self, last: Csn) -> Result<u64> {
        let admission = self.connection.admission();
        let command = &trim_command(&self.keys, &admission.instance, admission.epoch, last);
        let send = || async {
            let reply = self.connection.call(command).await;
            reply.and_then(convert_reply).map_err(self.read_error())
        };
        repeat_until_done(admission.epoch, send).await
    }
}

fn trim_command(keys: &Keys, instance: &str, epoch: Epoch, last: Csn) -> Cmd {
    let mut command = redis::cmd("EVAL");
    command.arg(script::TRIM).arg(2).arg(keys.meta()).arg(keys.events());
    command.arg(instance).arg(epoch.0).arg(last.0 + 1);
    command
}

/// Each call deletes a limited number of events, so that it doesn't block the server.
async fn repeat_until_done<F: Future<Output = Result<i64>>>(epoch: Epoch, send: impl Fn() -> F) -> Result<u64> {
    let mut total = 0;
    loop {
        match u64::try_from(send().await?) {
            Ok(0) => return Ok(total),
            Ok(deleted) => total += deleted,
            Err(_) => {
                let reason = "another epoch began while the event log was being trimmed".to_owned();
                return Err(Error::Fenced { epoch, reason });
            }
        }
    }
}
