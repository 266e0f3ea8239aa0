//! Brings an agent's question to the inbox, and wakes its task once there's an answer.
//!
//! A question is a thread that links to its task, so any runner can pick up the answer.

use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::board::{ThreadFilter, ThreadStatus, UpdateThread};
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskStatus, WakeTask};
use agentcoord::task_state::{TaskState, WAITING_NOTE};

use crate::error::Result;
use crate::event::TaskName;
use crate::prompt::shorten;
use crate::run::{Release, Run};

/// The tag of a thread with an agent's question.
pub const QUESTION_TAG: &str = "team-question";
const MAX_WAIT: Duration = Duration::from_secs(365 * 24 * 3_600);
const MAX_MESSAGES: usize = 20;

#[derive(Debug)]
pub(crate) struct Question {
    pub(crate) thread: String,
    pub(crate) text: String,
    pub(crate) answer: Option<String>,
    is_resolved: bool,
}

/// Returns the way to end the claim on a task that has an open question.
pub(crate) fn until_answered() -> Release {
    Release::Snooze(MAX_WAIT, WAITING_NOTE.to_owned())
}

pub(crate) fn is_waiting_for_answer(task: &Task) -> bool {
    TaskState::of(task) == TaskState::Waiting
}

/// Posts a question, and returns its thread. The reply would interrupt the seat's next task, so it's not from the seat.
pub(crate) async fn ask(run: &Run, task: &TaskName, question: &str) -> Result<String> {
    let client = run.open_own_session().await?;
    let thread = client.post_thread(format!("About {}", shorten(&task.title, 32)), question);

    let posted = thread.to("human:anyone").tag(QUESTION_TAG).link(&task.id).await?;
    client.close().await?;
    Ok(posted.thread)
}

/// Lists a task's questions, oldest first.
pub(crate) async fn list_questions(run: &Run, task: &Task) -> Result<Vec<Question>> {
    let store = run.connection.store().await?;
    let mut filter = ThreadFilter {
        statuses: ThreadStatus::ALL.to_vec(),
        tag: Some(QUESTION_TAG.to_owned()),
        link: Some(task.key.clone()),
        ..ThreadFilter::default()
    };

    let mut threads = Vec::new();
    loop {
        let page = store.board().list(&filter).await?;
        threads.extend(page.items);
        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            break;
        }
    }
    // Anything older than the task is about a pruned one that had the same ID.
    threads.retain(|thread| thread.record.seq > task.record.seq);
    threads.sort_by_key(|thread| thread.record.seq);

    let mut questions = Vec::new();
    for thread in threads {
        let messages = store.board().messages(&thread, 0, MAX_MESSAGES).await?;
        let mut texts = messages.into_iter().map(|message| message.content);
        let is_resolved = thread.record.status == ThreadStatus::Resolved;
        let dismissal = || "The question was closed without a reply. Use your own judgment.".to_owned();

        questions.push(Question {
            thread: thread.key,
            text: texts.next().unwrap_or_default(),
            answer: texts
                .reduce(|all, more| all + "\n" + &more)
                .or(is_resolved.then(dismissal)),
            is_resolved,
        });
    }
    Ok(questions)
}

/// Wakes the tasks whose questions have all been answered.
pub(crate) async fn wake_answered(run: &Run, client: &CoordinationClient) -> Result<()> {
    let scheduled = run.list_tasks(&[TaskStatus::Scheduled]).await?;

    for task in scheduled.into_iter().filter(is_waiting_for_answer) {
        let questions = list_questions(run, &task).await?;
        if questions.iter().any(|question| question.answer.is_none()) {
            continue;
        }

        for question in questions.into_iter().filter(|question| !question.is_resolved) {
            let request = UpdateThread::to(question.thread, ThreadStatus::Resolved);
            run.connection.run(&Actor::System, request).await?;
        }
        client.run(WakeTask { key: task.key }).await?;
    }
    Ok(())
}
