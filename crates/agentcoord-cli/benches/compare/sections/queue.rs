//! How does the task queue compare with BullMQ and Celery?
//!
//! To count instructions, we run Redis under callgrind while a worker completes 500 tasks. Creating them isn't counted.
//! plainjob runs one job at a time, because its driver is synchronous, and our worker has 64 slots beside it.
//! It has no place for results, so they go in another table, in the transaction that completes the job.

use crate::bench::Bench;
use crate::library::{waits, workers};
use crate::place::Place;
use crate::table::Table;
use crate::table::Unit::{Bytes, Rate, Seconds, Total};
use crate::tasks::{Backend, ON_REDIS};
use crate::{counts, tasks};

const BULLMQ: Table = Table::new("bullmq", ["Measurement", "AgentCoord", "BullMQ"]).with_peers();
const CELERY: Table = Table::new("celery", ["Measurement", "AgentCoord", "Celery"]).with_peers();
const OTHER_BUILD: Table = Table::new("bullmq", ["Measurement", "AgentCoord", "Baseline"]);
const PLAINJOB: Table = Table::new("plainjob", ["Measurement", "AgentCoord", "plainjob"]).with_peers();

/// Records and index entries take less than half of a transaction's time, so a faster encoding wouldn't change these
/// rows much.
const BOOKKEEPING: &str = "AgentCoord does extra bookkeeping for every write: it logs an event, and saves the \
                           write's result so that the request can be retried safely.";
const ONE_SLOT: &str = "Each task needs a call of its own, which logs an event and saves its result so that it can be \
                        retried safely. Redis takes about 70% of the time, mostly in the Lua interpreter.";

pub(super) async fn measure(bench: &mut Bench) {
    measure_throughput(bench).await;
    measure_overhead(bench).await;
    measure_command(bench).await;
    measure_other_build(bench).await;
}

/// This row only exists when there's another build to compare with.
async fn measure_other_build(bench: &mut Bench) {
    let Some(program) = bench.options.against_worker.clone() else {
        return;
    };
    let row = OTHER_BUILD
        .row("Throughput, one process with 50 slots", Rate)
        .baseline("for the other build")
        .goal(1.4);
    let measure = async |place: &Place| tasks::beside_other_build(place, &program).await;
    bench.row("queue-against", row, measure).await;
}

async fn measure_command(bench: &mut Bench) {
    let rows = [
        ("enqueue", CELERY.row("Queuing tasks, one at a time", Rate)),
        ("work", CELERY.row("Running them, in two processes", Rate).goal(2.0)),
        ("both", CELERY.row("Queuing and then running them", Rate).goal(2.0)),
    ];
    let python = bench.options.python.clone();
    let measure = async |place: &Place| workers::measure_command(place, python).await;
    bench.rows("celery", rows, measure).await;
}

async fn measure_throughput(bench: &mut Bench) {
    let row = BULLMQ
        .row("Throughput, 50 worker processes", Rate)
        .goal(2.0)
        .reason(BOOKKEEPING);
    bench.row("queue-processes", row, tasks::processes_beside_bullmq).await;

    for (name, backend, slots, goal) in [
        ("queue-redis", Backend::Redis, ON_REDIS, 2.0),
        ("queue-volatile", Backend::RedisWithoutPersistence, ON_REDIS, 1.1),
        ("queue-fallback", Backend::RedisWithFallback, ON_REDIS, 1.3),
        ("queue-bullmq-sqlite", Backend::Sqlite, ON_REDIS, 2.0),
        ("queue-one-slot", Backend::Redis, 1, 0.8),
        ("queue-one-slot-fallback", Backend::RedisWithFallback, 1, 0.7),
        ("queue-one-slot-sqlite", Backend::Sqlite, 1, 1.5),
    ] {
        let (setup, reason) = match (backend, slots) {
            (Backend::Redis, 1) => ("one slot", ONE_SLOT),
            (Backend::Redis, _) => ("50 slots", BOOKKEEPING),
            (Backend::RedisWithoutPersistence, _) => ("50 slots, with Redis's persistence off", BOOKKEEPING),
            (Backend::RedisWithFallback, 1) => ("one slot, with fallback", ONE_SLOT),
            (Backend::RedisWithFallback, _) => ("50 slots, with fallback", BOOKKEEPING),
            (Backend::Sqlite, 1) => ("one slot, on SQLite", BOOKKEEPING),
            (Backend::Sqlite, _) => ("50 slots, on SQLite", BOOKKEEPING),
        };
        let row = BULLMQ
            .row(format!("Throughput, one process with {setup}"), Rate)
            .goal(goal)
            .reason(reason);
        let measure = async |place: &Place| tasks::beside_bullmq(place, backend, slots).await;
        bench.row(name, row, measure).await;
    }

    let one_slot = BULLMQ
        .row("Throughput, a Python worker with one slot", Rate)
        .goal(2.0)
        .reason("With one slot, each task needs a call to Redis of its own.");
    let many_slots = BULLMQ
        .row("Throughput, a Python worker with 50 slots", Rate)
        .goal(2.0)
        .reason(BOOKKEEPING);
    let python = bench.options.python.clone();
    let measure = async |place: &Place| workers::measure_python(place, python).await;
    bench
        .rows("library-python", [("1", one_slot), ("50", many_slots)], measure)
        .await;

    let row = PLAINJOB
        .row("Throughput on SQLite, one process", Rate)
        .goal(1.5)
        .reason(BOOKKEEPING);
    bench.row("queue-sqlite", row, tasks::beside_plainjob).await;
}

async fn measure_overhead(bench: &mut Bench) {
    let wake_up = |backend: &str| {
        BULLMQ
            .row(
                format!("Delay in getting a result on {backend}, 99th percentile"),
                Seconds,
            )
            .goal(1.0)
            .reason(
                "AgentCoord's notification doesn't include the result, so the caller needs another request to fetch it.",
            )
    };
    let rows = [("redis", wake_up("Redis")), ("sqlite", wake_up("SQLite"))];
    bench.rows("library-wake", rows, waits::measure_wake_up).await;

    let row = BULLMQ
        .row("Redis CPU time per task, with one slot", Seconds)
        .goal(1.2)
        .reason(
            "For each write, AgentCoord also encodes records, updates indexes, logs an event and saves the result.",
        );
    bench.row("library-cpu", row, workers::measure_redis_cpu).await;

    let row = BULLMQ
        .row("Redis instructions per task, with 50 slots", Total)
        .reason(BOOKKEEPING);
    bench.row("count-turn", row, counts::count_turn).await;

    let row = BULLMQ
        .row("Redis memory per pending task", Bytes)
        .goal(1.5)
        .reason("A task has more fields and index entries than a BullMQ job.");
    bench.row("queue-memory", row, tasks::memory).await;

    let row = |among| {
        BULLMQ
            .row(format!("Redis memory per finished task, among {among}"), Bytes)
            .goal(1.2)
            .reason("The event log has a copy of each change to a task.")
    };
    let rows = [("few", row("2,000")), ("many", row("100,000"))];
    bench.rows("queue-finished-memory", rows, tasks::finished_memory).await;
}
