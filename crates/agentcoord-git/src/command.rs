//! Starts git and collects its output.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_system::files::path_of;
use agentcoord_system::signals::{self, GroupGuard, Signal};

use crate::error::{GitError, Result};
use crate::id::ObjectId;
use crate::memo::{self, Question};
use crate::path::RepoPath;
use crate::ref_files::RefFiles;

/// Variables that point git at a repository. They're set when we're called from a git hook or alias.
const LOCATION_VARIABLES: [&str; 9] = [
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_DIR",
    "GIT_IMPLICIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_PREFIX",
    "GIT_SHALLOW_FILE",
    "GIT_WORK_TREE",
];

/// Variables that would change what our arguments mean. All others stay, since they hold the user's identity,
/// credentials and configuration.
const BEHAVIOR_VARIABLES: [&str; 10] = [
    "GIT_ATTR_SOURCE",
    "GIT_CONFIG",
    "GIT_DIFF_OPTS",
    "GIT_EXTERNAL_DIFF",
    "GIT_GLOB_PATHSPECS",
    "GIT_ICASE_PATHSPECS",
    "GIT_LITERAL_PATHSPECS",
    "GIT_NAMESPACE",
    "GIT_NOGLOB_PATHSPECS",
    "GIT_REFLOG_ACTION",
];

/// How long to keep retrying while another git holds the index lock.
const INDEX_LOCK_WAIT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a process gets to remove its lock files after it's asked to stop.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// Tells long operations when to give up.
#[derive(Clone)]
pub struct Interrupt {
    time_limit: Duration,
    is_cancelled: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Interrupt {
    /// Gives each operation `time_limit`, and stops it early once `is_cancelled` returns true.
    pub fn new(time_limit: Duration, is_cancelled: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self {
            time_limit,
            is_cancelled: Arc::new(is_cancelled),
        }
    }

    /// Gives each operation `time_limit`, with no way to cancel it.
    pub fn after(time_limit: Duration) -> Self {
        Self::new(time_limit, || false)
    }

    /// Returns a copy with a time limit of at most `limit`.
    pub fn at_most(&self, limit: Duration) -> Self {
        Self {
            time_limit: self.time_limit.min(limit),
            ..self.clone()
        }
    }

    /// Returns a copy that ignores a cancel for a moment, for a step that's better finished than undone.
    pub fn with_grace(&self) -> Self {
        let until = Instant::now() + STOP_GRACE;
        let inner = self.clone();
        Self::new(self.time_limit, move || Instant::now() >= until && inner.is_cancelled())
    }

    /// Returns whether the caller has cancelled.
    pub fn is_cancelled(&self) -> bool {
        (self.is_cancelled)()
    }
}

impl fmt::Debug for Interrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Interrupt")
            .field("time_limit", &self.time_limit)
            .finish_non_exhaustive()
    }
}

/// Runs git in one directory.
#[derive(Clone, Debug)]
pub struct Git {
    pub(crate) dir: PathBuf,
    variables: Vec<(&'static str, OsString)>,
    settings: Vec<OsString>,
    /// Whether git inherits the [`LOCATION_VARIABLES`], which are normally removed.
    keeps_location: bool,
    has_own_process_group: bool,
}

impl Git {
    /// Runs git in `dir`, on the repository that contains it.
    pub fn at(dir: impl Into<PathBuf>) -> Self {
        let dir = dir.into();
        Self {
            dir,
            variables: Vec::new(),
            settings: Vec::new(),
            keeps_location: false,
            has_own_process_group: false,
        }
    }

    /// Runs git as a git hook would, where the environment names the index of the commit being made.
    pub fn inside_hook(dir: impl Into<PathBuf>) -> Self {
        Self {
            keeps_location: true,
            ..Self::at(dir)
        }
    }

