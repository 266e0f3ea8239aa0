//! Moves large blobs a few megabytes at a time.
//!
//! Our connection is also a subscriber, and by default Redis drops one that has 32 MB of unread replies. That would look
//! like an outage.

use std::sync::Arc;

use agentcoord_core::ids::Csn;
use agentcoord_core::replica::WithLog;
use agentcoord_core::{Result, limits};
use agentcoord_system::polling::keep_polling;
use redis::Pipeline;

use super::{RedisEngine, is_large};

/// Returns whether a blob may be the result of a step or a subtask. Other reads don't pay for a second round trip.
fn may_be_large(name: &str) -> bool {
    name.starts_with("task/") && !name.ends_with("/input") && !name.ends_with("/description")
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
                let page = self.read_page(&names[blobs.len()..index], page_bytes, None).await?;
                blobs.extend(page.answer);
                page_bytes = 0;
            }
            page_bytes += bytes;
        }

        // The events that come with the last page cover the earlier pages too.
        let mut reply = self.read_page(&names[blobs.len()..], page_bytes, known).await?;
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

    async fn read_page(
        &self,
        names: &[String],
        bytes: usize,
        known: Option<Csn>,
    ) -> Result<WithLog<Vec<Option<Vec<u8>>>>> {
        if !is_large(bytes) {
            return self.read_strings(names, known).await;
        }
        let names = names.to_vec();
        self.transfer_in_turn(|engine| async move { engine.read_strings(&names, known).await })
            .await
    }

    /// Runs a large transfer once no other is using the connection.
    pub(super) async fn transfer_in_turn<F>(&self, transfer: impl FnOnce(Self) -> F) -> F::Output
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let turns = Arc::clone(&self.large_transfer);
        let transfer = transfer(Self {
            connection: self.connection.clone(),
            keys: self.keys.clone(),
            clock: Arc::clone(&self.clock),
            link: self.link.clone(),
            large_transfer: Arc::clone(&turns),
            streams_trimmed_at: Arc::clone(&self.streams_trimmed_at),
        });
        keep_polling(async move {
            let _turn = turns.lock().await;
            transfer.await
        })
        .await
    }
}
