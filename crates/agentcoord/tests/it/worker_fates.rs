//! Workers: claims that end before their handlers return.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentcoord::core::op::Actor;
use agentcoord::core::task::{AssignTask, CompleteTask, DelegateTask, TaskReason, TaskStatus};
use agentcoord::worker::WorkerSummary;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use tokio::sync::{Barrier, mpsc};

use crate::support::test_env::TestEnv;
use crate::support::{ENDLESS_TTL, SKIPPED_LEASE, advance_timers, show_task, skip_backend_time};
use crate::worker::create_tasks;

on_both_backends!(
    handler_that_settles_its_own_task_keeps_running_and_is_counted,
    released_task_is_counted_once_when_another_slot_completes_it,
    handler_is_dropped_when_its_task_is_unassigned,
    task_whose_lease_expires_for_the_last_time_counts_as_failed,
    delegated_claim_is_followed_without_a_slot,
);

async fn handler_that_settles_its_own_task_keeps_running_and_is_counted(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let task = |title| NewTask::titled(title).backoff(Duration::from_secs(3_600));
    let tasks = vec![
        task("done"),
        task("fatal"),
        task("retry"),
        task("dead").max_attempts(1),
        task("snooze"),
    ];
    agent.create_tasks(tasks).await.unwrap();
    let finished = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&finished);
    let settled = Arc::new(Barrier::new(5));

    let worker = agent
        .worker([])
        .concurrency(5)
        .limit(5)
        .lease(SKIPPED_LEASE)
        .run(move |task| {
            let finished = Arc::clone(&counter);
            let settled = Arc::clone(&settled);
            async move {
                match task.title() {
                    "done" => task.complete("mine").await?,
                    "fatal" => drop(task.fail(Failure::fatal("no")).await?),
                    "snooze" => task.snooze(Duration::from_secs(3_600), "later").await?,
                    _ => drop(task.fail(Failure::retry("no")).await?),
                }
                // The worker checks on the claim by the time that the lease would have expired.
                if settled.wait().await.is_leader() {
                    advance_timers(SKIPPED_LEASE);
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
                finished.fetch_add(1, Ordering::Relaxed);
                Ok("ignored")
            }
        });

    let expected = WorkerSummary {
        completed: 1,
        retried: 1,
        failed: 2,
        released: 1,
        lost: 0,
    };
    assert_eq!(worker.await.unwrap(), expected);
    assert_eq!(finished.load(Ordering::Relaxed), 5);
}

async fn released_task_is_counted_once_when_another_slot_completes_it(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    create_tasks(&agent, &["twice"]).await;
    let calls = AtomicUsize::new(0);
    let client = agent.clone();

    let worker = agent.worker([]).concurrency(2).until_empty().run(move |task| {
        let is_first = calls.fetch_add(1, Ordering::Relaxed) == 0;
        let client = client.clone();
        async move {
            if is_first {
                task.release().await?;
                client.wait_task(task.id()).await?;
                // The release is now more than a page of events back.
                for _ in 0..120 {
                    client.working_on("something else").await?;
                }
            }
            Ok(())
        }
    });

    let summary = worker.await.unwrap();
    assert_eq!((summary.released, summary.completed, summary.lost), (1, 1, 0));
}

async fn handler_is_dropped_when_its_task_is_unassigned(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    create_tasks(&agent, &["taken"]).await;
    let client = agent.clone();

    let worker = agent.worker([]).limit(1).run(move |task| {
        let client = client.clone();
        async move {
            let unassign = AssignTask {
                key: task.id().to_owned(),
                to: None,
                fallback: None,
            };
            client.connection().run(&Actor::Human("pat".into()), unassign).await?;
            std::future::pending::<Result<(), Failure>>().await
        }
    });

    assert_eq!(worker.await.unwrap().lost, 1);
}

async fn task_whose_lease_expires_for_the_last_time_counts_as_failed(env: &TestEnv) {
    let agent = env.session("worker").ttl(ENDLESS_TTL).await.unwrap();
    let keys = create_tasks(&agent, &["hangs"]).await;

    let worker = agent.worker([]).lease(SKIPPED_LEASE).until_empty();
    let summary = worker.run(async |task| {
        skip_backend_time(task.client(), SKIPPED_LEASE).await;
        std::future::pending::<Result<(), Failure>>().await
    });

    let summary = summary.await.unwrap();
    assert_eq!((summary.lost, summary.failed), (3, 1));
    let task = show_task(&agent, &keys[0]).await.task;
    assert_eq!((task.status, task.crashes), (TaskStatus::Dead, 3));
}

