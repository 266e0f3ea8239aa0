//! Does cancelling a busy group stop it?
//!
//! Two `tasks work` processes have far more slots than the group's limit, and each task takes a second. The count
//! begins when `tasks cancel` is launched, so it includes the tasks that start while the command is making its list.
//!
//! The cancelled group has a limit of eight, and two worker processes with 16 slots each. Its starts count from the
//! launch of `tasks cancel`.

use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use agentcoord::NewTask;
use agentcoord::backend::EngineKind;
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::wait;

use super::groups::TABLE;
use crate::bench::Bench;
use crate::place::{Place, start_redis};
use crate::programs::{agentcoord, run};
use crate::table::Unit::Total;
use crate::{Outcome, Rounds};

const TASKS: usize = 1_000;
const LIMIT: u32 = 8;

pub(super) async fn measure(bench: &mut Bench) {
    for (backend, key, name) in [
        (EngineKind::Sqlite, "sqlite", "SQLite"),
        (EngineKind::Redis, "redis", "Redis 10 ms away"),
    ] {
        let label = format!("Tasks that start after a group of 1,000 is cancelled on {name}");
        let row = TABLE.row(label, Total).baseline("allowed").goal(1.0);
        let measure = async |place: &Place| {
            let mut rounds = Rounds::new();
            for round in 0..place.rounds(3) {
                let starts = count_late_starts(place, backend, &format!("round-{round}")).await?;
                rounds.push([starts as f64, LIMIT.into()]);
            }
            Ok(rounds)
        };
        bench.row(&format!("groups-cancel-{key}"), row, measure).await;
    }
}

/// A process that's killed on drop.
struct Worker(Child);

impl Drop for Worker {
    fn drop(&mut self) {
        // These only fail if the process has already exited.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

async fn count_late_starts(place: &Place, backend: EngineKind, workspace: &str) -> Outcome<u64> {
    let server = start_redis();
    let proxy = FaultProxy::start(server.port());
    proxy.delay(Duration::from_millis(5));
    let url = proxy.url();

    let (client, flags) = if backend == EngineKind::Redis {
        let flags = vec!["--backend", "redis", "--redis-url", &url, "--namespace", "bench"];
        (place.on_host(&server, workspace, "shop").await?, flags)
    } else {
        (place.on_sqlite(workspace, "shop").await?, vec!["--backend", "sqlite"])
    };
    let emails = (0..TASKS).map(|_| NewTask::titled("Send").group("acme").group_limit(LIMIT));
    client.create_tasks(emails.collect()).await?;
    client.close().await?;

    // Each task appends one byte.
    let starts = place.workspace(workspace)?.join("starts");
    let mut workers = Vec::new();
    for _ in 0..2 {
        let words = ["tasks", "work", "--concurrency", "16", "--until-done", "--"];
        let mut work = agentcoord(place, workspace, &flags, &words)?;
        work.args(["sh", "-c", r#"echo >> "$0"; sleep 1"#]).arg(&starts);
        workers.push(Worker(work.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?));
    }

    // Cancel halfway through the second wave, so that it's about to finish.
    wait::until("the second wave", || count_bytes(&starts) >= (2 * LIMIT).into());
    tokio::time::sleep(Duration::from_millis(500)).await;
    let before = count_bytes(&starts);
    let words = ["tasks", "cancel", "--group", "acme", "--yes"];
    run(agentcoord(place, workspace, &flags, &words)?)?;

    for worker in &mut workers {
        worker.0.wait()?;
    }
    Ok(count_bytes(&starts) - before)
}

fn count_bytes(path: &Path) -> u64 {
    path.metadata().map_or(0, |metadata| metadata.len())
}
