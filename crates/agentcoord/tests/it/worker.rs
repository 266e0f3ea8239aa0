//! What happens to a worker's tasks when handlers succeed, fail, panic or hang, and when the worker stops or is killed.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::core::task::{Backoff, CreateTasks, NewTask, TaskDetail, TaskStatus};
use agentcoord::prelude::{Definition, Routes};
use agentcoord::task::Fate;
use agentcoord::worker::WorkerSummary;
use agentcoord::{CoordinationClient, Error, Failure, Task};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;
use tokio::sync::{Barrier, Notify, mpsc, oneshot};

use crate::child::Process;
use crate::support::test_env::TestEnv;
use crate::support::{ENDLESS_TTL, SKIPPED_LEASE, show_task, skip_backend_time, wait_for_claimant};

on_both_backends!(
    worker_runs_new_tasks_and_stores_their_results,
    handler_error_or_panic_fails_the_task,
    long_result_comes_back_whole_or_is_an_error,
    result_that_only_looks_truncated_is_readable,
    until_empty_retries_its_failed_tasks,
    until_empty_stops_when_another_agent_claims_the_retry,
    until_empty_waits_for_its_snoozed_tasks,
    concurrency_limit_is_reached_but_not_exceeded,
    stopped_worker_finishes_running_tasks_and_claims_no_more,
    running_tasks_are_released_after_the_grace_period,
    dropped_worker_releases_running_tasks,
    lost_claim_drops_the_handler_and_writes_nothing,
    completion_counts_even_if_the_next_claim_is_too_complex,
    worker_stops_when_its_session_ends,
    killed_workers_task_is_retried_elsewhere,
);

pub(crate) async fn create_tasks(client: &CoordinationClient, titles: &[&str]) -> Vec<String> {
    let tasks = titles.iter().map(|title| NewTask::titled(*title)).collect();
    let created = client.run(CreateTasks::new(tasks)).await.unwrap();
    created.items.into_iter().map(|task| task.key).collect()
}

/// Sends a message when it is dropped.
struct DropSignal(Option<oneshot::Sender<()>>);

impl DropSignal {
    fn new() -> (Self, oneshot::Receiver<()>) {
        let (sender, dropped) = oneshot::channel();
        (Self(Some(sender)), dropped)
    }
}

impl Drop for DropSignal {
    fn drop(&mut self) {
        self.0.take().unwrap().send(()).ok();
    }
}

async fn worker_runs_new_tasks_and_stores_their_results(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let agent = env.session("worker").await.unwrap();

    let worker = agent.worker(["t"]).limit(3).run(|task| async move {
        let number: u64 = task.payload()?;
        Ok(json!({"twice": 2 * number}))
    });
    let creating = async {
        let mut keys = Vec::new();
        for n in 1..=3 {
            let mut task = NewTask::titled("double it");
            task.tags = vec!["t".into()];
            task.payload = Some(n.to_string());
            keys.push(lead.create_task(task).await.unwrap().key);
        }
        keys
    };
    let (summary, keys) = tokio::join!(worker, creating);

    assert_eq!(
        summary.unwrap(),
        WorkerSummary {
            completed: 3,
            ..WorkerSummary::default()
        }
    );

    for (n, key) in keys.iter().enumerate() {
        let detail = show_task(&lead, key).await;
        assert_eq!(detail.task.status, TaskStatus::Completed);
        assert_eq!(detail.result, Some(json!({"twice": 2 * (n + 1)}).to_string()));
    }
}

