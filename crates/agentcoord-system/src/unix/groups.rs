//! Process groups that are killed if this process dies.
//!
//! A killed process can't clean up, so a watchdog does. It reads the groups' IDs from a pipe that only this process
//! holds, and kills them when the pipe closes. All groups share one watchdog, so that a command costs no extra process.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{PipeWriter, Result, Write, pipe};
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Resource, WaitOptions, getrlimit, setrlimit, setsid, test_kill_process_group, waitpid};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use super::processes::list_with_groups;
use super::signals::to_pid;

/// Each line of input lists all the groups, so the script kills the ones on the last line. It ignores signals because a
/// service manager sends them to every process, and the watchdog is still needed if this process is killed afterward.
const WATCHDOG_SCRIPT: &str = r#"trap '' HUP INT TERM
while read -r line; do groups=$line; done
for group in $groups; do kill -9 "-$group"; done"#;

/// How long a zombie is left to whoever has started it. A child in a group of its own looks just like an orphan.
const REAPING_DELAY: Duration = Duration::from_millis(100);

/// The groups that are being guarded.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    ids: BTreeSet<u32>,
    watchdog: Option<PipeWriter>,
}

impl Groups {
    /// Starts a command in a new group that has no controlling terminal.
    #[allow(unsafe_code, reason = "only `pre_exec` can start a session")]
    pub(crate) fn spawn(&mut self, mut command: Command) -> Result<Child> {
        if self.watchdog.is_none() {
            self.watchdog = Some(start_watchdog()?);
        }

        // Only a new session leaves the terminal, but it takes a fork, which is much slower than an ordinary spawn.
        if File::open("/dev/tty").is_ok() {
            // SAFETY: the closure only makes a system call.
            unsafe { command.pre_exec(|| Ok(setsid().map(drop)?)) };
        } else {
            command.process_group(0);
        }

        let child = command.spawn()?;
        self.ids.extend(child.id());
        self.update_watchdog();
        Ok(child)
    }

    /// Raises the limit on open files to `needed`, as far as that's allowed.
    pub(crate) fn allow_open_files(needed: u64) {
        // macOS reports no hard limit, but may refuse more than its `OPEN_MAX`.
        const MACOS_OPEN_MAX: u64 = 10_240;

        raise_open_file_limit(needed);
        // This does nothing if the first attempt succeeded.
        raise_open_file_limit(needed.min(MACOS_OPEN_MAX));
    }

    /// Stops guarding a group, whose ID may now be reused.
    pub(crate) fn forget(&mut self, group: u32) {
        self.ids.remove(&group);
        self.update_watchdog();
    }

    /// Returns whether any process is left in a group, apart from zombies, which nobody may ever reap.
    pub(crate) fn is_running(group: u32) -> bool {
        if to_pid(group).is_none_or(|group| test_kill_process_group(group).is_err()) {
            return false;
        }

        let mut members = list_with_groups();
        members.retain(|(_, in_group, _)| *in_group == group);
        // If there are none, they're hidden.
        members.is_empty() || members.iter().any(|(_, _, stat)| !stat.ended)
    }

    /// Reaps the orphans that this process inherits if it's PID 1. Otherwise, this returns at once.
    pub(crate) async fn reap_orphans(groups: &Mutex<Self>) {
        if std::process::id() != 1 {
            return;
        }
        // Without the signal, the zombies only stay until this process exits.
        let Ok(mut exits) = signal(SignalKind::child()) else {
            return;
        };

        while exits.recv().await.is_some() {
            let processes = list_with_groups();
            let own_group = processes.iter().find(|(pid, ..)| *pid == 1).map(|(_, group, _)| *group);
            tokio::time::sleep(REAPING_DELAY).await;

            let commands = groups.lock().unwrap_or_else(PoisonError::into_inner);
            for (pid, group, stat) in processes {
                // Reaping a child that this process has started would take its exit status from whoever waits for it.
                let is_orphan = stat.parent == 1 && Some(group) != own_group && !commands.ids.contains(&pid);
                if stat.ended
                    && is_orphan
                    && let Some(pid) = to_pid(pid)
                {
                    // This only fails if it has been reaped already.
                    waitpid(Some(pid), WaitOptions::NOHANG).unwrap_or_default();
                }
            }
        }
    }

    fn update_watchdog(&mut self) {
        let ids: Vec<String> = self.ids.iter().map(u32::to_string).collect();
        let line = ids.join(" ") + "\n";

        // If the watchdog has been killed, the next command starts another.
        if let Some(pipe) = &mut self.watchdog
            && pipe.write_all(line.as_bytes()).is_err()
        {
            self.watchdog = None;
        }
    }
}

/// Raises the soft limit on open files to `wanted`, or to the hard limit if that's lower.
fn raise_open_file_limit(wanted: u64) {
    // A limit of `None` means unlimited.
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < wanted) {
        limit.current = Some(wanted.min(limit.maximum.unwrap_or(wanted)));
        // If this fails, whatever runs out of files reports the error.
        setrlimit(Resource::Nofile, limit).unwrap_or(());
    }
}

fn start_watchdog() -> Result<PipeWriter> {
    let (reader, writer) = pipe()?;
    Command::new("/bin/sh")
        .args(["-c", WATCHDOG_SCRIPT])
        .env_clear()
        .current_dir("/")
        .process_group(0)
        .stdin(reader)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    Ok(writer)
}

#[cfg(all(test, target_os = "linux", not(feature = "portable")))]
mod tests {
    use std::os::unix::process::CommandExt;

    use super::*;
    use crate::processes::Stat;

    #[test]
    fn group_of_zombies_is_not_running() {
        let mut command = std::process::Command::new("sleep");
        let mut child = command.arg("600").process_group(0).spawn().expect("a child");
        assert!(Groups::is_running(child.id()));

        child.kill().expect("it's running");
        while !Stat::read(child.id()).expect("it hasn't been reaped").ended {
            std::thread::yield_now();
        }

        assert!(!Groups::is_running(child.id()));
        child.wait().expect("it has exited");
    }
}
