//! Runs git as a child process, with the user's configuration.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use agentcoord_system::signals;

use crate::error::CliError;
use crate::exit::Exit;

/// The variables by which a caller, such as a hook or an alias of git, names its own repository.
const PLACES: [&str; 6] =
    ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY", "GIT_PREFIX"];

/// How often git is called again while another git writes the index, and the time between the calls.
const CALLS: u32 = 40;
const PAUSE: Duration = Duration::from_millis(50);

/// A repository.
#[derive(Clone, Debug)]
pub(crate) struct Git {
    dir: PathBuf,
    /// Variables for git, such as that of the index.
    variables: Vec<(&'static str, OsString)>,
    /// Whether signals to the process group of this command miss git.
    is_apart: bool,
}

impl Git {
    pub(crate) fn at(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), variables: Vec::new(), is_apart: false }
    }

    /// Returns the same repository with another index file, which need not exist.
    pub(crate) fn with_index(&self, file: &Path) -> Self {
        self.with("GIT_INDEX_FILE", file)
    }

    /// Returns the same repository with another directory for new objects. The others are in `old`.
    pub(crate) fn with_objects(&self, new: &Path, old: &Path) -> Self {
        self.with("GIT_OBJECT_DIRECTORY", new).with("GIT_ALTERNATE_OBJECT_DIRECTORIES", old)
    }

    pub(crate) fn with(&self, variable: &'static str, value: impl Into<OsString>) -> Self {
        let mut git = self.clone();
        git.variables.push((variable, value.into()));
        git
    }

    /// Returns the same repository for steps that must not stop half-way: git leaves lock files when it is killed.
    pub(crate) fn apart(&self) -> Self {
        Self { is_apart: true, ..self.clone() }
    }

    /// Runs git without the caller's `GIT_*` variables, and returns its output.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn run_as_user(&self, words: &[&str]) -> Result<Vec<u8>, CliError> {
        self.output(self.as_user(), words, 0..=0)
    }

    /// Runs git as [`Git::run_as_user`]. Other exit codes are answers too, as the number of conflicts of a merge.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn answer(&self, words: &[&str]) -> Result<Vec<u8>, CliError> {
        // Git itself has failed from 128 on.
        self.output(self.as_user(), words, 0..=127)
    }

    /// Runs git with all variables of the user, as those that say how to reach a remote.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn with_remote(&self, words: &[&str]) -> Result<Vec<u8>, CliError> {
        let mut command = Command::new("git");
        for name in PLACES {
            command.env_remove(name);
        }
        self.output(command, words, 0..=0)
    }

    fn as_user(&self) -> Command {
        let mut command = Command::new("git");
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"GIT_")) {
            command.env_remove(name);
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        if self.is_apart {
            // Ctrl-C in a terminal reaches the whole process group.
            signals::apart(&mut command);
        }
        command
    }

    /// Runs git as [`Git::run_as_user`], and returns the line that it prints.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn line(&self, words: &[&str]) -> Result<String, CliError> {
        Ok(String::from_utf8_lossy(&self.run_as_user(words)?).trim_end().to_owned())
    }

    /// Runs git as [`Git::run_as_user`] on exactly these files and directories.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn on_files(&self, words: &[&str], files: &[String]) -> Result<Vec<u8>, CliError> {
        let specs = pathspecs(files);
        let words = words.iter().copied().chain(["--"]).chain(specs.iter().map(String::as_str));
        self.run_as_user(&words.collect::<Vec<_>>())
    }

    /// Returns the files that a command such as `diff-tree` finds to differ: among `files`, or among all without any.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn differing(&self, words: &[&str], files: &[String]) -> Result<Vec<String>, CliError> {
        Ok(names(&self.on_files(&[words, &["--name-only", "--no-renames", "-z"]].concat(), files)?))
    }

    /// Runs a command such as `rev-list` as [`Git::line`], on the history of `tip` without that of other commits.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn on_range(&self, words: &[&str], tip: &str, without: &[&str]) -> Result<String, CliError> {
        self.line(&[words, &[tip, "--not"], without, &["--"]].concat())
    }

    /// Stores an object of a type, such as `blob`, and returns its id.
    ///
    /// # Errors
    /// `GIT` with git's message, as for an object that is not well-formed.
    pub(crate) fn store(&self, kind: &str, bytes: &[u8]) -> Result<String, CliError> {
        let file = tempfile::NamedTempFile::new().and_then(|file| std::fs::write(file.path(), bytes).map(|()| file));
        let file = file.map_err(|cause| CliError::internal("a temporary file cannot be written", cause))?;
        self.line(&["hash-object", "-t", kind, "-w", "--no-filters", "--", &file.path().to_string_lossy()])
    }

    /// Runs git as a hook of git does: its variables name the index of the commit that is being made.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn run_inside_hook(&self, words: &[&str]) -> Result<Vec<u8>, CliError> {
        self.output(Command::new("git"), words, 0..=0)
    }

    /// Returns a program that shares this terminal and works on this repository. It gets the caller's other variables,
    /// such as the author of a commit.
    pub(crate) fn program(&self, program: &str) -> tokio::process::Command {
        let mut command = super::search::program(program);
        command.current_dir(&self.dir);
        for name in PLACES {
            command.env_remove(name);
        }
        command
    }

    fn output(&self, mut command: Command, words: &[&str], good: RangeInclusive<i32>) -> Result<Vec<u8>, CliError> {
        // No terminal could answer a question for a password. The messages are read below, in English.
        command.env("GIT_TERMINAL_PROMPT", "0").env("LC_ALL", "C");
        command.arg("-C").arg(&self.dir).args(words).stdin(Stdio::null());
        let fail = |message: String| CliError::new(Exit::Failed, "GIT", message);
        let mut call = || {
            command.output().map_err(|error| match error.kind() {
                ErrorKind::NotFound => fail("this needs git, which is not on the PATH: install it".to_owned()),
                _ => fail(format!("git cannot be started: {error}")),
            })
        };
        let mut output = call()?;
        // Agents of one checkout share its index, and another git locks it for a moment only.
        let is_busy = |output: &Output| String::from_utf8_lossy(&output.stderr).contains("index.lock': File exists");
        let is_good = |output: &Output| output.status.code().is_some_and(|code| good.contains(&code));
        for _ in 0..CALLS {
            if is_good(&output) || !is_busy(&output) {
                break;
            }
            std::thread::sleep(PAUSE);
            output = call()?;
        }
        if is_good(&output) {
            return Ok(output.stdout);
        }
        let verb = words.iter().find(|word| !word.starts_with('-') && !word.contains('=')).copied().unwrap_or_default();
        let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(fail(format!("git {verb} failed ({}): {said}", output.status)))
    }
}

/// Returns the names in an output of git that separates them by NUL.
pub(crate) fn names(output: &[u8]) -> Vec<String> {
    let parts = output.split(|byte| *byte == 0).filter(|part| !part.is_empty());
    parts.map(|part| String::from_utf8_lossy(part).into_owned()).collect()
}

/// Returns pathspecs that match exactly these files and directories of a checkout. An empty name is its root.
pub(crate) fn pathspecs(files: &[String]) -> Vec<String> {
    files.iter().map(|file| format!(":(top,literal){file}")).collect()
}
