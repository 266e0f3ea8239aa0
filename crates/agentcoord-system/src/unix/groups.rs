//! Process groups that are killed if this process dies.
//!
//! A killed process can't clean up, so a watchdog does. It reads the groups' IDs from a pipe that only this process
//! holds, and kills them when the pipe closes. All groups share one watchdog, so that a command costs no extra process.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{PipeWriter, Result, Write, pipe};
use std::process::Stdio;

use rustix::process::{Resource, getrlimit, setrlimit, setsid, test_kill_process_group};
use tokio::process::{Child, Command};

use super::signals::to_pid;

/// Each line of input lists all the groups, so the script kills the ones on the last line. It ignores signals because a
/// service manager sends them to every process, and the watchdog is still needed if this process is killed afterward.
const WATCHDOG_SCRIPT: &str = r#"trap '' HUP INT TERM
while read -r line; do groups=$line; done
for group in $groups; do kill -9 "-$group"; done"#;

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

    /// Returns whether any process is left in a group.
    pub(crate) fn is_running(group: u32) -> bool {
        to_pid(group).is_some_and(|group| test_kill_process_group(group).is_ok())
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
