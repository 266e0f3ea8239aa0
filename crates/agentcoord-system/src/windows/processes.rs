//! Which processes live.

use std::io::{ErrorKind, Result};
use std::os::windows::io::OwnedHandle;
use std::time::Duration;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};
use windows_sys::Win32::System::Threading::{PROCESS_QUERY_LIMITED_INFORMATION, PROCESS_SYNCHRONIZE};

use super::calls;
pub use super::calls::ends_within;
use crate::processes::Stat;
use crate::watch::POLLING;

/// Windows counts this many units of time in a second, and began this many seconds before 1970.
const UNITS: u64 = 10_000_000;
const BEFORE_1970: u64 = 11_644_473_600;

/// Shows the end of a process.
pub type End = OwnedHandle;

impl Stat {
    /// Reads the state of a process; none when it has ended or is hidden.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        let process = end_of(pid).ok()?;
        let started = calls::started(&process).ok()?;
        // An orphan keeps the number of its parent, and Windows soon gives that number to a stranger.
        let is_older = |pid: &u32| {
            end_of(*pid)
                .and_then(|it| calls::started(&it))
                .is_ok_and(|at| at <= started)
        };
        Some(Self {
            ended: ends_within(&process, Duration::ZERO),
            parent: calls::creator(&process).filter(is_older).unwrap_or(0),
            started: (started / UNITS).saturating_sub(BEFORE_1970),
        })
    }
}

/// Returns the words of the command line of a process; only its name when they are hidden.
#[must_use]
pub fn command_line(pid: u32) -> Vec<String> {
    read(ProcessesToUpdate::Some(&[Pid::from_u32(pid)]))
        .pop()
        .unwrap_or_default()
        .1
}

/// Returns all processes that this one may see, with the words of their command lines.
#[must_use]
pub fn command_lines() -> Vec<(u32, Vec<String>)> {
    read(ProcessesToUpdate::All)
}

/// Each call lists all processes of the machine, however few are wanted.
fn read(wanted: ProcessesToUpdate<'_>) -> Vec<(u32, Vec<String>)> {
    let mut system = System::new();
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

/// Returns the CPU time that a process has used.
#[must_use]
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let pid = Pid::from_u32(pid);
    let kind = ProcessRefreshKind::nothing().with_cpu();

    let mut system = System::new();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, kind);
    Some(Duration::from_millis(system.process(pid)?.accumulated_cpu_time()))
}

/// Returns whether no process has a number.
#[must_use]
pub fn is_gone(pid: u32) -> bool {
    end_of(pid).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Watches a process for its end.
///
/// # Errors
/// `NotFound` when there is none; another one when it belongs to another user.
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

/// Returns a future that resolves when a process ends.
pub fn ended(end: End) -> Result<impl Future<Output = ()> + Send + 'static> {
    Ok(async move {
        while !ends_within(&end, Duration::ZERO) {
            tokio::time::sleep(POLLING).await;
        }
    })
}
