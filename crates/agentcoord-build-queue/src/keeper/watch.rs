//! Finds the command that a slot is held for among the machine's processes, and notices when it has exited.

use std::collections::BTreeSet;
use std::path::is_separator;
use std::time::{Duration, Instant};

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::internal::process::{self, Liveness, Running};
use agentcoord_system::{processes, programs};
use serde::{Deserialize, Serialize};

use super::idle::{IdleDetector, Sample};

const POLL_INTERVAL_BEFORE_START: Duration = Duration::from_millis(100);
const POLL_INTERVAL_AFTER_START: Duration = Duration::from_millis(500);
/// How long one poll waits for a known process to exit.
const EXIT_POLL_TIMEOUT: Duration = Duration::from_secs(60);
/// A command that hasn't started by now is probably waiting for a person, so its slot goes to others.
const START_GRACE_PERIOD: Duration = Duration::from_secs(10);
/// A command that hasn't started by now never will. Without a limit, a refused permission prompt would leave its
/// keeper running forever.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// The command that a keeper holds a slot for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchedCommand {
    /// A process that's already running.
    #[serde(rename = "process")]
    Process(ProcessIdentity),
    /// A command that a coding agent is about to start.
    #[serde(rename = "below")]
    Upcoming {
        /// The process that it will be a descendant of.
        #[serde(rename = "program")]
        ancestor: u32,
        /// The words that its command line will contain, separated by spaces.
        words: String,
    },
}

impl WatchedCommand {
    /// A process that the caller has just started, even if the system hides its details.
    #[must_use]
    pub fn child(pid: u32) -> Self {
        Self::Process(process::identify(pid).unwrap_or_else(|| hidden_process(pid)))
    }

    /// Whether this process is the command or one of its descendants, and so already has a slot.
    pub(super) fn encloses_this_process(&self) -> bool {
        let is_ancestor = |wanted: u32| process::ancestors().any(|(pid, _)| pid == wanted);

        match self {
            Self::Process(process) => process.pid == std::process::id() || is_ancestor(process.pid),
            Self::Upcoming { ancestor, words } => {
                // The command has to be one of the processes between this one and `ancestor`.
                let is_inside_command = process::ancestors()
                    .take_while(|(pid, _)| pid != ancestor)
                    .any(|(_, command_line)| contains_words(&command_line, words));
                is_inside_command && is_ancestor(*ancestor)
            }
        }
    }
}

/// What has become of a watched command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommandState {
    /// It's running, or is expected to start at any moment.
    Active,
    /// It isn't using the machine: it's a server that has started up, or it's still waiting for a person's permission.
    Idle,
    /// It has exited, or will never start.
    Finished,
}

/// The ids of the processes that were running at some moment.
pub(super) struct ProcessSnapshot(BTreeSet<u32>);

impl ProcessSnapshot {
    pub(super) fn take() -> Self {
        Self(process::all().iter().map(|process| process.pid).collect())
    }
}

/// Follows a command from before it starts until it exits.
pub(super) struct Watcher {
    command: WatchedCommand,
    /// These were running before the command could start, so they aren't part of it.
    earlier_processes: ProcessSnapshot,
    /// The command's processes, as of the last poll.
    pids: BTreeSet<u32>,
    watching_since: Instant,
    has_started: bool,
    idle_detector: IdleDetector,
}

impl Watcher {
    pub(super) fn new(command: WatchedCommand, earlier_processes: ProcessSnapshot) -> Self {
        Self {
            command,
            earlier_processes,
            pids: BTreeSet::new(),
            watching_since: Instant::now(),
            has_started: false,
            idle_detector: IdleDetector::default(),
        }
    }

    pub(super) fn command(&self) -> &WatchedCommand {
        &self.command
    }

    pub(super) fn has_started(&self) -> bool {
        self.has_started
    }

    /// Blocks for a while, and then returns the command's state. A coding agent's report that the command has finished
    /// only counts if none of its processes are running.
    pub(super) fn poll(&mut self, is_reported_finished: impl FnOnce() -> bool) -> CommandState {
        let (ancestor, words) = match &self.command {
            WatchedCommand::Upcoming { ancestor, words } => (*ancestor, words),
            WatchedCommand::Process(process) => return poll_process(process),
        };

        std::thread::sleep(if self.has_started {
            POLL_INTERVAL_AFTER_START
        } else {
            POLL_INTERVAL_BEFORE_START
        });

        let reported_finished = is_reported_finished();
        let processes = process::all();
        self.pids = self.find_command_pids(ancestor, words, &processes);
        if !self.pids.is_empty() {
            self.has_started = true;
            return self.sample_activity(&processes);
        }

        // None of the command's processes are running, so either it's over or it hasn't started yet.
        let waited = self.watching_since.elapsed();
        let has_exited = self.has_started || reported_finished;
        let will_never_start = !is_listed(ancestor, &processes) || waited > START_TIMEOUT;
        if has_exited || will_never_start {
            CommandState::Finished
        } else if waited > START_GRACE_PERIOD {
            CommandState::Idle
        } else {
            CommandState::Active
        }
    }

    /// Finds the processes that are running the command: those from the last poll, and new ones below `ancestor`.
    fn find_command_pids(&self, ancestor: u32, words: &str, processes: &[Running]) -> BTreeSet<u32> {
        let ancestor_is_alive = is_listed(ancestor, processes);
        let is_new = |process: &Running| {
            if self.earlier_processes.0.contains(&process.pid) {
                return false;
            }
            // If the ancestor was killed, the processes that it left behind have been given another parent.
            !ancestor_is_alive || process.is_descendant_of(ancestor, processes)
        };

        // Known processes are matched again, because they may have called `exec`, and ids get reused.
        processes
            .iter()
            .filter(|process| runs_command(&process.command, words))
            .filter(|process| self.pids.contains(&process.pid) || is_new(process))
            .map(|process| process.pid)
            .collect()
    }

