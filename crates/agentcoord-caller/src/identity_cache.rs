//! Remembers which agent a caller was last time. With a remote Redis, checking that agent takes one round trip, while
//! searching by name takes three.

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::Identity;
use agentcoord::core::boxed;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use serde::{Deserialize, Serialize};

use crate::error::CallerError;
use crate::invocation::Invocation;

/// The namespace, the name that was looked up, and the host key.
type CacheKey = [String; 3];
type EntryFile = CacheFile<Option<CacheEntry>>;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CacheEntry {
    caller: CacheKey,
    /// The agent's short id.
    agent: String,
    session: Id,
}

impl Invocation {
    /// Finds the agent called `name` in the conversation with this host key, unless its session has ended.
    pub async fn find_live_agent(&self, name: &str, host_key: &str) -> Result<Option<Identity>, CallerError> {
        Ok(self.find_agent(name, host_key).await?.filter(|agent| agent.is_live))
    }

    /// Finds the agent called `name` in the conversation with this host key, preferring one with a live session.
    #[boxed]
    pub(crate) async fn find_agent(&self, name: &str, host_key: &str) -> Result<Option<Identity>, CallerError> {
        // Searching SQLite is faster than reading the cache.
        let store = self.store().await?;
        if store.kind() != EngineKind::Redis {
            return Ok(store.agent_known_as(name, host_key).await?);
        }

        let (file, key) = self.locate_cache_entry(name, host_key).await?;
        if let Some(entry) = file.read().filter(|entry| entry.caller == key)
            && let Some(agent) = store.agent_in(&entry.agent, &entry.session).await?
            // Without a conversation, several agents may have asked for the same name.
            && (agent.name == name || !agent.host_key.is_empty())
        {
            return Ok(Some(agent));
        }

        let found = store.agent_known_as(name, host_key).await?;
        if let Some(agent) = found.as_ref().filter(|agent| agent.is_live) {
            self.cache_agent(name, host_key, &agent.key, &agent.session).await?;
        }
        Ok(found)
    }

    pub(crate) async fn cache_agent(
        &self,
        name: &str,
        host_key: &str,
        agent_id: &str,
        session: &Id,
    ) -> Result<(), CallerError> {
        let (file, caller) = self.locate_cache_entry(name, host_key).await?;
        let entry = CacheEntry {
            caller,
            agent: agent_id.to_owned(),
            session: session.clone(),
        };

        file.update(|cached| *cached = Some(entry));
        Ok(())
    }

    /// Callers share a fixed number of cache files, so each entry includes its key.
    async fn locate_cache_entry(&self, name: &str, host_key: &str) -> Result<(EntryFile, CacheKey), CallerError> {
        let key = [self.connection().await?.namespace(), name, host_key].map(str::to_owned);
        let bucket = &sha256(key.join("/").as_bytes())[..2];

        let path = self.settings().state_dir.join("callers").join(bucket);
        Ok((CacheFile::new(path), key))
    }
}
