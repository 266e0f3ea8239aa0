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

/// Takes or extends the lease unless someone else has it, and returns the previous holder. A full server allows this,
/// because deleting a conversion's leftovers is a way to free memory.
const CLAIM: &str = "#!lua flags=allow-oom
local holder = redis.call('GET', KEYS[1])
if not holder or holder == ARGV[1] then redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) end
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

/// How a machine has come to hold the lease.
pub(super) enum Tenure {
    /// It had it already.
    Continued,
    /// The lease was free, so another machine may have had it in between.
    New,
}

impl Lease {
    /// Fails if another machine has the lease.
    pub(super) async fn acquire(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<Self> {
        let key = keys::upgrade(namespace)?;
        let holder = Id::random();
        let (previous, conn) = call_server(url, &claim_command(&key, &holder), deadlines).await?;

        let lease = Self { conn, key, holder };
        lease.judge_claim(previous)?;
        Ok(lease)
    }

    /// Fails if the lease has expired and another machine has it now.
    pub(super) async fn renew(&self) -> Result<Tenure> {
        let previous = self.conn.call(&claim_command(&self.key, &self.holder)).await;
        self.judge_claim(previous.map_err(Fault::into_error)?)
    }

    pub(super) async fn release(self) {
        let mut command = redis::cmd("EVAL");
        command.arg(RELEASE).arg(1).arg(&self.key).arg(self.holder.as_str());
        // If this fails, the key will expire anyway.
        drop(self.conn.call::<Value>(&command).await);
    }

    fn judge_claim(&self, previous_holder: Option<String>) -> Result<Tenure> {
        match previous_holder {
            None => Ok(Tenure::New),
            Some(holder) if holder == self.holder.as_str() => Ok(Tenure::Continued),
            Some(_) => Err(conversion_in_progress()),
        }
    }
}

pub(super) fn conversion_in_progress() -> Error {
    Error::unavailable("another machine is converting this workspace from an earlier version's format: wait a moment")
}

fn claim_command(key: &str, holder: &Id) -> Cmd {
    let mut command = redis::cmd("EVAL");
    command.arg(CLAIM).arg(1).arg(key);
    command.arg(holder.as_str()).arg(TTL.as_millis() as u64);
    command
}
