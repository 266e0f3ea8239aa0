//! Runs `agentcoord land` through random histories, and checks every landing with plain git.
//!
//! A failure prints its seed and its steps. Set `AGENTCOORD_TEST_SEED` to run that seed alone, and
//! `AGENTCOORD_TEST_PROGRAM` to test another build, such as an earlier release.

mod editor;
mod generator;
mod git;
mod landing;
mod model;
mod oracle;
mod rewrites;
mod sandbox;
mod tasks;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use agentcoord_testkit::size;

use self::generator::{Focus, Step};
use self::landing::Tally;
use self::oracle::Verdict;
use self::world::World;
use crate::support::project::Project;

/// How many more seeds a test may use if its share hasn't produced every kind of outcome.
const SPARE_SEEDS: usize = 20;

#[test]
fn no_kind_of_file_or_git_setting_loses_a_change() {
    run_histories(Focus::Files);
}

#[test]
fn stacked_reused_and_reverted_branches_land_exactly_once() {
    run_histories(Focus::Stacks);
}

#[test]
fn landings_preserve_the_work_of_people_and_other_agents() {
    run_histories(Focus::Company);
}

#[test]
fn a_killed_landing_loses_nothing() {
    run_histories(Focus::Kills);
}

/// Creates a project whose scripts run the build that's being tested.
fn open_project(script: &str) -> Project {
    let project = Project::new(script);
    let program = std::env::var("AGENTCOORD_TEST_PROGRAM").ok();

    match program.as_deref().map(Path::new).and_then(Path::parent) {
        Some(dir) => project.with_variable("PATH", &format!("{}:{}", dir.display(), std::env::var("PATH").unwrap())),
        None => project,
    }
}

fn run_histories(focus: Focus) {
    let mut tally = Tally::default();

    if let Ok(seed) = std::env::var("AGENTCOORD_TEST_SEED") {
        let seed = seed.parse().expect("AGENTCOORD_TEST_SEED must be a number");
        if Focus::from_seed(seed) == focus {
            run_history(seed, &mut tally).unwrap_or_else(|report| panic!("{report}"));
        }
        return;
    }

    let usual = size::seeds(1, 4);
    let share = usual.clone().count();
    let is_varied = |tally: &Tally| {
        let has_kills = tally.kills > 0 || focus != Focus::Kills;
        tally.landings > 0 && tally.conflicts > 0 && tally.failed_checks > 0 && has_kills
    };

    let mut reports = Vec::new();
    let seeds = (usual.start..).filter(|seed| Focus::from_seed(*seed) == focus);
    for (index, seed) in seeds.take(share + SPARE_SEEDS).enumerate() {
        if index >= share && (is_varied(&tally) || !reports.is_empty()) {
            break;
        }
        reports.extend(run_history(seed, &mut tally).err());
    }

    assert!(
        reports.is_empty(),
        "{} histories failed\n\n{}",
        reports.len(),
        reports.join("\n\n")
    );
    assert!(
        is_varied(&tally),
        "the histories were too tame to prove anything: {tally:?}"
    );
}

/// Runs one history up to its first fault, and returns a report if there is one.
fn run_history(seed: u64, tally: &mut Tally) -> Result<(), String> {
    let history = generator::generate_history(seed);
    let mut world = World::create(&history.project, seed);

    // A panic has printed its message already, but needs the seed and the steps as much as any other failure.
    let run_steps = AssertUnwindSafe(|| {
        history
            .steps
            .iter()
            .try_for_each(|step| run_step(&mut world, step, tally))
    });
    let verdict = catch_unwind(run_steps).unwrap_or_else(|_| Err("the test panicked".to_owned()));

    for agent in &world.agents {
        world.sandbox.land(&agent.checkout, &["--cancel"]);
    }

    verdict.map_err(|fault| {
        let steps = world.sandbox.read_journal();
        format!("AGENTCOORD_TEST_SEED={seed}: {fault}\n{:?}\n{steps}", history.project)
    })
}

fn run_step(world: &mut World, step: &Step, tally: &mut Tally) -> Verdict {
    world.sandbox.record(&format!("{step:?}"));

    match step {
        Step::Branch { on_top_of } => world.start_branch(*on_top_of),
        Step::Commit { agent, edit } => world.commit_on_branch(*agent, *edit),
        Step::MergeSideBranch { agent } => world.merge_side_branch(*agent),
        Step::MergeMain { agent } => world.merge_main(*agent),
        Step::CommitOnMain(edit) => world.commit_on_main(*edit),
        Step::RevertOnMain => world.revert_on_main(),
        Step::Land(plan) => return landing::run_landing(world, plan, tally),
    }
    Ok(())
}
