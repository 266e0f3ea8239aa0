//! Brings an agent's question to the inbox, and wakes its task once there's an answer.

use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::board::{ThreadStatus, UpdateThread};
use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::run::WAITING_FOR_ANSWER;
use agentcoord::core::task::{TaskReason, TaskStatus, WakeTask};
use agentcoord::monitoring::attention::QUESTION_TAG;

use crate::error::Result;
use crate::event::TaskName;
use crate::marks::Mark;
use crate::record::threads::{Question, Threads};
use crate::run::{Release, Run};
use crate::team::prompt::shorten;

const MAX_TITLE_BYTES: usize = 200;
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(365 * 24 * 3_600);

/// Returns the way to end the claim on a task that has an open question.
pub(crate) fn until_answered() -> Release {
    Release::Snooze(MAX_WAIT, WAITING_FOR_ANSWER.to_owned(), TaskReason::AwaitingAnswer)
}

/// Posts a question, and returns its thread. The reply would interrupt the seat's next task, so it's not from the seat.
pub(crate) async fn ask(run: &Run, task: &TaskName, mark: &Mark, question: &str) -> Result<String> {
    let client = run.open_own_session().await?;
    let thread = client.post_thread(format!("About {}", shorten(&task.title, MAX_TITLE_BYTES)), question);

    let posted = thread
        .to("@human")
        .tag(QUESTION_TAG)
        .tag(mark.to_tag())
        .link(&task.id)
        .await?;
    client.close().await?;
    Ok(posted.thread)
}

/// Lists the questions about the task that has this mark, oldest first.
pub(crate) async fn list_questions(run: &Run, mark: &Mark) -> Result<Vec<Question>> {
    let store = run.connection.store().await?;
    Threads::list(&store).await?.read_questions(&store, mark).await
}

/// Wakes the tasks whose questions have all been answered.
pub(crate) async fn wake_answered(run: &Run, client: &CoordinationClient) -> Result<()> {
    let scheduled = run.list_tasks(&[TaskStatus::Scheduled]).await?;

    for task in scheduled
        .into_iter()
        .filter(|task| task.facts().is_waiting_for_answer())
    {
        let questions = list_questions(run, &Mark::of_task(&task)).await?;
        if questions.iter().any(|question| question.answer.is_none()) {
            continue;
        }

        // A resolved thread can be pruned.
        run.save_outcomes().await;
        for question in questions.into_iter().filter(|question| !question.is_resolved) {
            let request = UpdateThread::to(question.thread, ThreadStatus::Resolved);
            run.connection.run(&Actor::System, request).await?;
        }
        client.run(WakeTask { key: task.key }).await?;
    }
    Ok(())
}
