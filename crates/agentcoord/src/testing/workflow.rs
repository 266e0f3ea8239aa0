//! Runs a workflow in a unit test.

use std::fmt;
use std::time::Duration;

use agentcoord_core::approval::ApprovalDetail;
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::{NewTask, TaskDetail};
use agentcoord_core::{Result, boxed};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::driver::{TestDriver, refuse};
use crate::backend::connection::Ballot;
use crate::session::{CoordinationClient, SessionBuilder};
use crate::testing::temporary::TempWorkspace;
use crate::worker::{RouteTable, Routes};

/// A task that a test takes from one wait to the next.
///
/// Each method that acts returns once the task and its subtasks are waiting or finished. They run in a real,
/// worker, which retries a failed attempt at once.
///
/// ```
/// use std::sync::Arc;
/// use std::time::Duration;
///
/// use agentcoord::prelude::*;
/// use agentcoord::testing::TempWorkspace;
///
/// const REFUND: Definition<u64, u32> = Definition::new("refund");
///
/// async fn refund(task: Arc<Task>, order: u64) -> Result<u32, Failure> {
///     let amount: u32 = task.receive("amount").await?;
///     task.approval("refund", format!("Refund order {order}")).payload(&amount).await?;
///     task.sleep("cooling-off", Duration::from_secs(3 * 86_400)).await?;
///     Ok(amount)
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> agentcoord::Result<()> {
/// let routes = Routes::new().route(REFUND, refund);
/// let mut test = TempWorkspace::new()?.run_routes(REFUND.task(7)?, routes).await?;
/// test.send(40).await?;
/// test.approve().await?;
/// test.skip_wait().await?;
/// assert_eq!(test.result::<u32>().await?, 40);
/// # Ok(()) }
/// ```
pub struct WorkflowTest {
    client: CoordinationClient,
    id: String,
    driver: TestDriver,
    routes: RouteTable,
}

impl fmt::Debug for WorkflowTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkflowTest")
            .field("task", &self.id)
            .finish_non_exhaustive()
    }
}

impl TempWorkspace {
    /// Creates a task, and runs the handlers of `routes` on it, its subtasks and its cleanup, up to their first waits.
    ///
    /// The worker has the capabilities that `task` requires. Only its session skips time, so don't open any others.
    pub async fn run_routes<R, S>(self, task: impl Into<NewTask<R>>, routes: Routes<S>) -> Result<WorkflowTest> {
        self.start_test(task.into().untyped(), routes.into_table()).await
    }

    #[boxed]
    async fn start_test(self, spec: NewTask, routes: RouteTable) -> Result<WorkflowTest> {
        let client = spec
            .requires
            .iter()
            .fold(self.session("test"), SessionBuilder::capability)
            .await?;
        let mut test = WorkflowTest {
            id: client.create_task(spec).await?.key,
            driver: TestDriver::for_tags(client.clone(), routes.tags()),
            routes,
            client,
        };
        test.run().await?;
        Ok(test)
    }
}

impl WorkflowTest {
    /// Returns the worker's session.
    #[must_use]
    pub fn client(&self) -> &CoordinationClient {
        &self.client
    }

    /// Runs whatever is ready. You only need this after changing something through [`Self::client`].
    pub async fn run(&mut self) -> Result<()> {
        while self.driver.has_work().await? {
            let worker = self.client.worker([]).limit(1);
            worker.run_table(self.routes.clone()).await?;
        }
        Ok(())
    }

    /// Returns the task's current state.
    pub async fn task(&self) -> Result<TaskDetail> {
        self.client.task(&self.id).await
    }

    /// Returns the task's result, or `NoResult` with the reason why it has none.
    pub async fn result<T: DeserializeOwned>(&self) -> Result<T> {
        self.client.wait_task(&self.id).timeout(Duration::ZERO).await?.result()
    }

    /// Returns the oldest pending request of the task or its subtasks, or `Refused` if there's none.
    pub async fn request(&self) -> Result<ApprovalDetail> {
        let Some(request) = self.driver.list_requests().await?.into_iter().next() else {
            let task = self.task().await?.task.record;
            let detail = task.error.or(task.note).unwrap_or_default();
            return Err(refuse(&format!(
                "no approval is pending; the task is {} ({detail})",
                task.status.word()
            )));
        };
        self.client
            .store()
            .await?
            .approvals()
            .show(&IdPrefix::from(&request.id))
            .await
    }

    /// Votes to approve the oldest pending request. Each call votes as a different person.
    pub async fn approve(&mut self) -> Result<()> {
        self.vote(Ballot::approve()).await
    }

    /// Answers the oldest pending request, which has to be a [question](crate::Task::ask).
    pub async fn reply(&mut self, reply: impl Serialize) -> Result<()> {
        self.vote(Ballot::reply(reply)?).await
    }

    /// Rejects the oldest pending request.
    pub async fn reject(&mut self, reason: impl Into<String>) -> Result<()> {
        self.vote(Ballot::reject(reason)).await
    }

    async fn vote(&mut self, ballot: Ballot) -> Result<()> {
        let request = self.request().await?.approval;
        let votes = request.votes.len();
        let voter = request
            .eligible
            .get(votes)
            .cloned()
            .unwrap_or_else(|| format!("reviewer-{}", votes + 1));
        self.client.connection().vote(&voter, &request, ballot).await?;
        self.run().await
    }

    /// Sends the task a message.
    pub async fn send(&mut self, message: impl Serialize) -> Result<()> {
        self.client.send_to_task(&self.id, message).await?;
        self.run().await
    }

    /// Sends the task a message with a topic.
    pub async fn send_on(&mut self, topic: impl Into<String>, message: impl Serialize) -> Result<()> {
        self.client.send_to_task(&self.id, message).topic(topic).await?;
        self.run().await
    }

    /// Skips ahead until the next sleep, snooze, timeout or approval expires. Fails with `Refused` if there's none.
    pub async fn skip_wait(&mut self) -> Result<()> {
        self.driver.allow(None).await?;
        self.run().await
    }

    /// Lets some time pass for the workflow. The system's clock doesn't change.
    pub async fn skip_time(&mut self, duration: Duration) -> Result<()> {
        self.driver.allow(Some(duration)).await?;
        self.run().await
    }
}
