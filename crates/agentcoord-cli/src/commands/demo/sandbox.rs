//! The demo's temporary directory, and the processes that run in it.
//!
//! Those processes get their own home directory and almost none of the user's environment. That keeps them away from
//! the user's repository, git config, settings, Redis and build slots.

use std::cell::RefCell;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use agentcoord_system::files::real;
use agentcoord_system::machine::{HOME, LOGIN};
use agentcoord_system::signals::{GroupGuard, Signal, send_to_group};
use agentcoord_util::environment::Environment;
use agentcoord_views::error::CliError;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::process::{build_command, spawn_in_own_group};

/// The state directory, relative to the demo's directory.
pub(super) const STATE: &str = "state";
/// The variables that programs need in order to start, or to show the right time.
const INHERITED_VARIABLES: [&str; 7] = [
    "PATH",
    "TZ",
    "LD_LIBRARY_PATH",
    "GIT_EXEC_PATH",
    "DEVELOPER_DIR",
    "PATHEXT",
    "SYSTEMROOT",
];
/// How long an interrupted process has to clean up before it's killed.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

pub(super) struct Sandbox {
    directory: TempDir,
    /// The directory's path, without symlinks.
    pub(super) root: PathBuf,
    executable: PathBuf,
    variables: Vec<(&'static str, OsString)>,
    /// One task for each process, which finishes once that process has exited.
    supervisors: RefCell<JoinSet<()>>,
}

impl Sandbox {
    pub(super) fn create(environment: &Environment) -> Result<Self, CliError> {
        let directory = TempDir::with_prefix("agentcoord-demo-").map_err(failed)?;
        let mut sandbox = Self {
            root: real(directory.path()).map_err(failed)?,
            directory,
            executable: std::env::current_exe().map_err(failed)?,
            variables: vec![("GIT_CONFIG_NOSYSTEM", "1".into())],
            supervisors: RefCell::default(),
        };

        for name in INHERITED_VARIABLES.iter().chain(LOGIN) {
            if let Some(value) = environment.variable(name) {
                sandbox.variables.push((name, value.into()));
            }
        }

        sandbox
            .variables
            .push(("AGENTCOORD_STATE_DIR", sandbox.root.join(STATE).into()));

        // Git reads `HOME` even on Windows.
        let home = sandbox.home();
        for name in [HOME, "HOME", "TMPDIR", "TMP", "TEMP"] {
            sandbox.variables.push((name, home.clone().into()));
        }

        std::fs::create_dir(home).map_err(failed)?;
        Ok(sandbox)
    }

    pub(super) fn home(&self) -> PathBuf {
        self.root.join("home")
    }

    /// The project's main checkout.
    pub(super) fn repository(&self) -> PathBuf {
        self.root.join("shop")
    }

    /// Prepares to run `agentcoord` in a checkout.
    pub(super) fn agentcoord(&self, checkout: &Path) -> Command {
        self.confine(Command::new(&self.executable), checkout)
    }

    /// Prepares to run a line in a checkout, as if it were typed into a shell.
    pub(super) fn shell(&self, checkout: &Path, line: &str) -> Command {
        self.confine(build_command(&["sh", "-c", line].map(str::to_owned)), checkout)
    }

    fn confine(&self, mut command: Command, checkout: &Path) -> Command {
        command
            .current_dir(checkout)
            .env_clear()
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a command that should succeed, and returns its stdout.
    pub(super) async fn run(&self, mut command: Command) -> Result<String, CliError> {
        let description = describe(&command);
        let output = self
            .supervise(spawn_in_own_group(&mut command).map_err(failed)?)
            .await?;
        let stdout = String::from_utf8_lossy(&output.stdout);

        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let lines = stdout.lines().chain(stderr.lines()).map(str::to_owned).collect();
            return Err(failed(format!("`{description}` didn't go as scripted ({})", output.status)).notes(lines));
        }
        Ok(stdout.trim_end().to_owned())
    }

    /// Starts a command. Returns the pipe that `take` chooses, and a future that resolves when it exits.
    pub(super) fn start<Pipe>(
        &self,
        mut command: Command,
        take: fn(&mut Child) -> Option<Pipe>,
    ) -> Result<(Pipe, impl Future<Output = Result<Output, CliError>>), CliError> {
        let mut child = spawn_in_own_group(&mut command).map_err(failed)?;
        let pipe = take(&mut child);
        let output = self.supervise(child);

        Ok((pipe.ok_or_else(|| failed("a command has no output"))?, output))
    }

    /// Waits for a process to exit. Dropping the future interrupts the process.
    fn supervise(&self, child: Child) -> impl Future<Output = Result<Output, CliError>> + use<> {
        let (sender, receiver) = oneshot::channel();
        self.supervisors.borrow_mut().spawn(wait_or_interrupt(child, sender));

        async { receiver.await.map_err(failed)?.map_err(failed) }
    }

    /// Leaves the directory for the person to explore.
    pub(super) fn keep(self) {
        drop(self.directory.keep());
    }

    /// Waits for the interrupted processes to exit, and then deletes the directory.
    pub(super) async fn remove(self) -> Result<(), CliError> {
        self.supervisors.into_inner().join_all().await;
        self.directory.close().map_err(failed)
    }
}

async fn wait_or_interrupt(child: Child, mut sender: oneshot::Sender<io::Result<Output>>) {
    let group = child.id().unwrap_or_default();
    // This also covers the demo itself being killed.
    let _guard = GroupGuard::new(group);
    let output = child.wait_with_output();
    tokio::pin!(output);

    tokio::select! {
        // Sending only fails if nobody wants the output anymore.
        output = &mut output => drop(sender.send(output)),
        () = sender.closed() => {
            // Any other signal would make `land` leave its worker running in the background.
            send_to_group(group, Signal::INT);
            // If this times out, the guard kills the process.
            drop(tokio::time::timeout(GRACE_PERIOD, output).await);
        }
    }
}

fn describe(command: &Command) -> String {
    let command = command.as_std();
    let program = Path::new(command.get_program()).file_name().unwrap_or_default();

    let words: Vec<_> = [program]
        .into_iter()
        .chain(command.get_args())
        .map(|word| word.to_string_lossy())
        .collect();
    words.join(" ")
}

pub(super) fn failed(cause: impl std::fmt::Display) -> CliError {
    CliError::internal("the demo failed", cause)
}
