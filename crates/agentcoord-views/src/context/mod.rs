//! What every command gets: its [`Invocation`], the global options, and somewhere to put notes.

mod notes;
pub(crate) mod options;
mod paths;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord::backend::{Connection, Store};
use agentcoord::core::agent::Agent;
use agentcoord::core::boxed;
use agentcoord::monitoring::attention::BacklogReader;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::{BACKEND, NAMESPACE, REDIS_URL, RETAINED, RETENTION, STATE_DIR};
use agentcoord_caller::{Invocation, describe_fallback, is_agent};
use agentcoord_util::environment::Environment;

pub use self::notes::Console;
use self::notes::Notes;
pub use self::options::Options;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Format, Meta, Stamp};

const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Context {
    invocation: Invocation,
    options: Options,
    notes: Arc<Notes>,
    has_user_interface: AtomicBool,
    reaches_other_machines: AtomicBool,
    /// Spares a live view from rereading every request and failure.
    pub backlog: BacklogReader,
}

impl Context {
    /// Creates a context, without connecting yet.
    pub fn new(settings: Settings, options: Options, console: Console) -> Self {
        let notes = Notes::new(console, options.quiet);
        Self::with_notes(settings, options, notes)
    }

    fn with_notes(settings: Settings, options: Options, notes: Notes) -> Self {
        let notes = Arc::new(notes);
        let invocation = Invocation::new(settings, notes.clone()).under_lock(options.under_lock.clone());

        Self {
            invocation,
            options,
            notes,
            has_user_interface: AtomicBool::new(false),
            reaches_other_machines: AtomicBool::new(false),
            backlog: BacklogReader::default(),
        }
    }

    /// Creates a context that prints no notes, for commands that run inside the dashboard or a server.
    pub fn silent(&self, settings: Settings, options: Options) -> Self {
        Self::new(settings, Options { quiet: true, ..options }, self.notes.console)
    }

    /// Derives a context for a person at a screen or a web page.
    ///
    /// It prints nothing and produces tables. It also resolves paths from the root of the worktree, which is how rows show
    /// them.
    pub fn for_user_interface(&self) -> Self {
        // The new context has no way to show this.
        self.invocation.report_adopted_redis();

        let mut settings = self.settings().clone();
        settings.cwd = settings.root.clone();

        let options = Options {
            format: Format::Table,
            ..self.options.clone()
        };
        let context = self.silent(settings, options);
        context.attach_user_interface();
        context
    }

    /// Creates a context for one action in an interface that keeps running. Like a command, it reads the settings afresh.
    /// Its notes are kept for [`Self::take_notes`].
    ///
    /// # Errors
    /// Whatever is wrong with the settings, or `REFUSED` if they lead to another workspace than the one that's shown.
    pub async fn for_action(&self) -> Result<Self, CliError> {
        let shown = self.settings();
        let mut settings = match &self.options.overrides {
            Some(overrides) => Settings::resolve(overrides, self.environment())?,
            None => shown.clone(),
        };
        settings.cwd.clone_from(&shown.cwd);

        // This asks for approval if that's needed. Without it, a setting would seem to have been removed.
        settings.connection_config()?;
        let has_changed = |key| settings.value(key) != shown.value(key);
        if [STATE_DIR, BACKEND, NAMESPACE, REDIS_URL].into_iter().any(has_changed) {
            let message = "the settings have changed to another workspace or backend, so restart agentcoord";
            return Err(CliError::new(Exit::Refused, "REFUSED", message));
        }

        let context = Self::with_notes(settings, self.options.clone(), Notes::keeping(self.notes.console));
        context.attach_user_interface();
        // The notes about the connection would be the same for every action.
        context.connection().await?;
        context.take_notes();
        Ok(context)
    }

    pub fn take_notes(&self) -> Vec<String> {
        self.notes.take_kept()
    }

    /// Whether commands come from a person at a dashboard or a phone, whichever program has started this process.
    pub(crate) fn has_user_interface(&self) -> bool {
        self.has_user_interface.load(Ordering::Relaxed)
    }

    pub fn attach_user_interface(&self) {
        self.has_user_interface.store(true, Ordering::Relaxed);
    }

