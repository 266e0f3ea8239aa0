//! Identifies processes on this machine, and checks whether they're alive.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use agentcoord_core::agent::ProcessIdentity;
use agentcoord_system::machine::{self, boot_id, machine_id, pid_namespace};
use agentcoord_system::processes::{self, End, Listed, Stat, command_line};
use sha2::{Digest, Sha256};

/// How often to poll a process if the OS can't notify us when it exits.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What is known about a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// The same process is still running.
    Alive,
    /// The process has exited, and its PID may have been reused.
    Dead,
    /// There's no way to tell, because the process is from another boot or PID namespace, or is inaccessible.
    Unknown,
}

/// The state of a process when we start watching it.
#[derive(Debug)]
pub enum Sight {
    /// The process is running. [`processes::ended`] reports when it exits.
    Watched(End),
    /// The process has exited, and its PID may have been reused.
    Ended,
    /// The kernel can't watch the process from here.
    Unseen,
}

/// Returns an ID for this machine that reveals nothing else about it, or an empty string if it has no ID.
#[must_use]
pub fn machine() -> String {
    let id = machine_id();
    if id.is_empty() {
        return id;
    }

    // The raw machine ID must not leave the machine.
    Sha256::digest(format!("agentcoord {id}"))
        .iter()
        .take(8)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Returns this machine's total memory in bytes, or 0 if it's unknown.
#[must_use]
pub fn memory() -> u64 {
    machine::memory()
}

/// Returns the current process's identity, or the default identity if the OS hides it.
#[must_use]
pub fn own_identity() -> ProcessIdentity {
    identify(std::process::id()).unwrap_or_default()
}

/// Returns the identity of a process on this machine, or `None` if it has exited or can't be inspected.
#[must_use]
pub fn identify(pid: u32) -> Option<ProcessIdentity> {
    let stat = Stat::read(pid)?;
    Some(ProcessIdentity {
        pid,
        started: stat.started,
        boot_id: boot_id(),
        pid_namespace: pid_namespace(),
    })
}

/// Returns the current process's ancestors, starting with its parent, each with its command-line arguments.
pub fn ancestors() -> impl Iterator<Item = (u32, Vec<String>)> {
    let parent = |pid: &u32| Stat::read(*pid).map(|stat| stat.parent).filter(|parent| *parent > 0);
    std::iter::successors(parent(&std::process::id()), parent).map(|pid| (pid, command_line(pid)))
}

/// A process on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// Its PID.
    pub pid: u32,
    /// Its parent's PID.
    pub parent: u32,
    /// Its command-line arguments, which are empty if they're hidden.
    pub command: Vec<String>,
}

impl Running {
    /// Whether the process `pid` started this one, directly or indirectly. `all` is the list from [`all`].
    #[must_use]
    pub fn is_descendant_of(&self, pid: u32, all: &[Self]) -> bool {
        let find_parent = |child: &&Self| all.iter().find(|other| other.pid == child.parent);

        // A pid can be reused while the list is being read, so the parents may form a cycle.
        let mut ancestors = std::iter::successors(find_parent(&self), find_parent).take(all.len());
        ancestors.any(|ancestor| ancestor.pid == pid)
    }
}

/// Returns all running processes that are visible to this one.
#[must_use]
pub fn all() -> Vec<Running> {
    processes::list()
        .into_iter()
        .filter(|listed| !listed.stat.ended)
        .map(|Listed { pid, stat, command }| Running {
            pid,
            parent: stat.parent,
            command,
        })
        .collect()
}

/// Waits up to `timeout` for a process to exit, and returns whether it did.
#[must_use]
pub fn ends_within(process: &ProcessIdentity, timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    match watch(process) {
        Sight::Ended => true,
        Sight::Watched(end) => processes::ends_within(&end, timeout),
        // The OS can't notify us when this process exits, so poll.
        Sight::Unseen => loop {
            match is_alive(process) {
                Liveness::Dead => return true,
                _ if Instant::now() >= deadline => return false,
                _ => std::thread::sleep(POLL_INTERVAL.min(deadline.saturating_duration_since(Instant::now()))),
            }
        },
    }
}

/// Returns whether a process is still running. Zombies count as dead.
#[must_use]
pub fn is_alive(process: &ProcessIdentity) -> Liveness {
    let current_boot = boot_id();
    let is_comparable =
        !current_boot.is_empty() && process.boot_id == current_boot && process.pid_namespace == pid_namespace();
    if !is_comparable || process.pid == 0 {
        return Liveness::Unknown;
    }

    match Stat::read(process.pid) {
        Some(stat) if stat.started != process.started || stat.ended => Liveness::Dead,
        Some(_) => Liveness::Alive,
        None if processes::is_gone(process.pid) => Liveness::Dead,
        None => Liveness::Unknown,
    }
}

/// Starts watching for a process to exit.
#[must_use]
pub fn watch(process: &ProcessIdentity) -> Sight {
    match is_alive(process) {
        Liveness::Dead => return Sight::Ended,
        Liveness::Unknown => return Sight::Unseen,
        Liveness::Alive => {}
    }

    match processes::end_of(process.pid) {
        // The process may have exited since the check, and its PID may have been reused.
        Ok(end) if is_alive(process) == Liveness::Alive => Sight::Watched(end),
        Ok(_) => Sight::Ended,
        Err(error) if error.kind() == ErrorKind::NotFound => Sight::Ended,
        Err(_) => Sight::Unseen,
    }
}
