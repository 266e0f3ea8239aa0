//! What do hooks and commands cost?
//!
//! We count the hook's instructions with callgrind and its system calls with strace, because counts reveal slowdowns
//! that are too small to time reliably.

use crate::bench::Bench;
use crate::place::Place;
use crate::table::Table;
use crate::table::Unit::{Bytes, Seconds, Total};
use crate::{counts, failover, locks, programs, snapshots, tasks};

const TABLE: Table = Table::new("costs", ["Operation", "AgentCoord", "Baseline"]);
const INSERT: &str = "for one `sqlite3` insert";

pub(super) async fn measure(bench: &mut Bench) {
    measure_commands(bench).await;
    measure_snapshots(bench).await;
    measure_locks(bench).await;
    measure_idle_agents(bench).await;
}

async fn measure_commands(bench: &mut Bench) {
    let against = bench.options.against.clone();
    let baseline = |usual| {
        if against.is_some() {
            "for the other build"
        } else {
            usual
        }
    };

    let row = TABLE
        .row("The hook before an edit, on SQLite", Seconds)
        .baseline(baseline(INSERT))
        .goal(1.3)
        .reason(
            "The hook also finds the repository, identifies the agent and records the edit. In a profile, loading the \
             program takes a third of the time, our own code and SQLite's a quarter, and system calls most of the rest.",
        );
    let measure = async |place: &Place| programs::hook(place, against.as_deref()).await;
    bench.row("program-hook", row, measure).await;

    let count = |label: &str| TABLE.row(label, Total).baseline(INSERT);
    let rows = [
        ("instructions", count("The hook's instructions").goal(1.5)),
        ("system-calls", count("The hook's system calls")),
    ];
    bench.rows("count-hook", rows, counts::count_hook).await;

    let row = TABLE
        .row("`agentcoord status` on SQLite", Seconds)
        .baseline("for one `sqlite3` query")
        .goal(2.5)
        .reason("The command also has to find the repository, its settings and the active backend.");
    bench
        .row("program-status-sqlite", row, programs::status_on_sqlite)
        .await;

    let row = TABLE
        .row("`agentcoord status` on Redis", Seconds)
        .baseline("for `redis-cli ping`")
        .goal(1.25)
        .reason("The command makes several round trips.");
    bench.row("program-status-redis", row, programs::status_on_redis).await;

    let row = TABLE
        .row("`agentcoord commit` of one file out of 100,000", Seconds)
        .baseline(baseline("for `git commit FILE`"))
        .goal(1.5)
        .reason("`agentcoord commit` starts by reading git's index to find out which files have changed.");
    let measure = async |place: &Place| programs::commit(place, against.as_deref()).await;
    bench.row("program-commit", row, measure).await;
}

async fn measure_snapshots(bench: &mut Bench) {
    let against = bench.options.against.clone();

    for (files, label) in [(3_000, "3,000"), (38_000, "38,000")] {
        let edit = TABLE
            .row(format!("The hook before an edit, with {label} files"), Seconds)
            .baseline("without snapshots")
            .goal(1.5)
            .reason("The hook copies the file.");
        let command = TABLE
            .row(format!("What snapshots add to a command, with {label} files"), Seconds)
            .baseline("for `git status`")
            .goal(3.0)
            .reason("Hooks run `git status` before and after the command.");

        let measure = async |place: &Place| snapshots::time_hooks(place, files, against.as_deref()).await;
        let rows = [("edit", edit), ("command", command)];
        bench.rows(&format!("snapshots-{files}"), rows, measure).await;
    }

    let row = TABLE
        .row("Snapshots after 1,000 edits and 1,000 commands", Bytes)
        .baseline("for the 20 edited files")
        .reason("Every version is kept whole.");
    bench.row("snapshots-day", row, snapshots::measure_day).await;
}

async fn measure_locks(bench: &mut Bench) {
    let row = TABLE
        .row("Locking and releasing a file from Rust, on Redis", Seconds)
        .baseline("for the bare Redis commands")
        .goal(2.0)
        .reason("Besides locking the file, AgentCoord's Lua scripts encode records and update indexes on the server.");
    bench.row("lock-redis", row, locks::on_redis).await;

    let row = TABLE
        .row("Locking and releasing a file on Redis, with failover on", Seconds)
        .baseline("with failover off")
        .goal(1.25)
        .reason("Each reply is written to a journal first.");
    bench.row("lock-protected", row, locks::protected).await;

    let row = TABLE
        .row("Passing a lock to a waiting agent, on Redis", Seconds)
        .baseline("for a bare publish and an acquire")
        .goal(2.0)
        .reason("The next holder has to confirm the offer, so it waits for two scripts.");
    bench.row("handover-redis", row, locks::handover_on_redis).await;

    let row = TABLE
        .row("Passing a lock to a waiting agent, on SQLite", Seconds)
        .baseline("for one bare transaction")
        .goal(23.0)
        .reason("It takes two transactions, and the waiter has to wake up.");
    bench.row("handover-sqlite", row, locks::handover_on_sqlite).await;

    let row = TABLE
        .row("Passing on a lock after its holder is killed, on SQLite", Seconds)
        .baseline("after a normal release")
        .goal(4.0)
        .reason("The process has to exit before its session can be closed.");
    bench.row("handover-crash", row, locks::handover_after_a_crash).await;
}

async fn measure_idle_agents(bench: &mut Bench) {
    let row = TABLE
        .row("Passing a new task to an idle worker, on Redis", Seconds)
        .baseline("for a bare publish and a claim")
        .goal(2.0)
        .reason("The worker has to confirm the offer, so it waits for two scripts.");
    bench.row("task-redis", row, tasks::to_an_idle_worker).await;

    let row = TABLE
        .row("CPU time of an agent that's idle for 10 s, on Redis", Seconds)
        .baseline("for the idle Redis server")
        .goal(1.0)
        .reason("An idle agent still sends heartbeats.");
    bench.row("idle", row, failover::idle).await;
}