    /// Records that what's read from now on may leave this machine.
    pub fn hide_prompts(&self) {
        self.reaches_other_machines.store(true, Ordering::Relaxed);
    }

    /// Adds what a person has asked each agent to do, unless someone else may see that.
    pub(crate) fn add_prompts(&self, agents: &mut [Agent]) {
        if !self.reaches_other_machines.load(Ordering::Relaxed) && !is_agent(self.settings()) {
            agentcoord_hooks::add_prompts(&self.settings().state_dir, agents);
        }
    }

    pub fn invocation(&self) -> &Invocation {
        &self.invocation
    }

    pub fn settings(&self) -> &Settings {
        self.invocation.settings()
    }

    pub fn environment(&self) -> &Environment {
        self.invocation.environment()
    }

    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Prints a note on stderr, once per command. Returns false if it's suppressed by `--quiet`.
    pub fn note(&self, text: &str) -> bool {
        self.notes.add(text)
    }

    pub(crate) fn has_terminal(&self) -> bool {
        (self.notes.console.is_terminal)()
    }

    /// Shows the library's warnings from now on, such as those about an outage.
    pub fn start_logging(&self) {
        (self.notes.console.start_logging)(self.options.verbose);
    }

    /// Lets the first connection wait this long for an unavailable backend, and starts logging so that the user can
    /// see the outage. Call this before anything connects.
    pub fn allow_backend_wait(&self, wait: Duration) {
        self.invocation.allow_backend_wait(wait);
        self.start_logging();
    }

    pub async fn connection(&self) -> Result<&Connection, CliError> {
        Ok(self.invocation.connection().await?)
    }

    /// Connects for a command that keeps running, and starts logging.
    pub async fn long_lived_connection(&self) -> Result<&Connection, CliError> {
        self.start_logging();
        Ok(self.invocation.long_lived_connection().await?)
    }

    #[boxed]
    pub async fn store(&self) -> Result<Store, CliError> {
        Ok(self.invocation.store().await?)
    }

    /// Explains why SQLite is standing in for Redis, if it is.
    pub async fn fallback_warning(&self) -> Option<String> {
        let opened = self.invocation.existing_connection()?.opened().await.ok()?;
        let is_unplanned = opened.serving.degraded && opened.serving.by_hand.is_none();
        is_unplanned.then(|| describe_fallback(&opened.serving))
    }

    /// Does failover housekeeping until it's dropped.
    #[boxed]
    pub async fn run_housekeeping(&self) -> ! {
        loop {
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
            if let Some(connection) = self.invocation.existing_connection() {
                connection.housekeeping().await;
            }
        }
    }

    /// Like [`Context::run_housekeeping`], but also prunes and seals. This is for servers, which may be all that's running.
    #[boxed]
    pub async fn run_upkeep(&self) -> ! {
        loop {
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
            if let Some(connection) = self.invocation.existing_connection() {
                connection.housekeeping().await;
                if self.may_prune(connection).await {
                    connection.upkeep().await;
                }
            }
        }
    }

    /// An operator who only has a shared server's URL mustn't impose the default retention on the service there.
    async fn may_prune(&self, connection: &Connection) -> bool {
        let is_configured = [RETENTION, RETAINED]
            .iter()
            .any(|&key| self.settings().value(key).is_some());
        is_configured
            || connection
                .opened()
                .await
                .is_ok_and(|opened| !opened.serving.is_redis_only())
    }

    /// Builds the `meta` object of JSON output.
    #[boxed]
    pub async fn meta(&self) -> Meta {
        let warnings = self.settings().unknown_keys().iter().map(ToString::to_string).collect();
        let mut meta = Meta {
            backend: None,
            degraded: None,
            namespace: None,
            now: Stamp::now(),
            warnings,
        };

        if let Some(connection) = self.invocation.existing_connection() {
            meta.namespace = Some(connection.namespace().to_owned());
            if let Ok(opened) = connection.opened().await {
                meta.backend = Some(opened.serving.engine.word());
                meta.degraded = Some(opened.serving.degraded);
            }
        }
        meta
    }
}
