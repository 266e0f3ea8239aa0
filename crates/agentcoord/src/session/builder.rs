//! Opens a session.

use std::future::IntoFuture;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::ids::Id;
use agentcoord_core::op::Actor;
use agentcoord_core::owner::Owner;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result};
use agentcoord_fs::process;
use agentcoord_fs::sessions::SessionLock;
use agentcoord_system::files::real;
use tokio::sync::watch;

use super::heartbeat::HeartbeatThread;
use super::{CoordinationClient, Pending, Session, Standing};
use crate::approver::Approvers;
use crate::config::{BackendChoice, Config};
use crate::connection::Connection;
use crate::engine::Style;
use crate::host::machine_name;
use crate::workspace::Workspace;

/// A session to be opened. Await it.
#[derive(Clone, Debug)]
#[must_use = "a session is opened when it is awaited"]
pub struct SessionBuilder {
    name: String,
    role: String,
    working_on: Option<String>,
    capabilities: Vec<String>,
    parent: Option<Owner>,
    dir: PathBuf,
    state_dir: Option<PathBuf>,
    state_home: Option<PathBuf>,
    /// Without its root and state directory, which are found when the session opens.
    config: Config,
    connection: Option<Connection>,
}

impl SessionBuilder {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            role: "agent".to_owned(),
            working_on: None,
            capabilities: Vec::new(),
            parent: None,
            dir: PathBuf::from("."),
            state_dir: None,
            state_home: None,
            config: Config::new(PathBuf::new(), PathBuf::new()),
            connection: None,
        }
    }

    /// Sets the agent's role; messages can be addressed to a role. Default: `agent`.
    pub fn role(mut self, role: impl Into<String>) -> Self {
        self.role = role.into();
        self
    }

    /// Sets what the agent works on.
    pub fn working_on(mut self, what: impl Into<String>) -> Self {
        self.working_on = Some(what.into());
        self
    }

    /// Adds a capability of the agent; tasks may require it. May be called several times.
    pub fn capability(mut self, capability: impl Into<String>) -> Self {
        self.capabilities.push(capability.into());
        self
    }

    /// Opens the session below an owner: it acts for the same agent and is not blocked by the owner's locks. Its own
    /// locks and tasks end with this process.
    pub fn parent(mut self, owner: Owner) -> Self {
        self.parent = Some(owner);
        self
    }

    /// Sets the Redis URL. Default: that of the Redis that has served the workspace before, if any.
    pub fn redis_url(mut self, url: impl Into<String>) -> Self {
        self.config.redis_url = Some(url.into());
        self
    }

    /// Sets which engines may serve. Default: [`BackendChoice::Auto`].
    pub fn backend(mut self, backend: BackendChoice) -> Self {
        self.config.backend = backend;
        self
    }

    /// Sets a directory inside the worktree; relative paths of locks start here. Default: the current directory.
    pub fn dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.dir = dir.into();
        self
    }

    /// Sets the state directory. Default: `agentcoord/` in the repository's git directory.
    pub fn state_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.state_dir = Some(dir.into());
        self
    }

    /// Sets the parent of state directories for directories outside of a git worktree.
    pub fn state_home(mut self, dir: impl Into<PathBuf>) -> Self {
        self.state_home = Some(dir.into());
        self
    }

    /// Sets the namespace. Default: a random one that the state directory keeps.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.config.namespace = Some(namespace.into());
        self
    }

    /// Sets how long the session lasts after its last heartbeat. Default: 30 s.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.config.session_ttl = ttl;
        self
    }

    /// Sets the approvers: only their signed votes count. Default: votes need no signature.
    pub fn approvers(mut self, approvers: Approvers) -> Self {
        self.config.approvers = Some(approvers);
        self
    }

    /// Sets how long calls are retried while the engine is unreachable. Default: 5 s. A call that waits is retried
    /// until its own time is over.
    pub fn patience(mut self, patience: Duration) -> Self {
        self.config.patience = patience;
        self
    }

    /// Sets how long Redis may be unreachable before files take over. Default: 1 s.
    pub fn detection(mut self, window: Duration) -> Self {
        self.config.detection = window;
        self
    }

    /// Sets how long Redis must be healthy before the workspace returns to it. Default: 10 s.
    pub fn return_after(mut self, health: Duration) -> Self {
        self.config.return_after = health;
        self
    }

    /// Uses an open connection instead of opening one; its [`Config`] applies, also the approvers and all times.
    pub fn on(mut self, connection: Connection) -> Self {
        self.connection = Some(connection);
        self
    }

    fn config(&self) -> Result<Config> {
        // With a state directory, no home is needed.
        let home = self.state_home.as_deref().or(self.state_dir.as_deref());
        let Workspace { root, state_dir, .. } = Workspace::discover(&self.dir, home)?;
        Ok(Config {
            root,
            state_dir: self.state_dir.clone().unwrap_or(state_dir),
            ..self.config.clone()
        })
    }

    async fn open(self) -> Result<CoordinationClient> {
        let cwd = real(&self.dir).map_err(|e| {
            Error::invalid(
                "dir",
                self.dir.display().to_string(),
                format!("a directory that exists ({e})"),
            )
        })?;
        let connection = match self.connection.clone() {
            // Votes would count without the signatures that the caller has asked for.
            Some(connection) if self.config.approvers.is_some() && connection.config().approvers.is_none() => {
                let allowed = "those of the connection: set them in its `Config`";
                return Err(Error::invalid(
                    "approvers",
                    "set beside a connection without any",
                    allowed,
                ));
            }
            Some(connection) => connection,
            None => Connection::open(self.config()?, Style::LongRunning).await?,
        };
        if let Some(original) = connection.copied_from() {
            tracing::warn!(original = %original.display(), "the state directory is a copy, and starts as a separate \
             workspace");
        }
        let ttl = millis(connection.config().session_ttl);
        let register = Register {
            agent: Id::random(),
            session: Id::random(),
            name: self.name,
            key: String::new(),
            role: self.role,
            working_on: self.working_on,
            capabilities: self.capabilities,
            host: machine_name(),
            process: Some(process::own_identity()),
            kind: SessionKind::Process,
            ttl,
            parent: self.parent,
            resume: false,
            metadata: None,
        };
        // Before the registration, so that every session has its lock file. If it fails, only the time to live ends the
        // session.
        let session_lock = SessionLock::take(connection.host().namespace(), &register.session).ok();
        let registered = connection.run(&Actor::System, register).await?;
        let actor = Actor::Session(registered.session.clone());
        let (told, standing) = watch::channel(Standing::Live);
        let heartbeat = HeartbeatThread::start(&connection, &registered.session, told, session_lock)?;
        let session = Session {
            actor,
            registered,
            standing,
            heartbeat,
            cwd: cwd.into(),
        };
        Ok(CoordinationClient {
            connection,
            session: Arc::new(session),
        })
    }
}

impl IntoFuture for SessionBuilder {
    type Output = Result<CoordinationClient>;
    type IntoFuture = Pending<'static, CoordinationClient>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open())
    }
}
