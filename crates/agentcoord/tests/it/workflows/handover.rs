//! A stopping worker hands each task over at its next new step or wait.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::{TaskInfo, TaskStatus};
use agentcoord::workflow::WorkflowError;
use agentcoord::{CoordinationClient, Failure, Task};
use agentcoord_testkit::wait;
use futures_util::{StreamExt, stream};
use tokio::sync::{Notify, oneshot, watch};

use super::{ask_model, run_once, step_names};
use crate::support::find_task;
use crate::support::test_env::TestEnv;

on_both_backends!(
    the_handler_is_dropped_at_its_next_step_without_seeing_an_error,
    a_new_wait_is_left_to_the_next_worker,
    a_handler_with_no_steps_left_completes,
    a_running_step_finishes_along_with_the_steps_inside_it,
    a_timeout_around_a_held_step_changes_nothing,
    a_loop_over_a_buffered_stream_loses_no_step,
    a_step_in_a_detached_task_fails_once_the_handler_has_been_dropped,
);

/// Lets a handler stop its own worker.
#[derive(Clone, Default)]
struct Deploy {
    has_begun: Arc<Notify>,
    is_stopping: watch::Sender<bool>,
}

impl Deploy {
    /// Returns once the worker is stopping.
    async fn begin(&self) -> Result<(), Failure> {
        self.has_begun.notify_one();
        self.is_stopping
            .subscribe()
            .wait_for(|is_stopping| *is_stopping)
            .await?;
        Ok(())
    }
}

/// Runs a new task in a worker whose grace period never ends, and returns the task once that has stopped.
async fn run_until_deploy<F>(
    agent: &CoordinationClient,
    handler: impl Fn(Arc<Task>, Deploy) -> F + Send + Sync + 'static,
) -> TaskInfo
where
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let id = agent.create_task("deployed").await.unwrap().key;
    let deploy = Deploy::default();
    let Deploy { has_begun, is_stopping } = deploy.clone();

    let worker = agent
        .worker([])
        .until(async move { has_begun.notified().await })
        .release_when(async move {
            is_stopping.send_replace(true);
            std::future::pending::<()>().await;
        })
        .run(move |task| handler(task, deploy.clone()));
    wait::for_future("the worker to stop", worker).await.unwrap();
    find_task(agent, &id).await
}

async fn assert_handed_over(agent: &CoordinationClient, task: &TaskInfo, steps: &[&str]) {
    assert_eq!((task.status, task.attempt), (TaskStatus::Pending, 0));
    assert_eq!(step_names(agent, task).await, steps);
}

async fn the_handler_is_dropped_at_its_next_step_without_seeing_an_error(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    let task = run_until_deploy(&agent, async |task: Arc<Task>, deploy: Deploy| {
        task.section("first", || task.step("send", || deploy.begin())).await?;
        task.progress("sent", None).await?;
        let outcome = task.step("charge", ask_model).await;
        task.progress(format!("got {outcome:?}"), None).await?;
        Ok(())
    })
    .await;

    assert_handed_over(&agent, &task, &["send", "first"]).await;
    assert!(!format!("{task:?}").contains("got "), "{task:?}");
}

async fn a_new_wait_is_left_to_the_next_worker(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    let task = run_until_deploy(&agent, async |task: Arc<Task>, deploy: Deploy| {
        task.step("send", || deploy.begin()).await?;
        Ok(task.sleep("pause", Duration::from_secs(3600)).await?)
    })
    .await;

    assert_handed_over(&agent, &task, &["send"]).await;
}

async fn a_handler_with_no_steps_left_completes(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    let task = run_until_deploy(&agent, async |task: Arc<Task>, deploy: Deploy| {
        task.step("send", || deploy.begin()).await?;
        Ok(task.progress("sent", None).await?)
    })
    .await;

    assert_eq!(task.status, TaskStatus::Completed);
}

