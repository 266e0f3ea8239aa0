//! One run of a command or hook: its settings, the conversation it belongs to, and its connection.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord::backend::{Connection, Durability, ProcessLifetime, Store};
use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::settings::{Channel, Settings};
use agentcoord_util::environment::Environment;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::conversation::Conversation;
use crate::error::CallerError;
use crate::notice::{Notice, Reporter};
use crate::under_lock::{UnderLock, choose_lock};
use crate::variables::{CONVERSATION, SESSION};

/// One run of a command or hook. It connects to the workspace on first use.
#[derive(Debug)]
pub struct Invocation {
    settings: Settings,
    reporter: Arc<dyn Reporter>,
    under_lock: Option<UnderLock>,
    /// The conversation named by a hook's event. It takes precedence over the shell's variables.
    hook_conversation: Option<Conversation>,
    connection: OnceCell<Connection>,
    /// Until when the command waits for an unavailable backend, or `None` for no limit.
    backend_deadline: OnceLock<Option<Instant>>,
    agent_name: OnceLock<String>,
}

impl Invocation {
    /// Creates an invocation, without connecting yet.
    pub fn new(settings: Settings, reporter: Arc<dyn Reporter>) -> Self {
        Self {
            settings,
            reporter,
            under_lock: None,
            hook_conversation: None,
            connection: OnceCell::new(),
            backend_deadline: OnceLock::new(),
            agent_name: OnceLock::new(),
        }
    }

    /// Makes writes depend on a lock still being held.
    #[must_use]
    pub fn under_lock(mut self, lock: Option<UnderLock>) -> Self {
        self.under_lock = lock;
        self
    }

    /// Marks this as a hook that's handling an event from `conversation`.
    #[must_use]
    pub fn for_hook(mut self, conversation: Conversation) -> Self {
        self.hook_conversation = Some(conversation);
        self
    }

    /// The settings that apply.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The environment that the command or hook runs in.
    pub fn environment(&self) -> &Environment {
        self.settings.environment()
    }

    /// Whether the `locks run` around this command holds this lock. Releasing it would have the command stopped.
    pub fn runs_under(&self, lock: Token) -> bool {
        let exported = |connection: &Connection| choose_lock(None, connection.namespace(), self.environment()).ok()?;
        self.existing_connection().and_then(exported) == Some(lock)
    }

    pub(crate) fn is_hook(&self) -> bool {
        self.hook_conversation.is_some()
    }

    /// Whether the MCP server is running this command for a tool call.
    pub fn is_mcp_call(&self) -> bool {
        self.environment().variable(CONVERSATION).is_some()
    }

    /// The coding agent's conversation that this belongs to, or `None` in a person's terminal.
    pub fn conversation(&self) -> Option<Conversation> {
        self.hook_conversation
            .clone()
            .or_else(|| Conversation::detect(self.environment()))
    }

    /// The key that tells apart agents with the same name: the enclosing session, or else the conversation. It's empty
    /// if neither is known.
    pub fn host_key(&self) -> String {
        let conversation_key = || self.conversation().map(|conversation| conversation.key);
        self.environment()
            .variable(SESSION)
            .or_else(conversation_key)
            .unwrap_or_default()
    }

    /// The name of the agent that this has acted as, once one has been looked up.
    pub fn agent_name(&self) -> Option<&str> {
        self.agent_name.get().map(String::as_str)
    }

    pub(crate) fn record_agent_name(&self, name: &str) {
        self.agent_name.get_or_init(|| name.to_owned());
    }

    /// Returns false if the caller won't see the notice.
    pub(crate) fn report(&self, notice: &Notice) -> bool {
        self.reporter.report(notice)
    }

    /// Lets the command wait this long for an unavailable backend while it connects and registers. A command that's
    /// willing to wait for a lock may as well wait for Redis to restart. Call this before anything connects.
    pub fn allow_backend_wait(&self, wait: Duration) {
        self.backend_deadline.get_or_init(|| Instant::now().checked_add(wait));
    }

    /// Returns when the command stops waiting for an unavailable backend, or `None` if it never does.
    pub fn backend_deadline(&self) -> Option<Instant> {
        self.backend_deadline.get().copied().unwrap_or(Some(Instant::now()))
    }

    /// Connects for a short command, or returns the existing connection.
    pub async fn connection(&self) -> Result<&Connection, CallerError> {
        self.connection
            .get_or_try_init(|| self.connect(ProcessLifetime::OneShot))
            .await
    }

