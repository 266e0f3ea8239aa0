//! Brings an agent's question to the inbox, and wakes its task once there's an answer.
//!
//! A question is a thread that's tagged with its task's mark, so any runner can pick up the answer.

use std::time::Duration;

use agentcoord::core::board::{Thread, ThreadFilter, ThreadStatus, UpdateThread};
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskStatus, WakeTask};
use agentcoord::task_state::{TaskState, WAITING_NOTE};
use agentcoord::{CoordinationClient, Store};

use crate::error::Result;
use crate::event::TaskName;
use crate::marks::{is_mark_tag, mark_of, mark_tag};
use crate::prompt::shorten;
use crate::record::Entry;
use crate::run::{Release, Run};

/// The tag of a thread with an agent's question.
pub const QUESTION_TAG: &str = "team-question";
const MAX_WAIT: Duration = Duration::from_secs(365 * 24 * 3_600);
const THREADS_PER_PAGE: usize = 200;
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
pub(crate) async fn ask(run: &Run, task: &TaskName, mark: &str, question: &str) -> Result<String> {
    let client = run.open_own_session().await?;
    let thread = client.post_thread(format!("About {}", shorten(&task.title, 32)), question);

    let posted = thread
        .to("human:anyone")
        .tag(QUESTION_TAG)
        .tag(mark_tag(mark))
        .link(&task.id)
        .await?;
    client.close().await?;
    Ok(posted.thread)
}

/// Lists the questions about the task that has this mark, oldest first.
pub(crate) async fn list_questions(run: &Run, mark: &str) -> Result<Vec<Question>> {
    let store = run.connection.store().await?;
    Threads::list(&store).await?.read_questions(&store, mark).await
}

/// The threads of all questions, oldest first.
#[derive(Debug)]
pub(crate) struct Threads(Vec<Thread>);

impl Threads {
    pub(crate) async fn list(store: &Store) -> Result<Self> {
        let mut filter = ThreadFilter {
            statuses: ThreadStatus::ALL.to_vec(),
            tag: Some(QUESTION_TAG.to_owned()),
            limit: THREADS_PER_PAGE,
            ..ThreadFilter::default()
        };

        let mut threads = Vec::new();
        loop {
            let page = store.board().list(&filter).await?;
            threads.extend(page.items);
            filter.cursor = page.cursor;
            if filter.cursor.is_none() {
                threads.sort_by_key(|thread| thread.record.seq);
                return Ok(Self(threads));
            }
        }
    }

    pub(crate) fn list_open(&self, mark: &str) -> Vec<String> {
        let open = self
            .about(mark)
            .filter(|thread| thread.record.status != ThreadStatus::Resolved);
        open.map(|thread| thread.key.clone()).collect()
    }

    pub(crate) async fn read_questions(&self, store: &Store, mark: &str) -> Result<Vec<Question>> {
        let mut questions = Vec::new();
        for thread in self.about(mark) {
            let messages = store.board().messages(thread, 0, MAX_MESSAGES).await?;
            let mut texts = messages.into_iter().map(|message| message.content);
            let is_resolved = thread.record.status == ThreadStatus::Resolved;
            let dismissal = || "The question was closed without a reply. Use your own judgment.".to_owned();

            questions.push(Question {
                thread: thread.key.clone(),
                text: texts.next().unwrap_or_default(),
                answer: texts
                    .reduce(|all, more| all + "\n" + &more)
                    .or(is_resolved.then(dismissal)),
                is_resolved,
            });
        }
        Ok(questions)
    }

    fn about(&self, mark: &str) -> impl Iterator<Item = &Thread> {
        // 27a4bb2c only linked a question to its task, whose ID has become its mark.
        self.0.iter().filter(
            move |thread| match thread.record.tags.iter().find(|tag| is_mark_tag(tag)) {
                Some(tag) => *tag == mark_tag(mark),
                None => thread.record.link.as_deref() == Some(mark),
            },
        )
    }
}

impl Entry {
    /// Keeps the latest answer to each question.
    pub(crate) fn add_answers(&mut self, questions: Vec<Question>) {
        for (text, answer) in questions
            .into_iter()
            .filter_map(|question| Some((question.text, question.answer?)))
        {
            self.answers.retain(|(known, _)| *known != text);
            self.answers.push((text, answer));
        }
    }
}

/// Wakes the tasks whose questions have all been answered.
pub(crate) async fn wake_answered(run: &Run, client: &CoordinationClient) -> Result<()> {
    let scheduled = run.list_tasks(&[TaskStatus::Scheduled]).await?;

    for task in scheduled.into_iter().filter(is_waiting_for_answer) {
        let questions = list_questions(run, mark_of(&task)).await?;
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
