//! Tells an agent about new messages in the output of its next command, because a model won't check on its own.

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

/// How far an agent's messages have been announced. Agents share a fixed number of cache files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Announced {
    agent: String,
    /// The number of the last announced message, or 0.
    up_to: u64,
    /// The time of the last check in milliseconds since the Unix epoch, or 0.
    #[serde(default, rename = "at")]
    checked_at: u64,
}

impl Announced {
    /// Reads the record for `agent`. If the file holds another agent's, nothing counts as announced or checked yet.
    fn read(file: &CacheFile<Self>, agent: &str) -> Self {
        let cached = file.read();
        if cached.agent == agent { cached } else { Self::default() }
    }

    fn last_message(&self) -> Option<u64> {
        (self.up_to > 0).then_some(self.up_to)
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
        let file = self.announced_file(self.connection().await?, agent);
        let announced = Announced::read(&file, agent);

        let now = now_millis();
        let record_check = |up_to| {
            file.update(|cached| {
                *cached = Announced {
                    agent: agent.to_owned(),
                    up_to,
                    checked_at: now,
                }
            });
        };

        let store = self.store().await?;
        let is_redis = store.kind() == EngineKind::Redis;
        if is_redis {
            // An agent's first command on Redis is slow enough already, so it only starts the interval.
            let is_first_command = announced.checked_at == 0;
            if is_first_command {
                record_check(announced.up_to);
                return Ok(());
            }
            if now.saturating_sub(announced.checked_at) < REDIS_CHECK_INTERVAL_MS {
                return Ok(());
            }
        }

        let after = announced.last_message();
        let inbox = store
            .board()
            .inbox(&Principal::Agent(agent).to_string(), after, MAX_COUNTED_MESSAGES)
            .await?;

        if let Some(newest) = inbox.items.last() {
            record_check(newest.message.seq);
            self.report_urgent_messages(&inbox.items);
            self.report(&Notice::NewMessages {
                count: inbox.items.len(),
                has_more: inbox.more,
            });
        } else if is_redis {
            // Only Redis needs the time of the last check, so on SQLite most commands write nothing.
            record_check(announced.up_to);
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

        self.announced_file(connection, agent).update(|cached| {
            let up_to = if cached.agent == agent {
                up_to.max(cached.up_to)
            } else {
                up_to
            };
            *cached = Announced {
                agent: agent.to_owned(),
                up_to,
                checked_at: now_millis(),
            };
        });
    }

    fn announced_file(&self, connection: &Connection, agent: &str) -> CacheFile<Announced> {
        let bucket = &sha256(format!("{}/{agent}", connection.namespace()).as_bytes())[..2];
        CacheFile::new(self.settings().state_dir.join("told").join(bucket))
    }
}
