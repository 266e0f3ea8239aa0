//! Identity and liveness of processes of this machine.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use agentcoord_core::agent::ProcessIdentity;
use agentcoord_system::machine::{self, boot_id, machine_id, pid_namespace};
use agentcoord_system::processes::{self, End, Stat, command_line};
use sha2::{Digest, Sha256};

/// The time between two looks at a process, where the system does not tell its end.
const LOOK: Duration = Duration::from_millis(100);

/// What is known about a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// The same process still runs.
    Alive,
    /// The process has ended; its number may belong to another process now.
    Dead,
    /// The state is unknown from here: another boot, another pid namespace, or no access.
    Unknown,
}

/// State of a process when its watch begins.
#[derive(Debug)]
pub enum Sight {
    /// The process runs; [`processes::ended`] tells when it ends.
    Watched(End),
    /// The process has ended; its number may belong to another process now.
    Ended,
    /// The kernel cannot tell from here.
    Unseen,
}

/// Returns an id of this machine that tells nothing else about it; empty when it has none.
#[must_use]
pub fn machine() -> String {
    let id = machine_id();
    if id.is_empty() {
        return id;
    }
    // The system's own id must not leave the machine.
    Sha256::digest(format!("agentcoord {id}"))
        .iter()
        .take(8)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Returns the size of this machine's memory in bytes; 0 when it is unknown.
#[must_use]
pub fn memory() -> u64 {
    machine::memory()
}

/// Returns the identity of the calling process; the default one when the system hides it.
#[must_use]
pub fn own_identity() -> ProcessIdentity {
    of(std::process::id()).unwrap_or_default()
}

/// Returns the identity of a process of this machine; none when it has ended or cannot be read.
#[must_use]
pub fn of(pid: u32) -> Option<ProcessIdentity> {
    let stat = Stat::read(pid)?;
    Some(ProcessIdentity {
        pid,
        started: stat.started,
        boot_id: boot_id(),
        pid_namespace: pid_namespace(),
    })
}

/// Returns the processes above the calling one, the nearest first, each with the words of its command line.
pub fn ancestors() -> impl Iterator<Item = (u32, Vec<String>)> {
    let parent = |pid: &u32| Stat::read(*pid).map(|stat| stat.parent).filter(|parent| *parent > 0);
    std::iter::successors(parent(&std::process::id()), parent).map(|pid| (pid, command_line(pid)))
}

/// A process of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// Its number.
    pub pid: u32,
    /// The number of its parent.
    pub parent: u32,
    /// The words of its command line; none when they are hidden.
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

/// Returns the processes that run, as far as this one may see them.
#[must_use]
pub fn all() -> Vec<Running> {
    let running = |(pid, command)| {
        let stat = Stat::read(pid).filter(|stat| !stat.ended)?;
        Some(Running {
            pid,
            parent: stat.parent,
            command,
        })
    };
    processes::command_lines().into_iter().filter_map(running).collect()
}

/// Waits for the end of a process, at most for some time. Returns whether it has ended.
#[must_use]
pub fn ends_within(process: &ProcessIdentity, most: Duration) -> bool {
    let until = Instant::now() + most;
    match watch(process) {
        Sight::Ended => true,
        Sight::Watched(end) => processes::ends_within(&end, most),
        // This system does not tell when a process ends.
        Sight::Unseen => loop {
            match is_alive(process) {
                Liveness::Dead => return true,
                _ if Instant::now() >= until => return false,
                _ => std::thread::sleep(LOOK.min(until.saturating_duration_since(Instant::now()))),
            }
        },
    }
}

/// Returns whether a process still runs. Zombies have ended.
#[must_use]
pub fn is_alive(process: &ProcessIdentity) -> Liveness {
    let here = boot_id();
    let told_apart = !here.is_empty() && process.boot_id == here && process.pid_namespace == pid_namespace();
    if !told_apart || process.pid == 0 {
        return Liveness::Unknown;
    }
    match Stat::read(process.pid) {
        Some(stat) if stat.started != process.started || stat.ended => Liveness::Dead,
        Some(_) => Liveness::Alive,
        None if processes::is_gone(process.pid) => Liveness::Dead,
        None => Liveness::Unknown,
    }
}

/// Begins to watch a process for its end.
#[must_use]
pub fn watch(process: &ProcessIdentity) -> Sight {
    match is_alive(process) {
        Liveness::Dead => return Sight::Ended,
        Liveness::Unknown => return Sight::Unseen,
        Liveness::Alive => {}
    }
    match processes::end_of(process.pid) {
        // The process may have ended after the check, and its number may belong to another process now.
        Ok(end) if is_alive(process) == Liveness::Alive => Sight::Watched(end),
        Ok(_) => Sight::Ended,
        Err(error) if error.kind() == ErrorKind::NotFound => Sight::Ended,
        Err(_) => Sight::Unseen,
    }
}
