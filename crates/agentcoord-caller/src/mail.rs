//! Tells an agent about new messages in the output of its next command, because a model won't check on its own.

use std::collections::BTreeMap;

use agentcoord::backend::Connection;
use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::board::{Mail, ThreadPriority};
use agentcoord::core::boxed;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::op::sha256;
use agentcoord::core::principal::Principal;
use agentcoord_util::duration::now_millis;
use serde::{Deserialize, Serialize};

use crate::error::CallerError;
use crate::invocation::Invocation;
use crate::notice::Notice;

const MAX_COUNTED_MESSAGES: usize = 20;

/// Redis may be far away, so it's checked for messages at most this often.
const REDIS_CHECK_INTERVAL_MS: u64 = 30_000;

/// How long an agent's record outlasts its last change. After that, its unread messages are announced once more.
const RECORD_RETENTION_MS: u64 = 7 * 24 * 3_600_000;

/// How far an agent's messages have been announced.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Announced {
    /// The number of the last announced message, or 0.
    up_to: u64,
    /// The time of the last check in milliseconds since the Unix epoch, or 0.
    checked_at: u64,
}

impl Announced {
    fn last_message(&self) -> Option<u64> {
        (self.up_to > 0).then_some(self.up_to)
    }
}

/// Where an agent's [`Announced`] is stored. Agents share a fixed number of cache files, with an entry for each.
struct CacheEntry {
    file: CacheFile<BTreeMap<String, Announced>>,
    key: String,
}

impl CacheEntry {
    fn read(&self) -> Announced {
        self.file.read().remove(&self.key).unwrap_or_default()
    }

    fn record_check(&self, up_to: u64) {
        let checked_at = now_millis();

        self.file.update(|entries| {
            entries.retain(|_, entry| checked_at.saturating_sub(entry.checked_at) < RECORD_RETENTION_MS);
            entries.insert(self.key.clone(), Announced { up_to, checked_at });
        });
    }
}

impl Invocation {
    /// Reports how many new messages this invocation's agent has, and quotes the urgent ones (up to 300 characters
    /// each).
    #[boxed]
    pub async fn announce_new_messages(&self) {
        // The MCP server counts messages itself.
        if self.is_mcp_call() {
            return;
        }

        // The command has already succeeded, and the next one will try again.
        if let Some(agent) = self.agent_name()
            && let Err(error) = self.check_inbox(agent).await
        {
            tracing::debug!(%error, "could not check for new messages");
        }
    }

    async fn check_inbox(&self, agent: &str) -> Result<(), CallerError> {
        let entry = self.locate_announced(self.connection().await?, agent);
        let announced = entry.read();

        let store = self.store().await?;
        let is_redis = store.kind() == EngineKind::Redis;
        if is_redis {
            // An agent's first command on Redis is slow enough already, so it only starts the interval.
            let is_first_command = announced.checked_at == 0;
            if is_first_command {
                entry.record_check(announced.up_to);
                return Ok(());
            }
            if now_millis().saturating_sub(announced.checked_at) < REDIS_CHECK_INTERVAL_MS {
                return Ok(());
            }
        }

        let after = announced.last_message();
        let inbox = store
            .board()
            .inbox(&Principal::Agent(agent).to_string(), after, MAX_COUNTED_MESSAGES)
            .await?;

        if let Some(newest) = inbox.items.last() {
            entry.record_check(newest.message.seq);
            self.report_urgent_messages(&inbox.items);
            self.report(&Notice::NewMessages {
                count: inbox.items.len(),
                has_more: inbox.more,
            });
        } else if is_redis {
            // Only Redis needs the time of the last check, so on SQLite most commands write nothing.
            entry.record_check(announced.up_to);
        }
        Ok(())
    }

    fn report_urgent_messages(&self, inbox: &[Mail]) {
        for mail in inbox.iter().filter(|mail| mail.thread.priority == ThreadPriority::High) {
            self.report(&Notice::UrgentMessage {
                author: mail.message.author.clone(),
                text: mail.message.content.clone(),
            });
        }
    }

    /// Records that `agent` has seen its messages up to this number, so that they aren't announced again.
    #[boxed]
    pub async fn mark_messages_announced(&self, agent: &str, up_to: u64) {
        // Without a connection, the worst outcome is a repeated announcement.
        let Ok(connection) = self.connection().await else {
            return;
        };

        let entry = self.locate_announced(connection, agent);
        entry.record_check(up_to.max(entry.read().up_to));
    }

    fn locate_announced(&self, connection: &Connection, agent: &str) -> CacheEntry {
        let key = format!("{}/{agent}", connection.namespace());
        let path = self
            .settings()
            .state_dir
            .join("told")
            .join(&sha256(key.as_bytes())[..2]);
        CacheEntry {
            file: CacheFile::new(path),
            key,
        }
    }
}
