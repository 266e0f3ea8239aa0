//! Opens a session.

use std::fmt;
use std::future::IntoFuture;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::ids::Id;
use agentcoord_core::op::Actor;
use agentcoord_core::owner::Owner;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result};
use agentcoord_fs::process;
use agentcoord_fs::sessions::SessionLock;
use agentcoord_system::files::real;
use agentcoord_util::environment::Environment;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::Instant;

use super::heartbeat::Heartbeats;
use super::options::ConnectionOptions;
use super::{BuilderFuture, CoordinationClient, HeldLocks, Session, Standing};
use crate::approver::Approvers;
use crate::backend::config::{BackendChoice, Durability};
use crate::backend::connection::{Connection, OnEarlierProcesses, warn_once};
use crate::backend::host::machine_name;

/// Builds a session. Await it to open the session.
///
/// A session follows the same settings as the `agentcoord` command, which come from `AGENTCOORD_*` variables,
/// `REDIS_URL`, the repository's `.agentcoord/config.toml` and the user's own file. Options set on this builder take
/// precedence. Opening the session fails with [`Error::Refused`] if it would use a value from the repository's file that
/// no person has approved with `agentcoord trust`.
///
/// # Cancel safety
/// Opening a session isn't cancel safe. If you drop the future, the agent may stay registered until its TTL expires.
#[derive(Clone)]
#[must_use = "a session is opened when it is awaited"]
pub struct SessionBuilder {
    name: String,
    role: String,
    working_on: Option<String>,
    capabilities: Vec<String>,
    parent: Option<Owner>,
    options: ConnectionOptions,
    connection: Option<Connection>,
    /// Until when its registration waits out an outage, or `None` for no limit.
    deadline: Option<Instant>,
    temporary: Option<Arc<TempDir>>,
}

impl fmt::Debug for SessionBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionBuilder")
            .field("name", &self.name)
            .field("dir", &self.options.dir)
            .finish_non_exhaustive()
    }
}

