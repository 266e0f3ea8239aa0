//! Every call that waits keeps the promise in its "Cancel safety" section, wherever it's cancelled.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use agentcoord::approval::{Ballot, Decision};
use agentcoord::messaging::StreamItem;
use agentcoord::task::TaskStatus;
use agentcoord::{CoordinationClient, Error, NewTask};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use futures_util::FutureExt;

use crate::support::test_env::TestEnv;

on_both_backends!(
    approval_is_consumed_exactly_once,
    locks_and_permits_are_never_left_behind,
    claims_never_strand_a_task_or_use_up_an_attempt,
    streams_lose_and_repeat_nothing,
    read_only_waits_can_be_repeated,
);

const ROUNDS: usize = 20;

/// Runs a future, and drops it at a random point: either as it's woken up, or right after it has been polled.
async fn cancel<F: IntoFuture>(random: &mut Random, future: F) -> Option<F::Output> {
    let mut future = pin!(future.into_future());
    let max_points = 2 << random.below(5);
    let mut points = random.below(max_points) + 1;
    let mut is_cancelled = move || points.checked_sub(1).map(|left| points = left).is_none();

    poll_fn(|context| {
        if is_cancelled() {
            return Poll::Ready(None);
        }
        match future.as_mut().poll(context) {
            Poll::Pending if is_cancelled() => Poll::Ready(None),
            poll => poll.map(Some),
        }
    })
    .await
}

/// Cancels and repeats a call until it finishes, as a `select!` loop does.
async fn repeat<T>(random: &mut Random, mut call: impl AsyncFnMut() -> T) -> T {
    loop {
        if let Some(outcome) = cancel(random, call()).await {
            return outcome;
        }
        tokio::task::yield_now().await;
    }
}

/// Waits until the session has withdrawn its dropped requests, which a new lock request does first.
async fn wait_for_withdrawals(client: &CoordinationClient) {
    let lock = client.lock_file("@unrelated").wait(TEST_TIMEOUT).await.unwrap();
    lock.release().await.unwrap();
}

async fn approval_is_consumed_exactly_once(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let mut one = Random::new(1);
    let mut two = Random::new(2);

    for _ in 0..ROUNDS {
        let approval = client.request_approval("deploy", "Ship it").await.unwrap();
        let approve = async {
            let request = approval.look().await.unwrap();
            client
                .connection()
                .vote("ada", &request, Ballot::approve())
                .await
                .unwrap();
        };
        let (first, second, ()) = tokio::join!(
            repeat(&mut one, async || approval.decision().await.unwrap()),
            repeat(&mut two, async || approval.decision_within(TEST_TIMEOUT).await.unwrap()),
            approve,
        );

        let decisions = [first, second];
        assert!(decisions.contains(&Decision::Approved), "{decisions:?}");
        assert!(decisions.contains(&Decision::ConsumedBefore), "{decisions:?}");
    }
}

async fn locks_and_permits_are_never_left_behind(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let rival = env.session("rival").await.unwrap();
    let mut random = Random::new(3);

    for round in 0..ROUNDS * 2 {
        let lock = rival.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();
        let permit = rival.semaphore("model", 1).acquire().await.unwrap();
        let hand_over = async { (lock.release().await.unwrap(), permit.release().await.unwrap()) };
        let request = async {
            match round % 2 {
                0 => client.lock_file("a").wait(TEST_TIMEOUT).await?.release().await,
                _ => client.semaphore("model", 1).acquire().await?.release().await,
            }
        };
        tokio::join!(cancel(&mut random, request), hand_over)
            .0
            .transpose()
            .unwrap();

        tokio::join!(wait_for_withdrawals(&client), wait_for_withdrawals(&rival));
        let locks = client.store().await.unwrap().locks().list().await.unwrap();
        assert!(locks.is_empty(), "round {round}: {locks:?}");
    }
}