async fn handler_error_or_panic_fails_the_task(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let keys = create_tasks(&agent, &["done", "fatal", "retry", "panic"]).await;

    let handler = |task: Arc<Task>| async move {
        match (task.title(), task.attempt()) {
            ("fatal", _) => return Err(Failure::fatal("cannot be")),
            ("retry", 1) => drop(std::fs::read("/nowhere/at/all")?),
            ("panic", 1) => panic!("lost my head"),
            _ => {}
        }
        Ok(())
    };
    let summary = agent.worker([]).limit(6).run(handler).await.unwrap();

    assert_eq!(
        summary,
        WorkerSummary {
            completed: 3,
            retried: 2,
            failed: 1,
            ..WorkerSummary::default()
        }
    );

    let mut attempts = Vec::new();
    for key in &keys {
        let TaskDetail { task, result, .. } = show_task(&agent, key).await;
        assert_eq!(result, None, "`()` isn't stored as a result");
        attempts.push((task.status, task.attempt, task.record.error.unwrap_or_default()));
    }

    assert_eq!(attempts[0], (TaskStatus::Completed, 1, String::new()));
    assert_eq!(attempts[1], (TaskStatus::Failed, 1, "cannot be".to_owned()));
    assert_eq!((attempts[2].0, attempts[2].1), (TaskStatus::Completed, 2));
    assert!(attempts[2].2.contains("No such file"), "{attempts:?}");
    assert_eq!(
        attempts[3],
        (TaskStatus::Completed, 2, "panicked: lost my head".to_owned())
    );
}

async fn long_result_comes_back_whole_or_is_an_error(env: &TestEnv) {
    const TRANSCRIBE: Definition<usize, String> = Definition::new("transcribe");
    let agent = env.session("scribe").await.unwrap();
    let long = agent
        .create_task(TRANSCRIBE.task(1_500_000_usize).unwrap())
        .await
        .unwrap();
    let too_long = TRANSCRIBE.task(limits::STEP_BYTES - 1).unwrap();
    let too_long = agent.create_task(too_long).await.unwrap();

    let routes = Routes::new().route(TRANSCRIBE, async |_, length| anyhow::Ok("a".repeat(length)));
    let summary = agent.worker([]).until_empty().run_routes(routes).await.unwrap();
    assert_eq!(summary.completed, 2);

    let whole = TRANSCRIBE.result(&agent.wait_task(&long).await.unwrap());
    assert_eq!(whole.unwrap().len(), 1_500_000);
    let lost = TRANSCRIBE.result(&agent.wait_task(&too_long).await.unwrap());
    assert!(lost.unwrap_err().to_string().contains("too large to store"));

    let detail = show_task(&agent, too_long.id()).await;
    assert!(detail.result.is_none() && detail.result_error.unwrap().contains("at most 8 MiB"));
}

async fn result_that_only_looks_truncated_is_readable(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let marker = " [truncated]";
    let result = "x".repeat(limits::BLOB_BYTES - marker.len() - 2) + marker;

    let created = agent.create_task("talkative").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();
    task.complete(&result).await.unwrap();
    assert_eq!(
        agent.wait_task(&created).await.unwrap().result::<String>().unwrap(),
        result
    );
}

async fn until_empty_waits_for_its_snoozed_tasks(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let keys = create_tasks(&agent, &["rate limited"]).await;
    let calls = Arc::new(AtomicUsize::new(0));

    let worker = agent.worker([]).until_empty().run(move |task| {
        let call = calls.fetch_add(1, Ordering::Relaxed);
        async move {
            if call < 5 {
                return Err(Failure::snooze(Duration::from_millis(10), "429"));
            }
            Ok(task.attempt())
        }
    });
    let summary = worker.await.unwrap();

    assert_eq!((summary.released, summary.retried, summary.completed), (5, 0, 1));
    assert_eq!(show_task(&agent, &keys[0]).await.result.as_deref(), Some("1"));
}