    /// Returns a copy that sets an environment variable.
    pub fn with_env(&self, name: &'static str, value: impl Into<OsString>) -> Self {
        let mut git = self.clone();
        git.variables.push((name, value.into()));
        git
    }

    /// Returns a copy that overrides settings, each given as `name=value`.
    pub fn with_config(&self, settings: &[&str]) -> Self {
        let mut git = self.clone();
        git.settings
            .extend(settings.iter().flat_map(|setting| ["-c", setting]).map(OsString::from));
        git
    }

    /// Returns a copy that overrides one setting whose name may contain anything, such as a branch name.
    pub fn with_named_config(&self, name: &str, value: &str) -> Self {
        const VARIABLE: &str = "AGENTCOORD_GIT_SETTING";
        let mut git = self.with_env(VARIABLE, value);
        git.settings.push(format!("--config-env={name}={VARIABLE}").into());
        git
    }

    /// Returns a copy that runs no hooks and no automatic maintenance.
    pub fn without_hooks(&self) -> Self {
        self.with_config(&["core.hooksPath=/dev/null", "gc.auto=0", "maintenance.auto=false"])
    }

    /// Returns a copy that uses another index file, which needn't exist.
    pub fn with_index(&self, file: &Path) -> Self {
        self.with_env("GIT_INDEX_FILE", file)
    }

    /// Returns a copy that Ctrl-C and other signals to our process group don't reach. Use it for steps that would
    /// leave lock files or half-written files behind, and never for one that may prompt on the terminal.
    pub fn in_own_process_group(&self) -> Self {
        Self {
            has_own_process_group: true,
            ..self.clone()
        }
    }

    /// Starts to build a call, such as `git.command(["rev-parse", "HEAD"])`.
    pub fn command<'a>(&self, args: impl IntoIterator<Item = &'a str>) -> GitCommand {
        let args: Vec<&str> = args.into_iter().collect();
        let mut command = self.tool("git", []);
        command.name = format!("git {}", args.first().unwrap_or(&""));

        // `-C` gives a clearer error than a missing working directory would.
        command.command.current_dir(".").arg("-C").arg(&self.dir);
        command
            .command
            .args(["-c", "log.showSignature=false", "-c", "color.ui=false"])
            .args(&self.settings);
        command.args(args)
    }

    /// Starts to build a call to a program that works alongside git, such as `gh`.
    pub fn tool<'a>(&self, program: &'static str, args: impl IntoIterator<Item = &'a str>) -> GitCommand {
        let args: Vec<&str> = args.into_iter().collect();
        let mut command = self.program(program);
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        // Nobody is there to type a password, and `find_lock_file` reads git's messages.
        command.env("GIT_TERMINAL_PROMPT", "0").env("LC_ALL", "C");
        for name in BEHAVIOR_VARIABLES {
            command.env_remove(name);
        }
        if self.has_own_process_group {
            signals::in_new_group(&mut command);
        }

