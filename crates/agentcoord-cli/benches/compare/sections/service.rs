//! What does a service ask of Redis?

use crate::bench::Bench;
use crate::library::{permits, service};
use crate::table::Table;
use crate::table::Unit::{Bytes, Count, Share, Total};

const TABLE: Table = Table::new("service", ["On a shared server", "AgentCoord", "Baseline"]);

pub(super) async fn measure(bench: &mut Bench) {
    for (workers, fleet) in [(1, "alone"), (20, "among 20")] {
        let row = |what, unit| {
            let label = format!("An idle worker {fleet}: {what}");
            TABLE.with_peers().row(label, unit).baseline("for BullMQ")
        };
        let commands = row("commands an hour", Total)
            .reason("Each machine checks for passed deadlines every 2 s, which speeds up recovery from a crash.");
        let rows = [
            ("commands", commands.goal(2.1)),
            ("connections", row("connections", Count).goal(1.0)),
        ];

        let measure = async |place: &_| service::idle(place, workers).await;
        bench.rows(&format!("service-idle-{workers}"), rows, measure).await;
    }

    let row = TABLE.row("Peak memory during 20,000 tasks", Bytes).baseline("allowed");
    bench.row("service-memory", row.goal(1.0), service::peak_memory).await;

    let row = TABLE.row("Unused permits of 32, with Redis 24 ms away", Share);
    bench
        .row(
            "service-permits",
            row.baseline("allowed").goal(1.0),
            permits::measure_unused,
        )
        .await;
}
