//! Sends a message to a task, by its ID or by its key.

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::{CreatedTask, NewTask};
use agentcoord_core::workflow::{SendToTask, Sent};
use agentcoord_core::{Result, boxed, json};
use futures_util::future::BoxFuture;
use serde::Serialize;

use crate::session::CoordinationClient;

/// A message that's about to be sent.
#[derive(Debug, Default)]
pub struct Letter {
    /// Its content.
    pub json: String,
    /// Its idempotency key.
    pub key: Option<String>,
    /// Its topic.
    pub topic: Option<String>,
    /// The headers that identify the sender's span, as a JSON object.
    pub trace_context: Option<String>,
}

fn write_letter(message: &impl Serialize) -> Result<Letter> {
    Ok(Letter {
        json: json::encode("message", message)?,
        ..Letter::default()
    })
}

impl CoordinationClient {
    /// Sends a message for a task to [receive](crate::Task::receive). Await the builder to send it. That returns `false`
    /// if its [key](SendBuilder::key) has been used before.
    ///
    /// # Errors
    /// `NotFound` if the task doesn't exist, `WrongState` if it has finished or been sent 1,000 messages, or `Invalid` if
    /// the message isn't JSON of at most 1 MiB.
    pub fn send_to_task(&self, id: impl Into<String>, message: impl Serialize) -> SendBuilder<'_> {
        SendBuilder {
            client: self,
            id: id.into(),
            letter: write_letter(&message),
        }
    }

    /// Sends a message to the unfinished task that has the [key](NewTask::key) of `task`, or else creates `task` and
    /// sends it to that, in one operation. Await the builder to send it. That returns the recipient, which counts as
    /// a duplicate if the message's [key](SendOrStartBuilder::key) has been used before.
    ///
    /// If the recipient completes after reading at least one message, any unread ones start a successor with the same
    /// input. If it has read none, fails or is cancelled, an incident lists them.
    ///
    /// ```
    /// use agentcoord::NewTask;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("web").await?;
    /// let chat = || NewTask::titled("Chat").key("chat/42");
    /// let first = coord.send_or_start(chat(), "Hello").await?;
    /// let second = coord.send_or_start(chat(), "One more thing").await?;
    /// assert_eq!(first.id(), second.id());
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` if `task` has no key, `Refused` if another definition's task has that key, and otherwise the same as
    /// [`CoordinationClient::send_to_task`].
    pub fn send_or_start<R>(&self, task: impl Into<NewTask<R>>, message: impl Serialize) -> SendOrStartBuilder<'_, R> {
        SendOrStartBuilder {
            client: self,
            task: task.into(),
            letter: write_letter(&message),
        }
    }

    /// Carries out [`CoordinationClient::send_to_task`].
    #[doc(hidden)]
    #[boxed]
    pub async fn send_letter(&self, id: &str, letter: Letter) -> Result<Sent> {
        let task = self.store().await?.tasks().find(&IdPrefix::parse("id", id)?).await?;
        let mut request = SendToTask::new(task.record.id, letter.json, letter.key);
        (request.topic, request.trace_context) = (letter.topic, letter.trace_context);
        self.run(request).await
    }

    /// Carries out [`CoordinationClient::send_or_start`].
    #[doc(hidden)]
    #[boxed]
    pub async fn send_letter_to_key(&self, mut task: NewTask, letter: Letter) -> Result<Sent> {
        self.resolve_touches(std::slice::from_mut(&mut task))?;
        let mut request = SendToTask::to_key(task, letter.json, letter.key);
        (request.topic, request.trace_context) = (letter.topic, letter.trace_context);
        self.run(request).await
    }
}

/// Builds a message to a task. Await it to send the message.
#[derive(Debug)]
#[must_use = "a message is sent when it is awaited"]
pub struct SendBuilder<'a> {
    client: &'a CoordinationClient,
    id: String,
    letter: Result<Letter>,
}

impl SendBuilder<'_> {
    /// Sends nothing if the task has already been sent a message with this key.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        if let Ok(letter) = &mut self.letter {
            letter.key = Some(key.into());
        }
        self
    }

    /// Sets the message's topic, which a wait has to name to receive it. Each topic has its own order.
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        if let Ok(letter) = &mut self.letter {
            letter.topic = Some(topic.into());
        }
        self
    }
}

impl<'a> IntoFuture for SendBuilder<'a> {
    type Output = Result<bool>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(!self.client.send_letter(&self.id, self.letter?).await?.duplicate) })
    }
}

/// Builds a message to whichever task has a key. Await it to send the message.
#[derive(Debug)]
#[must_use = "a message is sent when it is awaited"]
pub struct SendOrStartBuilder<'a, R> {
    client: &'a CoordinationClient,
    task: NewTask<R>,
    letter: Result<Letter>,
}

impl<R> SendOrStartBuilder<'_, R> {
    /// Sends nothing, and starts nothing, if a task with the same key has been sent a message with this key.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        if let Ok(letter) = &mut self.letter {
            letter.key = Some(key.into());
        }
        self
    }

    /// See [`SendBuilder::topic`].
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        if let Ok(letter) = &mut self.letter {
            letter.topic = Some(topic.into());
        }
        self
    }
}

impl<'a, R: 'a> IntoFuture for SendOrStartBuilder<'a, R> {
    type Output = Result<CreatedTask<R>>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let (client, task, letter) = (self.client, self.task.untyped(), self.letter);
        Box::pin(async move {
            let sent = client.send_letter_to_key(task, letter?).await?;
            Ok(CreatedTask::new(sent.key, sent.duplicate))
        })
    }
}
