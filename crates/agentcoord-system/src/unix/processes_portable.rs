//! Reads process information through a library, on macOS. On Linux, the `portable` feature selects this file for
//! testing.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use super::End;
use crate::processes::{Listed, Stat};

impl Stat {
    /// Reads a process's state. Returns `None` if it's gone or hidden. macOS hides zombies.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        let pid = Pid::from_u32(pid);
        let system = scan(ProcessesToUpdate::Some(&[pid]), ProcessRefreshKind::nothing());
        Self::from_process(system.process(pid)?)
    }

    fn from_process(process: &Process) -> Option<Self> {
        // For another user's process, macOS only reveals the name.
        if process.start_time() == 0 {
            return None;
        }

        Some(Self {
            ended: matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead),
            is_dying: false,
            parent: process.parent().map_or(0, Pid::as_u32),
            started: process.start_time(),
        })
    }
}

/// Returns every process that's visible to this one.
#[must_use]
pub fn list() -> Vec<Listed> {
    let describe = |process: &Process| {
        Some(Listed {
            pid: process.pid().as_u32(),
            stat: Stat::from_process(process)?,
            command: arguments(process),
        })
    };

    let system = scan(ProcessesToUpdate::All, with_arguments());
    system.processes().values().filter_map(describe).collect()
}

/// Returns nothing. This is for finding zombies, which macOS hides, and whose first process always reaps them.
pub(crate) fn list_with_groups() -> Vec<(u32, u32, Stat)> {
    Vec::new()
}

/// Lists the processes that run below `dir` and have `variable` in their environment, whichever group they're in.
#[must_use]
pub fn list_detached(dir: &Path, variable: &str) -> Vec<u32> {
    let start = format!("{variable}=");
    let is_match = |process: &&Process| {
        let mut entries = process.environ().iter();
        process.cwd().is_some_and(|cwd| cwd.starts_with(dir))
            && entries.any(|entry| entry.as_encoded_bytes().starts_with(start.as_bytes()))
    };

    let kind = ProcessRefreshKind::nothing().with_cwd(UpdateKind::Always);
    let system = scan(ProcessesToUpdate::All, kind.with_environ(UpdateKind::Always));
    let matches = system.processes().values().filter(is_match);
    matches.map(|process| process.pid().as_u32()).collect()
}

/// Returns a process's command-line arguments, or an empty list if they're hidden.
#[must_use]
pub fn command_line(pid: u32) -> Vec<String> {
    let pid = Pid::from_u32(pid);
    let system = scan(ProcessesToUpdate::Some(&[pid]), with_arguments());
    system.process(pid).map(arguments).unwrap_or_default()
}

/// Returns the CPU time that each of these processes has used.
#[must_use]
pub fn cpu_times(pids: &[u32]) -> HashMap<u32, Duration> {
    let pids: Vec<Pid> = pids.iter().copied().map(Pid::from_u32).collect();
    let system = scan(ProcessesToUpdate::Some(&pids), ProcessRefreshKind::nothing().with_cpu());

    let time = |process: &Process| {
        (
            process.pid().as_u32(),
            Duration::from_millis(process.accumulated_cpu_time()),
        )
    };
    system.processes().values().map(time).collect()
}

fn with_arguments() -> ProcessRefreshKind {
    ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always)
}

fn arguments(process: &Process) -> Vec<String> {
    process
        .cmd()
        .iter()
        .map(|word| word.to_string_lossy().into_owned())
        .collect()
}

/// On macOS, this lists every process on the machine, however few are wanted. Never call it once per process.
fn scan(wanted: ProcessesToUpdate<'_>, kind: ProcessRefreshKind) -> System {
    #[cfg(test)]
    tests::SCANS.set(tests::SCANS.get() + 1);

    let mut system = System::new().expect("sysinfo supports this system");
    system.refresh_processes_specifics(wanted, true, kind.without_tasks());
    system
}

/// Always fails, because there's no portable way to watch for a process to exit. Callers poll instead.
///
/// # Errors
/// `Unsupported`.
pub fn end_of(_: u32) -> std::io::Result<End> {
    Err(std::io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local! {
        pub(super) static SCANS: Cell<usize> = const { Cell::new(0) };
    }

    #[test]
    fn any_number_of_processes_is_read_in_one_scan() {
        let processes = list();
        let pids: Vec<u32> = processes.iter().map(|process| process.pid).collect();
        assert_eq!(SCANS.get(), 1);

        assert!(cpu_times(&pids).contains_key(&std::process::id()));
        assert_eq!(SCANS.get(), 2);

        let own = processes.iter().find(|process| process.pid == std::process::id());
        let own = own.expect("this process");
        assert_eq!(own.stat.parent, std::os::unix::process::parent_id());
        assert_eq!(own.command, std::env::args().collect::<Vec<_>>());
    }
}
