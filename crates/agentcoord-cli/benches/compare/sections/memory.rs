//! How much memory does Redis need?

use crate::bench::Bench;
use crate::memory;
use crate::table::Table;
use crate::table::Unit::Bytes;

const TABLE: Table = Table::new("memory", ["100,000 tasks", "Memory added", "Baseline"]);

pub(super) async fn measure(bench: &mut Bench) {
    let row = |label, baseline| TABLE.row(label, Bytes).baseline(baseline);
    let rows = [
        (
            "queued",
            row("Queued", "of payloads")
                .reason("Each task also has a record, index entries and a copy in the event log."),
        ),
        (
            "completed",
            row("Completed", "of payloads and results")
                .reason("Each claim and completion adds another copy to the log."),
        ),
        ("pruned", row("After `store prune --older-than 0s`", "before pruning")),
        ("trimmed", row("After the same with `--events`", "allowed").goal(1.0)),
    ];
    bench.rows("prune-memory", rows, memory::through_a_prune).await;
}