        let name = std::iter::once(program)
            .chain(args.iter().copied().take(2))
            .collect::<Vec<_>>()
            .join(" ");
        GitCommand {
            command,
            program,
            name,
            input: None,
            interrupt: None,
            is_guarded: false,
            is_memoized: false,
        }
        .args(args)
    }

    /// Returns a command for any program that should work on this repository rather than the caller's.
    pub fn program(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.dir);
        if !self.keeps_location {
            for name in LOCATION_VARIABLES {
                command.env_remove(name);
            }
        }
        command
    }

    /// Opens the files that hold the refs, unless git would look elsewhere.
    pub(crate) fn ref_files(&self) -> Option<RefFiles> {
        let is_redirected = self.keeps_location || self.variables.iter().any(|(name, _)| *name == "GIT_DIR");
        if is_redirected { None } else { RefFiles::open(&self.dir) }
    }

    /// Reads a setting.
    pub fn config(&self, name: &str) -> Result<Option<String>> {
        let value = self.command(["config", "--get", name]).run_optional()?;
        Ok(value.map(|value| String::from_utf8_lossy(&value).trim_end().to_owned()))
    }

    /// Reads a setting that names a file, expanding a leading `~`.
    pub fn config_path(&self, name: &str) -> Result<Option<PathBuf>> {
        let value = self.command(["config", "--type=path", name]).run_optional()?;
        Ok(value.map(|path| path_of(path.trim_ascii_end())))
    }

    /// Reads a boolean setting, which is false if it isn't set.
    pub fn is_enabled(&self, name: &str) -> Result<bool> {
        let value = self.command(["config", "--type=bool", "--get", name]).run_optional()?;
        Ok(value.is_some_and(|value| value.trim_ascii() == b"true"))
    }

    /// Returns the settings that determine how commits are signed, or nothing if they aren't.
    pub fn signing_settings(&self) -> Result<Vec<u8>> {
        if !self.is_enabled("commit.gpgSign")? {
            return Ok(Vec::new());
        }
        self.command([
            "config",
            "-z",
            "--get-regexp",
            r"^(commit\.gpgsign|gpg\..*|user\.(signingkey|email))$",
        ])
        .run()
    }
}

/// One call to git.
#[derive(Debug)]
#[must_use = "git only starts when the command is run"]
pub struct GitCommand {
    command: Command,
    program: &'static str,
    /// The program and its subcommand, for messages.
    name: String,
    input: Option<Vec<u8>>,
    interrupt: Option<Interrupt>,
    /// Whether the command is stopped if this process is killed.
    is_guarded: bool,
    is_memoized: bool,
}

impl GitCommand {
    /// Adds an argument.
    pub fn arg(mut self, arg: impl AsRef<OsStr>) -> Self {
        self.command.arg(arg);
        self
    }

    /// Adds arguments.
    pub fn args(mut self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.command.args(args);
        self
    }