async fn a_running_step_finishes_along_with_the_steps_inside_it(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    let task = run_until_deploy(&agent, async |task: Arc<Task>, deploy: Deploy| {
        let may_continue = Notify::new();
        let running = task.step("outer", || async {
            deploy.begin().await?;
            may_continue.notified().await;
            task.step("inner", ask_model).await?;

            let task = Arc::clone(&task);
            tokio::spawn(async move { task.step("spawned", ask_model).await }).await??;
            Ok::<_, Failure>(())
        });
        let new = async {
            drop(
                deploy
                    .is_stopping
                    .subscribe()
                    .wait_for(|is_stopping| *is_stopping)
                    .await,
            );
            may_continue.notify_one();
            task.step("new", ask_model).await
        };
        tokio::try_join!(running, new)?;
        Ok(())
    })
    .await;

    assert_handed_over(&agent, &task, &["inner", "spawned", "outer"]).await;
}

async fn a_timeout_around_a_held_step_changes_nothing(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    let task = run_until_deploy(&agent, async |task: Arc<Task>, deploy: Deploy| {
        let has_timed_out = Notify::new();
        let running = task.step("slow", || async {
            deploy.begin().await?;
            has_timed_out.notified().await;
            Ok::<_, Failure>(())
        });
        let quick = async {
            drop(
                deploy
                    .is_stopping
                    .subscribe()
                    .wait_for(|is_stopping| *is_stopping)
                    .await,
            );
            drop(tokio::time::timeout(Duration::from_millis(50), task.step("quick", ask_model)).await);
            has_timed_out.notify_one();
        };
        Ok(tokio::join!(running, quick).0?)
    })
    .await;
    assert_handed_over(&agent, &task, &["slow"]).await;

    // A saved cancellation would leave the step pending, and then add a warning.
    let task = run_once(&agent, &task.key, async |task: Arc<Task>| {
        tokio::try_join!(
            task.step("slow", async || Ok::<_, Failure>(())),
            task.step("quick", ask_model)
        )?;
        Err::<(), _>(Failure::fatal("both have finished"))
    })
    .await;
    assert_eq!(task.error.as_deref(), Some("both have finished"));
    assert_eq!(step_names(&agent, &task).await, ["slow", "quick"]);
}

async fn a_loop_over_a_buffered_stream_loses_no_step(env: &TestEnv) {
    async fn fetch(task: Arc<Task>, deploy: Deploy, is_stored: Arc<Notify>, page: u32) -> Result<u32, WorkflowError> {
        let download = async {
            if page == 1 {
                deploy
                    .is_stopping
                    .subscribe()
                    .wait_for(|is_stopping| *is_stopping)
                    .await?;
            } else {
                deploy.begin().await?;
                is_stored.notified().await;
            }
            Ok::<_, Failure>(page)
        };
        task.step(format!("fetch-{page}"), || download).await
    }

    let agent = env.session("worker").await.unwrap();
    let task = run_until_deploy(&agent, async |task: Arc<Task>, deploy: Deploy| {
        let is_stored = Arc::new(Notify::new());
        let fetches = (1..=2).map(|page| fetch(Arc::clone(&task), deploy.clone(), Arc::clone(&is_stored), page));
        let mut pages = stream::iter(Vec::from_iter(fetches)).buffered(2);
        while let Some(page) = pages.next().await {
            // The other step is now ready to finish, but isn't polled until this one has.
            is_stored.notify_one();
            task.step(format!("store-{}", page?), ask_model).await?;
        }
        Ok(())
    })
    .await;

    assert_handed_over(&agent, &task, &["fetch-1", "store-1", "fetch-2"]).await;
}

async fn a_step_in_a_detached_task_fails_once_the_handler_has_been_dropped(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let (sender, mut outcomes) = tokio::sync::mpsc::unbounded_channel();

    let task = run_until_deploy(&agent, move |task, deploy| {
        let sender = sender.clone();
        async move {
            deploy.begin().await?;
            let (_is_alive, mut handler) = oneshot::channel::<()>();
            tokio::spawn(async move {
                let has_failed = task.step("detached", ask_model).await.is_err();
                let was_dropped = handler.try_recv() == Err(oneshot::error::TryRecvError::Closed);
                sender.send((has_failed, was_dropped)).unwrap();
            });
            std::future::pending().await
        }
    })
    .await;

    assert_handed_over(&agent, &task, &[]).await;
    assert_eq!(outcomes.recv().await, Some((true, true)));
}
