//! Workers: how many tasks they run at once, and when they're finished.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::agent::Deregister;
use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::task::TaskStatus;
use agentcoord::{Failure, NewTask};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use tokio::sync::Barrier;

use crate::support::log::Log;
use crate::support::test_env::TestEnv;
use crate::support::{cloning, show_task, wait_for_claimant};
use crate::worker::create_tasks;

on_both_backends!(
    until_empty_uses_all_slots_for_the_tasks_that_one_task_unblocks,
    until_empty_leaves_no_link_of_a_chain_behind,
    until_empty_runs_the_subtasks_that_a_running_task_waits_for,
    until_done_waits_for_another_workers_task_but_not_for_a_dead_one,
    until_done_waits_for_its_own_blocked_task_and_no_other,
    until_done_ignores_delayed_tasks_that_it_could_never_run,
    until_done_waits_for_its_own_delayed_task_behind_many_others,
    until_done_waits_for_a_delayed_dependency,
    until_empty_finds_its_task_behind_a_backlog_of_deadlines,
    task_that_has_to_run_alone_waits_without_idling_other_slots,
    task_that_kills_its_worker_takes_no_other_task_with_it,
    crashes_still_count_for_a_plain_claim_beside_a_worker,
    task_that_timed_out_under_another_worker_does_not_run_alone,
);

async fn until_empty_uses_all_slots_for_the_tasks_that_one_task_unblocks(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    for limit in [u64::MAX, 5] {
        let setup = create_tasks(&agent, &["setup"]).await;
        let parts = (0..4).map(|_| NewTask::titled("part").depends_on(&setup[0]));
        agent.create_tasks(parts.collect()).await.unwrap();
        let barrier = Arc::new(Barrier::new(4));

        let worker = agent.worker([]).concurrency(4).limit(limit).until_empty();
        let summary = worker.run(move |task| {
            let barrier = Arc::clone(&barrier);
            async move {
                if task.title() == "part" {
                    barrier.wait().await;
                }
                Ok(())
            }
        });
        assert_eq!(summary.await.unwrap().completed, 5);
    }
}

async fn until_empty_leaves_no_link_of_a_chain_behind(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let mut last = agent.create_task("link").await.unwrap().key;
    for _ in 1..30 {
        let link = NewTask::titled("link").depends_on(last);
        last = agent.create_task(link).await.unwrap().key;
    }

    let worker = agent.worker([]).concurrency(8).until_empty();
    let summary = worker.run(|task| async move { Ok(task.attempt()) }).await.unwrap();

    assert_eq!(summary.completed, 30);
    assert_eq!(show_task(&agent, &last).await.result.as_deref(), Some("1"));
}

async fn until_empty_runs_the_subtasks_that_a_running_task_waits_for(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    create_tasks(&agent, &["parent"]).await;
    let client = agent.clone();

    let worker = agent.worker([]).concurrency(2).until_empty().run(move |task| {
        let client = client.clone();
        async move {
            if task.title() == "parent" {
                wait_for_claimant(&client).await;
                let child = client.create_task("child").await?;
                client.wait_task(&child.key).await?;
            }
            Ok(())
        }
    });

    assert_eq!(worker.await.unwrap().completed, 2);
}

async fn until_done_waits_for_another_workers_task_but_not_for_a_dead_one(env: &TestEnv) {
    let builder = env.session("builder").await.unwrap();
    let tester = env.session("tester").await.unwrap();
    let mut builds = Vec::new();
    for key in create_tasks(&builder, &["good", "bad"]).await {
        let test = NewTask::titled("test").tag("test").depends_on(&key);
        builder.create_task(test).await.unwrap();
        builds.push(builder.claim_task_by_id(&key).await.unwrap());
    }

    let worker = tester.worker("test").until_done().run(|_| async { Ok(()) });
    let building = async {
        wait_for_claimant(&builder).await;
        builds[1].fail(Failure::fatal("broken")).await.unwrap();
        builds[0].complete(()).await.unwrap();
    };
    let (summary, ()) = tokio::join!(worker, building);

    assert_eq!(summary.unwrap().completed, 1);
}