async fn until_empty_retries_its_failed_tasks(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let with_backoff = |title, max_attempts| {
        NewTask::titled(title)
            .max_attempts(max_attempts)
            .backoff(Backoff::from_pause(100))
    };
    let created = agent
        .create_tasks(vec![with_backoff("mends", 3), with_backoff("hopeless", 2)])
        .await
        .unwrap();

    let failures = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&failures);
    let on_fate = move |task: &Task, fate: &Fate| {
        let (reason, is_retried) = match fate {
            Fate::Retried(reason, _) => (reason.clone(), true),
            Fate::Dead(reason) => (reason.clone(), false),
            _ => return,
        };
        let failure = (task.title().to_owned(), task.attempt(), reason, is_retried);
        recorded.lock().unwrap().push(failure);
    };

    let worker = agent
        .worker([])
        .concurrency(2)
        .until_empty()
        .on_fate(on_fate)
        .run(|task| async move {
            if task.title() == "mends" && task.attempt() == 2 {
                Ok(())
            } else {
                Err(Failure::retry("no luck"))
            }
        });
    let summary = worker.await.unwrap();

    assert_eq!(
        summary,
        WorkerSummary {
            completed: 1,
            retried: 2,
            failed: 1,
            ..WorkerSummary::default()
        }
    );
    assert_eq!(
        show_task(&agent, &created[0].key).await.task.status,
        TaskStatus::Completed
    );
    assert_eq!(show_task(&agent, &created[1].key).await.task.status, TaskStatus::Dead);

    let mut failures = failures.lock().unwrap().clone();
    failures.sort();
    let failure = |title: &str, attempt, is_retried| (title.to_owned(), attempt, "no luck".to_owned(), is_retried);
    assert_eq!(
        failures,
        [
            failure("hopeless", 1, true),
            failure("hopeless", 2, false),
            failure("mends", 1, true)
        ]
    );
}

async fn until_empty_stops_when_another_agent_claims_the_retry(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = Arc::new(env.session("two").await.unwrap());
    let task = NewTask::titled("fails once").backoff(Backoff::from_pause(100));
    one.create_task(task).await.unwrap();

    let (started_tx, started_rx) = oneshot::channel();
    let started_tx = Mutex::new(Some(started_tx));
    let other = Arc::clone(&two);

    let worker = one.worker([]).until_empty().run(move |_| {
        let started_tx = started_tx.lock().unwrap().take();
        let other = Arc::clone(&other);
        async move {
            started_tx.expect("the other one gets the retry").send(()).unwrap();
            wait_for_claimant(&other).await;
            Err::<(), _>(Failure::retry("no luck"))
        }
    });
    let waiting = async {
        started_rx.await.unwrap();
        two.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().unwrap()
    };

    let (summary, task) = tokio::join!(worker, waiting);

    assert_eq!(
        summary.unwrap(),
        WorkerSummary {
            retried: 1,
            ..WorkerSummary::default()
        }
    );

    task.complete(()).await.unwrap();
}

async fn concurrency_limit_is_reached_but_not_exceeded(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    create_tasks(&agent, &["a"; 12]).await;
    let barrier = Arc::new(Barrier::new(4));
    let running = Arc::new(AtomicUsize::new(0));
    let max_running = Arc::new(AtomicUsize::new(0));
    let peak = Arc::clone(&max_running);

    let worker = agent.worker([]).concurrency(4).until_empty().run(move |_| {
        let barrier = Arc::clone(&barrier);
        let running = Arc::clone(&running);
        let peak = Arc::clone(&peak);
        async move {
            peak.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            // No handler continues until four have started.
            barrier.wait().await;
            running.fetch_sub(1, Ordering::SeqCst);
            Ok(())
        }
    });

    assert_eq!(worker.await.unwrap().completed, 12);
    assert_eq!(max_running.load(Ordering::SeqCst), 4);
}

