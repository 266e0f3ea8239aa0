//! Does it scale?
//!
//! The waiters all want the same lock. The ten hosts are simulated on one machine. Each has its own leader. The
//! searches find nothing, which is the slowest case. `board search` reads at most 10,000 messages per call. For the
//! dashboard's pages, we time the first request for each, so nothing is cached. The task is the latest one.

use crate::bench::Bench;
use crate::library::{permits, waits};
use crate::table::Table;
use crate::table::Unit::{Bytes, Rate, Seconds};
use crate::{dashboard, locks, searches, tasks, waiters};

const TABLE: Table = Table::new("scale", ["Measurement", "Large", "Small"]);

pub(super) async fn measure(bench: &mut Bench) {
    measure_many_agents(bench).await;
    measure_many_records(bench).await;
}

async fn measure_many_agents(bench: &mut Bench) {
    let with_waiters = |label: &str| {
        TABLE.row(label, Seconds).baseline("with 50 waiters").goal(2.0).reason(
            "Each SQLite read takes an operating system lock, which has to be checked against the locks of every \
             other process that has the database open.",
        )
    };
    let rows = [
        (
            "cpu",
            with_waiters("CPU time per waiter over 10 s, with 500 waiters, on SQLite"),
        ),
        (
            "handover",
            with_waiters("Time to hand over the lock, with 500 waiters, on SQLite"),
        ),
    ];
    bench.rows("program-waiters", rows, waiters::in_a_long_queue).await;

    let row = TABLE
        .row("Throughput of 20 workers spread over 10 hosts, on Redis", Rate)
        .baseline("on one host")
        .goal(0.9)
        .reason("Each host has its own connections and its own leader.");
    bench.row("hosts", row, tasks::on_ten_hosts).await;

    let row = TABLE
        .row(
            "Memory per task when one process waits for 10,000 tasks, on Redis",
            Bytes,
        )
        .baseline("for 1,000 tasks")
        .goal(1.25)
        .reason("Hash tables grow in steps.");
    bench.row("library-waits", row, waits::measure_memory).await;

    let row = TABLE
        .row("Passing on one of a semaphore's 64 permits, on Redis", Seconds)
        .baseline("with 4")
        .goal(16.0)
        .reason("A waiter asks for every permit.");
    bench.row("library-permits", row, permits::measure_handoff).await;
}

async fn measure_many_records(bench: &mut Bench) {
    let row = TABLE
        .row("`audit --agent` over 100,000 entries, on SQLite", Seconds)
        .baseline("with 10,000")
        .goal(2.0)
        .reason(
            "The search skips irrelevant entries in blocks of 256, but it still has to read a short summary of \
             each block.",
        );
    bench.row("program-audit", row, searches::in_the_audit_log).await;

    let row = TABLE
        .row("`board search` with 100,000 messages, on Redis", Seconds)
        .baseline("with 10,000")
        .goal(2.0)
        .reason("A larger board has longer keys.");
    bench.row("program-board", row, searches::on_the_board).await;

    let page = |name: &str| {
        TABLE
            .row(format!("{name} with 10,000 finished tasks, on SQLite"), Seconds)
            .baseline("with 1,000")
            .goal(2.0)
            .reason("A new server has to read from a larger database.")
    };
    let rows = [("task", page("A task's page")), ("overview", page("The Overview"))];
    bench.rows("program-pages", rows, dashboard::measure_pages).await;

    let row = TABLE
        .row("Locking a file while 100,000 others are locked, on SQLite", Seconds)
        .baseline("with none")
        .goal(1.3)
        .reason("The index is deeper.");
    bench.row("lock-crowd", row, locks::crowded).await;

    let row = TABLE
        .row("Claiming one of 100,000 pending tasks, on SQLite", Seconds)
        .baseline("with 1,000")
        .goal(1.3)
        .reason("The index is deeper.");
    bench.row("task-crowd", row, tasks::crowded).await;
}
