//! Stops a command even if this process is killed before it can do so.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::signals::{Signal, in_new_group, send_to_group};

/// Kills a process group when it's dropped, and also if this process is killed first.
#[derive(Debug)]
pub struct GroupGuard {
    /// `None` once the group has been released.
    group: Option<u32>,
    _watchdog: Watchdog,
}

impl GroupGuard {
    /// Guards the group of a command that was started with [`in_new_group`].
    #[must_use]
    pub fn new(group: u32) -> Self {
        Self {
            group: Some(group),
            _watchdog: Watchdog::start(&format!("kill -9 -{group}"), None),
        }
    }

    /// Stops guarding, and leaves the group running.
    pub fn release(mut self) {
        self.group = None;
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        if let Some(group) = self.group {
            send_to_group(group, Signal::KILL);
        }
    }
}

/// Stops a command if this process is killed. Dropping it leaves the command alone.
#[derive(Debug)]
pub struct OrphanGuard {
    _watchdog: Watchdog,
}

impl OrphanGuard {
    /// Guards a command, which would get SIGTERM, and SIGKILL if it's still running after `grace_period`. If
    /// there's a `keeper`, that runs first, and the command is only stopped once it fails.
    #[must_use]
    pub fn new(pid: u32, grace_period: Duration, keeper: Option<&Command>) -> Self {
        let script = format!(
            "kill {pid}; seconds={}
            while [ $((seconds -= 1)) -ge 0 ]; do sleep 1; kill -0 {pid} || exit; done
            kill -9 {pid}",
            grace_period.as_secs()
        );
        Self {
            _watchdog: Watchdog::start(&script, keeper),
        }
    }
}

/// A shell that runs a script if this process dies without dropping it.
#[derive(Debug)]
struct Watchdog(Option<Child>);

impl Watchdog {
    /// If there's a `keeper`, the shell runs it first, and skips the script if it succeeds.
    fn start(script: &str, keeper: Option<&Command>) -> Self {
        // It reads from a pipe that only this process holds, so the read ends when this process does.
        let mut shell = Command::new("/bin/sh");
        let script = format!(r#"read -r line; [ $# -gt 0 ] && "$@" && exit; {script}"#);
        shell.args(["-c", &script]).current_dir("/");

        if let Some(keeper) = keeper {
            shell.arg("sh").arg(keeper.get_program()).args(keeper.get_args());
            shell.envs(keeper.get_envs().filter_map(|(name, value)| Some((name, value?))));
            if let Some(dir) = keeper.get_current_dir() {
                shell.current_dir(dir);
            }
        }
        in_new_group(&mut shell)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());

        // It's only a fallback, so the command can run without it.
        Self(shell.spawn().ok())
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        if let Some(shell) = &mut self.0 {
            // These fail only if it has already exited.
            drop(shell.kill());
            drop(shell.wait());
        }
    }
}
