//! A handler never gets an error from a call that ends its run.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::{TaskInfo, TaskStatus};
use agentcoord::{CoordinationClient, Failure, Task};
use agentcoord_testkit::wait;
use futures_util::{StreamExt, stream};
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::JoinSet;

use super::{ask_model, run_once, step_names};
use crate::support::start_workflow;
use crate::support::test_env::TestEnv;

const HOUR: Duration = Duration::from_secs(3_600);

on_both_backends!(
    no_kind_of_wait_returns_before_it_is_over,
    a_refusal_lets_running_steps_save_their_results,
    a_step_that_finds_its_claim_lost_does_not_return,
);

/// What a handler has done outside its steps.
#[derive(Clone, Default)]
struct Effects(watch::Sender<Vec<&'static str>>);

impl Effects {
    fn add(&self, effect: &'static str) {
        self.0.send_modify(|effects| effects.push(effect));
    }

    fn list(&self) -> Vec<&'static str> {
        self.0.borrow().clone()
    }
}

/// Runs a new task once, and checks that its handler has had no effects.
async fn run_without_effects<F>(
    agent: &CoordinationClient,
    title: &str,
    handler: impl Fn(Arc<Task>, Effects) -> F + Send + Sync + 'static,
) -> TaskInfo
where
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let id = agent.create_task(title).await.unwrap().key;
    let effects = Effects::default();
    let shared = effects.clone();
    let task = run_once(agent, &id, move |task| handler(task, shared.clone())).await;

    assert_eq!(effects.list(), [""; 0], "{title}");
    task
}

#[tokio::test]
async fn an_order_is_not_refunded_while_it_waits_for_approval() {
    async fn handle(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        let verdict = task.approval("release", "Send the parcel").await;
        effects.add(if verdict.is_ok() { "send" } else { "refund" });
        Ok(())
    }

    let effects = Effects::default();
    let shared = effects.clone();
    let mut test = start_workflow("Parcel", move |task| handle(task, shared)).await;
    test.approve().await.unwrap();

    test.result::<()>().await.unwrap();
    assert_eq!(effects.list(), ["send"]);
}

async fn no_kind_of_wait_returns_before_it_is_over(env: &TestEnv) {
    async fn nap(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        drop(task.sleep("wait", HOUR).await);
        effects.add("after the sleep");
        Ok(())
    }

    async fn handle(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        let napping = nap(Arc::clone(&task), effects.clone());
        match task.title() {
            "receive" => drop(task.receive::<()>("wait").await),
            "section" => drop(task.section("part", || napping).await),
            "timeout" => drop(tokio::time::timeout(HOUR, napping).await),
            "join" => drop(tokio::join!(napping, task.step("beside", ask_model))),
            "join set" => drop(JoinSet::from_iter([napping]).join_all().await),
            _ => drop(task.subtasks("wait", ["part"]).await),
        }
        effects.add("at the end");
        Ok(())
    }

    let agent = env.session("worker").await.unwrap();
    for title in ["receive", "section", "timeout", "join", "join set", "subtasks"] {
        let task = run_without_effects(&agent, title, handle).await;
        assert_eq!((task.status, task.attempt), (TaskStatus::Scheduled, 0), "{title}");
    }
}

#[tokio::test]
async fn a_wait_in_a_detached_task_fails_once_the_handler_has_been_dropped() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let (sender, mut outcomes) = tokio::sync::mpsc::unbounded_channel();

    let task = run_once(&agent, &id, move |task| {
        let sender = sender.clone();
        async move {
            let (_is_alive, mut handler) = oneshot::channel::<()>();
            let detached = tokio::spawn(async move {
                let has_failed = task.sleep("pause", HOUR).await.is_err();
                let was_dropped = handler.try_recv() == Err(oneshot::error::TryRecvError::Closed);
                sender.send((has_failed, was_dropped)).unwrap();
            });
            Ok(detached.await?)
        }
    })
    .await;

    assert_eq!((task.status, task.attempt), (TaskStatus::Scheduled, 0));
    assert_eq!(outcomes.recv().await, Some((true, true)));
}

async fn a_refusal_lets_running_steps_save_their_results(env: &TestEnv) {
    async fn handle(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        let (has_started, is_refused) = (Notify::new(), Notify::new());
        let paid = task.step("paid", async || {
            has_started.notify_one();
            is_refused.notified().await;
            ask_model().await
        });
        let mistake = async {
            has_started.notified().await;
            is_refused.notify_one();
            let repeated = task.step("paid", ask_model).await;
            effects.add("after the mistake");
            repeated
        };
        tokio::try_join!(paid, mistake)?;
        Ok(())
    }

    let agent = env.session("worker").await.unwrap();
    let task = run_without_effects(&agent, "job", handle).await;

    assert!(task.error.as_ref().unwrap().contains("used twice"), "{task:?}");
    assert_eq!(step_names(&agent, &task).await, ["paid"]);
}

#[tokio::test]
async fn a_refusal_does_not_wait_for_steps_that_cannot_finish() {
    async fn repeat_name(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        drop(task.step("first", ask_model).await);
        effects.add("after the mistake");
        Ok(())
    }

    async fn handle(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        task.step("first", ask_model).await?;
        let mistake = repeat_name(Arc::clone(&task), effects);

        match task.title() {
            "nested" => task.step("outer", || task.step("inner", || mistake)).await?,
            "spawned" => {
                let spawn = || async { JoinSet::from_iter([mistake]).join_next().await.unwrap().unwrap() };
                task.step("outer", spawn).await?;
            }
            _ => {
                let may_finish = Notify::new();
                let fetch = |page: u32| {
                    let may_finish = &may_finish;
                    task.step(format!("page-{page}"), move || async move {
                        if page == 2 {
                            may_finish.notified().await;
                        }
                        ask_model().await
                    })
                };
                let mut pages = stream::iter([fetch(1), fetch(2)]).buffered(2);
                pages.next().await.unwrap()?;
                may_finish.notify_one();
                mistake.await?;
            }
        }
        Ok(())
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    for title in ["nested", "spawned", "buffered"] {
        let task = run_without_effects(&agent, title, handle).await;
        assert!(task.error.as_ref().unwrap().contains("used twice"), "{task:?}");
    }
}

async fn a_step_that_finds_its_claim_lost_does_not_return(env: &TestEnv) {
    async fn handle(task: Arc<Task>, effects: Effects) -> Result<(), Failure> {
        // The worker lets a handler carry on after this, so only the step can stop it.
        task.release().await?;
        drop(task.step("charge", ask_model).await);
        effects.add("after the step");
        Ok(())
    }

    let agent = env.session("worker").await.unwrap();
    let task = run_without_effects(&agent, "job", handle).await;
    assert_eq!((task.status, task.attempt), (TaskStatus::Pending, 0));
}

#[tokio::test]
async fn without_a_worker_a_refusal_is_an_error() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();

    task.step("plan", ask_model).await.unwrap();
    let repeated = wait::for_future("the refusal", task.step("plan", ask_model)).await;
    assert!(repeated.unwrap_err().is_fatal());
}
