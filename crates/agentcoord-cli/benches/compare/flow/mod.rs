//! Measures agents at work: how much of their time they spend waiting, and how many commands and bytes a task takes.
//!
//! Scripted agents replay changes of this repository's history in one checkout, with the real program. **Their work takes
//! no real time:** each replay has a clock that jumps to the next moment at which an agent acts, and stands still while a
//! program runs. So what the machine needs for processes counts neither as work nor as waiting, and a second run of the
//! same programs has the same results, however busy the machine is. Only the answers can differ by a few bytes, because
//! they name real times.
//!
//! A version that answers in another order leads the agents to other waits. Other random times do the same: they change the
//! median share of waiting by 3 percentage points (standard deviation), when each file has its own lock, and by less than 1
//! when all files are locked first. Smaller differences between two versions mean nothing.

mod agent;
mod checkout;
mod history;
pub(crate) mod landing;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use agentcoord_testkit::random::Random;
use futures_util::future::try_join_all;

use self::agent::{Agent, Cost, Way};
use self::checkout::Checkout;
use self::history::Task;
use crate::place::Place;
use crate::{Outcome, Rounds};

/// Tasks of a round. They follow each other in the history, so they often concern the same files.
const TASKS: usize = 40;

/// The share of the time that agents wait, and their calls and the bytes of the answers for a task.
type Figures = [f64; 3];

/// Measures agents that work as `agentcoord help agents` advises. On the other side they do what the help of `against`
/// advises; without that program, they lock all files at the beginning.
pub(crate) fn in_one_checkout(place: &Place, agents: usize, against: Option<&Path>) -> Outcome<[Rounds; 3]> {
    let history = history::tasks()?;
    let program = Path::new(env!("CARGO_BIN_EXE_agentcoord"));
    let other = match against {
        Some(program) => (program, way_of(program)?),
        None => (program, Way::Early),
    };
    let count = place.times(TASKS);
    // All at the same time, because most of it is waiting for programs that wait.
    let rounds = thread::scope(|scope| {
        let begin = |round: usize| {
            let first = Random::new(round as u64).below(history.len() - count);
            let tasks = &history[first..first + count];
            [("ours", (program, Way::Free)), ("other", other)].map(|(side, (program, way))| {
                let root = place.workspace(&format!("{side}-{round}"));
                scope.spawn(move || replay(root?, program, way, agents, tasks))
            })
        };
        let begun: Vec<_> = (0..place.rounds(5)).map(begin).collect();
        let end = |sides: [thread::ScopedJoinHandle<'_, Outcome<Figures>>; 2]| {
            let [ours, other] = sides.map(|side| side.join().map_err(|_| "a replay has panicked"));
            Outcome::Ok([ours??, other??])
        };
        begun.into_iter().map(end).collect::<Outcome<Vec<_>>>()
    })?;
    Ok(std::array::from_fn(|figure| {
        rounds
            .iter()
            .map(|sides| sides.map(|figures| figures[figure]))
            .collect()
    }))
}

/// Returns how a program advises agents to work.
fn way_of(program: &Path) -> Outcome<Way> {
    let help = Command::new(program).args(["help", "agents"]).output();
    let help = help.map_err(|error| format!("{}: {error}", program.display()))?;
    let help = String::from_utf8_lossy(&help.stdout);
    let ways = [("--any", Way::Free), ("--done --next", Way::Late)];
    Ok(ways
        .into_iter()
        .find(|(words, _)| help.contains(words))
        .map_or(Way::Early, |(_, way)| way))
}

/// Lets agents do all tasks in a new checkout.
fn replay(root: PathBuf, program: &Path, way: Way, agents: usize, tasks: &[Task]) -> Outcome<Figures> {
    let checkout = Checkout::new(&root, program, tasks)?;
    let agents = (1..=agents).map(|number| Agent::new(format!("agent-{number}"), &checkout).run(way, tasks));
    let clock = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()?;
    let mut all = Cost::default();
    clock
        .block_on(try_join_all(agents))?
        .into_iter()
        .for_each(|cost| all += cost);
    let for_a_task = |number: usize| number as f64 / tasks.len() as f64;
    let share = all.waited.as_secs_f64() / (all.waited + all.worked).as_secs_f64();
    Ok([share, for_a_task(all.calls), for_a_task(all.bytes)])
}
