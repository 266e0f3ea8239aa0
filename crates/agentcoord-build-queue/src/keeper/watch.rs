//! The command that has a slot, as the keeper finds it: by its process, or below the program that is about to start it.

use std::collections::BTreeSet;
use std::path::is_separator;
use std::time::{Duration, Instant};

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::process::{self, Running};
use agentcoord_system::programs;
use serde::{Deserialize, Serialize};

/// The time between two looks at the processes, before the command has begun and after.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(500)];
/// A command that has not begun after this time waits for a person, and the slot goes to others.
const BEGINS: Duration = Duration::from_secs(10);
/// The longest time in which a command may still begin.
const MAY_BEGIN: Duration = Duration::from_secs(600);

/// The command that has a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Watched {
    /// A process.
    Process(ProcessIdentity),
    /// The next process below a program with these words in its command line.
    Below { program: u32, words: String },
}

/// What the keeper does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sight {
    /// It runs.
    Runs,
    /// It has not begun, and may wait for a person.
    Late,
    /// It has ended, or will not begin.
    Ended,
}

pub(super) fn running() -> BTreeSet<u32> {
    process::all().iter().map(|process| process.pid).collect()
}

/// Looks at a command again and again.
pub(super) struct Watch {
    watched: Watched,
    /// Processes that ran before.
    before: BTreeSet<u32>,
    ours: BTreeSet<u32>,
    began: Instant,
    has_begun: bool,
}

impl Watch {
    /// Watches a command. `before` are the processes that ran before it.
    pub(super) fn new(watched: Watched, before: BTreeSet<u32>) -> Self {
        Self {
            watched,
            before,
            ours: BTreeSet::new(),
            began: Instant::now(),
            has_begun: false,
        }
    }

    /// Waits for a moment, and returns what has become of the command. `is_over` says that the program has told its end, which
    /// counts only if nothing of it runs.
    pub(super) fn look(&mut self, is_over: impl Fn() -> bool) -> Sight {
        match &self.watched {
            Watched::Process(process) if process::ends_within(process, Duration::from_secs(60)) => Sight::Ended,
            Watched::Process(_) => Sight::Runs,
            Watched::Below { program, words } => {
                std::thread::sleep(PAUSES[usize::from(self.has_begun)]);
                let is_over = is_over();
                let all = process::all();
                let has_program = all.iter().any(|one| one.pid == *program);
                // A process can become another program by `exec`, and its number can be given to another one.
                let ours = all.iter().filter(|one| {
                    // What a killed program leaves behind has another parent.
                    let is_new =
                        || !self.before.contains(&one.pid) && (!has_program || one.is_descendant_of(*program, &all));
                    contains(one, words) && (self.ours.contains(&one.pid) || is_new())
                });
                self.ours = ours.map(|one| one.pid).collect();
                self.has_begun |= !self.ours.is_empty();
                match (self.ours.is_empty(), self.has_begun) {
                    (false, _) => Sight::Runs,
                    (true, true) => Sight::Ended,
                    _ if is_over => Sight::Ended,
                    // Without its program, the command is not started. Without an end, a refused prompt would keep the
                    // watch forever.
                    _ if !has_program || self.began.elapsed() > MAY_BEGIN => Sight::Ended,
                    _ if self.began.elapsed() > BEGINS => Sight::Late,
                    _ => Sight::Runs,
                }
            }
        }
    }
}

fn contains(process: &Running, words: &str) -> bool {
    // Keepers and hooks name the commands of others.
    let is_ours = |word: &String| {
        word.contains(is_separator) && programs::name(word) == "agentcoord" || word.contains("agentcoord hook")
    };
    is_in(&process.command, words) && !process.command.iter().any(is_ours)
}

/// Returns whether a command line has all of these words. A program can start itself again with other words between them.
fn is_in(command: &[String], words: &str) -> bool {
    words
        .split(' ')
        .all(|wanted| command.iter().any(|word| word.contains(wanted)))
}

impl Watched {
    /// Returns whether this process is the command or runs below it, which then has a slot already.
    pub(super) fn is_above(&self) -> bool {
        let mut above = process::ancestors();
        match self {
            Self::Process(process) => process.pid == std::process::id() || above.any(|(pid, _)| pid == process.pid),
            Self::Below { program, words } => {
                let below: Vec<_> = above.take_while(|(pid, _)| pid != program).collect();
                below.iter().any(|(_, command)| is_in(command, words))
                    && process::ancestors().any(|(pid, _)| pid == *program)
            }
        }
    }
}
