//! What every command gets: its [`Invocation`], the global options, and somewhere to put notes.

pub(crate) mod agent_filter;
pub(crate) mod input;
mod notes;
mod paths;
pub(crate) mod progress;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord::backend::{Connection, Store};
use agentcoord::core::agent::Agent;
use agentcoord::core::boxed;
use agentcoord::monitoring::attention::BacklogReader;
use agentcoord::settings::keys::{RETAINED, RETENTION};
use agentcoord::settings::{REPOSITORY_FILE, Settings};
use agentcoord_caller::{Invocation, describe_fallback, is_agent};
use agentcoord_util::duration;
use agentcoord_util::environment::Environment;

use self::notes::Notes;
use crate::error::CliError;
use crate::flags::Options;
use crate::output::{self, Format, Meta, RenderOptions, Stamp, logging};
use crate::process::Signals;

/// A wait that's shorter than this isn't mentioned.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);

const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Context {
    invocation: Invocation,
    options: Options,
    notes: Arc<Notes>,
    has_user_interface: AtomicBool,
    reaches_other_machines: AtomicBool,
    /// Spares a live view from rereading every request and failure.
    pub(crate) backlog: BacklogReader,
    /// Builds the clap definition, for help and completions.
    pub(crate) command_line: fn() -> clap::Command,
}

impl Context {
    /// Creates a context, without connecting yet.
    pub(crate) fn new(settings: Settings, options: Options, command_line: fn() -> clap::Command) -> Self {
        let notes = Notes::new(options.quiet);
        Self::with_notes(settings, options, command_line, notes)
    }

    fn with_notes(settings: Settings, options: Options, command_line: fn() -> clap::Command, notes: Notes) -> Self {
        let notes = Arc::new(notes);
        let invocation = Invocation::new(settings, notes.clone()).under_lock(options.under_lock.clone());

        Self {
            invocation,
            options,
            notes,
            has_user_interface: AtomicBool::new(false),
            reaches_other_machines: AtomicBool::new(false),
            backlog: BacklogReader::default(),
            command_line,
        }
    }

    /// Creates a context that prints no notes, for commands that run inside the dashboard or a server.
    pub(crate) fn silent(settings: Settings, options: Options) -> Self {
        Self::new(settings, Options { quiet: true, ..options }, clap::Command::default)
    }

    /// Creates a context for one more command, whose notes are kept for [`Self::list_kept_notes`].
    #[cfg(feature = "serve")]
    pub(crate) fn keeping_notes(&self) -> Self {
        let (settings, options) = (self.settings().clone(), self.options.clone());
        Self::with_notes(settings, options, self.command_line, Notes::keeping())
    }

    #[cfg(feature = "serve")]
    pub(crate) fn list_kept_notes(&self) -> Vec<String> {
        self.notes.list_kept()
    }

    /// Whether commands come from a person at a dashboard or a phone, whichever program has started this process.
    pub(crate) fn has_user_interface(&self) -> bool {
        self.has_user_interface.load(Ordering::Relaxed)
    }

    pub(crate) fn attach_user_interface(&self) {
        self.has_user_interface.store(true, Ordering::Relaxed);
    }

    /// Records that what's read from now on may leave this machine.
    pub(crate) fn hide_prompts(&self) {
        self.reaches_other_machines.store(true, Ordering::Relaxed);
    }

    /// Adds what a person has asked each agent to do, unless someone else may see that.
    pub(crate) fn add_prompts(&self, agents: &mut [Agent]) {
        if !self.reaches_other_machines.load(Ordering::Relaxed) && !is_agent(self.settings()) {
            agentcoord_hooks::add_prompts(&self.settings().state_dir, agents);
        }
    }

    pub(crate) fn invocation(&self) -> &Invocation {
        &self.invocation
    }

    pub(crate) fn settings(&self) -> &Settings {
        self.invocation.settings()
    }

    pub(crate) fn environment(&self) -> &Environment {
        self.invocation.environment()
    }

    pub(crate) fn options(&self) -> &Options {
        &self.options
    }

