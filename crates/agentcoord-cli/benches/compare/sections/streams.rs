//! What does streaming cost?
//!
//! One worker writes 200 replies for 10 s, at 50 tokens a second each, and another client reads them all over one
//! connection. The delay runs from `emit` to the reader.

use crate::bench::Bench;
use crate::library::streams;
use crate::table::Table;
use crate::table::Unit::{Count, Seconds, Share};

const TABLE: Table = Table::new("streams", ["200 replies at once", "AgentCoord", "Baseline"]);

pub(super) async fn measure(bench: &mut Bench) {
    let limited = |label, unit| TABLE.row(label, unit).baseline("allowed").goal(1.0);
    let events = TABLE
        .row("Events logged per reply", Count)
        .baseline("without streaming")
        .reason("A task's call log records once that it has a stream, so that readers can tell if that's lost.");
    let rows = [
        ("cpu", limited("Redis's share of a core", Share)),
        ("delay", limited("A token's delay, at the 99th percentile", Seconds)),
        ("events", events.goal(2.0)),
    ];
    bench.rows("streams", rows, streams::measure).await;
}