    /// Limits the command to exactly these files and directories. To git, an empty list means all files.
    ///
    /// Use [`many_paths`](Self::many_paths) or [`list_in_batches`](crate::list_in_batches) if the list can be long.
    pub fn paths<'a>(self, paths: impl IntoIterator<Item = &'a RepoPath>) -> Self {
        let paths: Vec<&RepoPath> = paths.into_iter().collect();
        debug_assert_eq!(
            Self::count_fitting(paths.iter().copied()),
            paths.len(),
            "too many paths for a command line on Windows"
        );

        self.arg("--").args(paths.into_iter().map(RepoPath::pathspec))
    }

    /// Returns how many of these paths fit on one command line. The first one always does.
    pub(crate) fn count_fitting<'a>(paths: impl IntoIterator<Item = &'a RepoPath>) -> usize {
        // Windows allows 32,767 characters, and the rest of the command needs some of them.
        const MAX_LENGTH: usize = 24_000;
        const QUOTES_AND_SPACE: usize = 3;

        let mut count = 0;
        let mut length = 0;
        for path in paths {
            length += path.pathspec().len() + QUOTES_AND_SPACE;
            if count > 0 && length > MAX_LENGTH {
                break;
            }
            count += 1;
        }
        count
    }

    /// Sets what the command reads from stdin.
    pub fn stdin(mut self, input: impl Into<Vec<u8>>) -> Self {
        self.input = Some(input.into());
        self
    }

    /// Says that the command only reads objects that it names by id, so that this process needn't run it twice.
    pub fn memoized(mut self) -> Self {
        self.is_memoized = true;
        self
    }

    /// Adds revisions, and makes the command [memoized](Self::memoized) if they're all ids.
    pub(crate) fn about<const N: usize>(mut self, revisions: [&OsStr; N]) -> Self {
        self.is_memoized = revisions
            .iter()
            .all(|revision| ObjectId::parse(revision.as_encoded_bytes()).is_ok());
        self.args(revisions)
    }

    /// Stops the command when `interrupt` says so. Use it for anything that talks to a server or runs a user's program.
    pub fn until(mut self, interrupt: &Interrupt) -> Self {
        self.interrupt = Some(interrupt.clone());
        self
    }

    /// Like [`until`](Self::until), but also stops the command if this process is killed. Use it for a request that
    /// mustn't take effect behind our back.
    pub fn supervised(mut self, interrupt: &Interrupt) -> Self {
        signals::in_new_group(&mut self.command);
        self.is_guarded = true;
        self.until(interrupt)
    }

    /// Runs the command, and returns its output if it exits with 0.
    pub fn run(self) -> Result<Vec<u8>> {
        Ok(self.run_accepting(|code| code == 0)?.stdout)
    }

    /// Runs a command that exits with 1 to say "no" or "not found".
    pub fn run_optional(self) -> Result<Option<Vec<u8>>> {
        let output = self.run_accepting(|code| code <= 1)?;
        Ok(output.status.success().then_some(output.stdout))
    }

    /// Runs the command, and returns its output as text without the final newline.
    pub fn text(self) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.run()?).trim_end().to_owned())
    }

    /// Runs a command that prints NUL-separated paths.
    pub fn list_paths(self) -> Result<Vec<RepoPath>> {
        Ok(split_nul(&self.run()?).map(RepoPath::new).collect())
    }

    /// Runs a command for which some nonzero exit codes are answers too.
    pub fn run_accepting(mut self, is_answer: impl Fn(i32) -> bool) -> Result<Output> {
        let question = self.is_memoized.then(|| self.to_question());
        if let Some(output) = question.as_ref().and_then(memo::recall) {
            return Ok(output);
        }
        let started = Instant::now();
        tracing::debug!("running {:?}", self.command.get_args().collect::<Vec<_>>());

        loop {
            let output = self.run_once()?;
            if output.status.code().is_some_and(&is_answer) {
                if let Some(question) = question {
                    memo::remember(question, &output);
                }
                return Ok(output);
            }

            match find_lock_file(&output.stderr) {
                // Agents in one checkout share its index, and usually lock it only for a moment.
                Some(lock) if lock.ends_with("index.lock") && started.elapsed() < INDEX_LOCK_WAIT => {
                    std::thread::sleep(RETRY_DELAY);
                }
                Some(lock) if lock.exists() => return Err(GitError::Locked(lock)),
                _ => return Err(self.failure(&output)),
            }
        }
    }

    /// Returns the key that the output is memoized under: the input, and the arguments from the subcommand on. For
    /// `git -C <dir> -c <setting> cat-file -p <id>`, those are `cat-file -p <id>`.
    fn to_question(&self) -> Question {
        let subcommand = self.name.trim_start_matches("git ");
        // Skip `-C <dir>` first, because the directory could have the same name as the subcommand.
        let args = self.command.get_args().skip(2).skip_while(|arg| *arg != subcommand);
        (args.map(OsStr::to_owned).collect(), self.input.clone())
    }

    fn run_once(&mut self) -> Result<Output> {
        match self.interrupt.clone() {
            None => self.run_with_pipes().map_err(|error| self.spawn_error(error)),
            Some(interrupt) => self.run_with_files(&interrupt),
        }
    }

    fn run_with_pipes(&mut self) -> io::Result<Output> {
        let Some(input) = &self.input else {
            return self.command.stdin(Stdio::null()).output();
        };

        let mut child = self
            .command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let stdin = child.stdin.take();
        std::thread::scope(|scope| {
            // If git stops reading early, its exit status says why.
            scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input)));
            child.wait_with_output()
        })
    }

    /// Collects the output in files, because a daemon that the command leaves behind would hold a pipe open.
    fn run_with_files(&mut self, interrupt: &Interrupt) -> Result<Output> {
        let (mut child, [stdout, stderr]) = self.spawn_with_files().map_err(|error| self.spawn_error(error))?;
        let guard = self.is_guarded.then(|| GroupGuard::new(child.id()));
        let started = Instant::now();

        let status = loop {
            if let Some(status) = child.try_wait().map_err(|error| self.spawn_error(error))? {
                break status;
            }
            if interrupt.is_cancelled() {
                stop(&mut child);
                return Err(GitError::Interrupted {
                    command: self.name.clone(),
                });
            }
            if started.elapsed() >= interrupt.time_limit {
                stop(&mut child);
                return Err(GitError::TimedOut {
                    command: self.name.clone(),
                    limit: interrupt.time_limit,
                });
            }
            std::thread::sleep(POLL_INTERVAL);
        };

        // What it leaves behind on purpose, such as a credential cache, may stay.
        if let Some(guard) = guard {
            guard.release();
        }

        let read = |mut file: File| {
            let mut bytes = Vec::new();
            file.rewind()
                .and_then(|()| file.read_to_end(&mut bytes))
                .map_err(|error| self.spawn_error(error))?;
            Ok::<_, GitError>(bytes)
        };
        Ok(Output {
            status,
            stdout: read(stdout)?,
            stderr: read(stderr)?,
        })
    }

    fn spawn_with_files(&mut self) -> io::Result<(Child, [File; 2])> {
        let mut stdin = tempfile::tempfile()?;
        stdin.write_all(self.input.as_deref().unwrap_or_default())?;
        stdin.rewind()?;

        let stdout = tempfile::tempfile()?;
        let stderr = tempfile::tempfile()?;
        let child = self
            .command
            .stdin(stdin)
            .stdout(stdout.try_clone()?)
            .stderr(stderr.try_clone()?)
            .spawn()?;
        Ok((child, [stdout, stderr]))
    }

    fn spawn_error(&self, error: io::Error) -> GitError {
        match error.kind() {
            ErrorKind::NotFound => GitError::NotInstalled { program: self.program },
            _ => GitError::io("run", Path::new(self.program))(error),
        }
    }

    fn failure(self, output: &Output) -> GitError {
        const MAX_STDOUT: usize = 4_000;

        // Hooks print their findings on stdout.
        let stdout = &output.stdout[output.stdout.len().saturating_sub(MAX_STDOUT)..];
        let message = String::from_utf8_lossy(&[stdout, &output.stderr].concat())
            .trim()
            .to_owned();
        GitError::Failed {
            command: self.name,
            status: output.status,
            message,
        }
    }
}

