//! Does one tenant's trouble, or its size, hurt the others?
//!
//! One Rust worker on SQLite has eight slots and default settings, and each group has a limit of eight. A healthy task
//! is added about once a second for half a minute, and timed until it completes. Each of the 100 tenants has three
//! tasks. A subtask or a cleanup takes 0.5 s, and any other task takes 20 ms.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord::core::task::TaskFilter;
use agentcoord::flow::TaskScope;
use agentcoord::task::Definition;
use agentcoord::worker::Routes;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};

use crate::bench::Bench;
use crate::place::{Place, read_statistic, start_redis};
use crate::table::Table;
use crate::table::Unit::{Seconds, Total};
use crate::{Outcome, Rounds};

const TABLE: Table = Table::new("tenants", ["Tenants", "AgentCoord", "Baseline"]);

const SLOTS: u32 = 8;
const BACKLOG: usize = 600;
const QUICK_CALL: Duration = Duration::from_millis(20);
const SLOW_CALL: Duration = Duration::from_millis(500);

/// Its payload says whether the tenant's key has been revoked.
const SYNC: Definition<bool, ()> = Definition::new("sync");
/// Its payload is the number of subtasks.
const UPLOAD: Definition<usize, ()> = Definition::new("upload").with_cleanup();
const PARSE: Definition<(), ()> = Definition::new("parse");

/// What a healthy task has to share its worker with.
#[derive(Clone, Copy)]
enum Trouble {
    FailingTasks,
    RevokedKeys,
    Subtasks,
    Cleanups,
}

pub(super) async fn measure(bench: &mut Bench) {
    for (key, label, trouble, allowed) in [
        (
            "failing",
            "ten failing tasks, without groups",
            Trouble::FailingTasks,
            1.0,
        ),
        (
            "revoked",
            "100 tenants, ten of them with revoked keys",
            Trouble::RevokedKeys,
            2.0,
        ),
        ("subtasks", "one tenant's 600 subtasks", Trouble::Subtasks, 2.0),
        ("cleanups", "one tenant's 600 cleanups", Trouble::Cleanups, 2.0),
    ] {
        let row = TABLE.row(format!("A healthy task's longest wait, beside {label}"), Seconds);
        let measure = async |place: &_| Ok(vec![[longest_wait(place, trouble).await?, allowed]]);
        let row = row.baseline("allowed").goal(1.0);
        bench.row(&format!("tenants-wait-{key}"), row, measure).await;
    }

    let row = |what| {
        let label = format!("Commands to {what} a group of three, beside 10,000 other tasks");
        TABLE.row(label, Total).baseline("beside 1,000").goal(1.5)
    };
    let measure = async |place: &Place| {
        let many = count_commands(place, "many", 10_000).await?;
        let few = count_commands(place, "few", 1_000).await?;
        Ok([0, 1].map(|index| vec![[many[index], few[index]]]))
    };
    let rows = [("list", row("list")), ("cancel", row("cancel"))];
    bench.rows("tenants-commands", rows, measure).await;

    let row = TABLE.row(
        "Redis's CPU time per replaced task, in a batch that replaces 900",
        Seconds,
    );
    let measure = async |place: &Place| {
        let mut rounds = Rounds::new();
        for round in 0..place.rounds(3) {
            let large = time_replacements(place, &format!("large-{round}"), 100).await?;
            rounds.push([large, time_replacements(place, &format!("small-{round}"), 10).await?]);
        }
        Ok(rounds)
    };
    bench
        .row("tenants-replace", row.baseline("with 90").goal(1.5), measure)
        .await;
}

fn new_task(title: &str, group: impl Into<String>) -> NewTask {
    NewTask::titled(title).group(group).group_limit(SLOTS)
}

async fn sync(_: Arc<Task>, is_revoked: bool) -> Result<(), Failure> {
    tokio::time::sleep(QUICK_CALL).await;
    if is_revoked {
        return Err(Failure::retry("401: this key was revoked"));
    }
    Ok(())
}

async fn upload(task: Arc<Task>, parts: usize) -> Result<(), Failure> {
    task.subtasks("parts", vec![PARSE.task(())?; parts]).await?;
    Ok(())
}

async fn call_slowly() -> Result<(), Failure> {
    tokio::time::sleep(SLOW_CALL).await;
    Ok(())
}

