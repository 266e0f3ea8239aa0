//! Does one tenant's trouble, or its size, hurt the others?
//!
//! The worker is `tasks work` with eight slots and default settings, and each group has a limit of eight.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use agentcoord::core::task::TaskFilter;
use agentcoord::flow::TaskScope;
use agentcoord::{CoordinationClient, NewTask};

use super::cancelling::{Worker, count_bytes};
use crate::bench::Bench;
use crate::place::{Place, read_statistic, start_redis};
use crate::programs::agentcoord;
use crate::table::Table;
use crate::table::Unit::{Seconds, Total};
use crate::{Outcome, Rounds};

const TABLE: Table = Table::new("tenants", ["Tenants", "AgentCoord", "Baseline"]);

const SLOTS: u32 = 8;
const BACKLOG: usize = 4_000;
const OUTAGE_SECONDS: usize = 600;

/// Succeeds for the healthy tenant. Any other task appends one byte to a file, and fails.
const HANDLER: &str = r#"case $AGENTCOORD_TASK in *healthy*) exit; esac; echo >> "$0"; sleep 0.1; exit 1"#;

pub(super) async fn measure(bench: &mut Bench) {
    for (key, label, tenants, tasks, allowed) in [
        ("40", "another's 40 tasks", 1, 40, 2.0),
        ("4000", "another's 4,000 tasks", 1, BACKLOG, 2.0),
        ("three", "three others' tasks", 3, 400, 5.0),
    ] {
        let row = TABLE.row(format!("A healthy tenant's longest wait while {label} fail"), Seconds);
        let measure = async |place: &_| Ok(vec![[longest_wait(place, tenants, tasks).await?, allowed]]);
        let row = row.baseline("allowed").goal(1.0);
        bench.row(&format!("tenants-wait-{key}"), row, measure).await;
    }

    let against = bench.options.against.clone();
    let words = against.as_ref().map_or("without groups", |_| "for the other build");
    let row = |what, groups| {
        let label = format!("{what} in a ten-minute outage, with {groups}");
        TABLE.row(label, Total).baseline(words).goal(1.5)
    };
    let rows = [
        ("calls-0", row("Calls", "no groups")),
        ("dead-0", row("Dead tasks", "no groups")),
        ("calls-1", row("Calls", "one group")),
        ("dead-1", row("Dead tasks", "one group")),
        ("calls-1000", row("Calls", "1,000 groups")),
        ("dead-1000", row("Dead tasks", "1,000 groups")),
    ];
    let measure = async |place: &_| count_outage(place, against.as_deref()).await;
    bench.rows("tenants-outage", rows, measure).await;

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

/// A workspace whose worker has a backlog of failing tasks.
struct Service {
    client: CoordinationClient,
    calls: PathBuf,
    _worker: Worker,
}

impl Service {
    async fn start(place: &Place, name: &str, program: Option<&Path>, tasks: Vec<NewTask>) -> Outcome<Self> {
        let client = place.on_sqlite(name, "shop").await?;
        client.create_tasks(tasks).await?;

        let calls = place.workspace(name)?.join("calls");
        let words = ["tasks", "work", "--concurrency", "8", "--", "sh", "-c", HANDLER];
        let usual = agentcoord(place, name, &["--backend", "sqlite"], &words)?;
        let mut work = Command::new(program.unwrap_or(&place.program));
        work.args(usual.get_args()).arg(&calls);

        let _worker = Worker(work.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        Ok(Self { client, calls, _worker })
    }

    async fn count_calls_and_dead_tasks(&self) -> Outcome<[f64; 2]> {
        let (counts, _) = self.client.store().await?.now().await?;
        Ok([count_bytes(&self.calls) as f64, counts.dead as f64])
    }
}

/// Adds a healthy task every three seconds for half a minute, and times each until it has completed.
async fn longest_wait(place: &Place, tenants: usize, tasks: usize) -> Outcome<f64> {
    let failing = (0..tenants * tasks).map(|n| new_task("failing", format!("tenant-{}", n / tasks)));
    let service = Service::start(place, "service", None, failing.collect()).await?;

    let mut longest = Duration::ZERO;
    for _ in 0..place.rounds(10) {
        tokio::time::sleep(Duration::from_secs(3)).await;
        let begun = Instant::now();
        let created = service.client.create_task(new_task("healthy", "healthy")).await?;
        service.client.wait_task(&created).await?.result::<()>()?;
        longest = longest.max(begun.elapsed());
    }
    Ok(longest.as_secs_f64())
}

/// Runs all the services side by side. The baseline has the same groups if it's another build, and otherwise none.
async fn count_outage(place: &Place, against: Option<&Path>) -> Outcome<[Rounds; 6]> {
    let backlog = |groups: usize| {
        let task = |n: usize| match n.checked_rem(groups) {
            Some(group) => new_task("failing", format!("tenant-{group}")),
            None => "failing".into(),
        };
        Vec::from_iter((0..place.times(BACKLOG)).map(task))
    };

    let mut pairs = Vec::new();
    for groups in [0, 1, 1_000] {
        let own = Service::start(place, &format!("own-{groups}"), None, backlog(groups)).await?;
        let tasks = backlog(if against.is_some() { groups } else { 0 });
        let baseline = Service::start(place, &format!("baseline-{groups}"), against, tasks).await?;
        pairs.push((own, baseline));
    }
    tokio::time::sleep(Duration::from_secs(place.times(OUTAGE_SECONDS) as u64)).await;

    let mut rows = Vec::new();
    for (own, baseline) in &pairs {
        let own = own.count_calls_and_dead_tasks().await?;
        let baseline = baseline.count_calls_and_dead_tasks().await?;
        rows.extend([0, 1].map(|index| vec![[own[index], baseline[index]]]));
    }
    Ok(rows.try_into().map_err(|_| "a row is missing")?)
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
