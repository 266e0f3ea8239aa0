//! The context of a command: its settings, and its connection, which is opened on first use.

pub(crate) mod input;
pub(crate) mod progress;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::LockPath;
use agentcoord::{Connection, Error, Serving, Store, Style};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::clock::duration;
use crate::config::Settings;
use crate::config::under_lock::UnderLock;
use crate::environment::variable;
use crate::error::CliError;
use crate::output::logging;
use crate::output::{self, Format, Meta, Stamp};
use crate::process::Signals;

/// Variable with the fencing token of the lock of `locks run`, or of the claim of `tasks work`, for resources that
/// check tokens.
pub(crate) const FENCING_TOKEN: &str = "AGENTCOORD_FENCING_TOKEN";
/// Variable with the lock under which commands write, as `NAMESPACE/ID`.
pub(crate) const LOCK: &str = "AGENTCOORD_LOCK";
/// The older name of [`FENCING_TOKEN`].
pub(crate) const FENCE: &str = "AGENTCOORD_FENCE";
/// Variable with the namespace of the lock; its token is in [`FENCE`]. Together they are an older form of [`LOCK`].
pub(crate) const FENCE_NAMESPACE: &str = "AGENTCOORD_FENCE_NAMESPACE";
/// How the names of slots of the machine begin, where others name files.
pub(crate) const SLOTS: &str = "@machine/";
/// Variable with the task that `tasks work` runs a command for.
pub(crate) const TASK_ID: &str = "AGENTCOORD_TASK_ID";

/// Shorter waits print no note. Longer ones do failover housekeeping at this interval.
const MOMENT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Context {
    settings: Settings,
    /// Returns the declaration of the command line, for help texts and completions.
    pub(crate) command_line: fn() -> clap::Command,
    connection: OnceCell<Connection>,
    /// How long the command may wait for the engine, if it waits at all.
    wait: OnceLock<Duration>,
    noted: Mutex<BTreeSet<String>>,
    /// The name of the agent that the command acts as.
    agent: OnceLock<String>,
    /// True when notes are part of the answer and not printed.
    collects: bool,
}

impl Context {
    /// Returns a context with these settings; nothing is opened yet.
    pub(crate) fn new(settings: Settings, command_line: fn() -> clap::Command) -> Self {
        Self {
            settings,
            command_line,
            connection: OnceCell::new(),
            wait: OnceLock::new(),
            noted: Mutex::default(),
            agent: OnceLock::new(),
            collects: false,
        }
    }

    /// Returns a context that prints nothing, and collects its notes for the answer.
    pub(crate) fn collecting(settings: Settings) -> Self {
        let settings = Settings {
            quiet: true,
            ..settings
        };
        Self {
            collects: true,
            ..Self::new(settings, clap::Command::default)
        }
    }

    /// Notes the agent that the command acts as.
    pub(crate) fn acts_as(&self, agent: &str) {
        self.agent.get_or_init(|| agent.to_owned());
    }

    /// Returns the name of the agent that the command acts as, if it has asked for one.
    pub(crate) fn agent(&self) -> Option<&str> {
        self.agent.get().map(String::as_str)
    }