async fn claims_never_strand_a_task_or_use_up_an_attempt(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let mut random = Random::new(4);

    for round in 0..ROUNDS * 2 {
        // A dropped worker withdraws its claim in the background, so it mustn't be offered the next round's tasks.
        let tag = &*format!("round-{round}");
        let ids = client
            .create_tasks(["Work"; 2].map(|title| NewTask::titled(title).tag(tag)).into())
            .await
            .unwrap();
        let abandoned = async {
            match round % 3 {
                0 => client.claim_task(tag).wait(TEST_TIMEOUT).await,
                1 => client.claim_task_by_id(ids[0].id()).await.map(Some),
                _ => client
                    .worker(tag)
                    .until_empty()
                    .run(async |task| Ok(task.attempt()))
                    .await
                    .map(|_| None),
            }
        };
        if let Some(task) = cancel(&mut random, abandoned).await.transpose().unwrap().flatten() {
            task.release().await.unwrap();
        }

        // A task that was stranded would make this wait forever.
        let finish = client.worker(tag).run(async |task| Ok(task.attempt()));
        tokio::select! {
            stopped = finish => panic!("the worker has stopped: {stopped:?}"),
            outcomes = client.wait_tasks(&ids).timeout(TEST_TIMEOUT) => {
                for outcome in outcomes.unwrap() {
                    assert_eq!(outcome.result::<u32>().unwrap(), 1, "round {round}");
                }
            }
        }
    }
}

async fn streams_lose_and_repeat_nothing(env: &TestEnv) {
    let reader = env.session("reader").await.unwrap();
    let writer = env.session("writer").await.unwrap();
    let thread = writer.post_thread("News", "0").to("@reader").await.unwrap().thread;
    let mut mailbox = reader.mailbox();
    let mut events = reader.events(None).await.unwrap();
    let mut raw_events = reader.connection().events(None);
    raw_events.begin().await.unwrap();

    let write = async {
        for number in 1..=ROUNDS {
            writer.reply(&thread, number.to_string()).to("@reader").await.unwrap();
        }
    };
    let read = async {
        let mut random = Random::new(5);
        let mut last = [None; 2];
        for number in 0..ROUNDS {
            let mail = repeat(&mut random, async || mailbox.next().await.unwrap()).await;
            assert_eq!(mail.message.content.parse(), Ok(number));

            let event = repeat(&mut random, async || events.next().await.unwrap()).await;
            let raw_event = repeat(&mut random, async || raw_events.next().await.unwrap()).await;
            for (item, last) in [event, raw_event].into_iter().zip(&mut last) {
                let StreamItem::Event(event) = item else {
                    panic!("{item:?}")
                };
                assert!(last.replace(event.csn.0).is_none_or(|last| event.csn.0 == last + 1));
            }
        }
    };
    tokio::join!(write, read);
}

async fn read_only_waits_can_be_repeated(env: &TestEnv) {
    let observer = env.session("observer").await.unwrap();
    let mut random = Random::new(6);

    for _ in 0..ROUNDS / 4 {
        let client: CoordinationClient = env.session("agent").await.unwrap();
        let id = client.create_task("Work").await.unwrap();
        let task = client.claim_task([]).await.unwrap().unwrap();
        let lock = client.lock_file("a").await.unwrap();

        let (outcome, cancelled) = tokio::join!(
            repeat(&mut random, async || observer.wait_task(&id).await.unwrap()),
            observer.cancel_task(id.id(), None),
        );
        cancelled.unwrap();
        assert!(matches!(outcome.result::<()>(), Err(Error::NoResult { .. })));
        repeat(&mut random, async || task.lost().await).await;

        cancel(&mut random, client.close()).await.transpose().unwrap();
        repeat(&mut random, async || client.lost().await).await;
        repeat(&mut random, async || lock.lost().await).await;

        let store = observer.store().await.unwrap();
        assert!(store.locks().list().await.unwrap().is_empty());
        assert_eq!(observer.task(id.id()).await.unwrap().task.status, TaskStatus::Cancelled);
    }
}

#[tokio::test]
async fn wait_cancelled_during_an_outage_does_not_consume_the_approval() {
    let mut server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let client = env.session("agent").patience(Duration::from_millis(500)).await.unwrap();
    let approval = client.request_approval("deploy", "Ship it").await.unwrap();

    server.kill9();
    client.create_task("Notices the outage").await.unwrap_err();
    assert!(approval.decision().now_or_never().is_none());

    // No task should still be trying to consume the approval.
    wait::until_async("all tasks to stop", async || {
        tokio::runtime::Handle::current().metrics().num_alive_tasks() == 0
    })
    .await;
}