    /// Measures the CPU time of a running command and its descendants, and returns whether it's active or idle.
    fn sample_activity(&mut self, processes: &[Running]) -> CommandState {
        let sample = Sample::take(&with_descendants(&self.pids, processes));
        self.idle_detector.record(sample);

        if self.idle_detector.is_idle() {
            CommandState::Idle
        } else {
            CommandState::Active
        }
    }
}

fn is_listed(pid: u32, processes: &[Running]) -> bool {
    processes.iter().any(|process| process.pid == pid)
}

/// Waits a while for a known process to exit. Such a process keeps its slot even while it's idle.
fn poll_process(process: &ProcessIdentity) -> CommandState {
    if wait_for_exit(process) {
        CommandState::Finished
    } else {
        CommandState::Active
    }
}

fn hidden_process(pid: u32) -> ProcessIdentity {
    ProcessIdentity {
        pid,
        ..ProcessIdentity::default()
    }
}

/// Waits a while for a process to exit, and returns whether it has.
fn wait_for_exit(process: &ProcessIdentity) -> bool {
    if process::is_alive(process) != Liveness::Unknown {
        return process::ends_within(process, EXIT_POLL_TIMEOUT);
    }

    // macOS hides the details of programs such as `sudo`, and its sandboxes hide the boot's ID. The command runs next
    // to its keeper, though, so its pid is enough to go by.
    std::thread::sleep(POLL_INTERVAL_BEFORE_START);
    processes::is_gone(process.pid)
}

/// Selects the processes with these ids, and everything that they've started.
fn with_descendants<'a>(pids: &BTreeSet<u32>, processes: &'a [Running]) -> Vec<&'a Running> {
    let (mut family, mut others): (Vec<_>, Vec<_>) = processes.iter().partition(|process| pids.contains(&process.pid));

    // This is a breadth-first search, in which `family` is also the queue.
    let mut visited = 0;
    while let Some(parent) = family.get(visited).map(|process| process.pid) {
        family.extend(others.extract_if(.., |process| process.parent == parent));
        visited += 1;
    }
    family
}

/// Whether a process with this command line is running the command with these words. Our own keepers and hooks only
/// mention other commands, so they don't count.
fn runs_command(command_line: &[String], words: &str) -> bool {
    let is_agentcoord = |argument: &String| {
        (argument.contains(is_separator) && programs::name(argument) == "agentcoord")
            || argument.contains("agentcoord hook")
    };
    contains_words(command_line, words) && !command_line.iter().any(is_agentcoord)
}

/// The words don't have to be adjacent, because a program may restart itself with other arguments between them.
fn contains_words(command_line: &[String], words: &str) -> bool {
    words
        .split(' ')
        .all(|word| command_line.iter().any(|argument| argument.contains(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upcoming(ancestor: u32, words: &str) -> WatchedCommand {
        let words = words.to_owned();
        WatchedCommand::Upcoming { ancestor, words }
    }

    #[test]
    fn a_hidden_process_keeps_its_slot_until_it_exits() {
        let mut child = std::process::Command::new("git")
            .args(["hash-object", "--stdin"])
            .stdin(std::process::Stdio::piped())
            .spawn()
            .expect("git starts");
        let command = WatchedCommand::Process(hidden_process(child.id()));
        let mut watcher = Watcher::new(command, ProcessSnapshot(BTreeSet::new()));
        assert!(matches!(watcher.poll(|| false), CommandState::Active));

        // This closes its stdin.
        child.wait().expect("git exits");
        drop(child);
        assert!(matches!(watcher.poll(|| false), CommandState::Finished));
    }

    #[test]
    fn command_is_recognized_by_its_words() {
        let cases: [(&[&str], bool); 7] = [
            (&["cargo", "test"], true),
            (&["sh", "-c", "cd api && cargo test"], true),
            (&["/opt/rust/cargo", "+stable", "test"], true),
            (&["cargo", "test", "-p", "agentcoord"], true),
            (&["cargo", "build"], false),
            (
                &["/bin/agentcoord", "turn-keeper", "--intent", "ann runs cargo test"],
                false,
            ),
            (&["sh", "-c", "echo cargo test | agentcoord hook"], false),
        ];

        for (command_line, expected) in cases {
            let command_line: Vec<String> = command_line.iter().map(ToString::to_string).collect();
            assert_eq!(runs_command(&command_line, "cargo test"), expected, "{command_line:?}");
        }
    }

    #[test]
    fn work_of_grandchildren_belongs_to_the_command() {
        let processes = [(1, 0), (4, 3), (2, 1), (3, 2), (5, 1)].map(|(pid, parent)| Running {
            pid,
            parent,
            command: Vec::new(),
        });

        let family = with_descendants(&BTreeSet::from([2]), &processes);

        assert_eq!(family.iter().map(|process| process.pid).collect::<Vec<_>>(), [2, 3, 4]);
    }

    #[test]
    fn command_that_was_never_seen_finishes_when_it_is_reported() {
        let command = upcoming(std::process::id(), "no-such-program");
        let mut watcher = Watcher::new(command, ProcessSnapshot::take());

        assert_ne!(watcher.poll(|| false), CommandState::Finished);
        assert_eq!(watcher.poll(|| true), CommandState::Finished);
    }

    #[test]
    fn upcoming_command_keeps_its_released_form() {
        let json = serde_json::to_string(&upcoming(7, "make test")).expect("it serializes");

        assert_eq!(json, r#"{"below":{"program":7,"words":"make test"}}"#);
    }
}
