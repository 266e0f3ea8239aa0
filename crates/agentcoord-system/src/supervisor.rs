//! Runs unattended commands, and makes sure that nothing they start outlives them or this process.

use std::io::Result;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::process::{Child, Command};

use crate::signals::{Signal, send_to_group};
use crate::system::groups::Groups;

/// The code with which a supervised process exits if it finds that it can no longer do any work.
pub const FROZEN_EXIT_CODE: i32 = 113;

/// How often a group is checked while it's exiting. There's no way to wait for a process that isn't our child.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Three pipes, and a handle to wait on.
const FILES_PER_COMMAND: u64 = 4;
/// What the rest of the process may need.
const RESERVED_FILES: u64 = 128;

/// Starts commands, each in a process group of its own. The groups are killed if this process dies.
///
/// The commands don't get the terminal's signals. On Unix they have no controlling terminal, so one that asks for a
/// password fails instead of hanging.
#[derive(Debug)]
pub struct Supervisor(Arc<Mutex<Groups>>);

impl Supervisor {
    /// Prepares to run this many commands at once, which may raise the limit on open files.
    #[must_use]
    pub fn for_commands(commands: u16) -> Self {
        Self::with_open_files(RESERVED_FILES + FILES_PER_COMMAND * u64::from(commands))
    }

    /// Like [`Self::for_commands`], for a process that needs this many open files in all.
    #[must_use]
    pub fn with_open_files(files: u64) -> Self {
        Groups::allow_open_files(files);
        Self(Arc::default())
    }

    /// Reaps what the commands leave behind, if this is a container's first process. It must be the only supervisor.
    pub async fn reap_orphans(&self) -> ! {
        Groups::reap_orphans(&self.0).await;
        std::future::pending().await
    }

    /// Starts a command.
    ///
    /// # Errors
    /// Fails if the command can't be started.
    pub fn spawn(&self, command: Command) -> Result<Supervised> {
        let child = lock(&self.0).spawn(command)?;
        Ok(Supervised {
            group: child.id().unwrap_or_default(),
            child,
            groups: Arc::clone(&self.0),
        })
    }
}

/// A command and its process group, which is killed on drop.
#[derive(Debug)]
pub struct Supervised {
    /// The command's own process.
    pub child: Child,
    group: u32,
    groups: Arc<Mutex<Groups>>,
}

impl Supervised {
    /// Sends `signal` to whatever is still running in the group, and kills what hasn't exited when `deadline` resolves.
    /// Returns the command's exit status.
    ///
    /// # Errors
    /// Fails if the command can't be waited for.
    pub async fn stop(mut self, signal: Signal, deadline: impl Future<Output = ()>) -> Result<ExitStatus> {
        send_to_group(self.group, signal);

        let exited = async {
            // If this fails, so does the second wait.
            drop(self.child.wait().await);
            while Groups::is_running(self.group) {
                tokio::time::sleep(EXIT_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = exited => {}
            () = deadline => send_to_group(self.group, Signal::KILL),
        }
        self.child.wait().await
    }
}

impl Drop for Supervised {
    fn drop(&mut self) {
        send_to_group(self.group, Signal::KILL);
        lock(&self.groups).forget(self.group);
    }
}

fn lock(groups: &Mutex<Groups>) -> MutexGuard<'_, Groups> {
    groups.lock().unwrap_or_else(PoisonError::into_inner)
}
