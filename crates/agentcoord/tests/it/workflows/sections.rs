//! Sections, which later runs skip whole.

use std::sync::Arc;

use agentcoord::task::TaskStatus;
use agentcoord::{Failure, Task};

use super::{ask_model, run_once, step_names};
use crate::support::test_env::TestEnv;

on_both_backends!(a_deploy_can_change_a_finished_section);

async fn ask_and_answer(task: &Task, turn: u32) -> Result<String, Failure> {
    let question: String = task.receive(format!("question-{turn}")).await?;
    task.step(format!("answer-{turn}"), ask_model).await?;
    Ok(question)
}

async fn a_deploy_can_change_a_finished_section(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("chat").await.unwrap().key;

    agent.send_to_task(&id, "first").await.unwrap();
    let task = run_once(&agent, &id, async |task: Arc<Task>| {
        task.section("turn-1", || ask_and_answer(&task, 1)).await?;
        task.section("turn-2", || ask_and_answer(&task, 2)).await
    })
    .await;
    assert_eq!(task.status, TaskStatus::Scheduled);

    agent.send_to_task(&id, "second").await.unwrap();
    let changed = async |task: Arc<Task>| {
        let first = task.section("turn-1", async || Err::<String, _>(Failure::fatal("it ran")));
        let questions = [first.await?, task.section("turn-2", || ask_and_answer(&task, 2)).await?];
        Err::<(), _>(Failure::fatal(questions.join(" ")))
    };
    let task = run_once(&agent, &id, changed).await;
    assert_eq!(task.error.as_deref(), Some("first second"));

    agent.restart_task_from(&id, "turn-2").await.unwrap();
    assert_eq!(step_names(&agent, &task).await, ["question-1", "answer-1", "turn-1"]);
}