impl SessionBuilder {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            role: "agent".to_owned(),
            working_on: None,
            capabilities: Vec::new(),
            parent: None,
            options: ConnectionOptions {
                dir: PathBuf::from("."),
                environment: Environment::process(),
                ..ConnectionOptions::default()
            },
            connection: None,
            deadline: Some(Instant::now()),
            temporary: None,
        }
    }

    /// Ignores the settings files. Variables still apply.
    #[doc(hidden)]
    pub fn without_settings_files(mut self) -> Self {
        self.options.ignores_files = true;
        self
    }

    /// Uses these variables instead of the process's.
    #[doc(hidden)]
    pub fn environment(mut self, environment: Environment) -> Self {
        self.options.environment = environment;
        self
    }

    /// Ignores both the settings files and the variables, as a test should.
    #[doc(hidden)]
    pub fn isolated(self) -> Self {
        self.without_settings_files().environment(Environment::default())
    }

    /// Sets the agent's role, which others can address messages to. Defaults to `agent`.
    pub fn role(mut self, role: impl Into<String>) -> Self {
        self.role = role.into();
        self
    }

    /// Sets what the agent is working on.
    pub fn working_on(mut self, what: impl Into<String>) -> Self {
        self.working_on = Some(what.into());
        self
    }

    /// Adds a capability, which lets the agent claim tasks that require it. Call it once for each.
    pub fn capability(mut self, capability: impl Into<String>) -> Self {
        self.capabilities.push(capability.into());
        self
    }

    /// Opens the session as a child of `owner`, so that it acts for the same agent and isn't blocked by the owner's
    /// locks. Its own locks and tasks are released when this process exits.
    #[doc(hidden)]
    pub fn parent(mut self, owner: Owner) -> Self {
        self.parent = Some(owner);
        self
    }

    /// Sets the Redis URL. Defaults to the server that the workspace used before, if any.
    ///
    /// Outside git, programs with the URL of the same shared server use its namespace `default`.
    pub fn redis_url(mut self, url: impl Into<String>) -> Self {
        self.options.redis_url = Some(url.into());
        self
    }

    /// Sets which backends may be used. Defaults to [`BackendChoice::Auto`].
    pub fn backend(mut self, backend: BackendChoice) -> Self {
        self.options.backend = Some(backend);
        self
    }

    /// Sets what a write survives on SQLite, including its copy of a private Redis. Defaults to [`Durability::Power`].
    /// On a shared Redis, that depends on the server's `appendfsync` instead.
    pub fn durability(mut self, durability: Durability) -> Self {
        self.options.durability = Some(durability);
        self
    }

    /// Sets the session's directory in the worktree, which relative lock paths are resolved against. Defaults to the
    /// current directory.
    pub fn dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.options.dir = dir.into();
        self
    }

    /// Sets the state directory. Defaults to `agentcoord/` in the repository's git directory.
    pub fn state_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.options.state_dir = Some(dir.into());
        self
    }

    /// Sets the namespace. Defaults to a random one that's recorded in the state directory, unless
    /// [the URL](Self::redis_url) implies one. Naming one means that the Redis server is shared.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.options.namespace = Some(namespace.into());
        self
    }

    /// Sets how long the session lasts after its last heartbeat. Defaults to 30 seconds.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.options.session_ttl = Some(ttl);
        self
    }

    /// Only counts votes that are signed by these approvers. By default, votes don't need to be signed.
    pub fn approvers(mut self, approvers: Approvers) -> Self {
        self.options.approvers = Some(approvers);
        self
    }

    /// Sets how long to retry calls while the backend is unreachable. Defaults to 5 seconds. A call that waits for
    /// something is retried until its own timeout.
    #[doc(hidden)]
    pub fn patience(mut self, patience: Duration) -> Self {
        self.options.patience = Some(patience);
        self
    }

    /// Sets how long Redis can be unreachable before the workspace fails over to SQLite. Defaults to 1 second.
    #[doc(hidden)]
    pub fn detection(mut self, window: Duration) -> Self {
        self.options.detection = Some(window);
        self
    }

    /// Sets how long Redis must stay healthy before the workspace switches back to it. Defaults to 10 seconds.
    #[doc(hidden)]
    pub fn return_after(mut self, health: Duration) -> Self {
        self.options.return_after = Some(health);
        self
    }

    /// Uses an existing connection instead of opening a new one. The connection's [`Config`](crate::backend::Config) applies,
    /// including its approvers and all of its timeouts.
    #[doc(hidden)]
    pub fn on(mut self, connection: Connection) -> Self {
        self.connection = Some(connection);
        self
    }

    /// Waits out an outage while it registers. See [`Connection::waiting_until`].
    #[doc(hidden)]
    pub fn waiting_until(mut self, deadline: Option<Instant>) -> Self {
        self.deadline = deadline;
        self
    }

    /// Converts the session's workspace from an earlier format, as a starting worker may. This waits for the earlier
    /// release's processes to stop.
    #[doc(hidden)]
    pub async fn upgrade_workspace(&self) -> Result<()> {
        let (config, _) = self.options.over_settings()?;
        Connection::upgrade(config, OnEarlierProcesses::Wait).await.map(drop)
    }

    /// Keeps a temporary directory for as long as the session.
    pub(crate) fn with_temp_dir(mut self, dir: Arc<TempDir>) -> Self {
        self.temporary = Some(dir);
        self
    }

    async fn open_connection(&self) -> Result<Connection> {
        let (config, settings) = self.options.over_settings()?;
        let connection = Connection::for_session(config).await?;
        connection.record_retention(&settings);
        if let Some(advisory) = settings.find_tasks_before_git() {
            warn_once(&advisory.to_string());
        }

        // A program that cron starts here would queue tasks that its application's workers never see.
        if settings.is_in_home_or_root()
            && !connection.opened().await?.serving.is_redis_only()
            && !connection.host().namespace().is_used()?
        {
            tracing::warn!(
                "creating a workspace for {} in {}; programs that start in other directories won't see its tasks or \
                 locks, so if it's meant to share theirs, start this one in their directory, or set the same \
                 AGENTCOORD_STATE_DIR for all of them",
                settings.cwd.display(),
                settings.state_dir.display()
            );
        }
        Ok(connection)
    }

    /// Opens a connection, or checks that the supplied one is compatible with the builder's options.
    async fn connect(&self) -> Result<Connection> {
        let Some(connection) = &self.connection else {
            return self.open_connection().await;
        };

        // Votes would count without the signatures that the caller expects.
        if self.options.approvers.is_some() && connection.config().approvers.is_none() {
            let allowed = "the connection's own approvers; set them in its `Config`";
            return Err(Error::invalid(
                "approvers",
                "combined with a connection that has none",
                allowed,
            ));
        }
        if self.options.durability == Some(Durability::Power) && connection.config().durability != Durability::Power {
            let allowed = "the connection's own durability; set it in its `Config`";
            return Err(Error::invalid("durability", "higher than the connection's", allowed));
        }
        Ok(connection.clone())
    }

    async fn open(self) -> Result<CoordinationClient> {
        let dir = &self.options.dir;
        let cwd = real(dir).map_err(|error| {
            let allowed = format!("a directory that exists ({error})");
            Error::invalid("dir", dir.display().to_string(), allowed)
        })?;

        let connection = self.connect().await?;
        if let Some(original) = connection.copied_from() {
            tracing::warn!(original = %original.display(), "the state directory is a copy, so it becomes a separate \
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
            is_generated: false,
            former_name: None,
        };

        let client = CoordinationClient::register(
            connection.clone(),
            &connection.waiting_until(self.deadline),
            register,
            cwd.into(),
            self.temporary,
        )
        .await?;

        // Of two programs that start together, at least one sees the other, because each registers before it looks.
        if self.connection.is_none() {
            connection.log_advisories().await;
        }
        Ok(client)
    }
}

impl CoordinationClient {
    /// Starts a session on `connection`. The request is sent on `registrar`, a clone that may be more patient.
    pub(super) async fn register(
        connection: Connection,
        registrar: &Connection,
        request: Register,
        cwd: Box<Path>,
        temporary: Option<Arc<TempDir>>,
    ) -> Result<Self> {
        // Take the lock file before registering, so that no session is ever seen without it. If this fails, a crashed
        // session will only be cleaned up when its TTL expires.
        let session_lock = SessionLock::take(connection.host().namespace(), &request.session).ok();
        let epoch = registrar.store().await?.engine().epoch();
        let registered = registrar.run(&Actor::System, request.clone()).await?;

        let actor = Actor::Session(registered.session.clone());
        let standing = watch::Sender::new(Standing::Live);
        let heartbeat = Heartbeats::start(&connection, &registered.session, epoch, standing.clone(), session_lock)?;

        let session = Session {
            actor,
            registration: request.into(),
            registered,
            opened_at: SystemTime::now(),
            standing,
            heartbeat,
            is_closing: watch::Sender::new(false),
            stop_workers: watch::Sender::new(false),
            held_locks: HeldLocks::default(),
            enlisted_tags: Default::default(),
            schedules: Default::default(),
            has_successor: false.into(),
            cwd,
            temporary,
        };
        Ok(Self {
            connection,
            session: Arc::new(session),
            claim: None,
        })
    }
}

impl IntoFuture for SessionBuilder {
    type Output = Result<CoordinationClient>;
    type IntoFuture = BuilderFuture<'static, CoordinationClient>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open())
    }
}
