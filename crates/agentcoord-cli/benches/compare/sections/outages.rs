//! What happens when Redis fails?

use crate::bench::Bench;
use crate::failover;
use crate::table::Table;
use crate::table::Unit::Seconds;

const TABLE: Table = Table::new("outages", ["Failure", "Longest pause", "Detection timeout"]);

pub(super) async fn measure(bench: &mut Bench) {
    let row = TABLE
        .row("Redis is killed", Seconds)
        .goal(0.1)
        .reason("The journals have to be replayed before SQLite takes over.");
    bench.row("outage-killed", row, failover::killed).await;

    let row = TABLE
        .row("Redis hangs", Seconds)
        .goal(1.2)
        .reason("After the timeout, the latest changes still have to be copied to SQLite.");
    bench.row("outage-hangs", row, failover::hangs).await;
}