async fn until_done_waits_for_its_own_blocked_task_and_no_other(env: &TestEnv) {
    let mut log = Log::open();
    let builder = env.session("builder").await.unwrap();
    let tester = env.session("tester").await.unwrap();
    let keys = create_tasks(&builder, &["build", "unrelated"]).await;
    let test = NewTask::titled("test").tag("test").depends_on(&keys[0]);
    let test = builder.create_task(test).await.unwrap().key;
    let unrelated = NewTask::titled("also unrelated").depends_on(&keys[1]);
    builder.create_task(unrelated).await.unwrap();

    let worker = tester.worker("test").until_done().run(|_| async { Ok(()) });
    let building = async {
        log.wait_for_line(&format!("dependencies of task {test}")).await;
        let build = builder.claim_task_by_id(&keys[0]).await.unwrap();
        build.complete(()).await.unwrap();
    };
    let (summary, ()) = tokio::join!(worker, building);

    assert_eq!(summary.unwrap().completed, 1);
}

const DAY: Duration = Duration::from_secs(86_400);

async fn until_done_ignores_delayed_tasks_that_it_could_never_run(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let reminder = NewTask::titled("remind").tag("mail").delay(DAY);
    agent.create_task(reminder).await.unwrap();
    let training = NewTask::titled("train").tag("plan").requires("gpu").delay(DAY);
    agent.create_task(training).await.unwrap();
    let snoozed = agent.create_task(NewTask::titled("poll").tag("poll")).await.unwrap();
    let snoozed = agent.claim_task_by_id(&snoozed.key).await.unwrap();
    snoozed.snooze(DAY, "not yet").await.unwrap();
    agent.create_task(NewTask::titled("plan").tag("plan")).await.unwrap();

    let worker = agent.worker("plan").until_done().run(|_| async { Ok(()) });

    assert_eq!(wait::for_future("the worker", worker).await.unwrap().completed, 1);
}

async fn until_done_waits_for_its_own_delayed_task_behind_many_others(env: &TestEnv) {
    let mut log = Log::open();
    let agent = env.session("worker").await.unwrap();
    let others = (0..100).map(|_| NewTask::titled("train").requires("gpu").delay(DAY));
    agent.create_tasks(others.collect()).await.unwrap();
    let own = agent.create_task(NewTask::titled("own").delay(DAY)).await.unwrap().key;

    let worker = agent.worker([]).until_done().run(|_| async { Ok(()) });
    let cancelling = async {
        log.wait_for_line(&format!("waiting for task {own}")).await;
        agent.cancel_task(&own, None).await.unwrap();
    };
    let (summary, ()) = tokio::join!(worker, cancelling);

    assert_eq!(summary.unwrap().completed, 0);
}

async fn until_done_waits_for_a_delayed_dependency(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let build = NewTask::titled("build").tag("build").delay(Duration::from_millis(500));
    let build = agent.create_task(build).await.unwrap().key;
    let test = NewTask::titled("test").tag("test").depends_on(&build);
    agent.create_task(test).await.unwrap();

    let tester = agent.worker("test").until_done().run(|_| async { Ok(()) });
    let builder = agent.worker("build").until_done().run(|_| async { Ok(()) });
    let (tested, built) = tokio::join!(tester, builder);

    assert_eq!((tested.unwrap().completed, built.unwrap().completed), (1, 1));
}

async fn until_empty_finds_its_task_behind_a_backlog_of_deadlines(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let first = create_tasks(&agent, &["first"]).await.remove(0);
    let tags = std::iter::repeat_n("other", 1_500).chain(["own"]);
    let tasks: Vec<_> = tags
        .map(|tag| NewTask::titled(tag).tag(tag).depends_on(&first))
        .collect();
    for batch in tasks.chunks(500) {
        agent.create_tasks(batch.to_vec()).await.unwrap();
    }
    // One transaction only unblocks a few of its dependents, and the rest are due at once.
    let first = agent.claim_task_by_id(&first).await.unwrap();
    first.complete(()).await.unwrap();

    let worker = agent.worker("own").until_empty().run(|_| async { Ok(()) });

    assert_eq!(worker.await.unwrap().completed, 1);
}

async fn task_that_has_to_run_alone_waits_without_idling_other_slots(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let suspect = create_tasks(&agent, &["suspect"]).await.remove(0);
    for _ in 0..2 {
        let crashing = env.session("crashing").await.unwrap();
        crashing.claim_task_by_id(&suspect).await.unwrap().detach();
        crashing.close().await.unwrap();
    }
    // The worker only gets the suspect once it's running the long task.
    let held = Arc::new(agent.claim_task_by_id(&suspect).await.unwrap());
    create_tasks(&agent, &["long"]).await;
    let client = agent.clone();

    let worker = agent.worker([]).concurrency(3).until_empty().run(move |task| {
        let client = client.clone();
        let held = Arc::clone(&held);
        async move {
            if task.title() == "long" {
                held.release().await?;
                let other = client.create_task("other").await?;
                client.wait_task(&other.key).await?;
            }
            if task.title() == "suspect" {
                let (counts, _) = client.store().await?.now().await?;
                assert_eq!(counts.claimed + counts.in_progress, 1);
            }
            Ok(())
        }
    });

    assert_eq!(worker.await.unwrap().completed, 3);
}

