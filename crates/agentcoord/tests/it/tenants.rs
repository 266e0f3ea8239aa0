//! One tenant's trouble leaves the others alone.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use agentcoord::task::TaskStatus;
use agentcoord::{Failure, NewTask, Task};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::{size, wait};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::support::find_task;
use crate::support::test_env::TestEnv;

const SLOTS: usize = 8;

on_both_backends!(failing_tasks_never_hold_up_a_healthy_one);

fn tenants_task(tenant: &str, title: &str, limit: usize) -> NewTask {
    NewTask::titled(title).group(tenant).group_limit(limit as u32)
}

async fn failing_tasks_never_hold_up_a_healthy_one(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    for number in 0..40 {
        agent.create_task(NewTask::titled("revoked")).await.unwrap();
        let grouped = tenants_task(&format!("tenant-{}", number % 10), "revoked", SLOTS);
        agent.create_task(grouped).await.unwrap();
    }

    let failures = watch::Sender::new(0);
    let mut seen = failures.subscribe();
    let worker = agent.worker([]).concurrency(SLOTS).run(move |task| {
        let is_healthy = task.title() == "healthy";
        failures.send_modify(|count| *count += u32::from(!is_healthy));
        async move { if is_healthy { Ok(()) } else { Err(Failure::retry("401")) } }
    });
    let neighbor = async {
        seen.wait_for(|failures| *failures >= 80).await.unwrap();
        let healthy = agent.create_task("healthy").await.unwrap();
        agent.wait_task(&healthy).await.unwrap().result::<()>().unwrap();
    };

    tokio::select! {
        ended = worker => panic!("the worker ended: {ended:?}"),
        () = wait::for_future("the healthy task", neighbor) => {}
    }
}

/// What the handlers of a random run share.
struct Service {
    /// How many runs have started, of any tenant.
    starts: AtomicUsize,
    /// That number at each task's first start.
    first_starts: Mutex<HashMap<String, usize>>,
    is_over: watch::Sender<bool>,
}

async fn handle(task: Arc<Task>, service: Arc<Service>) -> Result<(), Failure> {
    let starts = service.starts.fetch_add(1, Ordering::Relaxed);
    service
        .first_starts
        .lock()
        .entry(task.id().to_owned())
        .or_insert(starts);

    let part = match task.title() {
        "error" => return Err(Failure::retry("401")),
        "corrupt file" => return Err(Failure::fatal("the file is corrupt")),
        "hang" => {
            return Ok(service
                .is_over
                .subscribe()
                .wait_for(|is_over| *is_over)
                .await
                .map(drop)?);
        }
        "corrupt part" => NewTask::titled("corrupt file"),
        "failing part" => NewTask::titled("error")
            .max_attempts(1)
            .group("troubled")
            .group_limit(4),
        _ => {
            tokio::time::sleep(Duration::from_millis(5)).await;
            return Ok(());
        }
    };
    Ok(task.subtasks("parts", [part]).await?[0].result()?)
}

/// Waits are counted in the runs that start meanwhile, since the machine may be slow.
#[tokio::test]
async fn random_trouble_of_one_tenant_leaves_the_others_alone() {
    const TROUBLES: [&str; 5] = ["error", "corrupt part", "failing part", "hang", "flood"];

    for seed in size::seeds(5, 40) {
        let mut random = Random::new(seed);
        let trouble = TROUBLES[seed as usize % TROUBLES.len()];
        let env = if random.one_in(2) {
            TestEnv::sqlite()
        } else {
            TestEnv::redis()
        };
        let agent = env.session("worker").await.unwrap();

        let backlog = if trouble == "flood" {
            1_000
        } else {
            20 + random.below(100)
        };
        let tasks = (0..backlog).map(|_| tenants_task("troubled", trouble, SLOTS / 2));
        agent.create_tasks(tasks.collect()).await.unwrap();

        let service = Arc::new(Service {
            starts: AtomicUsize::new(0),
            first_starts: Mutex::default(),
            is_over: watch::Sender::new(false),
        });
        let shared = Arc::clone(&service);
        let mut is_over = service.is_over.subscribe();
        let stop = async move { drop(is_over.wait_for(|is_over| *is_over).await) };
        let worker = agent.worker([]).concurrency(SLOTS).until(stop);
        let working = worker.run(move |task| handle(task, Arc::clone(&shared)));

        let others = async {
            for _ in 0..8 {
                let mut tasks = Vec::new();
                for _ in 0..=random.below(SLOTS / 2) {
                    tasks.push(tenants_task(
                        &format!("tenant-{}", random.below(3)),
                        "healthy",
                        SLOTS / 2,
                    ));
                }
                let created = agent.create_tasks(tasks).await.unwrap();
                let starts = service.starts.load(Ordering::Relaxed);

                for outcome in agent.wait_tasks(&created).await.unwrap() {
                    assert_eq!(find_task(&agent, &outcome.id).await.status, TaskStatus::Completed);
                    let overtaken_by = service.first_starts.lock()[&outcome.id].saturating_sub(starts);
                    assert!(overtaken_by <= 3 * SLOTS, "seed {seed}: {overtaken_by} runs went first");
                }
                tokio::time::sleep(Duration::from_millis(random.below(100) as u64)).await;
            }
            service.is_over.send_replace(true);
        };
        let (summary, ()) = wait::for_future(trouble, async { tokio::join!(working, others) }).await;
        summary.unwrap();
    }
}
