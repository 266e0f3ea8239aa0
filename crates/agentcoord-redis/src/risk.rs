//! Server settings that can lose acknowledged changes.

use std::fmt;

/// A server setting that puts locks and tasks at risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    /// The server may evict any key when it runs out of memory.
    Evicts,
    /// The server doesn't log changes to disk.
    Unsaved,
    /// The server has replicas, but accepts writes that none of them receives. If one is promoted in the meantime, it
    /// may grant the same locks to other agents.
    Splits,
}

impl Risk {
    /// Finds the risks in the output of INFO. A missing field doesn't count as a risk.
    pub(crate) fn find_in(info: &str) -> Vec<Self> {
        let has_line = |expected: &str| info.lines().any(|line| line.trim_end() == expected);

        // MemoryDB has its own log, shared by its replicas. ElastiCache has no log, and no way to enable one.
        let is_memory_db = has_line("os:Amazon MemoryDB");
        let is_elasticache = has_line("os:Amazon ElastiCache");
        let is_unsaved = has_line("aof_enabled:0") && !is_memory_db && !is_elasticache;

        // The other policies only evict keys with a TTL, which AgentCoord's data doesn't have.
        let evicts = info.contains("maxmemory_policy:allkeys-") && !has_line("maxmemory:0");

        let has_replicas = info.contains("connected_slaves:") && !has_line("connected_slaves:0");
        // The server only reports this field if `min-replicas-to-write` is set.
        let splits = has_replicas && !info.contains("min_slaves_good_slaves:") && !is_memory_db;

        let mut risks = Vec::new();
        if evicts {
            risks.push(Self::Evicts);
        }
        if is_unsaved {
            risks.push(Self::Unsaved);
        }
        if splits {
            risks.push(Self::Splits);
        }
        risks
    }

    /// Returns the setting that removes the risk.
    #[must_use]
    pub fn fix(self) -> &'static str {
        match self {
            Self::Evicts => "maxmemory-policy noeviction",
            Self::Unsaved => "appendonly yes",
            Self::Splits => "min-replicas-to-write 1",
        }
    }

    /// Says how to apply [`Risk::fix`] to `server` safely. Show people this, rather than the setting alone.
    #[must_use]
    pub fn advice(self, server: impl fmt::Display) -> String {
        let setting = self.fix();
        match self {
            // A server that starts with this setting ignores its snapshot, so the log has to exist by then.
            Self::Unsaved => format!(
                "run `CONFIG SET {setting}` on {server}, wait until `INFO persistence` shows no AOF rewrite in progress \
                 or scheduled and `aof_last_bgrewrite_status:ok`, and only then add `{setting}` to its configuration, \
                 or it will restart empty"
            ),
            Self::Evicts | Self::Splits => format!("set `{setting}` on {server}"),
        }
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Evicts => "this Redis server may delete locks and tasks if it runs out of memory",
            Self::Unsaved => {
                "this Redis server can lose locks and tasks when it restarts, because its append-only file is disabled"
            }
            Self::Splits => {
                "two agents can get the same lock if this Redis server is cut off from its replicas and one is promoted"
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_that_lose_changes_are_risks() {
        for (info, risks) in [
            (
                "maxmemory:100\r\nmaxmemory_policy:allkeys-lru\r\naof_enabled:0\r\n",
                &[Risk::Evicts, Risk::Unsaved][..],
            ),
            ("maxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\naof_enabled:1\r\n", &[]),
            ("maxmemory:100\r\nmaxmemory_policy:volatile-lru\r\n", &[]),
            ("connected_slaves:2\r\n", &[Risk::Splits]),
            ("connected_slaves:2\r\nmin_slaves_good_slaves:1\r\n", &[]),
            ("connected_slaves:0\r\n", &[]),
            (
                "os:Amazon ElastiCache\r\naof_enabled:0\r\nconnected_slaves:1\r\n",
                &[Risk::Splits],
            ),
            ("os:Amazon MemoryDB\r\naof_enabled:0\r\nconnected_slaves:1\r\n", &[]),
            ("", &[]),
        ] {
            assert_eq!(Risk::find_in(info), risks, "{info}");
        }
    }
}