async fn task_that_kills_its_worker_takes_no_other_task_with_it(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let keys = create_tasks(&lead, &["healthy", "kills", "healthy", "kills", "healthy"]).await;
    // All five are claimed when the first worker dies. To the backend, a session that ends is a worker that died.
    let first = env.session("worker").await.unwrap();
    for key in &keys {
        first.claim_task_by_id(key).await.unwrap().detach();
    }
    first.close().await.unwrap();

    loop {
        let agent = env.session("worker").await.unwrap();
        let client = agent.clone();
        let worker = agent.worker([]).concurrency(5).until_empty().run(move |task| {
            let client = client.clone();
            async move {
                if task.title() == "kills" {
                    client.close().await?;
                }
                // Long enough to be caught up in a crash.
                tokio::time::sleep(Duration::from_millis(100)).await;
                Ok(())
            }
        });
        if worker.await.is_ok() {
            break;
        }
    }

    for key in &keys {
        let task = show_task(&lead, key).await.task;
        let expected = match task.title.as_str() {
            "kills" => (TaskStatus::Dead, 3),
            _ => (TaskStatus::Completed, 1),
        };
        assert_eq!((task.status, task.crashes), expected);
    }
}

async fn task_that_timed_out_under_another_worker_does_not_run_alone(env: &TestEnv) {
    let old = env.session("old").await.unwrap();
    let tasks = create_tasks(&old, &["slow"]).await;
    // With the longer lease, it takes a heartbeat to show that the worker is still there.
    for lease in [1, limits::TIMEOUT_WINDOW + 500] {
        let claim = old.claim_task([]).lease(Duration::from_millis(lease));
        claim.await.unwrap().unwrap().lost().await;
    }
    create_tasks(&old, &["other"]).await;

    let barrier = Arc::new(Barrier::new(2));
    let agent = env.session("new").await.unwrap();
    let worker = agent
        .worker([])
        .concurrency(2)
        .until_empty()
        .run(cloning(async move |_| {
            barrier.wait().await;
            anyhow::Ok(())
        }));

    assert_eq!(wait::for_future("both tasks", worker).await.unwrap().completed, 2);
    let slow = show_task(&agent, &tasks[0]).await;
    assert_eq!(slow.task.crashes, 2);
    assert!(
        slow.failed_attempts
            .iter()
            .all(|attempt| attempt.reason.starts_with("timed out"))
    );
}

/// Has a session end while it holds a task, which is a crash to the backend.
async fn crash_once(env: &TestEnv, key: &str) {
    let crashing = env.session("crashing").await.unwrap();
    crashing.claim_task_by_id(key).await.unwrap().detach();
    crashing.close().await.unwrap();
}

#[tokio::test]
async fn crash_does_not_count_against_a_task_that_was_about_to_be_put_back() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let lead = env.session("lead").await.unwrap();
    let suspect = create_tasks(&lead, &["suspect"]).await.remove(0);
    crash_once(&env, &suspect).await;

    // With a second slot that's claiming too, the worker has to put the task back first.
    let proxy = FaultProxy::start(server.port());
    proxy.hold_requests(Requests::containing("task/release"));
    let host = TestEnv::shared_at(&proxy.url()).patient();
    let agent = host.session("worker").await.unwrap();
    let working = tokio::spawn(agent.worker([]).concurrency(2).run(|_| async { Ok(()) }));
    wait::until_async("the worker to put the task back", async || proxy.held() > 0).await;

    let die = Deregister { reason: None };
    let actor = Actor::Session(agent.session_id().clone());
    lead.connection().run(&actor, die).await.unwrap();

    let task = show_task(&lead, &suspect).await.task;
    assert_eq!((task.status, task.crashes), (TaskStatus::Pending, 1));
    working.abort();
}

async fn crashes_still_count_for_a_plain_claim_beside_a_worker(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let suspect = create_tasks(&lead, &["suspect"]).await.remove(0);
    crash_once(env, &suspect).await;

    let agent = env.session("both").await.unwrap();
    let worker = agent.worker("other").until_empty();
    worker.run(|_| async { Ok(()) }).await.unwrap();
    agent.claim_task([]).await.unwrap().unwrap().detach();
    agent.close().await.unwrap();

    assert_eq!(show_task(&lead, &suspect).await.task.crashes, 2);
}