    /// Connects for a command that keeps running, or returns the existing connection.
    pub async fn long_lived_connection(&self) -> Result<&Connection, CallerError> {
        self.connection
            .get_or_try_init(|| self.connect(ProcessLifetime::LongRunning))
            .await
    }

    /// The connection, if one has been opened.
    pub fn existing_connection(&self) -> Option<&Connection> {
        self.connection.get()
    }

    /// Connects, and returns a handle for reads.
    #[boxed]
    pub async fn store(&self) -> Result<Store, CallerError> {
        Ok(self.connection().await?.store().await?)
    }

    async fn connect(&self, style: ProcessLifetime) -> Result<Connection, CallerError> {
        self.try_connect(style)
            .await
            .map_err(|error| self.explain_sandbox(error))
    }

    #[boxed]
    async fn try_connect(&self, style: ProcessLifetime) -> Result<Connection, CallerError> {
        // Connecting creates the directory, so check first.
        let is_new_workspace = !self.settings.state_dir.exists();

        let mut config = self.settings.connection_config()?;
        // A hook holds up a tool call, and only writes on behalf of a conversation that a power failure would end.
        if self.is_hook() {
            config.durability = Durability::Process;
            config.defers_conversion = true;
        }
        let connection = Connection::unopened(config, style)?;
        // This comes first, because it also explains a failure to connect.
        self.report_adopted_redis();

        connection.waiting_until(self.backend_deadline()).ready().await?;

        connection.record_retention(&self.settings);
        self.report_if_copied(&connection);
        for advisory in connection.advisories().await {
            self.report(&Notice::Workspace(advisory));
        }
        // A hook wouldn't show this, so it doesn't spend time on looking.
        if self.reporter.channel() == Channel::Terminal
            && let Some(advisory) = self.settings.find_tasks_before_git()
        {
            self.report(&Notice::Workspace(advisory));
        }

        let serving = &connection.opened().await?.serving;
        if is_new_workspace && !serving.is_redis_only() && !self.is_in_repository() {
            self.report(&Notice::NotARepository {
                root: self.settings.root.clone(),
            });
        }
        if serving.degraded && serving.by_hand.is_none() {
            self.report(&Notice::Fallback(serving.clone()));
        }

        // Redis's configuration is only known after a first reply. Only a workspace's first command pays for that.
        if is_new_workspace {
            connection.store().await?.now().await?;
            self.report_redis_risks(&connection).await?;
        }

        match choose_lock(self.under_lock.as_ref(), connection.namespace(), self.environment())? {
            Some(lock) => Ok(connection.under(lock)),
            None => Ok(connection),
        }
    }

    fn is_in_repository(&self) -> bool {
        [".git", ".jj"]
            .iter()
            .any(|name| self.settings.root.join(name).exists())
    }

    /// Reports it if the workspace uses the Redis in `REDIS_URL`, unless the user has already been told.
    pub fn report_adopted_redis(&self) {
        if let Some(adopted) = self.settings.adopted_redis() {
            let notice = Notice::AdoptedRedis(adopted.clone());
            adopted.announce_once(self.reporter.channel(), || self.report(&notice));
        }
    }

    /// Reports it if the workspace turned out to have disappeared from its server.
    pub fn report_if_lost(&self) {
        if let Some(advisory) = self.existing_connection().and_then(Connection::loss_advisory) {
            self.report(&Notice::Workspace(advisory));
        }
    }

    /// Reports it if `connection` found that the state directory is a copy of another one.
    pub fn report_if_copied(&self, connection: &Connection) {
        if let Some(original) = connection.copied_from() {
            self.report(&Notice::CopiedStateDir {
                original: original.to_owned(),
                copy: self.settings.state_dir.clone(),
            });
        }
    }

    /// Reports Redis settings that can lose data, and whether other machines can't see the workspace. Redis must
    /// already have replied on `connection`.
    #[boxed]
    pub async fn report_redis_risks(&self, connection: &Connection) -> Result<(), CallerError> {
        if let Some(reason) = connection.unseen() {
            self.report(&Notice::NotShared(reason.to_owned()));
        }

        for risk in connection.opened().await?.risks() {
            self.report(&Notice::RedisRisk(risk));
        }
        Ok(())
    }
}
