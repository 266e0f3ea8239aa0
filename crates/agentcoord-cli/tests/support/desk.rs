//! A help desk whose tasks ask people for replies, keep several waits open, and chat.

use std::collections::HashMap;
use std::sync::Arc;

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::terminal::{Repository, Terminal};

/// A number that JavaScript would round.
pub(crate) const ORDER: u64 = 9_007_199_254_740_993;
/// A text area would change its line breaks.
pub(crate) const SIGNATURE: &str = "\n</textarea><b>The shop\r\n";

#[derive(Debug, Deserialize, Serialize)]
struct Refund {
    text: String,
    dollars: u8,
    is_urgent: bool,
    order: u64,
    signature: String,
}

/// The task's title chooses what it does.
async fn handle(task: Arc<Task>) -> Result<Value, Failure> {
    Ok(match task.title() {
        "letter" => task.ask("review", "Check the letter").payload("Dear Ada,\nNo.").await?,
        "refund" => {
            let draft = Refund {
                text: "Sorry!".to_owned(),
                dollars: 40,
                is_urgent: false,
                order: ORDER,
                signature: SIGNATURE.to_owned(),
            };
            json!(task.ask::<Refund>("review", "Check the refund").payload(draft).await?)
        }
        "stock" => json!(task.ask::<HashMap<String, u8>>("count", "Count the stock").await?),
        "research" => {
            task.set_state(json!({"phase": "<b>crawling", "order": ORDER})).await?;
            task.progress("found the sources", Some(40)).await?;
            tokio::select! {
                page = task.receive::<Value>("crawl").topic("pages") => drop(page?),
                vote = task.approval("skip", "Skip the crawl") => drop(vote?),
            }
            task.receive("summary").await?
        }
        _ => task.receive("turn").await?,
    })
}

/// Its worker only runs on request, because a person can't vote from a process that a live worker has started.
pub(crate) struct Desk {
    runtime: Runtime,
    pub(crate) person: Terminal,
}

impl Desk {
    pub(crate) fn new(repository: &Repository) -> Self {
        Self {
            runtime: Runtime::new().unwrap(),
            person: repository.terminal(),
        }
    }

    fn with_client<T>(&self, act: impl AsyncFnOnce(&CoordinationClient) -> T) -> T {
        self.runtime.block_on(async {
            let session = CoordinationClient::session("desk").isolated().dir(self.person.cwd());
            let client = session.backend(BackendChoice::Sqlite).await.unwrap();
            let result = act(&client).await;
            client.close().await.unwrap();
            result
        })
    }

    /// Runs each task until it has finished or is waiting.
    pub(crate) fn work(&self) {
        // `until_empty` would stay for the tasks that are waiting.
        while self.person.data(&["tasks", "--status", "pending"])["items"] != json!([]) {
            self.with_client(async |client| client.worker([]).limit(1).run(handle).await.unwrap());
        }
    }

    /// Adds a task, runs it, and returns its ID.
    pub(crate) fn start(&self, title: &str) -> String {
        let id = self.with_client(async |client| client.create_task(title).await.unwrap().key);
        self.work();
        id
    }

    /// Sends a message to a chat's key, and returns the ID of its task.
    pub(crate) fn chat(&self, key: &str, message: &str) -> String {
        let chat = NewTask::titled("chat").key(key);
        self.with_client(async |client| client.send_or_start(chat, message).await.unwrap().key)
    }

    pub(crate) fn show(&self, task: &str) -> Value {
        self.person.data(&["tasks", "show", task])["task"].take()
    }

    /// Returns the ID of the approval that a task is waiting for.
    pub(crate) fn find_question(&self, task: &str) -> String {
        let shown = self.show(task);
        shown["wait"]["approval"]
            .as_str()
            .unwrap_or_else(|| panic!("{shown}"))
            .to_owned()
    }

    /// Lets a task continue, and returns its result.
    pub(crate) fn finish(&self, task: &str) -> Value {
        self.work();
        self.show(task)["result"].take()
    }
}
