//! Connection configuration. Nothing here reads the environment, so all values have to be passed in.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord_core::history::PruneHistory;
use agentcoord_core::limits;
pub use agentcoord_fs::Durability;
use agentcoord_redis::RedisUrl;

use crate::approver::Approvers;

/// The default for [`Config::patience`].
const DEFAULT_PATIENCE: Duration = Duration::from_secs(5);

/// Which backends a workspace uses. This only applies when the workspace is created. To change it later, run
/// `agentcoord store`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackendChoice {
    /// Choose based on the Redis URL: SQLite if there isn't one, [`Fallback`](Self::Fallback) if the server is on this
    /// machine and the namespace isn't named, and [`Redis`](Self::Redis) otherwise.
    #[default]
    Auto,
    /// Redis, shared by any number of machines. During an outage, ordinary calls fail and waiting calls keep waiting.
    Redis,
    /// Redis, for this machine only. The workspace fails over to SQLite during an outage, and switches back once Redis
    /// is healthy again.
    Fallback,
    /// SQLite only, never Redis.
    Sqlite,
}

impl BackendChoice {
    /// Parses `auto`, `sqlite`, `redis` or `fallback`.
    #[must_use]
    #[doc(hidden)]
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "auto" => Some(Self::Auto),
            "redis" => Some(Self::Redis),
            "fallback" => Some(Self::Fallback),
            "sqlite" => Some(Self::Sqlite),
            _ => None,
        }
    }

    /// Returns the name of this choice, as it appears in JSON output.
    #[must_use]
    #[doc(hidden)]
    pub fn word(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Redis => "redis",
            Self::Fallback => "fallback",
            Self::Sqlite => "sqlite",
        }
    }
}

/// The configuration for a workspace, including where its state is stored and how to connect to it.
#[derive(Clone, PartialEq, Eq)]
pub struct Config {
    /// The worktree root, which paths are relative to.
    pub root: PathBuf,
    /// The state directory, which all processes in the workspace must share.
    pub state_dir: PathBuf,
    /// The namespace, or `None` to use the one recorded in the state directory.
    pub namespace: Option<String>,
    /// The Redis URL, or `None` to use the server that the workspace used before, if any.
    pub redis_url: Option<String>,
    /// Which backends may be used.
    pub backend: BackendChoice,
    /// What kind of crash an acknowledged SQLite write can survive.
    pub durability: Durability,
    /// How long a session lasts after its last heartbeat. Three heartbeats are sent in each such period.
    pub session_ttl: Duration,
    /// How much finished work to keep. The rest is deleted in the background.
    ///
    /// If the workspace's settings keep more, they take precedence. Once a session has raised a limit above its
    /// default, the higher limit also applies to other processes on the machine.
    pub retention: PruneHistory,
    /// The people whose signed votes count. If this is `None`, votes don't need to be signed.
    pub approvers: Option<Approvers>,
    /// How long to retry a call while the backend is unreachable, before returning `Unavailable`. A call that waits for
    /// something is retried until its own timeout.
    pub patience: Duration,
    /// How long Redis can be unresponsive, or refuse writes, before the workspace fails over to SQLite. Failover is
    /// immediate if nothing is listening at its address.
    pub detection: Duration,
    /// How long Redis must stay healthy before the workspace switches back to it.
    pub return_after: Duration,
    /// Whether to fail instead of converting a workspace from an earlier format, as a process with a time limit does.
    pub defers_conversion: bool,
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A parsed URL hides its secrets.
        let redis_url = self.redis_url.as_deref().map(|url| match RedisUrl::parse(url) {
            Ok(url) => url.to_string(),
            Err(_) => "(invalid)".to_owned(),
        });

        f.debug_struct("Config")
            .field("root", &self.root)
            .field("state_dir", &self.state_dir)
            .field("namespace", &self.namespace)
            .field("redis_url", &redis_url)
            .field("backend", &self.backend)
            .finish_non_exhaustive()
    }
}

impl Config {
    /// Creates the default configuration for a worktree and its state directory.
    #[must_use]
    pub fn new(root: impl Into<PathBuf>, state_dir: impl Into<PathBuf>) -> Self {
        Self {
            root: root.into(),
            state_dir: state_dir.into(),
            namespace: None,
            redis_url: None,
            backend: BackendChoice::Auto,
            durability: Durability::default(),
            session_ttl: Duration::from_millis(limits::SESSION_TTL),
            retention: PruneHistory::default(),
            approvers: None,
            patience: DEFAULT_PATIENCE,
            detection: Duration::from_millis(limits::DETECTION),
            return_after: Duration::from_millis(limits::RETURN_AFTER),
            defers_conversion: false,
        }
    }
}
