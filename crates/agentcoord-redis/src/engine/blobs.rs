//! Moves large blobs a few megabytes at a time.
//!
//! Our connection is also a subscriber, and by default Redis drops one that has 32 MB of unread replies. That would look
//! like an outage.

use agentcoord_core::ids::Csn;
use agentcoord_core::replica::WithLog;
use agentcoord_core::{Result, limits};
use redis::Pipeline;
use tokio::sync::MutexGuard;

use super::RedisEngine;

/// Returns whether a blob may be the result of a step or a subtask. Other reads don't pay for a second round trip.
fn may_be_large(name: &str) -> bool {
    name.starts_with("task/") && !name.ends_with("/payload") && !name.ends_with("/description")
}

impl RedisEngine {
    /// Like [`Engine::blobs`](agentcoord_core::engine::Engine::blobs), but also returns the events after `known`.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn blobs_with_log(&self, names: &[String], known: Option<Csn>) -> Result<WithLog<Vec<Option<Vec<u8>>>>> {
        let must_measure = names.iter().any(|name| may_be_large(name));
        let names: Vec<String> = names.iter().map(|name| self.keys.blob(name)).collect();
        if !must_measure {
            return self.read_strings(&names, known).await;
        }

        let mut blobs = Vec::with_capacity(names.len());
        let mut page_bytes = 0;
        for (index, bytes) in self.measure(&names).await?.into_iter().enumerate() {
            if page_bytes + bytes > limits::STEP_BYTES {
                let _turn = self.take_turn_if_large(page_bytes).await;
                blobs.extend(self.read_strings(&names[blobs.len()..index], None).await?.answer);
                page_bytes = 0;
            }
            page_bytes += bytes;
        }

        // The events that come with the last page cover the earlier pages too.
        let _turn = self.take_turn_if_large(page_bytes).await;
        let mut reply = self.read_strings(&names[blobs.len()..], known).await?;
        reply.answer.splice(..0, blobs);
        Ok(reply)
    }

    async fn measure(&self, names: &[String]) -> Result<Vec<usize>> {
        let mut pipe = Pipeline::with_capacity(names.len() + 1);
        for name in names {
            pipe.strlen(name);
        }
        Ok(self.read(pipe, None).await.map_err(self.read_error())?.answer)
    }

    /// Waits until no other large transfer is using the connection, unless this one is small.
    pub(super) async fn take_turn_if_large(&self, bytes: usize) -> Option<MutexGuard<'_, ()>> {
        if bytes <= limits::BLOB_BYTES {
            return None;
        }
        Some(self.large_transfer.lock().await)
    }
}
