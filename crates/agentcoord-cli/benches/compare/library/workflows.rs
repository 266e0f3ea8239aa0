//! What workflows cost from Python, beside DBOS and as they grow.

use std::path::PathBuf;

use crate::peers::{install_python, start_python};
use crate::place::Place;
use crate::process::Process;
use crate::{Outcome, Rounds};

const WORKFLOWS_PER_ROUND: usize = 200;
const VOTES_PER_ROUND: usize = 5;

/// Returns the throughput and the delay after a vote beside DBOS's, and then the cost of each step, subtask and waiting
/// task beside its cost when there are a tenth as many.
pub(crate) async fn measure(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 5]> {
    let python = python.map_or_else(install_python, Ok)?;
    let start = |name| start_python(&python, "workflows.py", &place.workspace(name)?, &[name]);
    let mut ours = start("agentcoord")?;
    let mut theirs = start("dbos")?;

    let mut compare = |name, size| {
        repeat(place, || {
            Ok([time_each(&mut ours, name, size)?, time_each(&mut theirs, name, size)?])
        })
    };
    let times = compare("workflows", place.times(WORKFLOWS_PER_ROUND))?;
    let throughput = times.into_iter().map(|round| round.map(f64::recip)).collect();
    let resumption = compare("resume", place.times(VOTES_PER_ROUND))?;

    let mut scale = |name, size| {
        let size = place.times(size);
        repeat(place, || {
            Ok([
                time_each(&mut ours, name, size)?,
                time_each(&mut ours, name, size / 10)?,
            ])
        })
    };
    Ok([
        throughput,
        resumption,
        scale("steps", 1_000)?,
        scale("subtasks", 1_000)?,
        scale("waiting", 10_000)?,
    ])
}

/// Runs a round to warm up, and then the ones that count.
fn repeat(place: &Place, mut round: impl FnMut() -> Outcome<[f64; 2]>) -> Outcome<Rounds> {
    round()?;
    (0..place.rounds(3)).map(|_| round()).collect()
}

fn time_each(process: &mut Process, measurement: &str, size: usize) -> Outcome<f64> {
    process.order(measurement, size)?;
    Ok(process.answer()?.parse()?)
}