async fn stopped_worker_finishes_running_tasks_and_claims_no_more(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let keys = create_tasks(&agent, &["first", "second"]).await;
    let (stop, stopped) = oneshot::channel::<()>();
    let stop = Mutex::new(Some(stop));

    let worker = agent.worker([]).until(async { drop(stopped.await) }).run(move |_| {
        let stop = stop.lock().unwrap().take();
        async move {
            // The worker is stopped while the handler runs.
            stop.unwrap().send(()).unwrap();
            tokio::task::yield_now().await;
            Ok(())
        }
    });

    assert_eq!(
        worker.await.unwrap(),
        WorkerSummary {
            completed: 1,
            ..WorkerSummary::default()
        }
    );
    assert_eq!(show_task(&agent, &keys[0]).await.task.status, TaskStatus::Completed);
    assert_eq!(show_task(&agent, &keys[1]).await.task.status, TaskStatus::Pending);

    let waiting = agent.worker(["other"]).until(async {}).run(|_| async { Ok(()) });
    assert_eq!(
        waiting.await.unwrap(),
        WorkerSummary::default(),
        "a worker that waits for tasks stops as well"
    );
}

async fn running_tasks_are_released_after_the_grace_period(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let keys = create_tasks(&agent, &["endless"]).await;
    let started = Arc::new(Notify::new());
    let (guard, mut dropped) = DropSignal::new();
    let notifier = Arc::clone(&started);
    let guard = Mutex::new(Some(guard));

    let worker = agent
        .worker([])
        .until(async move { started.notified().await })
        .grace(Duration::from_millis(20))
        .run(move |_| {
            let notifier = Arc::clone(&notifier);
            let guard = guard.lock().unwrap().take();
            async move {
                notifier.notify_one();
                std::future::pending::<()>().await;
                drop(guard);
                Ok(())
            }
        });

    assert_eq!(
        worker.await.unwrap(),
        WorkerSummary {
            released: 1,
            ..WorkerSummary::default()
        }
    );

    dropped
        .try_recv()
        .expect("the handler is dropped before the task is put back");
    let task = show_task(&agent, &keys[0]).await.task;
    assert_eq!(
        (task.status, task.attempt),
        (TaskStatus::Pending, 0),
        "it does not count as an attempt"
    );
}

async fn dropped_worker_releases_running_tasks(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let keys = create_tasks(&one, &["endless"]).await;

    let (started_tx, mut started_rx) = mpsc::channel(1);
    let worker = one.worker([]).run(move |_| {
        let started_tx = started_tx.clone();
        async move {
            started_tx.send(()).await.unwrap();
            std::future::pending::<Result<(), Failure>>().await
        }
    });

    tokio::select! {
        ended = worker => panic!("the worker has ended: {ended:?}"),
        _ = started_rx.recv() => {}
    }

    let task = two.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().unwrap();
    assert_eq!(task.id(), keys[0]);
    task.complete(()).await.unwrap();
}

async fn lost_claim_drops_the_handler_and_writes_nothing(env: &TestEnv) {
    let agent = env.session("worker").ttl(ENDLESS_TTL).await.unwrap();
    let keys = create_tasks(&agent, &["hangs"]).await;
    let (guard, dropped) = DropSignal::new();
    let guard = Mutex::new(Some(guard));

    let worker = agent.worker([]).lease(SKIPPED_LEASE).limit(2).run(move |task| {
        let guard = guard.lock().unwrap().take();
        async move {
            skip_backend_time(task.client(), SKIPPED_LEASE).await;
            std::future::pending::<()>().await;
            drop(guard);
            Ok(())
        }
    });

    assert_eq!(
        worker.await.unwrap(),
        WorkerSummary {
            lost: 2,
            ..WorkerSummary::default()
        }
    );
    dropped.await.expect("the handler is dropped");

    let summary = agent.worker([]).limit(1).run(|_| async { Ok(()) }).await.unwrap();
    assert_eq!(
        summary,
        WorkerSummary {
            completed: 1,
            ..WorkerSummary::default()
        }
    );
    let task = show_task(&agent, &keys[0]).await.task;
    assert_eq!((task.status, task.crashes), (TaskStatus::Completed, 2));
}

