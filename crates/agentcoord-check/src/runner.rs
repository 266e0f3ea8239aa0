//! Runs a recipe in a prepared worktree and decides whether it passed.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::pin::{Pin, pin};
use std::process::Stdio;
use std::time::{Duration, Instant};

use agentcoord_system::signals::{self, GroupGuard, Signal};
use tokio::process::{Child, Command};

use crate::error::{CheckError, Result};
use crate::log::END_OF_SETUP;
use crate::recipe::{Recipe, Step};
use crate::scratch::PreparedWorktree;

/// How long a command gets to exit after it's asked to.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// Where a check's output goes.
#[derive(Clone, Copy, Debug)]
pub enum CheckOutput<'a> {
    /// To this file. The check runs in its own process group, and none of its processes outlive it.
    Log(&'a Path),
    /// To our terminal, where the check can also ask questions.
    Terminal,
}

/// How a command failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckFailure {
    /// It exited with this code.
    ExitCode(i32),
    /// It was killed by this signal.
    Signal(i32),
    /// We stopped it at this time limit.
    TimedOut(Duration),
}

impl fmt::Display for CheckFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ExitCode(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => write!(f, "killed by signal {signal}"),
            Self::TimedOut(limit) => write!(f, "did not finish within {limit:?}"),
        }
    }
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It exited with 0 of its own accord. Many test runners also exit with 0 when they're asked to stop.
    Passed,
    /// One of the commands failed.
    Failed(Step, CheckFailure),
    /// The caller stopped it, so it says nothing about the tree.
    Stopped,
}

/// How to run a check.
#[derive(Debug)]
pub struct CheckRunner<'a> {
    /// The `sh` that runs the commands.
    pub shell: &'a Path,
    /// The limit for each command.
    pub time_limit: Duration,
    /// Where the output goes.
    pub output: CheckOutput<'a>,
    /// Variables to add to the environment.
    pub variables: Vec<(String, String)>,
}

impl CheckRunner<'_> {
    /// Runs the setup command if necessary, and then the check, until `stop` resolves.
    pub async fn run(
        &self,
        worktree: &mut PreparedWorktree,
        recipe: &Recipe,
        stop: impl Future<Output = ()>,
    ) -> Result<Verdict> {
        let mut stop = pin!(stop);
        let log = self.open_log()?;

        match self.run_setup(worktree, recipe, log.as_ref(), stop.as_mut()).await? {
            Verdict::Passed => self.run_step(worktree, recipe, Step::Check, log.as_ref(), stop).await,
            verdict => Ok(verdict),
        }
    }

    /// Only runs the setup command, if necessary.
    pub async fn set_up(
        &self,
        worktree: &mut PreparedWorktree,
        recipe: &Recipe,
        stop: impl Future<Output = ()>,
    ) -> Result<Verdict> {
        self.run_setup(worktree, recipe, self.open_log()?.as_ref(), pin!(stop))
            .await
    }

    fn open_log(&self) -> Result<Option<File>> {
        match self.output {
            CheckOutput::Log(path) => create_log(path).map(Some).map_err(CheckError::io("create", path)),
            CheckOutput::Terminal => Ok(None),
        }
    }

    async fn run_setup(
        &self,
        worktree: &mut PreparedWorktree,
        recipe: &Recipe,
        log: Option<&File>,
        stop: Pin<&mut dyn Future<Output = ()>>,
    ) -> Result<Verdict> {
        if !worktree.needs_setup() {
            return Ok(Verdict::Passed);
        }

        let started = Instant::now();
        let verdict = self.run_step(worktree, recipe, Step::Setup, log, stop).await?;
        if verdict == Verdict::Passed {
            worktree.record_setup(started.elapsed())?;
            if let Some(mut log) = log {
                // The check doesn't depend on its log.
                drop(writeln!(log, "{END_OF_SETUP}"));
            }
        }
        Ok(verdict)
    }

    async fn run_step(
        &self,
        worktree: &PreparedWorktree,
        recipe: &Recipe,
        step: Step,
        log: Option<&File>,
        stop: Pin<&mut dyn Future<Output = ()>>,
    ) -> Result<Verdict> {
        let script = recipe.command(step);
        tracing::info!("running `{script}`");
        let mut child = self
            .spawn(worktree, script, log)
            .map_err(CheckError::io("run", self.shell))?;
        // Only a command with a log has a process group of its own. On a terminal, it shares ours.
        let _group = match self.output {
            CheckOutput::Log(_) => child.id().map(GroupGuard::new),
            CheckOutput::Terminal => None,
        };

        let verdict = tokio::select! {
            // A command that exits because of the same Ctrl-C hasn't passed.
            biased;
            () = stop => Verdict::Stopped,
            () = tokio::time::sleep(self.time_limit) => Verdict::Failed(step, CheckFailure::TimedOut(self.time_limit)),
            status = child.wait() => {
                let status = status.map_err(CheckError::io("wait for", self.shell))?;
                return Ok(match (signals::exit_signal(status), status.code()) {
                    (None, Some(0)) => Verdict::Passed,
                    (Some(signal), _) => Verdict::Failed(step, CheckFailure::Signal(signal)),
                    (None, code) => Verdict::Failed(step, CheckFailure::ExitCode(code.unwrap_or(1))),
                });
            }
        };

        terminate(&mut child).await;
        Ok(verdict)
    }

    fn spawn(&self, worktree: &PreparedWorktree, script: &str, log: Option<&File>) -> std::io::Result<Child> {
        let mut command = worktree.command(self.shell);
        command
            .args(["-c", script])
            .envs(self.variables.iter().map(|(name, value)| (name, value)));
        if let Some(log) = log {
            signals::in_new_group(&mut command)
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log.try_clone()?);
        }
        Command::from(command).kill_on_drop(true).spawn()
    }
}

/// Creates a new file rather than truncating the old one, which a daemon from an earlier check may still be writing to.
fn create_log(path: &Path) -> std::io::Result<File> {
    // If the old file can't be removed, truncating it will do.
    drop(std::fs::remove_file(path));
    File::create(path)
}

async fn terminate(child: &mut Child) {
    if let Some(pid) = child.id() {
        signals::send_to_group(pid, Signal::TERM);
        signals::send(pid, Signal::TERM);
    }
    if tokio::time::timeout(STOP_GRACE, child.wait()).await.is_err() {
        // This fails only if it has just exited.
        drop(child.kill().await);
    }
}
