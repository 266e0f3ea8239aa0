//! Runs a workflow in a unit test.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::approval::ApprovalDetail;
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::{TaskDetail, TaskSpec};
use agentcoord_core::{Result, boxed};
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::driver::{TestDriver, refuse};
use crate::backend::connection::Ballot;
use crate::session::{CoordinationClient, SessionBuilder};
use crate::task::{IntoFailure, Task};
use crate::testing::temporary::TempWorkspace;
use crate::worker::{Routes, Worker, WorkerSummary};

type Serve = Box<dyn Fn(Worker) -> BoxFuture<'static, Result<WorkerSummary>> + Send + Sync>;

/// A task that a test takes from one wait to the next.
///
/// Each method that acts returns once the task and its subtasks are waiting or finished. They run in a real,
/// [strict](Worker::strict) worker, which retries a failed attempt at once.
///
/// ```
/// use std::sync::Arc;
/// use std::time::Duration;
///
/// use agentcoord::testing::TempWorkspace;
/// use agentcoord::{Failure, Task};
///
/// async fn refund(task: Arc<Task>) -> Result<u32, Failure> {
///     let amount: u32 = task.receive("amount").await?;
///     task.approval("refund", "Refund the order").payload(&amount).await?;
///     task.sleep("cooling-off", Duration::from_secs(3 * 86_400)).await?;
///     Ok(amount)
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> agentcoord::Result<()> {
/// let mut test = TempWorkspace::new()?.test("Refund", refund).await?;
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
    serve: Serve,
}

impl fmt::Debug for WorkflowTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkflowTest")
            .field("task", &self.id)
            .finish_non_exhaustive()
    }
}

impl TempWorkspace {
    /// Creates a task, and runs `handler` on it and its subtasks, up to their first waits.
    ///
    /// The worker has the capabilities that `task` requires. Only its session skips time, so don't open any others.
    pub async fn test<H, F, T, E>(self, task: impl Into<TaskSpec>, handler: H) -> Result<WorkflowTest>
    where
        H: FnOnce(Arc<Task>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Serialize + 'static,
        E: IntoFailure + 'static,
    {
        let serve: Serve = Box::new(move |worker| Box::pin(worker.serve(handler.clone())));
        self.start_test(task.into(), Vec::new(), serve).await
    }

    /// Like [`TempWorkspace::test`], with the handlers of some [definitions](crate::task::Definition). Cleanups run
    /// too.
    pub async fn run_routes<S>(self, task: impl Into<TaskSpec>, routes: Routes<S>) -> Result<WorkflowTest> {
        let table = routes.into_table();
        let tags = table.tags();
        let serve: Serve = Box::new(move |worker| Box::pin(worker.run_table(table.clone())));
        self.start_test(task.into(), tags, serve).await
    }

    #[boxed]
    async fn start_test(self, spec: TaskSpec, tags: Vec<String>, serve: Serve) -> Result<WorkflowTest> {
        let client = spec
            .task
            .requires
            .iter()
            .fold(self.session("test"), SessionBuilder::capability)
            .await?;
        let mut test = WorkflowTest {
            id: client.create_task(spec).await?.key,
            driver: TestDriver::for_tags(client.clone(), tags),
            serve,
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
            (self.serve)(self.client.worker([]).strict().limit(1)).await?;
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
