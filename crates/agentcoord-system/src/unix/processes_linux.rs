//! Reads process information from /proc. `processes_portable.rs` has the same items.

use std::collections::HashMap;
use std::fs::File;
use std::io::{ErrorKind, Read, Result};
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{PidfdFlags, pidfd_open};

use super::End;
use crate::processes::{Listed, Stat};
use crate::signals::to_pid;

/// The unit of the times in /proc. `USER_HZ` is 100 on every architecture that Rust supports.
const CLOCK_TICK: Duration = Duration::from_millis(10);
/// `PF_EXITING` and `PF_SIGNALED`, among a process's flags.
const EXIT_FLAGS: u64 = 0x4 | 0x400;
/// `SIGKILL`, among its pending signals. The kernel turns every fatal signal into that.
const KILL_BIT: u64 = 1 << 8;

// The fields of /proc/PID/stat, numbered from 1 as in proc_pid_stat(5).
const STATE_FIELD: usize = 3;
const PARENT_FIELD: usize = 4;
const GROUP_FIELD: usize = 5;
const FLAGS_FIELD: usize = 9;
const USER_TIME_FIELD: usize = 14;
const START_TIME_FIELD: usize = 22;
const PENDING_SIGNALS_FIELD: usize = 31;

impl Stat {
    /// Reads a process's state. Returns `None` if it's gone or hidden.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        Self::parse(&String::from_utf8_lossy(&read_proc_file(pid, "stat")?))
    }

    /// Parses a line such as `7 (sleep) S 1 7 7 0 -1 4194304 ...`.
    fn parse(stat: &str) -> Option<Self> {
        let field = |number| fields_from(stat, number)?.next();

        let state = field(STATE_FIELD)?;
        let parent = field(PARENT_FIELD)?.parse().ok()?;
        let flags: u64 = field(FLAGS_FIELD)?.parse().ok()?;
        let started = field(START_TIME_FIELD)?.parse().ok()?;
        let pending: u64 = field(PENDING_SIGNALS_FIELD)
            .and_then(|mask| mask.parse().ok())
            .unwrap_or(0);

        Some(Self {
            // The process is a zombie or dead.
            ended: matches!(state, "Z" | "X" | "x"),
            is_dying: flags & EXIT_FLAGS != 0 || pending & KILL_BIT != 0,
            parent,
            started,
        })
    }
}

/// Returns the fields of a stat line, starting at the one with this number, which can't come before the state.
fn fields_from(stat: &str, number: usize) -> Option<impl Iterator<Item = &str>> {
    // The second field is the command in parentheses, which may itself contain spaces and parentheses.
    let (_, after_command) = stat.rsplit_once(')')?;
    Some(after_command.split_ascii_whitespace().skip(number - STATE_FIELD))
}

/// Returns the PIDs in /proc. Whatever can't be read is skipped, since processes may exit or be hidden.
fn visible_pids() -> impl Iterator<Item = u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns every process that's visible to this one.
#[must_use]
pub fn list() -> Vec<Listed> {
    let read = |pid| {
        let command = command_line(pid);
        let stat = Stat::read(pid)?;
        Some(Listed { pid, stat, command })
    };
    visible_pids().filter_map(read).collect()
}

/// Returns each visible process's ID, its group and its state.
pub(crate) fn list_with_groups() -> Vec<(u32, u32, Stat)> {
    let read = |pid| {
        let stat = String::from_utf8_lossy(&read_proc_file(pid, "stat")?).into_owned();
        let group = fields_from(&stat, GROUP_FIELD)?.next()?.parse().ok()?;
        Some((pid, group, Stat::parse(&stat)?))
    };
    visible_pids().filter_map(read).collect()
}

/// Lists the processes that run below `dir` and have `variable` in their environment, whichever group they're in.
#[must_use]
pub fn list_detached(dir: &Path, variable: &str) -> Vec<u32> {
    let start = format!("{variable}=");
    let is_below = |pid: &u32| std::fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|cwd| cwd.starts_with(dir));
    let has_variable = |pid: &u32| {
        let environment = read_proc_file(*pid, "environ").unwrap_or_default();
        let mut entries = environment.split(|byte| *byte == 0);
        entries.any(|entry| entry.starts_with(start.as_bytes()))
    };

    visible_pids().filter(is_below).filter(has_variable).collect()
}

/// Reads one of a process's files in /proc. These report no size, so `std::fs::read` would take seven system calls, and
/// every command reads them for all its ancestors.
fn read_proc_file(pid: u32, name: &str) -> Option<Vec<u8>> {
    let file = File::open(format!("/proc/{pid}/{name}")).ok()?;

    let mut text = Vec::with_capacity(4096);
    // Going through `take` stops `read_to_end` from asking for the file's size and position first.
    file.take(u64::MAX).read_to_end(&mut text).ok()?;
    Some(text)
}

/// Returns a process's command-line arguments, unless they're hidden.
#[must_use]
pub fn command_line(pid: u32) -> Vec<String> {
    let command = read_proc_file(pid, "cmdline").unwrap_or_default();

    // Each argument is NUL-terminated.
    let words = command.strip_suffix(&[0]).unwrap_or(&command);
    words
        .split(|byte| *byte == 0)
        .map(|word| String::from_utf8_lossy(word).into_owned())
        .collect()
}

/// Returns the CPU time that each of these processes has used, including the time of the children it has waited for.
#[must_use]
pub fn cpu_times(pids: &[u32]) -> HashMap<u32, Duration> {
    let read = |&pid: &u32| {
        let stat = read_proc_file(pid, "stat")?;
        Some((pid, parse_cpu_time(&String::from_utf8_lossy(&stat))?))
    };
    pids.iter().filter_map(read).collect()
}

/// Adds up `utime`, `stime`, `cutime` and `cstime`, which are consecutive fields.
fn parse_cpu_time(stat: &str) -> Option<Duration> {
    let times = fields_from(stat, USER_TIME_FIELD)?.take(4);
    times.map(|ticks| Some(CLOCK_TICK * ticks.parse().ok()?)).sum()
}

/// Starts watching for a process to exit.
///
/// # Errors
/// `NotFound` if there's no such process, or another error if the system can't report its exit.
pub fn end_of(pid: u32) -> Result<End> {
    let pid = to_pid(pid).ok_or(ErrorKind::NotFound)?;
    pidfd_open(pid, PidfdFlags::empty()).map_err(|error| match error {
        Errno::SRCH => ErrorKind::NotFound.into(),
        error => error.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_with_parentheses_does_not_shift_the_fields() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194304 1 2 3 4 5 6 7 8 20 0 1 0 424242 10 20";
        assert_eq!(parse_cpu_time(stat), Some(CLOCK_TICK * (5 + 6 + 7 + 8)));

        let stat = Stat::parse(stat).expect("a stat line");
        assert_eq!((stat.started, stat.ended), (424_242, false));
    }

    #[test]
    fn process_is_dying_as_soon_as_it_has_been_killed() {
        let mut child = std::process::Command::new("sleep").arg("600").spawn().expect("a child");
        let pid = child.id();
        let is_dying = || Stat::read(pid).expect("it hasn't been reaped").is_dying;
        assert!(!is_dying());

        child.kill().expect("it's running");

        assert!(is_dying());
        child.wait().expect("it exits");
    }
}
