//! Settings of a connection. Nothing here reads the environment: values are passed in.

use std::path::PathBuf;
use std::time::Duration;

use agentcoord_core::history::PruneHistory;
use agentcoord_core::limits;
pub use agentcoord_fs::Durability;

use crate::approver::Approvers;

/// The default of [`Config::patience`].
const PATIENCE: Duration = Duration::from_secs(5);

/// Which engines serve a workspace. This counts when it is founded; `agentcoord store` changes it later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackendChoice {
    /// Files without a Redis URL, [`Fallback`](Self::Fallback) with the URL of a server on this machine, else
    /// [`Redis`](Self::Redis).
    #[default]
    Auto,
    /// Redis, shared by any number of hosts. Calls fail while it is away, and waits go on.
    Redis,
    /// Redis for this host alone. Files take over when it fails, and the workspace returns to Redis when it is healthy
    /// again.
    Fallback,
    /// Files only, never Redis.
    Files,
}

impl BackendChoice {
    /// Parses `auto`, `redis`, `fallback`, or either name for SQLite: `sqlite` and `files`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "auto" => Some(Self::Auto),
            "redis" => Some(Self::Redis),
            "fallback" => Some(Self::Fallback),
            "sqlite" | "files" => Some(Self::Files),
            _ => None,
        }
    }

    /// Returns the choice as a word.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Redis => "redis",
            Self::Fallback => "fallback",
            Self::Files => "files",
        }
    }
}

/// Settings of a workspace: where its state is, and how it is reached.
#[derive(Clone, Debug)]
pub struct Config {
    /// The worktree root, which paths are relative to.
    pub root: PathBuf,
    /// The state directory, the same for all processes of the workspace.
    pub state_dir: PathBuf,
    /// The namespace; none: the one that the state directory keeps.
    pub namespace: Option<String>,
    /// The Redis URL; none: that of the Redis that has served the workspace before.
    pub redis_url: Option<String>,
    /// Which engines may serve.
    pub backend: BackendChoice,
    /// What an acknowledged write to files survives.
    pub durability: Durability,
    /// Time to live of a session after its last heartbeat; heartbeats are sent three times as often.
    pub session_ttl: Duration,
    /// How much finished work is kept; the rest is deleted in the background. If the workspace's settings keep more,
    /// they win. Once a session has raised a limit above its default, other processes on the host keep that much too.
    pub retention: PruneHistory,
    /// The approvers: only their signed votes count; none: votes need no signature.
    pub approvers: Option<Approvers>,
    /// How long a call is retried while the engine is unreachable, before it returns `Unavailable`. A call that waits
    /// is retried until its own time is over.
    pub patience: Duration,
    /// How long Redis may fail to answer, or refuse writes, before files take over. If nothing listens at its address
    /// any more, they take over at once.
    pub detection: Duration,
    /// How long Redis must be healthy before the workspace returns to it.
    pub return_after: Duration,
}

impl Config {
    /// Creates a configuration with defaults for a worktree and a state directory.
    #[must_use]
    pub fn new(root: impl Into<PathBuf>, state_dir: impl Into<PathBuf>) -> Self {
        Self {
            root: root.into(),
            state_dir: state_dir.into(),
            namespace: None,
            redis_url: None,
            backend: BackendChoice::Auto,
            durability: Durability::Process,
            session_ttl: Duration::from_millis(limits::SESSION_TTL),
            retention: PruneHistory::default(),
            approvers: None,
            patience: PATIENCE,
            detection: Duration::from_millis(limits::DETECTION),
            return_after: Duration::from_millis(limits::RETURN_AFTER),
        }
    }
}
