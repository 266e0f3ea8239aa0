//! Does a backlog in a group, or a paused one, hold up other tasks?
//!
//! The tenants' tasks take one second each, in eight slots.

use agentcoord::backend::EngineKind;

use crate::bench::Bench;
use crate::counts;
use crate::library::groups;
use crate::table::Table;
use crate::table::Unit::{Seconds, Total};

pub(super) const TABLE: Table = Table::new("groups", ["Groups and pauses", "AgentCoord", "Baseline"]);

pub(super) async fn measure(bench: &mut Bench) {
    for (backend, name) in [(EngineKind::Sqlite, "SQLite"), (EngineKind::Redis, "Redis")] {
        let key = name.to_lowercase();

        for backlog in [2_000, 20_000] {
            let row = |what, unit| {
                let size = Total.format(backlog as f64);
                TABLE
                    .row(format!("A small tenant behind {size} tasks on {name}: {what}"), unit)
                    .goal(1.0)
            };
            let rows = [
                ("wait", row("wait", Seconds).baseline("allowed")),
                ("claims", row("claims", Total).baseline("completed")),
            ];
            let measure = async |place: &_| groups::small_tenant(place, backend, backlog).await;
            bench
                .rows(&format!("groups-tenant-{backlog}-{key}"), rows, measure)
                .await;
        }

        let row = TABLE.row(format!("A task among 10,000 groups on {name}"), Seconds);
        let row = row.baseline("among 1,000").goal(1.5);
        let measure = async |place: &_| groups::among_groups(place, backend).await;
        bench.row(&format!("groups-many-{key}"), row, measure).await;

        let row = TABLE.row(format!("A task beside 20,000 paused ones on {name}"), Seconds);
        let row = row.baseline("beside 2,000").goal(1.5);
        let measure = async |place: &_| groups::beside_paused(place, backend).await;
        bench.row(&format!("groups-paused-{key}"), row, measure).await;
    }

    if let Some(baseline) = bench.options.against.clone() {
        let row = |label| TABLE.row(label, Total).baseline("for the other build").goal(1.05);
        let rows = [
            ("sqlite", row("A worker's instructions per plain task on SQLite")),
            ("redis", row("Redis's instructions per plain task")),
        ];
        let measure = async |place: &_| counts::count_tasks(place, &baseline).await;
        bench.rows("count-tasks", rows, measure).await;
    }
}
