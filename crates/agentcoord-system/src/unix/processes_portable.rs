//! What a library says about processes, on macOS. On Linux, the feature `portable` selects it for tests.

use std::time::Duration;

use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use super::End;
use crate::processes::Stat;

impl Stat {
    /// Reads the state of a process; none when it has ended or is hidden. macOS hides zombies.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        process(pid, ProcessRefreshKind::nothing(), |process| Self {
            ended: matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead),
            parent: process.parent().map_or(0, sysinfo::Pid::as_u32),
            started: process.start_time(),
        })
        // macOS tells only the name of a process of another user.
        .filter(|stat| stat.started > 0)
    }
}

/// Returns the numbers of all processes that this one may see.
pub(super) fn pids() -> Vec<u32> {
    let mut system = System::new();
    system.refresh_processes_specifics(
        ProcessesToUpdate::All,
        true,
        ProcessRefreshKind::nothing().without_tasks(),
    );
    system.processes().keys().map(|pid| pid.as_u32()).collect()
}

/// Returns the words of the command line of a process; none when they are hidden.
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

/// Fails, because what shows the end of a process is not portable. Callers then look at intervals.
///
/// # Errors
/// `Unsupported`.
pub fn end_of(_: u32) -> std::io::Result<End> {
    Err(std::io::ErrorKind::Unsupported.into())
}