/// Stops a child, along with its process group if it leads one.
fn stop(child: &mut Child) {
    let deadline = Instant::now() + STOP_GRACE;
    signals::send_to_group(child.id(), Signal::TERM);
    signals::send(child.id(), Signal::TERM);

    while matches!(child.try_wait(), Ok(None)) {
        if Instant::now() >= deadline {
            signals::send_to_group(child.id(), Signal::KILL);
            signals::send(child.id(), Signal::KILL);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Finds the lock file that git couldn't create. Its message is the only place where git names it:
/// `fatal: Unable to create '/repo/.git/index.lock': File exists.`
fn find_lock_file(stderr: &[u8]) -> Option<PathBuf> {
    // The first letter is left out, so that both "Unable" and "unable" match.
    const BEFORE_PATH: &[u8] = b"nable to create '";
    const AFTER_PATH: &[u8] = b"': File exists";
    let position = |text: &[u8], word: &[u8]| text.windows(word.len()).position(|window| window == word);

    let start = position(stderr, BEFORE_PATH)? + BEFORE_PATH.len();
    let rest = &stderr[start..];
    let length = position(rest, AFTER_PATH)?;
    Some(path_of(&rest[..length]))
}

/// Splits output that git separates with NUL bytes.
pub fn split_nul(output: &[u8]) -> impl Iterator<Item = &[u8]> {
    output.split(|byte| *byte == 0).filter(|part| !part.is_empty())
}
