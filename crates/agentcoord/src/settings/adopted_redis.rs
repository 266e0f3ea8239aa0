//! Tells the user when a workspace uses the Redis in `REDIS_URL`.
//!
//! That variable often points to the database of the application being worked on, so it may not be meant for us.

use std::fmt;
use std::path::Path;

use agentcoord_redis::RedisUrl;
use serde::{Deserialize, Serialize};

use crate::backend::config::BackendChoice;
use crate::backend::state_file::CacheFile;

/// The conventional variable that other programs also use. It applies when `AGENTCOORD_REDIS_URL` isn't set.
pub const GENERIC_REDIS_VARIABLE: &str = "REDIS_URL";

/// Where a notice appears, from the least visible to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Channel {
    /// A program's log, which nobody may be reading.
    Log,
    /// A hook's response, which only the model reads.
    Hook,
    /// A command's output.
    Terminal,
}

/// The most visible notice so far.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Announcement {
    url: String,
    channel: Channel,
}

/// A Redis server that's only in use because `REDIS_URL` points to it. Its `Display` output is the notice for the user.
#[derive(Clone, Debug)]
pub struct AdoptedRedis {
    /// The URL, without its password.
    url: String,
    state_file: CacheFile<Option<Announcement>>,
}

impl AdoptedRedis {
    /// Takes the value of `REDIS_URL`. Returns `None` if a workspace with this backend won't connect to it.
    #[must_use]
    pub(super) fn new(url: &str, backend: BackendChoice, state_dir: &Path) -> Option<Self> {
        if backend == BackendChoice::Sqlite {
            return None;
        }

        Some(Self {
            // An invalid URL is reported when connecting.
            url: RedisUrl::parse(url).ok()?.to_string(),
            state_file: CacheFile::new(state_dir.join("adopted-redis")),
        })
    }

    /// Returns whether the notice has already appeared on this channel, or on a more visible one.
    #[must_use]
    pub fn was_announced(&self, channel: Channel) -> bool {
        let last = self.state_file.read_existing().flatten();
        last.is_some_and(|last| last.url == self.url && last.channel >= channel)
    }

    /// Calls `announce`, unless the notice has already appeared. The callback returns whether it actually showed it.
    pub fn announce_once(&self, channel: Channel, announce: impl FnOnce() -> bool) {
        if self.was_announced(channel) || !announce() {
            return;
        }

        let url = self.url.clone();
        self.state_file
            .update(|last| *last = Some(Announcement { url, channel }));
    }

    /// Logs the notice as a warning, unless it has already appeared.
    pub(crate) fn log_once(&self) {
        self.announce_once(Channel::Log, || {
            tracing::warn!("{self}");
            true
        });
    }
}

impl fmt::Display for AdoptedRedis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{GENERIC_REDIS_VARIABLE} is set, so AgentCoord keeps this workspace's data in {}. To opt out, set \
             AGENTCOORD_BACKEND=sqlite. If the workspace is already in use, also run `agentcoord store use sqlite`.",
            self.url
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_is_only_repeated_more_visibly_or_for_another_server() {
        let dir = tempfile::tempdir().expect("a directory");
        let announces = |url, channel, is_shown| {
            let adopted = AdoptedRedis::new(url, BackendChoice::Auto, &dir.path().join("state")).expect("a valid URL");
            let mut was_called = false;
            adopted.announce_once(channel, || {
                was_called = true;
                is_shown
            });
            was_called
        };

        for channel in [Channel::Log, Channel::Hook, Channel::Terminal] {
            assert!(announces("redis://a", channel, false));
            assert!(announces("redis://a", channel, true));
            assert!(!announces("redis://a", channel, true));
            assert!(!announces("redis://a", Channel::Log, true));
        }
        assert!(announces("redis://b", Channel::Log, true));
    }
}
