//! Reads the agents' questions, and their answers, from the board.
//!
//! A question is a thread that's tagged with its task's mark, so any runner can pick up the answer.

use agentcoord::backend::Store;
use agentcoord::core::board::{Thread, ThreadFilter, ThreadStatus};
use agentcoord::core::redact;
use agentcoord::core::task::facts::run::is_mark_tag;
use agentcoord::monitoring::attention::QUESTION_TAG;
use agentcoord_util::escape::mention_author;

use crate::error::Result;
use crate::marks::Mark;
use crate::tasks::quote;

const THREADS_PER_PAGE: usize = 200;
const MAX_MESSAGES: usize = 20;

#[derive(Debug)]
pub(crate) struct Question {
    pub(crate) thread: String,
    pub(crate) text: String,
    /// The replies as a prompt shows them, each with its author.
    pub(crate) answer: Option<String>,
    pub(crate) is_resolved: bool,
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

    pub(crate) fn list_open(&self, mark: &Mark) -> Vec<String> {
        let open = self
            .about(mark)
            .filter(|thread| thread.record.status != ThreadStatus::Resolved);
        open.map(|thread| thread.key.clone()).collect()
    }

    pub(crate) async fn read_questions(&self, store: &Store, mark: &Mark) -> Result<Vec<Question>> {
        self.read_through(store, mark, str::to_owned).await
    }

    /// Masks the secrets, for a record that's pushed. The task's agent still gets them, from the board.
    pub(super) async fn read_masked_questions(&self, store: &Store, mark: &Mark) -> Result<Vec<Question>> {
        self.read_through(store, mark, |text| redact::secrets(text).to_string())
            .await
    }

    async fn read_through(&self, store: &Store, mark: &Mark, filter: fn(&str) -> String) -> Result<Vec<Question>> {
        let mut questions = Vec::new();
        for thread in self.about(mark) {
            let messages = store.board().messages(thread, 0, MAX_MESSAGES).await?;
            let mut messages = messages.into_iter();
            // We always open the thread with the question.
            let Some(question) = messages.next() else { continue };
            let replies: Vec<String> = messages
                .map(|reply| {
                    format!(
                        "{} replied:\n{}",
                        mention_author(&reply.author),
                        quote(&filter(&reply.content))
                    )
                })
                .collect();

            let is_resolved = thread.record.status == ThreadStatus::Resolved;
            let answer = if !replies.is_empty() {
                Some(replies.join("\n\n"))
            } else if is_resolved {
                Some("The question was closed without a reply. Use your own judgment.".to_owned())
            } else {
                None
            };
            questions.push(Question {
                thread: thread.key.clone(),
                text: filter(&question.content),
                answer,
                is_resolved,
            });
        }
        Ok(questions)
    }

    fn about(&self, mark: &Mark) -> impl Iterator<Item = &Thread> {
        self.0.iter().filter(
            move |thread| match thread.record.tags.iter().find(|tag| is_mark_tag(tag)) {
                Some(tag) => *tag == mark.to_tag(),
                None => mark.owns_untagged_question(thread),
            },
        )
    }
}