async fn completion_counts_even_if_the_next_claim_is_too_complex(env: &TestEnv) {
    let lead = Arc::new(env.session("lead").await.unwrap());
    let capabilities: Vec<String> = (0..16).map(|n| format!("can {n:02}")).collect();
    let capable = capabilities
        .iter()
        .fold(env.session("clever"), agentcoord::session::SessionBuilder::capability)
        .await
        .unwrap();
    let keys = create_tasks(&lead, &["done"]).await;

    // There are more combinations of its capabilities than one claim will scan, and none is sufficient.
    let demanding_task = move |n: usize| {
        let requires = capabilities
            .iter()
            .enumerate()
            .filter(|(bit, _)| n >> bit & 1 == 1)
            .map(|(_, capability)| capability.clone());
        let mut task = NewTask::titled("beyond it");
        task.requires = requires.chain(["cannot".to_owned()]).collect();
        task
    };
    let combinations = (0..1_usize << 16).filter(|n| n.count_ones() == 4);
    let tasks = Mutex::new(Some(combinations.map(demanding_task).collect()));

    let handler_lead = Arc::clone(&lead);
    let worker = capable.worker([]).until_empty().run(move |_| {
        let lead = Arc::clone(&handler_lead);
        let tasks = tasks.lock().unwrap().take().unwrap();
        async move {
            lead.create_tasks(tasks).await?;
            Ok(())
        }
    });
    let result = worker.await;

    assert!(
        matches!(
            result,
            Err(Error::Refused {
                policy: "too_complex",
                ..
            })
        ),
        "{result:?}"
    );
    assert_eq!(show_task(&lead, &keys[0]).await.task.status, TaskStatus::Completed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outcome_is_counted_even_if_its_response_is_lost() {
    let server = RedisServer::start();
    let proxy = Arc::new(FaultProxy::start(server.port()));
    // With no time to retry, the first lost response leaves the outcome unknown.
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let agent = env
        .session("worker")
        .redis_url(proxy.url())
        .patience(Duration::ZERO)
        .await
        .unwrap();
    create_tasks(&agent, &["done", "hopeless"]).await;

    let handler_proxy = Arc::clone(&proxy);
    let worker = agent.worker([]).limit(2).run(move |task| {
        let handler_proxy = Arc::clone(&handler_proxy);
        async move {
            handler_proxy.cut_replies(Requests::containing("task_turn").times(1));
            if task.title() == "done" {
                Ok(())
            } else {
                Err(Failure::fatal("cannot be"))
            }
        }
    });

    assert_eq!(
        worker.await.unwrap(),
        WorkerSummary {
            completed: 1,
            failed: 1,
            ..WorkerSummary::default()
        }
    );
    assert!(proxy.cuts() >= 2, "both responses were lost");
}

async fn worker_stops_when_its_session_ends(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    let worker = agent.worker([]).concurrency(2).run(|_| async { Ok(()) });
    let (summary, closed) = tokio::join!(worker, agent.close());
    closed.unwrap();

    assert!(matches!(summary, Err(Error::Stale { .. })), "{summary:?}");
}

async fn killed_workers_task_is_retried_elsewhere(env: &TestEnv) {
    let here = env.session("here").await.unwrap();
    let mut process = Process::start(env, "there", Duration::from_secs(30));
    let keys = create_tasks(&here, &["rescued"]).await;
    assert_eq!(process.send("work"), keys[0], "the other process has claimed the task");

    let worker = here.worker([]).limit(1).run(|task| async move { Ok(task.attempt()) });
    let killing = async { process.kill() };
    let (summary, ()) = tokio::join!(worker, killing);

    assert_eq!(summary.unwrap().completed, 1);
    let detail = show_task(&here, &keys[0]).await;
    assert_eq!((detail.task.crashes, detail.result.as_deref()), (1, Some("1")));
    assert_eq!(detail.task.name.as_deref(), Some("here"));
}
