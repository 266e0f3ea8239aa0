//! Lets one machine at a time convert a namespace, or clean up after a conversion.

use std::time::Duration;

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};
use redis::{Cmd, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys;
use crate::routing::call_server;
use crate::wire::ServerConnection;

/// If the lease isn't renewed for this long, another machine may assume that its holder was interrupted.
const TTL: Duration = Duration::from_secs(10);

/// Takes the lease if it's free, and returns the previous holder. A full server allows this,
/// because deleting a conversion's leftovers is a way to free memory.
const CLAIM: &str = "#!lua flags=allow-oom
local holder = redis.call('GET', KEYS[1])
if not holder then redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) end
return holder";

/// Extends the lease if the caller still has it, and returns the holder.
const RENEW: &str = "#!lua flags=allow-oom
local holder = redis.call('GET', KEYS[1])
if holder == ARGV[1] then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
return holder";

const RELEASE: &str = "#!lua flags=allow-oom
if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end";

/// A machine's exclusive right to convert a namespace. It's released by [`Lease::release`], or expires if it isn't
/// renewed.
pub(super) struct Lease {
    pub(super) conn: ServerConnection,
    key: String,
    holder: Id,
}

impl Lease {
    /// Returns `None` if another machine has the lease.
    pub(super) async fn try_acquire(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<Option<Self>> {
        let key = keys::upgrade(namespace)?;
        let holder = Id::random();
        let (previous, conn) =
            call_server::<Option<String>>(url, &build_command(CLAIM, &key, &holder), deadlines).await?;
        Ok(previous.is_none().then_some(Self { conn, key, holder }))
    }

    /// Fails if the lease has expired, because another machine may have had it in between, and made another generation
    /// the active one.
    pub(super) async fn renew(&self) -> Result<()> {
        let previous = self
            .conn
            .call::<Option<String>>(&build_command(RENEW, &self.key, &self.holder))
            .await;
        if previous.map_err(Fault::into_error)?.as_deref() == Some(self.holder.as_str()) {
            return Ok(());
        }
        Err(Error::unavailable(
            "this process has stalled, so another machine may be converting the workspace instead: try again",
        ))
    }

    /// Keeps renewing the lease, and only returns if that fails.
    pub(super) async fn keep(&self) -> Error {
        loop {
            tokio::time::sleep(TTL / 5).await;
            if let Err(error) = self.renew().await {
                return error;
            }
        }
    }

    pub(super) async fn release(self) {
        let mut command = redis::cmd("EVAL");
        command.arg(RELEASE).arg(1).arg(&self.key).arg(self.holder.as_str());
        // If this fails, the key will expire anyway.
        drop(self.conn.call::<Value>(&command).await);
    }
}

pub(super) fn conversion_in_progress() -> Error {
    Error::unavailable("another machine is converting this workspace from an earlier version's format: wait a moment")
}

fn build_command(script: &str, key: &str, holder: &Id) -> Cmd {
    let mut command = redis::cmd("EVAL");
    command.arg(script).arg(1).arg(key);
    command.arg(holder.as_str()).arg(TTL.as_millis() as u64);
    command
}