async fn delegate(from: &CoordinationClient, task: &Task, to: &CoordinationClient, note: &str) {
    let request = DelegateTask {
        key: task.id().to_owned(),
        token: task.token(),
        to: to.session_id().clone(),
        lease: None,
        note: Some(note.to_owned()),
        task_reason: TaskReason::Plain,
    };
    from.run(request).await.unwrap();
}

async fn delegated_claim_is_followed_without_a_slot(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let queue = env.session("queue").await.unwrap();
    let task = |title| NewTask::titled(title).max_attempts(1);
    let created = agent.create_tasks(vec![task("lands"), task("conflicts"), task("last")]);
    let created = created.await.unwrap();
    agent
        .create_task(task("after").depends_on(&created[0].key))
        .await
        .unwrap();
    let (sender, mut seen) = mpsc::unbounded_channel();
    let handler_agent = agent.clone();
    let handler_queue = queue.clone();

    let worker = agent.worker([]).until_empty().run(move |task| {
        let agent = handler_agent.clone();
        let queue = handler_queue.clone();
        let sender = sender.clone();
        async move {
            if ["lands", "conflicts"].contains(&task.title()) {
                delegate(&agent, &task, &queue, "queued").await;
            }
            sender.send(task).unwrap();
            Ok(())
        }
    });
    let landing = async {
        let lands = seen.recv().await.unwrap();
        let conflicts = seen.recv().await.unwrap();
        assert_eq!(seen.recv().await.unwrap().title(), "last");

        delegate(&queue, &conflicts, &agent, "it conflicts with main").await;
        let id = lands.detail().task.id.clone();
        let complete = CompleteTask::new(lands.id().to_owned(), id, lands.token(), None);
        queue.run(complete).await.unwrap();
    };
    let (summary, ()) = tokio::join!(worker, landing);

    let summary = summary.unwrap();
    assert_eq!((summary.completed, summary.failed, summary.lost), (3, 1, 0));
    let error = show_task(&agent, &created[1].key).await.task.record.error;
    assert_eq!(error.as_deref(), Some("it conflicts with main"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_handler_loses_its_slot_when_its_task_is_cancelled() {
    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        let agent = env.session("worker").await.unwrap();
        let keys = create_tasks(&agent, &["blocks", "next"]).await;
        let (unblock, blocked) = std::sync::mpsc::channel::<()>();
        let blocked = Arc::new(Mutex::new(blocked));
        let (started_tx, mut started_rx) = mpsc::unbounded_channel();

        let worker = agent.worker([]).until_empty().run(move |task| {
            let blocked = Arc::clone(&blocked);
            let started_tx = started_tx.clone();
            async move {
                if task.title() == "blocks" {
                    started_tx.send(()).unwrap();
                    blocked.lock().unwrap().recv().unwrap_err();
                }
                Ok(())
            }
        });
        let cancelling = async {
            started_rx.recv().await;
            agent.cancel_task(&keys[0], None).await.unwrap();
        };
        let (summary, ()) = tokio::join!(worker, cancelling);

        let summary = summary.unwrap();
        assert_eq!((summary.lost, summary.completed), (1, 1));
        drop(unblock);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_handler_loses_its_slot_when_its_lease_expires() {
    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        // It may take a heartbeat to get the runtime's timers going again.
        let agent = env.session("worker").ttl(Duration::from_secs(6)).await.unwrap();
        create_tasks(&agent, &["blocks"]).await;
        let (unblock, blocked) = std::sync::mpsc::channel::<()>();
        let blocked = Arc::new(Mutex::new(blocked));

        let worker = agent.worker([]).lease(Duration::from_millis(100)).limit(1);
        let summary = worker.run(move |_| {
            let blocked = Arc::clone(&blocked);
            async move { Ok(blocked.lock().unwrap().recv().is_err()) }
        });

        assert_eq!(summary.await.unwrap().lost, 1);
        drop(unblock);
    }
}
