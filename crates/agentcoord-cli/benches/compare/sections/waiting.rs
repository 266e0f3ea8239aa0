//! How much do agents wait?

use super::TEAM_SIZES;
use crate::bench::Bench;
use crate::flow;
use crate::place::Place;
use crate::table::Table;
use crate::table::Unit::{Bytes, Count, Seconds, Share};

pub(super) async fn measure(bench: &mut Bench) {
    for agents in TEAM_SIZES {
        measure_shared_checkout(bench, agents).await;
    }
    measure_merge_queue(bench).await;
}

async fn measure_shared_checkout(bench: &mut Bench, agents: usize) {
    let against = bench.options.against.clone();
    let baseline = if against.is_some() {
        "Other build"
    } else {
        "Locking up front"
    };
    let table = Table::new("shared-checkout", ["Measurement", "Locking as needed", baseline]);

    let waiting = table
        .row(format!("Time spent waiting, {agents} agents"), Share)
        .goal(0.5)
        .reason("Agents that change the same few files have to wait for each other.");
    // A task takes at least three commands: claim, lock and commit.
    let calls = table
        .row(format!("Commands per task, {agents} agents"), Count)
        .goal(0.75)
        .reason("Each wait for a lock costs an extra command.");
    let output = table
        .row(format!("Command output per task, {agents} agents"), Bytes)
        .goal(1.0)
        .reason("The output says which files are locked, and by whom.");

    let rows = [("waiting", waiting), ("calls", calls), ("output", output)];
    let measure = async |place: &Place| flow::in_one_checkout(place, agents, against.as_deref());
    bench.rows(&format!("flow-{agents}"), rows, measure).await;
}

async fn measure_merge_queue(bench: &mut Bench) {
    let against = bench.options.against.clone();
    let baseline = if against.is_some() {
        "Other build"
    } else {
        "One at a time"
    };
    let table = Table::new("merge-queue", ["Measurement", "Merge queue", baseline]);

    let median = table
        .row("Time to land a branch, median", Seconds)
        .goal(0.6)
        .reason("A branch waits for the running check, and then for its own.");
    let p95 = table
        .row("Time to land a branch, 95th percentile", Seconds)
        .goal(0.6)
        .reason(
            "The merge queue sends a conflicting branch back to its agent, who has to fix it and queue it again. \
             The baseline simply overwrites the conflicting lines.",
        );
    let checks = table
        .row("Checks run per branch", Count)
        .goal(0.9)
        .reason("When a batch fails its check, half of its branches are checked again.");

    let rows = [("checks", checks), ("median", median), ("p95", p95)];
    let measure = async |place: &Place| flow::landing::in_worktrees(place, against.as_deref());
    bench.rows("flow-land", rows, measure).await;
}
