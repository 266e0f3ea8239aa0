//! Measures how long scripted agents take to get a whole plan onto main, by hand and with `team`.
//!
//! Work and checks are sleeps, but everything else is real: git, the task queue, the merge queue and the conflicts. Both
//! sides of a round get the same plan and run at the same time, so a busy machine slows them down alike.

mod agent;
pub(crate) mod large;
mod project;
mod tasks;
pub(crate) mod team;

use std::path::Path;
use std::time::{Duration, Instant};

use self::agent::{Agent, Flow, Timesheet};
use self::project::Project;
use self::tasks::{CHECK, Task};
use crate::place::{Place, map_concurrently};
use crate::{Outcome, Rounds};

const TASKS_PER_AGENT: usize = 4;
/// Rounds run concurrently to save time, with up to this many agents on each side. More would saturate two cores.
const MAX_CONCURRENT_AGENTS: usize = 15;

/// The wall time in seconds, the share of the agents' time spent in `land`, and that share plus waiting for a task.
type Figures = [f64; 3];

/// Compares `land --no-wait` with plain `land`.
pub(crate) fn measure(place: &Place, agents: usize) -> Outcome<[Rounds; 3]> {
    run_rounds(place, agents, |plan, seed| {
        let sides = map_concurrently(&[Flow::NoWait, Flow::Wait], |flow| {
            let root = place.workspace(&format!("{flow:?}-{seed}"))?;
            run_plan(&root, &place.program, *flow, agents, plan)
        })?;
        Ok(std::array::from_fn(|figure| [sides[0][figure], sides[1][figure]]))
    })
}

/// Runs each round on a plan of its own. Returns the rounds of each row.
fn run_rounds<const ROWS: usize>(
    place: &Place,
    agents: usize,
    run_round: impl Fn(&[Task], usize) -> Outcome<[[f64; 2]; ROWS]> + Sync,
) -> Outcome<[Rounds; ROWS]> {
    let rounds_at_once = MAX_CONCURRENT_AGENTS / agents;
    let seeds: Vec<usize> = (0..place.rounds(rounds_at_once.max(3))).collect();

    let mut rounds = Vec::new();
    for seeds in seeds.chunks(rounds_at_once) {
        rounds.extend(map_concurrently(seeds, |seed| {
            run_round(&tasks::generate(agents * TASKS_PER_AGENT, *seed as u64), *seed)
        })?);
    }
    Ok(std::array::from_fn(|row| {
        rounds.iter().map(|round| round[row]).collect()
    }))
}

fn run_plan(root: &Path, program: &Path, flow: Flow, agents: usize, plan: &[Task]) -> Outcome<Figures> {
    let project = Project::create(root, program, plan, CHECK)?;
    project.import_plan()?;
    let worktrees = (1..=agents)
        .map(|number| project.add_worktree(&format!("agent-{number}")))
        .collect::<Outcome<Vec<_>>>()?;

    let start = Instant::now();
    let timesheets = map_concurrently(&worktrees, |worktree| Agent::new(worktree, flow, plan).run())?;
    let wall_time = start.elapsed();

    project.verify(plan)?;

    let sum = |part: fn(&Timesheet) -> Duration| timesheets.iter().map(part).sum::<Duration>().as_secs_f64();
    let total = sum(|sheet| sheet.total);
    let landing = sum(|sheet| sheet.landing);
    let idle = sum(|sheet| sheet.idle);
    Ok([wall_time.as_secs_f64(), landing / total, (landing + idle) / total])
}