    /// How to render the command's result.
    pub(crate) fn render_options(&self) -> RenderOptions<'_> {
        RenderOptions {
            format: self.options.format,
            colour: self.options.colour,
            agent: self.settings().agent(),
            directory: self.options.directory.as_deref(),
        }
    }

    /// Prints a note on stderr, once per command. Returns false if it's suppressed by `--quiet`.
    pub(crate) fn note(&self, text: &str) -> bool {
        self.notes.add(text)
    }

    /// Warns about settings that this version ignores. With JSON output they're in [`Context::meta`] instead, because
    /// programs parse stderr too.
    pub(crate) fn warn_about_unknown_keys(&self) {
        if self.options.quiet || matches!(self.options.format, Format::Json | Format::Jsonl) {
            return;
        }

        for key in self.settings().unknown_keys() {
            output::say(&format!("warning: {key}\n"));
        }

        // Once the real file exists, the other one is presumably the project's own.
        let root = &self.settings().root;
        if root.join("agentcoord.toml").is_file() && !root.join(REPOSITORY_FILE).exists() {
            output::say(&format!(
                "warning: agentcoord.toml is ignored; put settings in {REPOSITORY_FILE}\n"
            ));
        }
    }

    /// Lets the first connection wait this long for an unavailable backend, and starts logging so that the user can
    /// see the outage. Call this before anything connects.
    pub(crate) fn allow_backend_wait(&self, wait: Duration) {
        self.invocation.allow_backend_wait(wait);
        logging::start(self.options.verbose);
    }

    pub(crate) async fn connection(&self) -> Result<&Connection, CliError> {
        Ok(self.invocation.connection().await?)
    }

    /// Connects for a command that keeps running, and starts logging.
    pub(crate) async fn long_lived_connection(&self) -> Result<&Connection, CliError> {
        logging::start(self.options.verbose);
        Ok(self.invocation.long_lived_connection().await?)
    }

    #[boxed]
    pub(crate) async fn store(&self) -> Result<Store, CliError> {
        Ok(self.invocation.store().await?)
    }

    /// Explains why SQLite is standing in for Redis, if it is.
    pub(crate) async fn fallback_warning(&self) -> Option<String> {
        let opened = self.invocation.existing_connection()?.opened().await.ok()?;
        let is_unplanned = opened.serving.degraded && opened.serving.by_hand.is_none();
        is_unplanned.then(|| describe_fallback(&opened.serving))
    }

    /// Awaits `wait` unless a signal comes first, in which case its requests are withdrawn and the command exits with
    /// 128 + n. After a second, it prints what it's waiting for.
    pub(crate) async fn interruptible<T>(
        &self,
        subject: &str,
        limit: Option<Duration>,
        wait: impl Future<Output = agentcoord::Result<T>>,
    ) -> Result<T, CliError> {
        logging::start(self.options.verbose);
        let mut signals = Signals::catch_termination()?;

        let announce_wait = async {
            tokio::time::sleep(NOTICEABLE_WAIT).await;
            let limit = limit.map(|limit| format!(", for up to {}", duration::format_short(duration::millis(limit))));
            self.note(&format!("waiting for {subject}{}", limit.unwrap_or_default()));
            self.run_housekeeping().await
        };

        let exit = tokio::select! {
            outcome = wait => return Ok(outcome?),
            exit = signals.next() => exit,
            never = announce_wait => match never {},
        };

        // `wait` has been dropped. Make sure that its requests are withdrawn before the process exits.
        if let Some(connection) = self.invocation.existing_connection() {
            connection.settle().await?;
        }
        Err(CliError::new(
            exit,
            "INTERRUPTED",
            "interrupted; the request was withdrawn",
        ))
    }

    /// Does failover housekeeping until it's dropped.
    #[boxed]
    pub(crate) async fn run_housekeeping(&self) -> Infallible {
        loop {
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
            if let Some(connection) = self.invocation.existing_connection() {
                connection.housekeeping().await;
            }
        }
    }

    /// Like [`Context::run_housekeeping`], but also prunes and seals. This is for servers, which may be all that's running.
    #[boxed]
    pub(crate) async fn run_upkeep(&self) -> Infallible {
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
    pub(crate) async fn meta(&self) -> Meta {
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