async fn cause_trouble(client: &CoordinationClient, trouble: Trouble, backlog: usize) -> Outcome<()> {
    match trouble {
        Trouble::FailingTasks => {
            for _ in 0..10 {
                client.create_task(SYNC.task(true)?).await?;
            }
        }
        Trouble::RevokedKeys => {
            for tenant in (0..100).cycle().take(300) {
                let task = SYNC.task(tenant % 10 == 3)?.group(format!("tenant/{tenant}"));
                client.create_task(task.group_limit(SLOTS)).await?;
            }
        }
        Trouble::Subtasks => {
            let task = UPLOAD.task(backlog)?.group("acme").group_limit(SLOTS);
            client.create_task(task).await?;
        }
        Trouble::Cleanups => {
            for _ in 0..backlog {
                let task = UPLOAD.task(0)?.group("acme").group_limit(SLOTS);
                client.create_task(task).await?;
            }
            client.cancel_tasks(TaskScope::group("acme"), None).await?;
        }
    }
    Ok(())
}

async fn longest_wait(place: &Place, trouble: Trouble) -> Outcome<f64> {
    let client = place.on_sqlite("service", "shop").await?;
    cause_trouble(&client, trouble, place.times(BACKLOG)).await?;

    let routes = Routes::new()
        .route(SYNC, sync)
        .route(UPLOAD, upload)
        .route(PARSE, |_, ()| call_slowly())
        .cleanup(UPLOAD, |_, _, _| call_slowly());
    tokio::select! {
        ended = client.worker([]).concurrency(SLOTS as usize).run_routes(routes) => {
            Err(format!("the worker stopped: {ended:?}").into())
        }
        longest = time_healthy_tasks(&client, place.rounds(30)) => longest,
    }
}

/// Adds a healthy task about once a second, and returns the longest time that one took to complete.
async fn time_healthy_tasks(client: &CoordinationClient, count: usize) -> Outcome<f64> {
    let mut longest = Duration::ZERO;
    for number in 0..count as u64 {
        // With a fixed interval, each task would arrive at the same point of the slow calls.
        tokio::time::sleep(Duration::from_millis(700 + 20 * number)).await;
        let begun = Instant::now();
        let created = client.create_task(SYNC.task(false)?).await?;
        client.wait_task(&created).await?.result::<()>()?;
        longest = longest.max(begun.elapsed());
    }
    Ok(longest.as_secs_f64())
}

/// Returns how many commands Redis runs to list a small group, and to cancel it. Half of the other tasks have finished.
async fn count_commands(place: &Place, name: &str, others: usize) -> Outcome<[f64; 2]> {
    let server = start_redis();
    let client = place.on_host(&server, name, "shop").await?;
    let tasks = (0..place.times(others)).map(|n| new_task("Index", if n % 2 == 0 { "done" } else { "waiting" }));
    client.create_tasks(tasks.collect()).await?;
    client.cancel_tasks(TaskScope::group("done"), None).await?;
    client
        .create_tasks((0..3).map(|_| new_task("Reply", "chat")).collect())
        .await?;

    let filter = TaskFilter {
        tags: vec![TaskScope::group("chat").to_tag()?],
        ..TaskFilter::default()
    };
    let count = || read_statistic(&server, "total_commands_processed");
    let before = count()?;
    let listed = client.store().await?.tasks().list(&filter).await?.items.len();
    let between = count()?;
    let cancelled = client.cancel_tasks(TaskScope::group("chat"), None).await?.len();
    let after = count()?;

    if (listed, cancelled) != (3, 3) {
        return Err("some of the group's tasks weren't found".into());
    }
    Ok([between - before, after - between])
}

/// Replaces nine tasks with cleanups in each group, all in one request.
async fn time_replacements(place: &Place, name: &str, groups: usize) -> Outcome<f64> {
    let server = start_redis();
    let client = place.on_host(&server, name, "shop").await?;
    let task = |n: usize| {
        let mut task = NewTask::titled("Index").group(format!("document/{}", n % groups));
        task.options_mut().cleanup = Some("index.cleanup".to_owned());
        task
    };
    client.create_tasks((0..9 * groups).map(task).collect()).await?;

    let mut replacements = Vec::from_iter((0..groups).map(task));
    replacements
        .iter_mut()
        .for_each(|task| task.options_mut().replace = true);
    let used = || Outcome::Ok(read_statistic(&server, "used_cpu_user")? + read_statistic(&server, "used_cpu_sys")?);
    let before = used()?;
    client.create_tasks(replacements).await?;
    Ok((used()? - before) / (9 * groups) as f64)
}
