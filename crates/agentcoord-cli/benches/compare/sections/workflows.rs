//! How do workflows compare with DBOS?
//!
//! With a backlog, our tasks are all created first and nobody waits for them, which favours us, because DBOS's callers
//! still do. In a conversation, one worker saves a 5 kB step and sleeps for 100 ms on each turn.

use crate::bench::Bench;
use crate::library::workflows::{self, Storage};
use crate::place::Place;
use crate::table::Table;
use crate::table::Unit::{Bytes, Count, Rate, Seconds};

const TABLE: Table = Table::new("workflows", ["Measurement", "AgentCoord", "Baseline"]).with_peers();

pub(super) async fn measure(bench: &mut Bench) {
    let beside_dbos = |label, unit| TABLE.row(label, unit).baseline("for DBOS");
    let at_scale = |label, baseline| TABLE.row(label, Seconds).baseline(baseline).goal(2.0);
    let rows = [
        (
            "callers",
            beside_dbos("Five-step workflows, with waiting callers", Rate).goal(10.0),
        ),
        ("throughput", beside_dbos("The same with a backlog", Rate).goal(15.0)),
        (
            "resume",
            beside_dbos("Delay from a vote until the handler continues", Seconds).goal(1.0),
        ),
        ("steps", at_scale("Time per step, with 1,000 in a task", "with 100")),
        ("subtasks", at_scale("Time per subtask, with 1,000", "with 100")),
        (
            "waiting",
            at_scale("Time per approved task, with 10,000 waiting", "with 1,000"),
        ),
    ];

    let python = bench.options.python.clone();
    let measure = async |place: &Place| workflows::measure(place, python.clone()).await;
    bench.rows("workflows", rows, measure).await;

    let beside_postgres = |label| TABLE.row(label, Rate).baseline("for DBOS on PostgreSQL");
    let rows = [
        (
            "sqlite-callers",
            beside_dbos("Waiting callers, on SQLite with syncs", Rate).goal(10.0),
        ),
        (
            "redis-callers",
            beside_postgres("Waiting callers, on Redis with `appendfsync always`").goal(2.5),
        ),
        ("sqlite", beside_dbos("A backlog, on SQLite with syncs", Rate).goal(3.0)),
        (
            "redis",
            beside_postgres("A backlog, on Redis with `appendfsync always`").goal(4.0),
        ),
    ];
    let measure = async |place: &Place| workflows::measure_durable(place, python.clone()).await;
    bench.rows("workflows-durable", rows, measure).await;

    let bytes = TABLE
        .row("Data read from Redis for a conversation of 300 turns", Bytes)
        .baseline("for 30")
        .goal(15.0);
    let reads = |label| TABLE.row(label, Count).baseline("allowed").goal(1.0);
    let rows = [
        ("bytes", bytes),
        ("reads", reads("Redis's socket reads per turn, with 300 turns")),
        ("fallback", reads("The same with fallback to SQLite")),
    ];
    let measure = async |place: &Place| workflows::measure_conversation(place, python).await;
    bench.rows("workflows-conversation", rows, measure).await;

    measure_values(bench).await;
    measure_cpu(bench).await;
}

async fn measure_values(bench: &mut Bench) {
    let python = bench.options.python.clone();

    let check = "AgentCoord reads each result back and compares it, so that a replay gets the same value. DBOS only \
                 pickles it.";
    let step = |label| TABLE.row(label, Seconds).baseline("for DBOS").reason(check);
    let rows = [
        ("small", step("A step that returns 10 kB of pydantic models").goal(0.5)),
        ("large", step("The same with 100 kB").goal(1.0)),
    ];
    let measure = async |place: &Place| workflows::measure_models(place, python.clone()).await;
    bench.rows("workflows-models", rows, measure).await;

    let turn = |label| TABLE.row(label, Seconds).baseline("for its third").goal(4.0);
    let rows = [
        (
            "pydantic-ai",
            turn("A chat's thirtieth turn, with Pydantic AI")
                .reason("Pydantic AI sets up each earlier run before it lets us return the saved result."),
        ),
        ("openai-agents", turn("The same with the OpenAI Agents SDK")),
    ];
    let measure = async |place: &Place| workflows::measure_turns(place, python.clone()).await;
    bench.rows("workflows-turns", rows, measure).await;
}

/// These rows only exist when there's another build to compare with.
async fn measure_cpu(bench: &mut Bench) {
    let Some(other) = bench.options.against_python.clone() else {
        return;
    };
    let python = bench.options.python.clone();

    for (key, backend, storage) in [
        ("sqlite", "SQLite", Storage::Sqlite("process")),
        ("power", "SQLite with syncs", Storage::Sqlite("power")),
        ("redis", "Redis", Storage::Redis),
    ] {
        let row = |shape| {
            let label = format!("CPU time per workflow on {backend}, with {shape}");
            TABLE.row(label, Seconds).baseline("for the other build").goal(1.0)
        };
        let rows = [
            ("blocking", row("blocking slots")),
            ("asyncio", row("asyncio")),
            ("callers", row("waiting callers")),
        ];
        let measure = async |place: &Place| workflows::measure_cpu(place, python.clone(), &other, storage).await;
        bench.rows(&format!("workflows-cpu-{key}"), rows, measure).await;
    }
}
