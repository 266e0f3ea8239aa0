//! Rows about building an agent system on the libraries: waiting for results, workers and semaphores.

mod permits;
pub(crate) mod waits;
mod workers;

use crate::Bench;
use crate::page::Unit::{Memory, Rate, Time};
use crate::page::row;
use crate::place::Place;

pub(crate) async fn measure(bench: &mut Bench) {
    let memory = row(
        "memory per wait with 10,000 concurrent waits, Redis",
        "with 1,000",
        Memory,
        1.25,
        "hash tables grow in steps",
    );
    bench
        .row("library-waits", memory.headline(), waits::measure_memory)
        .await;

    let handoff = row(
        "release → next holder of a semaphore with 64 permits, Redis",
        "with 4",
        Time,
        16.0,
        "a waiter asks for every permit",
    );
    bench.row("library-permits", handoff, permits::measure_handoff).await;

    if bench.options.all {
        measure_beside_bullmq(bench).await;
    }
}

async fn measure_beside_bullmq(bench: &mut Bench) {
    let peer = "BullMQ's `waitUntilFinished`";
    let why = "the event doesn't carry the result, so the waiter has to read it";
    let rows = [
        row("completion → waiter wakes, p99, Redis", peer, Time, 1.0, why).headline(),
        row("completion → waiter wakes, p99, SQLite", peer, Time, 1.0, why).headline(),
    ];
    bench.rows("library-wake", rows, waits::measure_wake_up).await;

    let cpu = row(
        "Redis CPU per complete + claim, one slot",
        "BullMQ, the same",
        Time,
        1.2,
        "the script also packs records, derives index entries, and logs an event and the reply",
    );
    bench.row("library-cpu", cpu, workers::measure_redis_cpu).await;

    let python = bench.options.python.clone();
    let peer = "BullMQ's Python worker";
    let why = "with one slot, Redis's script takes half of each task's time";
    let rows = [
        row("Python worker, no-op tasks, one slot, Redis", peer, Rate, 2.0, why).headline(),
        row("Python worker, no-op tasks, 50 slots, Redis", peer, Rate, 2.0, why).headline(),
    ];
    let measure = async |place: &Place| workers::measure_python(place, python).await;
    bench.rows("library-python", rows, measure).await;
}
