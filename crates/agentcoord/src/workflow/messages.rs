//! Sends messages to a task, and waits for them.

use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::op::Verb;
use agentcoord_core::task::WaitCause;
use agentcoord_core::time::Deadline;
use agentcoord_core::workflow::{SendToTask, StepKind, TaskMessage};
use agentcoord_core::{Error, Result, boxed, json};
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::failure::{Failure, FailureCause};
use crate::messaging::StreamItem;
use crate::replay::{Event, Method};
use crate::run::Call;
use crate::session::{CoordinationClient, timeout_millis};
use crate::task::Task;
use crate::workflow::WorkflowError;

/// A message as JSON, and its sender's trace context. A replay only has the first.
type Received = (String, Option<String>);

impl CoordinationClient {
    /// Sends a message for a task to [receive](Task::receive). Await the builder to send it. That returns `false` if its
    /// [key](SendBuilder::key) has been used before.
    ///
    /// # Errors
    /// `NotFound` if the task doesn't exist, `WrongState` if it has finished or been sent 1,000 messages, or `Invalid` if
    /// the message isn't JSON of at most 1 MiB.
    pub fn send_to_task(&self, id: impl Into<String>, message: impl Serialize) -> SendBuilder<'_> {
        SendBuilder {
            client: self,
            id: id.into(),
            json: json::encode("message", &message),
            key: None,
        }
    }

    /// Like [`CoordinationClient::send_to_task`], for a message that's already JSON.
    #[doc(hidden)]
    pub async fn send_raw_to_task(
        &self,
        id: &str,
        json: String,
        key: Option<String>,
        trace_context: Option<String>,
    ) -> Result<bool> {
        let task = self.store().await?.tasks().find(&IdPrefix::parse("id", id)?).await?;
        let mut request = SendToTask::new(task.record.id, json, key);
        request.trace_context = trace_context;
        Ok(!self.run(request).await?.duplicate)
    }
}

/// Builds a message to a task. Await it to send the message.
#[derive(Debug)]
#[must_use = "a message is sent when it is awaited"]
pub struct SendBuilder<'a> {
    client: &'a CoordinationClient,
    id: String,
    json: Result<String>,
    key: Option<String>,
}

impl SendBuilder<'_> {
    /// Sends nothing if the task has already been sent a message with this key.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for SendBuilder<'a> {
    type Output = Result<bool>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.client.send_raw_to_task(&self.id, self.json?, self.key, None).await })
    }
}

