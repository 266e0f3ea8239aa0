//! Inspects running processes.

use std::collections::HashMap;
use std::io::{ErrorKind, Result};
use std::os::windows::io::OwnedHandle;
use std::path::Path;
use std::time::Duration;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};
use windows_sys::Win32::System::Threading::{PROCESS_QUERY_LIMITED_INFORMATION, PROCESS_SYNCHRONIZE};

use super::calls;
pub use super::calls::ends_within;
use crate::processes::{Listed, Stat};
use crate::watch::POLL_INTERVAL;

/// Windows counts time in units of 100 ns since 1601.
const TICKS_PER_SECOND: u64 = 10_000_000;
const SECONDS_BEFORE_1970: u64 = 11_644_473_600;

/// A handle that's signaled when a process exits.
pub type End = OwnedHandle;

impl Stat {
    /// Reads a process's state. Returns `None` if it's gone or hidden.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        let process = end_of(pid).ok()?;
        let started = calls::start_time(&process).ok()?;

        // An orphan keeps its parent's PID, and Windows soon reuses that PID for an unrelated process.
        let is_older = |pid: &u32| {
            end_of(*pid)
                .and_then(|parent| calls::start_time(&parent))
                .is_ok_and(|at| at <= started)
        };

        Some(Self {
            ended: ends_within(&process, Duration::ZERO),
            is_dying: false,
            parent: calls::parent_pid(&process).filter(is_older).unwrap_or(0),
            started: (started / TICKS_PER_SECOND).saturating_sub(SECONDS_BEFORE_1970),
        })
    }
}

/// Returns a process's command-line arguments, or just its name if they're hidden.
#[must_use]
pub fn command_line(pid: u32) -> Vec<String> {
    let mut found = read_command_lines(ProcessesToUpdate::Some(&[Pid::from_u32(pid)]));
    found.pop().map(|(_, command)| command).unwrap_or_default()
}

/// Finds nothing, because a process can't leave the job that it was started in.
#[must_use]
pub fn list_detached(_dir: &Path, _variable: &str) -> Vec<u32> {
    Vec::new()
}

/// Returns every process that's visible to this one.
#[must_use]
pub fn list() -> Vec<Listed> {
    let describe = |(pid, command)| Stat::read(pid).map(|stat| Listed { pid, stat, command });
    read_command_lines(ProcessesToUpdate::All)
        .into_iter()
        .filter_map(describe)
        .collect()
}

/// Each call lists every process on the machine, however few are wanted.
fn read_command_lines(wanted: ProcessesToUpdate<'_>) -> Vec<(u32, Vec<String>)> {
    let mut system = System::new().expect("sysinfo supports this system");
    system.refresh_processes_specifics(wanted, true, ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always));

    let words = |process: &Process| match process.cmd() {
        [] => vec![process.name().to_string_lossy().into_owned()],
        words => words.iter().map(|word| word.to_string_lossy().into_owned()).collect(),
    };
    system
        .processes()
        .iter()
        .map(|(pid, process)| (pid.as_u32(), words(process)))
        .collect()
}

/// Returns the CPU time that each of these processes has used.
#[must_use]
pub fn cpu_times(pids: &[u32]) -> HashMap<u32, Duration> {
    let pids: Vec<Pid> = pids.iter().copied().map(Pid::from_u32).collect();
    let kind = ProcessRefreshKind::nothing().with_cpu();

    let mut system = System::new().expect("sysinfo supports this system");
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&pids), true, kind);

    let time = |process: &Process| {
        (
            process.pid().as_u32(),
            Duration::from_millis(process.accumulated_cpu_time()),
        )
    };
    system.processes().values().map(time).collect()
}

/// Returns whether no process has this PID.
#[must_use]
pub fn is_gone(pid: u32) -> bool {
    end_of(pid).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Starts watching for a process to exit.
///
/// # Errors
/// `NotFound` if there's no such process, or another error if it belongs to a different user.
pub fn end_of(pid: u32) -> Result<End> {
    let process = calls::open_process(pid, PROCESS_QUERY_LIMITED_INFORMATION | PROCESS_SYNCHRONIZE);
    process.map_err(|error| {
        if error.kind() == ErrorKind::InvalidInput {
            ErrorKind::NotFound.into()
        } else {
            error
        }
    })
}

/// Returns a future that resolves when a process exits.
pub fn ended(end: End) -> Result<impl Future<Output = ()> + Send + 'static> {
    Ok(async move {
        while !ends_within(&end, Duration::ZERO) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
}
