//! Waits for a message.

use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::task::WaitCause;
use agentcoord_core::workflow::{StepKind, StoredKind, Subject, check_topic};
use agentcoord_core::{Error, Result, boxed};
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;

use super::step_builder::name_with_key;
use super::wait::is_reopened;
use crate::failure::{Failure, FailureCause};
use crate::replay::{Ending, Event, Method, PendingWait};
use crate::run::Call;
use crate::session::timeout_millis;
use crate::task::Task;
use crate::workflow::WorkflowError;

/// A message as JSON, and its sender's trace context. A replay only has the first.
type Received = (String, Option<String>);

/// Returns the name that a wait for a message is saved under. Each topic has its own, so that branches that only differ
/// in their topics can't get each other's messages in a replay.
#[doc(hidden)]
#[must_use]
pub fn name_receive(name: &str, topic: Option<&str>) -> String {
    topic.map_or_else(|| name.to_owned(), |topic| name_with_key(name, topic))
}

fn subject_of(topic: Option<&str>) -> Subject {
    Subject::new(StoredKind::Receive, topic.unwrap_or_default())
}

impl Task {
    /// Takes the task's oldest unread message, and saves it under `name`. If there's none, this waits in the way that
    /// [`Task::sleep`] describes.
    ///
    /// It only takes a message with the same [`topic`](ReceiveBuilder::topic), and can have a
    /// [`timeout`](ReceiveBuilder::timeout):
    ///
    /// ```no_run
    /// # async fn handle(task: agentcoord::Task) -> Result<(), agentcoord::Failure> {
    /// let answer: String = task.receive("answer").timeout(std::time::Duration::from_secs(3600)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - `NoMessage` if the wait times out.
    /// - `Backend`, with [`Error::Invalid`], if the message isn't a `T`. It still counts as read. If you return that
    ///   error, the task stops, and `tasks retry --resume` discards the message.
    /// - Otherwise, the same as [`Task::sleep`].
    pub fn receive<T: DeserializeOwned>(&self, name: impl Into<String>) -> ReceiveBuilder<'_, T> {
        ReceiveBuilder {
            task: self,
            name: name.into(),
            topic: None,
            timeout: Duration::MAX,
            message: PhantomData,
        }
    }

    /// Carries out [`Task::receive`]. Returns `None` after a timeout.
    #[doc(hidden)]
    #[boxed]
    pub async fn run_receive(
        &self,
        call: &Call,
        topic: Option<String>,
        timeout: Duration,
    ) -> Result<Option<Received>, WorkflowError> {
        let subject = subject_of(topic.as_deref());
        let message = self.run_wait(call, self.receive_once(call, topic, timeout)).await?;
        if message.is_some() {
            self.run().replay().waits.topics_in_use.insert(subject);
        } else {
            call.record(Event::Unsuccessful(call.id()));
        }
        Ok(message)
    }

    async fn receive_once(
        &self,
        call: &Call,
        topic: Option<String>,
        timeout: Duration,
    ) -> Result<Option<Received>, WorkflowError> {
        check_topic(topic.as_deref())?;
        if let Some(message) = self.find_saved(call).await?.as_ref().and_then(|saved| saved.message()) {
            return Ok(Some((message.to_owned(), None)));
        }

        let subject = subject_of(topic.as_deref());
        let request = |number| {
            let mut request = self.save_request(call, StepKind::Receive { number });
            request.topic.clone_from(&topic);
            request
        };
        let saved = self.prepare_wait(call).await?.filter(|saved| !is_reopened(saved));
        let is_fresh = saved.is_none() && !timeout.is_zero();
        let deadline = match saved {
            Some(saved) if saved.value.is_some() => return Ok(None),
            Some(saved) => saved.deadline,
            None => {
                let begin = request(0).with_timeout(timeout_millis(timeout));
                self.send_for_wait(call, self.patient_client(), begin).await?.deadline()
            }
        };

        let wait = PendingWait {
            cause: WaitCause::Message,
            subject: Some(subject),
            deadline,
            is_fresh,
        };
        let (number, message) = match self.wait_for_ending(call, wait).await? {
            Ending::Deadline => (0, None),
            Ending::Arrival(arrival) => {
                let store = self.patient_client().store().await?;
                let message = store.task_message(&self.detail().task.id, arrival.number).await?;
                // Redis may have lost it just now, so another attempt is worth making.
                let message = message.ok_or_else(|| Error::unavailable("the task's next message is missing"))?;
                (arrival.number, Some((message.json, message.trace_context)))
            }
        };

        let outcome = format!("[{}]", message.as_ref().map_or("", |(json, _)| json));
        self.save_outcome(call, request(number), outcome).await?;
        call.record(Event::Answered);
        Ok(message)
    }
}

/// Builds a wait for a message. Await it to get the message.
#[derive(Debug)]
#[must_use = "a message is received when it is awaited"]
pub struct ReceiveBuilder<'a, T> {
    task: &'a Task,
    name: String,
    topic: Option<String>,
    timeout: Duration,
    message: PhantomData<fn() -> T>,
}

impl<T> ReceiveBuilder<'_, T> {
    /// Waits for a message that was sent with this topic. By default, it waits for one that was sent without any.
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        self.topic = Some(topic.into());
        self
    }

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
            task,
            name,
            topic,
            timeout,
            ..
        } = self;
        let name = name_receive(&name, topic.as_deref());
        let receive = move |call: Call| async move {
            let Some((json, _)) = call.run_cancellable(task.run_receive(&call, topic, timeout)).await? else {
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
