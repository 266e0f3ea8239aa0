//! Measures `team`: how long it takes over a plan, and what the runner itself uses.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use super::agent::Flow;
use super::project::Project;
use super::tasks::{CHECK, Task, lower_bound};
use super::{run_plan, run_rounds};
use crate::git::GitCounter;
use crate::place::{Place, map_concurrently};
use crate::{Outcome, Rounds};

/// What a run took, from its first task to its last landing.
#[derive(Default)]
pub(super) struct Usage {
    seconds: f64,
    peak_bytes: f64,
}

/// Compares its wall time with the lower bound, and with agents that use `land --no-wait` by hand.
pub(crate) fn measure(place: &Place, agents: usize) -> Outcome<[Rounds; 2]> {
    run_rounds(place, agents, |plan, seed| {
        let root = place.workspace(&format!("team-{seed}"))?;
        let project = Project::create(&root, &place.program, plan, CHECK)?;
        let by_hand = place.workspace(&format!("by-hand-{seed}"))?;

        let seconds = map_concurrently(&[None, Some(Flow::NoWait)], |flow| match flow {
            None => Ok(run_team(&project, agents, plan)?.seconds),
            Some(flow) => Ok(run_plan(&by_hand, &place.program, *flow, agents, plan)?[0]),
        })?;
        let bound = lower_bound(plan, &project.read_time_spent(plan)?, agents);
        Ok([[seconds[0], bound], [seconds[0], seconds[1]]])
    })
}

/// Compares the time per task and the memory for 300 tasks with those for 30. Work and checks take no time.
pub(crate) fn measure_growth(place: &Place) -> Outcome<[Rounds; 2]> {
    let run = |count: usize| -> Outcome<(f64, f64)> {
        let plan: Vec<Task> = (0..place.times(count)).map(Task::instant).collect();
        let root = place.workspace(&count.to_string())?;
        let project = Project::create(&root, &place.program, &plan, Duration::ZERO)?;

        let usage = run_team(&project, 3, &plan)?;
        Ok((usage.seconds / plan.len() as f64, usage.peak_bytes))
    };

    // One round takes minutes, and is already an average over many tasks.
    let large = run(300)?;
    let small = run(30)?;
    Ok([vec![[large.0, small.0]], vec![[large.1, small.1]]])
}

/// Counts the git processes per task in a run of 30 tasks that take no time, and for one `land`.
pub(crate) fn count_git_processes(place: &Place) -> Outcome<Rounds> {
    let plan: Vec<Task> = (0..place.times(30)).map(Task::instant).collect();
    let root = place.workspace("counted")?;
    let project = Project::create(&root, &place.program, &plan, Duration::ZERO)?;
    let counter = GitCounter::install(&root.join("bin"))?;

    let for_team = counter.count(project.team(3))?;
    project.verify(&plan)?;

    // Main has moved on since this branch started, as it usually has.
    let [behind, ahead] = [project.add_worktree("behind")?, project.add_worktree("ahead")?];
    counter.count(ahead.prepare_landing()?)?;
    let for_land = counter.count(behind.prepare_landing()?)?;
    Ok(vec![[for_team / plan.len() as f64, for_land]])
}

/// The clock starts with the first event. Before that, `team` checks main, which agents that work by hand don't do.
pub(super) fn run_team(project: &Project, agents: usize, plan: &[Task]) -> Outcome<Usage> {
    let mut team = project
        .team(agents)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut start = None;
    let mut usage = Usage::default();
    let mut last_line = String::new();

    for line in BufReader::new(team.stdout.take().ok_or("no stdout")?).lines() {
        last_line = line?;
        usage.seconds = start.get_or_insert_with(Instant::now).elapsed().as_secs_f64();
        usage.peak_bytes = read_peak_memory(team.id()).unwrap_or(usage.peak_bytes);
    }

    let output = team.wait_with_output()?;
    if !output.status.success() {
        return Err(format!("`team` failed: {}{last_line}", String::from_utf8_lossy(&output.stderr)).into());
    }
    project.verify(plan)?;
    Ok(usage)
}

/// Only Linux has this file.
fn read_peak_memory(pid: u32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(line.trim_end_matches("kB").trim().parse::<f64>().ok()? * 1_024.0)
}