impl Task {
    /// Takes the task's oldest unread message, and saves it under `name`. If there's none, this waits in the way that
    /// [`Task::sleep`] describes.
    ///
    /// In a worker, a Tokio timeout around this can't fire. Use its own [`timeout`](ReceiveBuilder::timeout):
    ///
    /// ```no_run
    /// # async fn handle(task: agentcoord::Task) -> Result<(), agentcoord::Failure> {
    /// let answer: String = task.receive("answer").timeout(std::time::Duration::from_secs(3600)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - `NoMessage` if the wait times out.
    /// - `Backend`, with [`Error::Invalid`], if the message isn't a `T`. It still counts as read.
    /// - Otherwise, the same as [`Task::sleep`].
    pub fn receive<T: DeserializeOwned>(&self, name: impl Into<String>) -> ReceiveBuilder<'_, T> {
        ReceiveBuilder {
            task: self,
            name: name.into(),
            timeout: Duration::MAX,
            message: PhantomData,
        }
    }

    /// Carries out [`Task::receive`]. Returns `None` after a timeout.
    #[doc(hidden)]
    #[boxed]
    pub async fn run_receive(&self, call: &Call, timeout: Duration) -> Result<Option<Received>, WorkflowError> {
        let message = self.run_wait(call, self.receive_once(call, timeout)).await?;
        if message.is_none() {
            call.record(Event::Unsuccessful(call.id()));
        }
        Ok(message)
    }

    async fn receive_once(&self, call: &Call, timeout: Duration) -> Result<Option<Received>, WorkflowError> {
        if let Some(message) = self.find_saved(call).await?.as_ref().and_then(|saved| saved.message()) {
            return Ok(Some((message.to_owned(), None)));
        }

        let client = self.patient_client();
        let saved = self.prepare_wait(call).await?;
        if self.run().replay().is_wait_over(call.name()) {
            return Ok(None);
        }

        let number = self.run().replay().history.first_unread_message();
        let kind = StepKind::Receive { number };
        let mut request = self.save_request(call, kind);

        let mut until = match saved {
            Some(saved) if saved.kind == kind && saved.retried_at.is_none() => saved.deadline,
            // It's new, or a retry has reopened it, or a wait that a deploy has added has taken its message.
            _ => client
                .run(request.clone().with_timeout(timeout_millis(timeout)))
                .await?
                .until
                .into(),
        };
        call.record(Event::Saved);

        let message = loop {
            // The clock comes first, so that a message that's just in time is never missed.
            let left = self.time_left(until).await?;
            let message = self.read_message(number).await?;
            if message.is_some() || left.is_zero() {
                // A worker that's late mustn't extend the timeout.
                break message
                    .filter(|message| until.admits(message.arrived, message.at))
                    .map(|message| (message.json, message.trace_context));
            }
            self.wait_for(call, WaitCause::Message, self.wait_for_message(number, left))
                .await?;
            until = self.read_deadline(call).await?.unwrap_or(until);
        };

        let outcome = format!("[{}]", message.as_ref().map_or("", |(json, _)| json));
        let taken = message.is_some().then_some(number);
        request.messages_read = self.run().replay().history.count_read_messages(taken);
        self.save_value(request, outcome, 0).await?;
        call.record(Event::Answered(taken));
        Ok(message)
    }

    /// The reply to a save only has the lease time, which would leave out an outage during the wait.
    async fn read_deadline(&self, call: &Call) -> Result<Option<Deadline>> {
        let store = self.patient_client().store().await?;
        store
            .wait_deadline(&self.detail().task.id, call.method.stored_kind(), call.name())
            .await
    }

    async fn read_message(&self, number: u32) -> Result<Option<TaskMessage>> {
        let store = self.patient_client().store().await?;
        Ok(store.task_messages(&self.detail().task.id, number - 1, 1).await?.pop())
    }

    #[boxed]
    async fn wait_for_message(&self, number: u32, timeout: Duration) -> Result<()> {
        let mut events = self.patient_client().connection().events(None);
        events.begin().await?;

        let arrival = async {
            while self.read_message(number).await?.is_none() {
                while matches!(events.next().await?, StreamItem::Event(event) if event.verb != SendToTask::NAME) {}
            }
            Ok(())
        };
        tokio::time::timeout(timeout, arrival).await.unwrap_or(Ok(()))
    }
}

/// Builds a wait for a message. Await it to get the message.
#[derive(Debug)]
#[must_use = "a message is received when it is awaited"]
pub struct ReceiveBuilder<'a, T> {
    task: &'a Task,
    name: String,
    timeout: Duration,
    message: PhantomData<fn() -> T>,
}

impl<T> ReceiveBuilder<'_, T> {
    /// Sets how long to wait, from when the task first made this call. By default, there's no limit.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<'a, T: DeserializeOwned + 'a> IntoFuture for ReceiveBuilder<'a, T> {
    type Output = Result<T, WorkflowError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self {
            task, name, timeout, ..
        } = self;
        let receive = move |call: Call| async move {
            let Some((json, _)) = call.watch(task.run_receive(&call, timeout)).await? else {
                let failure = Failure::fatal(format!("no message arrived in time for `{}`", call.name()));
                let source = FailureCause(failure.with_cause_ids(vec![call.id().to_owned()]));
                return Err(WorkflowError::NoMessage { source });
            };

            let message = serde_json::from_str(&json).map_err(|error| error.to_string());
            call.record_reading(message.as_ref().err().map(String::as_str))?;

            let allowed = || format!("JSON that decodes as `{}`", std::any::type_name::<T>());
            Ok(message.map_err(|problem| Error::invalid("message", problem, allowed()))?)
        };
        Box::pin(async move { task.call_in_rust(Method::Receive, &name, receive).await })
    }
}
