//! How long does a plan take?
//!
//! A plan's lower bound is the longest chain of dependencies or the total work divided by the agents, whichever is
//! longer, plus one check. It includes the rework that the run needed. The clock starts with the first task, after
//! `team` has checked main. To measure the overhead, we run one plan of 300 tasks and one of 30, in which work and
//! checks take no time.
//!
//! Three agents finish 15 tasks in a generated repository, and we add up the CPU time of `team` and every process that
//! it starts. Work and checks take no time. Plain git creates the same worktrees, commits each task, checks it out for
//! a check, and fast-forwards main.

use super::TEAM_SIZES;
use crate::bench::Bench;
use crate::place::Place;
use crate::plan;
use crate::table::Table;
use crate::table::Unit::{Bytes, Seconds, Share, Total};

pub(super) async fn measure(bench: &mut Bench) {
    for agents in TEAM_SIZES {
        measure_team(bench, agents).await;
        measure_whole_plan(bench, agents).await;
    }
    measure_runner(bench).await;
    measure_large_repository(bench).await;
}

async fn measure_whole_plan(bench: &mut Bench, agents: usize) {
    let table = Table::new("whole-plan", ["Measurement", "`land --no-wait`", "`land`"]);

    let wall_time = table
        .row(format!("Time to land the plan, {agents} agents"), Seconds)
        .goal(0.85)
        .reason(
            "Even with `--no-wait`, a task can't start until its dependencies have landed, and the plan isn't \
             finished until every branch has passed the check. An agent is also slower to fix a failed branch if \
             it has already started another task.",
        );
    let landing = table.row(format!("Time spent blocked in `land`, {agents} agents"), Share);
    let blocked = table.row(format!("Time spent blocked or without a task, {agents} agents"), Share);

    let rows = [("wall-time", wall_time), ("landing", landing), ("blocked", blocked)];
    let measure = async |place: &Place| plan::measure(place, agents);
    bench.rows(&format!("plan-{agents}"), rows, measure).await;
}

const TEAM: Table = Table::new("team", ["Measurement", "`team`", "Baseline"]);

async fn measure_team(bench: &mut Bench, agents: usize) {
    let row = || TEAM.row(format!("Time to land the plan, {agents} agents"), Seconds);
    let bound = row().baseline("at the very least").goal(if agents <= 3 { 1.15 } else { 1.4 }).reason(
        "The lower bound allows for one check, but checks run one at a time, and each task in a chain waits for its own. \
         With ten agents, finding the five bad branches among 40 takes almost 30 checks. No search can average fewer \
         than 19.",
    );
    let by_hand = row()
        .baseline("with `land --no-wait`")
        .goal(1.0)
        .reason("Both sides use the same merge queue, but `team` also runs git to prepare and commit each worktree.");

    let measure = async |place: &Place| plan::team::measure(place, agents);
    let rows = [("bound", bound), ("by-hand", by_hand)];
    bench.rows(&format!("team-{agents}"), rows, measure).await;
}

async fn measure_runner(bench: &mut Bench) {
    let row = |label: &str, unit| TEAM.row(label, unit).baseline("for 30 tasks");
    let time = row("Overhead per task, for 300 tasks", Seconds).goal(1.1).reason(
        "Each task adds a file, a commit and a ref for git to read, and the queue remembers up to 100 landings.",
    );
    let memory = row("Peak memory, for 300 tasks", Bytes).goal(10.0);

    let measure = async |place: &Place| plan::team::measure_growth(place);
    bench
        .rows("team-growth", [("time", time), ("memory", memory)], measure)
        .await;

    let processes = TEAM.row("Git processes per task", Total).baseline("for one `land`");
    let measure = async |place: &Place| plan::team::count_git_processes(place);
    bench.row("count-git", processes, measure).await;
}

async fn measure_large_repository(bench: &mut Bench) {
    let table = Table::new("large-repository", ["Measurement", "`team`", "Baseline"]);
    let row = || table.row("CPU time per task, with 38,000 files", Seconds);

    let beside_git = row().baseline("for plain git").reason(
        "`team` also lists the ignored files before and after each turn, so that it neither commits a secret nor loses \
         an agent's work, and it makes sure that nothing is left uncommitted.",
    );
    let beside_small = row()
        .baseline("in an empty repository")
        .goal(4.0)
        .reason("Git has to write each worktree once, and to examine every file whenever it stages or switches.");

    let measure = async |place: &Place| plan::large::measure(place);
    bench
        .rows("team-large", [("git", beside_git), ("small", beside_small)], measure)
        .await;
}
