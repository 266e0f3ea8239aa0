//! A wait can't win a race against steps, so a handler that tries one is stopped.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::Ballot;
use agentcoord::task::TaskStatus;
use agentcoord::{Failure, Task};
use futures_util::FutureExt;
use futures_util::future::select_all;

use super::{HOUR, ask_model, run_once, step_names, vote_on};
use crate::support::test_env::TestEnv;

#[tokio::test]
async fn a_timer_that_is_raced_against_a_step_fails_the_task() {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        let slow = async || {
            tokio::time::sleep(Duration::from_millis(500)).await;
            ask_model().await
        };
        let step = task.step("slow", slow).map(|result| result.map(drop)).boxed();
        let wait = task.sleep("deadline", Duration::from_millis(1)).boxed();
        let racing = if task.title() == "wait first" {
            [wait, step]
        } else {
            [step, wait]
        };
        let (won, ..) = select_all(racing).await;
        Ok(won?)
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    for title in ["wait first", "step first"] {
        let id = agent.create_task(title).await.unwrap().key;
        let task = run_once(&agent, &id, handle).await;

        assert_eq!((task.status, task.attempt), (TaskStatus::Failed, 1), "{title}");
        let error = task.error.clone().unwrap();
        assert!(error.starts_with("the handler dropped `deadline`"), "{error}");
        assert!(error.contains("give it a timeout"), "{error}");
    }
}

#[tokio::test]
async fn a_stop_message_that_was_ignored_stops_the_next_step() {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        for turn in 1..=3 {
            tokio::select! {
                biased;
                answer = task.step(format!("turn-{turn}"), ask_model) => drop(answer?),
                stop = task.receive::<()>(format!("stop-{turn}")) => return Ok(stop?),
            }
        }
        Ok(())
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("chat").await.unwrap().key;
    agent.send_to_task(&id, ()).await.unwrap();
    let task = run_once(&agent, &id, handle).await;

    assert!(task.error.as_ref().unwrap().contains("dropped `stop-1`"), "{task:?}");
    assert!(!step_names(&agent, &task).await.contains(&"turn-2".to_owned()));
    let unread = agent.store().await.unwrap().unread_messages(&task.id).await.unwrap();
    assert_eq!(unread.len(), 1);
}

#[tokio::test]
async fn a_wait_may_be_dropped_after_a_failure_or_before_it_is_polled() {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        let unused = task.sleep("unused", HOUR);
        let report = async {
            let failed = task.step("flaky", async || Err::<(), _>("down")).await;
            task.step("report", ask_model).await?;
            failed
        };
        tokio::try_join!(report, task.sleep("pause", HOUR)).unwrap_err();
        drop(unused);

        task.step("fallback", ask_model).await?;
        Ok(())
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let task = run_once(&agent, &id, handle).await;
    assert_eq!(task.status, TaskStatus::Completed, "{task:?}");
}

#[tokio::test]
async fn an_approval_may_be_dropped_because_one_beside_it_was_denied() {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        let both = tokio::try_join!(
            task.step("draft", ask_model),
            task.approval("editor", "Publish it").into_future(),
            task.approval("owner", "Publish it").into_future()
        );
        if both.is_err() {
            task.step("archive", ask_model).await?;
        }
        Ok(())
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, handle).await;
    vote_on(&agent, "editor", Ballot::reject("too long")).await;

    let task = run_once(&agent, &id, handle).await;
    assert_eq!(task.status, TaskStatus::Completed, "{task:?}");
    assert_eq!(step_names(&agent, &task).await.last().unwrap(), "archive");
}
