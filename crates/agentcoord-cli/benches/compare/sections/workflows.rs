//! How do workflows compare with DBOS?

use crate::bench::Bench;
use crate::library::workflows;
use crate::place::Place;
use crate::table::Table;
use crate::table::Unit::{Rate, Seconds};

const TABLE: Table = Table::new("workflows", ["Measurement", "AgentCoord", "Baseline"]).with_peers();

pub(super) async fn measure(bench: &mut Bench) {
    let beside_dbos = |label, unit| TABLE.row(label, unit).baseline("for DBOS");
    let at_scale = |label, baseline| TABLE.row(label, Seconds).baseline(baseline).goal(2.0);
    let rows = [
        (
            "throughput",
            beside_dbos("Throughput of five-step workflows", Rate).goal(5.0),
        ),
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
    let measure = async |place: &Place| workflows::measure(place, python).await;
    bench.rows("workflows", rows, measure).await;
}
