//! Nothing is left waiting or claimed when a session closes or a callback panics.

use std::time::Duration;

use agentcoord::task::TaskStatus;
use agentcoord::{Error, Failure, NewTask, Noun, Result};
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::cloning;
use crate::support::test_env::TestEnv;

on_both_backends!(
    closing_a_session_ends_its_waits,
    closed_session_can_still_read,
    closing_only_releases_a_workers_tasks_for_free,
    close_by_a_handler_counts_as_a_crash,
    panic_in_a_callback_leaves_no_task_claimed,
);

fn is_closed<T>(outcome: &Result<T>) -> bool {
    matches!(
        outcome,
        Err(Error::Stale {
            noun: Noun::Session,
            ..
        })
    )
}

async fn closing_a_session_ends_its_waits(env: &TestEnv) {
    let sibling = env.session("sibling").await.unwrap();
    let _held = sibling.lock_file("a").await.unwrap();
    let client = env.session("agent").await.unwrap();
    let task = client.create_task("Never runs").await.unwrap();
    let approval = client.request_approval("deploy", "Ship it").await.unwrap();
    let mut mailbox = client.mailbox();
    let mut events = client.events(None).await.unwrap();

    // The first round is waiting as the session closes, and the second starts afterwards.
    for _ in 0..2 {
        let last_event = async {
            loop {
                events.next().await?;
            }
        };
        let waits = async {
            tokio::join!(
                async { client.wait_task(&task).await.map(drop) },
                async { approval.decision().await.map(drop) },
                async { mailbox.next().await.map(drop) },
                async { client.lock_file("a").wait(TEST_TIMEOUT).await.map(drop) },
                async { client.claim_task("none").wait(TEST_TIMEOUT).await.map(drop) },
                last_event,
            )
        };
        let close = async {
            wait::until_async("a lock waiter", async || {
                if client.is_lost() {
                    return true;
                }
                sibling.store().await.unwrap().now().await.unwrap().0.lock_waiters > 0
            })
            .await;
            client.close().await
        };

        let (waits, closed) = tokio::join!(tokio::time::timeout(TEST_TIMEOUT, waits), close);
        closed.unwrap();
        let outcomes: [Result<()>; 6] = waits.unwrap().into();
        assert!(outcomes.iter().all(is_closed), "{outcomes:?}");
    }
}

async fn closing_only_releases_a_workers_tasks_for_free(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let ids = client
        .create_tasks(["Work"; 3].map(NewTask::titled).into())
        .await
        .unwrap();
    let _own = client.claim_task([]).await.unwrap().unwrap();

    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
    let mut worker = Box::pin(client.worker([]).concurrency(4).run(cloning(async move |_| {
        started.send(()).unwrap();
        std::future::pending::<Result<(), Failure>>().await
    })));
    for _ in 0..2 {
        tokio::select! {
            stopped = &mut worker => panic!("{stopped:?}"),
            _ = starts.recv() => {}
        }
    }

    // Nothing polls the worker in the meantime.
    client.close().await.unwrap();
    assert!(is_closed(&worker.await));

    for (id, crashes) in ids.iter().zip([1, 0, 0]) {
        let task = client.task(id.id()).await.unwrap().task;
        assert_eq!(
            (task.status, task.attempt, task.crashes),
            (TaskStatus::Pending, 0, crashes)
        );
    }
}

async fn close_by_a_handler_counts_as_a_crash(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let id = client.create_task("Quits").await.unwrap();

    let own = client.clone();
    assert!(is_closed(
        &client.worker([]).run(cloning(async move |_| own.close().await)).await
    ));
    assert_eq!(client.task(id.id()).await.unwrap().task.crashes, 1);
}

async fn closed_session_can_still_read(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let mut events = client.events(None).await.unwrap();
    let ids = client
        .create_tasks(["Work"; 2].map(NewTask::titled).into())
        .await
        .unwrap();
    client.claim_task([]).await.unwrap().unwrap().complete(7).await.unwrap();
    client.close().await.unwrap();

    assert_eq!(client.wait_task(&ids[0]).await.unwrap().result::<u8>().unwrap(), 7);
    assert_eq!(client.wait_tasks(&ids).any().await.unwrap().len(), 2);
    assert!(
        !client
            .wait_task(&ids[1])
            .timeout(Duration::ZERO)
            .await
            .unwrap()
            .is_finished()
    );
    events.next().await.unwrap();
}

async fn panic_in_a_callback_leaves_no_task_claimed(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    for slots in [1, 3] {
        let ids = client
            .create_tasks(["Work"; 5].map(NewTask::titled).into())
            .await
            .unwrap();

        let worker = client
            .worker([])
            .concurrency(slots)
            .on_fate(|_, _| panic!("in the callback"));
        let stopped = worker.run(async |_| Err::<(), _>(Failure::fatal("broken"))).await;
        assert!(matches!(stopped, Err(Error::Backend { .. })), "{stopped:?}");

        let counts = client.store().await.unwrap().now().await.unwrap().0;
        assert_eq!(counts.claimed, 0, "{ids:?}");
    }
}
