//! A worker's slots save their steps in batches, and a step that follows a save may skip the check of its claim.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use agentcoord::core::ids::Csn;
use agentcoord::workflow::WorkflowError;
use agentcoord::{CoordinationClient, Error, Failure, NewTask, Task};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use tokio::sync::Barrier;

use super::{ask_model, run_once, step_names};
use crate::support::test_env::TestEnv;
use crate::support::{find_task, show_task};

const SLOTS: usize = 12;

on_both_backends!(
    slots_share_their_saves,
    a_step_that_is_not_polled_holds_up_no_other,
    a_step_does_not_start_just_after_its_client_has_cancelled_the_task,
);

async fn create_tasks(client: &CoordinationClient) -> Vec<String> {
    let tasks = (0..SLOTS).map(|number| NewTask::titled(format!("task {number}")));
    let created = client.create_tasks(tasks.collect()).await.unwrap();
    created.into_iter().map(|task| task.key).collect()
}

async fn slots_share_their_saves(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let keys = create_tasks(&agent).await;

    let barrier = Arc::new(Barrier::new(SLOTS));
    let worker = agent.worker([]).concurrency(SLOTS).until_empty().run(move |task| {
        let barrier = Arc::clone(&barrier);
        async move {
            let draft = async || {
                barrier.wait().await;
                Ok::<_, Failure>(task.title().to_owned())
            };
            task.step("draft", draft).await?;
            // The step is stored before the handler goes on.
            assert_eq!(step_names(task.client(), &task.detail().task).await, ["draft"]);
            Ok(())
        }
    });
    assert_eq!(worker.await.unwrap().completed, SLOTS as u64);

    let store = agent.store().await.unwrap();
    for (number, key) in keys.iter().enumerate() {
        let steps = store.saved_steps(&find_task(&agent, key).await.id).await.unwrap();
        assert_eq!(steps[0].value, Some(format!("\"task {number}\"")));
    }
    let events = store.events(Csn(0), 1_000).await.unwrap();
    let saves = events.iter().filter(|event| event.verb.starts_with("workflow/save"));
    assert!(saves.count() <= 4);
}

async fn a_step_that_is_not_polled_holds_up_no_other(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let keys = create_tasks(&agent).await;

    // Each handler leaves its step alone in the middle of the save, until the last one has got its result.
    let barrier = Arc::new(Barrier::new(SLOTS));
    let stopped = Arc::new(AtomicUsize::new(0));
    let worker = agent.worker([]).concurrency(SLOTS).until_empty().run(move |task| {
        let (barrier, stopped) = (Arc::clone(&barrier), Arc::clone(&stopped));
        async move {
            if task.title() == "task 0" {
                let deadline = wait::Deadline::new("the other slots");
                while stopped.load(Ordering::SeqCst) < SLOTS - 1 {
                    deadline.pause(&stopped).await;
                }
                task.step("draft", ask_model).await?;
                barrier.wait().await;
                return Ok(());
            }

            let (report_call, called) = tokio::sync::oneshot::channel();
            let mut step = Box::pin(task.step("draft", async || Ok::<_, Failure>(report_call.send(()).is_ok())));
            tokio::select! {
                biased;
                _ = called => {}
                _ = &mut step => panic!("the save took no time"),
            }
            stopped.fetch_add(1, Ordering::SeqCst);
            barrier.wait().await;
            Ok(step.await.map(drop)?)
        }
    });

    let summary = wait::for_future("the worker", worker).await.unwrap();
    assert_eq!(summary.completed, keys.len() as u64);
}

async fn a_step_does_not_start_just_after_its_client_has_cancelled_the_task(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("report").await.unwrap().key;
    let task = agent.claim_task([]).await.unwrap().unwrap();

    task.step("plan", ask_model).await.unwrap();
    agent.cancel_task(&id, None).await.unwrap();
    let paid = task.step("pay", async || -> Result<(), Failure> {
        panic!("the step has started")
    });
    assert!(matches!(paid.await, Err(WorkflowError::Backend(Error::Stale { .. }))));
}

#[tokio::test]
async fn a_cancelled_task_and_a_lost_reply_do_not_affect_the_rest_of_a_batch() {
    let server = RedisServer::start();
    let proxy = Arc::new(FaultProxy::start(server.port()));
    let (env, host) = (
        TestEnv::shared_at(&server.url()).patient(),
        TestEnv::shared_at(&proxy.url()).patient(),
    );
    let lead = env.session("lead").await.unwrap();
    let agent = host.session("worker").await.unwrap();
    let keys = create_tasks(&lead).await;
    proxy.hold_requests(Requests::containing("workflow_save"));
    proxy.cut_replies(Requests::containing("workflow_save_many").times(1));

    let calls = Arc::new(AtomicUsize::new(0));
    let barrier = Arc::new(Barrier::new(SLOTS));
    let handler = {
        let calls = Arc::clone(&calls);
        move |task: Arc<Task>| {
            let (calls, barrier) = (Arc::clone(&calls), Arc::clone(&barrier));
            async move {
                let draft = async || {
                    barrier.wait().await;
                    calls.fetch_add(1, Ordering::SeqCst);
                    Ok::<_, Failure>(task.title().to_owned())
                };
                Ok(task.step("draft", draft).await?)
            }
        }
    };
    let cancel = async {
        let is_saving = async || proxy.held() > 0 && calls.load(Ordering::SeqCst) == SLOTS;
        wait::until_async("the saves", is_saving).await;
        lead.cancel_task(&keys[SLOTS / 2], None).await.unwrap();
        proxy.release_requests();
    };
    let (summary, ()) = tokio::join!(agent.worker([]).concurrency(SLOTS).until_empty().run(handler), cancel);

    assert_eq!(summary.unwrap().completed, SLOTS as u64 - 1);
    assert_eq!((calls.load(Ordering::SeqCst), proxy.cuts()), (SLOTS, 1));
    for (number, key) in keys.iter().enumerate().filter(|(number, _)| *number != SLOTS / 2) {
        assert_eq!(show_task(&lead, key).await.result, Some(format!("\"task {number}\"")));
    }
}

#[tokio::test]
async fn large_results_stay_out_of_batches() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("report").await.unwrap().key;

    let task = run_once(&agent, &id, async |task| {
        let large = async || Ok::<_, Failure>("x".repeat(100_000));
        let steps = (0..SLOTS).map(|number| task.step(format!("part-{number}"), large));
        Ok(futures_util::future::try_join_all(steps).await.map(drop)?)
    })
    .await;

    assert_eq!(step_names(&agent, &task).await.len(), SLOTS);
    let events = agent.store().await.unwrap().events(Csn(0), 1_000).await.unwrap();
    assert!(events.iter().all(|event| event.verb != "workflow/save_many"));
}
