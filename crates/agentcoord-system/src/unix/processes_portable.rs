//! Reads process information through a library, on macOS. On Linux, the `portable` feature selects this file for
//! testing.

use std::time::Duration;

use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use super::End;
use crate::processes::Stat;

impl Stat {
    /// Reads a process's state. Returns `None` if it's gone or hidden. macOS hides zombies.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        process(pid, ProcessRefreshKind::nothing(), |process| Self {
            ended: matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead),
            parent: process.parent().map_or(0, sysinfo::Pid::as_u32),
            started: process.start_time(),
        })
        // For another user's process, macOS only reveals the name.
        .filter(|stat| stat.started > 0)
    }
}

/// Returns the PIDs of all processes that are visible to this one.
pub(super) fn pids() -> Vec<u32> {
    let mut system = System::new();
    system.refresh_processes_specifics(
        ProcessesToUpdate::All,
        true,
        ProcessRefreshKind::nothing().without_tasks(),
    );
    system.processes().keys().map(|pid| pid.as_u32()).collect()
}

/// Returns a process's command-line arguments, or an empty list if they're hidden.
#[must_use]
pub fn command_line(pid: u32) -> Vec<String> {
    let command = ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always);
    let words = |process: &Process| {
        process
            .cmd()
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect()
    };
    process(pid, command, words).unwrap_or_default()
}

/// Returns the CPU time that a process has used.
#[must_use]
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let kind = ProcessRefreshKind::nothing().with_cpu();
    process(pid, kind, Process::accumulated_cpu_time).map(Duration::from_millis)
}

fn process<T>(pid: u32, kind: ProcessRefreshKind, read: impl FnOnce(&Process) -> T) -> Option<T> {
    let (pid, mut system) = (sysinfo::Pid::from_u32(pid), System::new());
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, kind.without_tasks());
    system.process(pid).map(read)
}

/// Always fails, because there's no portable way to watch for a process to exit. Callers poll instead.
///
/// # Errors
/// `Unsupported`.
pub fn end_of(_: u32) -> std::io::Result<End> {
    Err(std::io::ErrorKind::Unsupported.into())
}