    pub(crate) fn notes(&self) -> Vec<String> {
        self.noted
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .cloned()
            .collect()
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Warns about keys of configuration files that have no effect. Programs find the warnings in [`Context::meta`],
    /// because they read stderr as JSON too.
    pub(crate) fn tell_of_unknown_keys(&self) {
        let is_read = matches!(self.settings.format, Format::Json | Format::Jsonl);
        for key in self
            .settings
            .unknown_keys
            .iter()
            .filter(|_| !is_read && !self.settings.quiet)
        {
            output::complain(&format!("warning: {key}\n"));
        }
    }

    /// Lets the first connection wait for an engine that is away, as long as the command waits for what it wants. Call
    /// this before anything that connects.
    pub(crate) fn may_wait(&self, wait: Duration) {
        self.wait.get_or_init(|| wait);
        logging::start(self.settings.verbose);
    }

    /// # Errors
    /// As [`Connection::open`].
    pub(crate) async fn connection(&self) -> Result<&Connection, CliError> {
        self.open(Style::OneShot).await
    }

    /// Returns the connection of a long-running command, and starts the log.
    ///
    /// # Errors
    /// As [`Connection::open`].
    pub(crate) async fn staying(&self) -> Result<&Connection, CliError> {
        logging::start(self.settings.verbose);
        self.open(Style::LongRunning).await
    }

    #[boxed]
    async fn open<'a>(&'a self, style: Style) -> Result<&'a Connection, CliError> {
        let open = async {
            let Settings { root, state_dir, .. } = &self.settings;
            // Before the connection, which creates the directory.
            let is_new = !state_dir.exists();
            let connection = Connection::unopened(self.settings.connection()?, style)?;
            let wait = self.wait.get().copied().unwrap_or_default();
            // A command that waits for a lock can as well wait for a Redis that starts again.
            connection
                .waiting_until(Instant::now().checked_add(wait))
                .ready()
                .await?;
            self.tell_of_copy(&connection);
            // A command outside of a repository often runs there by mistake, and finds no locks of others.
            if is_new && !self.collects && ![".git", ".jj"].iter().any(|name| root.join(name).exists()) {
                self.note(&format!(
                    "not a git repository: {} is a separate workspace",
                    root.display()
                ));
            }
            let serving = &connection.opened().await?.serving;
            if serving.degraded && !self.settings.quiet {
                output::complain(&format!("warning: {}\n", degraded(serving)));
            }
            if is_new {
                // The settings of Redis are known after its first answer. Only the first command of a workspace pays
                // for it.
                connection.store().await?.now().await?;
                self.tell_of_risks(&connection).await?;
            }
            Ok::<_, CliError>(match self.under_lock(connection.namespace())? {
                Some(token) => connection.under(token),
                None => connection,
            })
        };
        self.connection.get_or_try_init(|| open).await
    }

    /// Returns why files serve instead of Redis, if they do.
    pub(crate) async fn fallback(&self) -> Option<String> {
        let opened = self.connection.get()?.opened().await.ok()?;
        opened.serving.degraded.then(|| degraded(&opened.serving))
    }

    /// Prints a note on stderr, each text once per command. With `--quiet` it prints nothing and returns false.
    pub(crate) fn note(&self, text: &str) -> bool {
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        let is_heard = self.collects || !self.settings.quiet;
        if is_heard && noted.insert(text.to_owned()) && !self.collects {
            output::complain(&format!("note: {text}\n"));
        }
        is_heard
    }

    /// Notes the settings with which Redis loses locks and tasks, and that other machines do not see them. Redis has answered
    /// before.
    #[boxed]
    pub(crate) async fn tell_of_risks(&self, connection: &Connection) -> Result<(), CliError> {
        if let Some(unseen) = connection.unseen() {
            self.note(unseen);
        }
        for risk in connection.opened().await?.risks() {
            self.note(&format!("{risk}; set `{}` there", risk.fix()));
        }
        Ok(())
    }

    /// Warns when this connection has found that the state directory is a copy.
    pub(crate) fn tell_of_copy(&self, connection: &Connection) {
        if let Some(original) = connection.copied_from().filter(|_| !self.settings.quiet) {
            output::complain(&copied(original, &self.settings.state_dir));
        }
    }

    /// Returns the six components, for reads.
    ///
    /// # Errors
    /// As [`Context::connection`].
    #[boxed]
    pub(crate) async fn store(&self) -> Result<Store, CliError> {
        Ok(self.connection().await?.store().await?)
    }

    /// Returns the id of the lock under which this command writes: `--under-lock`, else the one in [`LOCK`]. The variable
    /// counts only in the namespace of its lock, because a command below `locks run` may use another workspace.
    fn under_lock(&self, namespace: &str) -> Result<Option<Token>, CliError> {
        // An `agentcoord` of an earlier version around this command sets only these two.
        let older = || Some((FENCE, format!("{}/{}", variable(FENCE_NAMESPACE)?, variable(FENCE)?)));
        let exported = variable(LOCK).map(|lock| (LOCK, lock)).or_else(older);
        let exported = exported.map(|(name, lock)| {
            let wrong = || {
                CliError::invalid(format!(
                    "{name} is `{}`, not NAMESPACE/ID; unset it",
                    lock.escape_debug()
                ))
            };
            lock.parse().ok().filter(UnderLock::has_namespace).ok_or_else(wrong)
        });
        let named = self.settings.under_lock.as_ref().and_then(|lock| lock.id_in(namespace));
        // A script that names the lock by its token means the lock around it.
        let is_token = named.is_some() && variable(FENCE).and_then(|token| token.parse().ok()) == named;
        match exported {
            Some(exported) if named.is_none() || is_token => Ok(exported?.id_in(namespace).map(Token)),
            _ => Ok(named.map(Token)),
        }
    }

    /// Returns the lock paths that a user's words name; patterns are expanded.
    ///
    /// # Errors
    /// `INVALID` for paths outside the worktree, for words that are no path, and for patterns that match nothing or too
    /// much.
    pub(crate) fn lock_paths(&self, words: &[String]) -> Result<Vec<LockPath>, CliError> {
        let mut paths = Vec::new();
        for word in words {
            self.is_here(word)?;
            let found = agentcoord::lock_paths(&self.settings.root, &self.settings.cwd, &[word]);
            paths.extend(found.map_err(|error| typed(error, word))?);
        }
        Ok(paths)
    }

    /// # Errors
    /// `INVALID` for paths outside the worktree and for a word that is no path.
    pub(crate) fn lock_path(&self, word: &str) -> Result<LockPath, CliError> {
        self.is_here(word)?;
        agentcoord::lock_path(&self.settings.root, &self.settings.cwd, word).map_err(|error| typed(error, word))
    }

    /// Refuses the name of a slot of the machine, which no lock of a repository protects.
    fn is_here(&self, word: &str) -> Result<(), CliError> {
        let Some(name) = word.strip_prefix(SLOTS).filter(|_| !self.settings.is_of_machine()) else {
            return Ok(());
        };
        let name = name.split('/').next().unwrap_or_default();
        let error = CliError::invalid(format!(
            "`{word}` is a slot of this machine, and belongs to the command that runs in it"
        ));
        let error = error.next(
            "run a command in its turn",
            format!("agentcoord locks run {SLOTS}{name} -- COMMAND"),
        );
        Err(error.next("see what runs", "agentcoord status"))
    }

    /// Waits for `wait` or a signal. A signal cancels the wait and withdraws its requests; the command then exits with
    /// 128 + n. A wait longer than a second prints what it is for, and its limit. Starts the log, which tells of outages.
    ///
    /// # Errors
    /// Those of the wait; `INTERRUPTED` after a signal.
    pub(crate) async fn interruptible<T>(
        &self,
        awaited: &str,
        most: Option<Duration>,
        wait: impl Future<Output = agentcoord::Result<T>>,
    ) -> Result<T, CliError> {
        logging::start(self.settings.verbose);
        let mut signals = Signals::of_ending()?;
        let told = async {
            tokio::time::sleep(MOMENT).await;
            let most = most.map(|most| format!(", at most {}", duration::short(duration::millis(most))));
            self.note(&format!("waiting for {awaited}{}", most.unwrap_or_default()));
            self.attend().await
        };
        let exit = tokio::select! {
            outcome = wait => return Ok(outcome?),
            exit = signals.next() => exit,
            never = told => match never {},
        };
        // The wait is cancelled here. Its requests are withdrawn before the process exits.
        if let Some(connection) = self.connection.get() {
            connection.settle().await?;
        }
        Err(CliError::new(
            exit,
            "INTERRUPTED",
            "interrupted; the request was withdrawn",
        ))
    }

    /// Does failover housekeeping until it is dropped.
    #[boxed]
    pub(crate) async fn attend(&self) -> Infallible {
        loop {
            tokio::time::sleep(MOMENT).await;
            if let Some(connection) = self.connection.get() {
                connection.housekeeping().await;
            }
        }
    }

    #[boxed]
    pub(crate) async fn meta(&self) -> Meta {
        let warnings = self.settings.unknown_keys.iter().map(ToString::to_string).collect();
        let mut meta = Meta {
            backend: None,
            degraded: None,
            namespace: None,
            now: Stamp::now(),
            warnings,
        };
        if let Some(connection) = self.connection.get() {
            meta.namespace = Some(connection.namespace().to_owned());
            if let Ok(opened) = connection.opened().await {
                meta.backend = Some(opened.serving.engine.word());
                meta.degraded = Some(opened.serving.degraded);
            }
        }
        meta
    }
}

/// Returns an error about a path that shows the typed word instead of the resolved path.
fn typed(error: Error, word: &str) -> CliError {
    match error {
        Error::Invalid { field, allowed, .. } => Error::invalid(field, word, allowed).into(),
        error => error.into(),
    }
}

fn copied(original: &Path, here: &Path) -> String {
    let (original, here) = (original.display(), here.display());
    format!(
        "warning: {here} is a copy of {original}, which still exists, so it starts as a separate, empty workspace; the \
         copied data is in {here}/copied-*\n"
    )
}

fn degraded(serving: &Serving) -> String {
    let url = serving.redis.as_deref().unwrap_or("Redis");
    if let Some(who) = &serving.by_hand {
        return format!(
            "using the local file store, not {url}: {who} moved the workspace; to move it back: agentcoord store use \
             redis"
        );
    }
    let why = serving
        .reason
        .as_deref()
        .map(|reason| format!(" ({reason})"))
        .unwrap_or_default();
    format!("using the local file store, not {url}{why}; agentcoord switches back when Redis is healthy again")
}
