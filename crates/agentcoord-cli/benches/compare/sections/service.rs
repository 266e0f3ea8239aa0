//! What does a service ask of Redis?
//!
//! Each worker has four slots and its own state directory, like a container. We count commands with `MONITOR` for five
//! minutes, leaving out those that scripts run. The tasks arrive at 50 a second, and `retained` is 5,000. Each takes a
//! lock and saves two steps, and its payload, steps and result are 200 bytes each. The permits are wanted by 64
//! callers, for 10 s at a time.
//!
//! For the CPU time, 50 tasks save 100 steps each, and the baseline's workers have one slot each, so they can't batch.
//! Of the watched tasks, one reports 500 notes. An idle minute has one completed task and one prune, with `retained`
//! reached. It includes the commands that scripts run, except in calls that recheck a waiting task.

use crate::bench::Bench;
use crate::library::backlogs::{self, Backlog};
use crate::library::{busy, permits, reads, service};
use crate::table::Table;
use crate::table::Unit::{Bytes, Count, Seconds, Share, Total};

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

    let row = TABLE.row("Commands when a process starts and exits, with 100 hosts", Total);
    let row = row.baseline("with 10").goal(10.0);
    bench.row("service-fleet", row, service::start_and_exit).await;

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

    let row = TABLE.row("CPU time per saved step, with 50 slots", Seconds);
    let row = row.baseline("for 50 workers").goal(0.5);
    bench.row("service-steps", row, busy::cpu_per_step).await;

    let row = TABLE.row("Data sent to a process with 40 watchers", Bytes);
    let row = row.baseline("with one").goal(1.5);
    bench.row("service-watchers", row, busy::bytes_for_watchers).await;

    let row = TABLE.row("Data sent per workflow, while 8 hosts wait for another task", Bytes);
    let row = row.baseline("while none waits").goal(1.5);
    bench.row("service-waiters", row, busy::bytes_for_waiters).await;

    for (name, backlog) in [("approvals", Backlog::Approvals), ("failures", Backlog::Failures)] {
        let row = |what| {
            let label = format!("Commands {what}, with 10,000 {name}");
            TABLE.row(label, Total).baseline("with 100").goal(2.0)
        };
        let status = match backlog {
            Backlog::Approvals => row("for `status`").reason("`status` reads a page of tasks, and 100 don't fill it."),
            Backlog::Failures => row("for `status`")
                .goal(10.0)
                .reason("To group failures by cause, `status` reads the latest 500 errors."),
        };
        let rows = [("status", status), ("idle", row("per idle minute"))];

        let measure = async |place: &_| backlogs::count_commands(place, backlog).await;
        bench.rows(&format!("service-{name}"), rows, measure).await;
    }

    let row = TABLE.row("Data read to get a chat of 300 turns", Bytes);
    let row = row.baseline("for 3 turns").goal(3.0);
    bench.row("service-reads-chat", row, reads::bytes_to_get_chat).await;

    let row = TABLE.row("Commands to list a tag, beside 20,000 other tasks", Total);
    let row = row.baseline("beside 200").goal(2.0);
    bench.row("service-reads-tag", row, reads::commands_to_list_tag).await;
}
