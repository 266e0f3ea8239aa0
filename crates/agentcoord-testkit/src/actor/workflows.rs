//! Shorthand for the requests that a handler makes when it saves steps and waits.

use agentcoord_core::approval::{ApprovalStatus, RequestApproval};
use agentcoord_core::ids::Id;
use agentcoord_core::op::{Verb, decode};
use agentcoord_core::record::WaitRecord;
use agentcoord_core::table::Table;
use agentcoord_core::task::{
    ClaimRef, CreateTasks, FailTask, NewTask, RedriveTask, TaskChanged, TaskStatus, WaitCause,
};
use agentcoord_core::workflow::{
    AskApproval, CallLogRecord, ParkTask, RestartTask, SaveCallLog, SaveStep, SavedStep, SpawnSubtasks, StepKind, Wait,
};
use agentcoord_core::{Result, limits};

use super::{Scene, TestClient, expect_claimed, id_prefix};

/// One run of a task's handler.
#[derive(Debug)]
pub(crate) struct Run<'a> {
    client: &'a TestClient,
    pub(crate) id: Id,
    pub(crate) claim: ClaimRef,
}

impl TestClient {
    /// Creates a task and claims it.
    pub(crate) async fn start_workflow(&self) -> Run<'_> {
        self.start_run(&self.create_titled("a workflow").await).await
    }

    /// Claims a task, which must be pending.
    pub(crate) async fn start_run(&self, key: &str) -> Run<'_> {
        let claim = expect_claimed(self.claim_id(key).await.expect("the task is pending"));
        let task = self.store().tasks().find(&id_prefix(key)).await.expect("it exists");
        Run {
            client: self,
            id: task.record.id,
            claim,
        }
    }

    pub(crate) async fn resume(&self, key: &str) -> Result<TaskChanged> {
        self.run(RedriveTask::resuming(key.to_owned())).await
    }

    pub(crate) async fn restart(&self, key: &str) -> Result<TaskChanged> {
        self.run(RestartTask { key: key.to_owned() }).await
    }
}

impl Run<'_> {
    pub(crate) fn key(&self) -> &str {
        &self.claim.key
    }

    pub(crate) fn save_request(&self, kind: StepKind, name: &str) -> SaveStep {
        SaveStep::new(self.id.clone(), self.claim.token, kind, name.to_owned())
    }

    pub(crate) fn ask_request(&self, name: &str) -> AskApproval {
        let approval = RequestApproval {
            payload: Some("\"a draft\"".to_owned()),
            expires_in: limits::KEY_TTL,
            ..RequestApproval::new(name, "publish the report")
        };
        AskApproval {
            key: self.claim.key.clone(),
            token: self.claim.token,
            approval: approval.seal(),
            step: None,
        }
    }

    pub(crate) fn spawn_request(&self, name: &str, after: Option<&String>, tasks: Vec<NewTask>) -> SpawnSubtasks {
        SpawnSubtasks {
            key: self.claim.key.clone(),
            token: self.claim.token,
            name: name.to_owned(),
            after: after.cloned(),
            tasks: Vec::new(),
            retry: Vec::new(),
            options: Vec::new(),
        }
        .with_tasks(CreateTasks::new(tasks))
    }

    pub(crate) fn park_request(&self, name: &str, cause: WaitCause) -> ParkTask {
        ParkTask::new(self.claim.key.clone(), self.claim.token, &Wait::new(name, cause))
    }

    /// Saves a function's result, and returns the name of its blob.
    pub(crate) async fn save(&self, name: &str, value: &str) -> String {
        let request = self
            .save_request(StepKind::Step { order: 0 }, name)
            .with_value(value.to_owned());
        let blob = request.blobs().remove(0).name;
        self.client.run(request).await.expect("claimed");
        blob
    }

    pub(crate) async fn start_wait(&self, kind: StepKind, name: &str, timeout: Option<u64>) {
        let request = self.save_request(kind, name).with_timeout(timeout);
        self.client.run(request).await.expect("claimed");
    }

    /// Saves a wait's outcome, and returns the name of its blob.
    pub(crate) async fn finish_wait(&self, kind: StepKind, name: &str) -> String {
        let request = self.save_request(kind, name).with_value("[1]".to_owned());
        let blob = request.blobs().remove(0).name;
        self.client.run(request).await.expect("claimed");
        blob
    }

    /// Requests an approval, and returns its key.
    pub(crate) async fn ask(&self, name: &str) -> String {
        self.client.run(self.ask_request(name)).await.expect("claimed").key
    }

    /// Saves a step with these subtasks, and returns their keys.
    pub(crate) async fn spawn(&self, name: &str, tasks: Vec<NewTask>) -> Vec<String> {
        let count = u32::try_from(tasks.len()).expect("few enough");
        self.start_wait(StepKind::Subtasks { count }, name, None).await;

        let mut keys = Vec::new();
        for batch in tasks.chunks(limits::CREATE_CHUNK) {
            let request = self.spawn_request(name, keys.last(), batch.to_vec());
            let created = self.client.run(request).await.expect("claimed");
            keys.extend(created.items.into_iter().map(|task| task.key));
        }
        keys
    }

    pub(crate) async fn park(&self, name: &str, cause: WaitCause) -> TaskStatus {
        self.client
            .run(self.park_request(name, cause))
            .await
            .expect("claimed")
            .status
    }

    /// Leaves the task waiting for a new request, and returns the request's key.
    pub(crate) async fn wait_for_approval(&self, name: &str) -> String {
        let key = self.ask(name).await;
        assert_eq!(
            self.park(name, WaitCause::Approval(key.clone())).await,
            TaskStatus::Scheduled
        );
        key
    }

    /// Leaves the task waiting for new subtasks, and returns their keys.
    pub(crate) async fn wait_for_subtasks(&self, name: &str, tasks: Vec<NewTask>) -> Vec<String> {
        let keys = self.spawn(name, tasks).await;
        assert_eq!(
            self.park(name, WaitCause::Subtasks(keys.len())).await,
            TaskStatus::Scheduled
        );
        keys
    }

    pub(crate) async fn complete(&self) {
        self.client.complete(&self.claim).await.expect("claimed");
    }

    /// Fails the task without a retry.
    pub(crate) async fn fail(&self) {
        self.client.fail(&self.claim, "no luck", false).await.expect("claimed");
    }

    /// Stores a change to the call log.
    pub(crate) async fn edit_log(&self, edit: impl FnOnce(&mut CallLogRecord)) {
        let mut log = self.client.store().call_log(&self.id).await.expect("readable");
        log.revision += 1;
        edit(&mut log);
        let request = SaveCallLog::new(self.id.clone(), self.claim.token, log, "{}".to_owned());
        self.client.run(request).await.expect("claimed");
    }

    /// Ends the run as a replay does when it refuses a call, and returns the task's status.
    pub(crate) async fn refuse(&self, call: &str) -> TaskStatus {
        self.edit_log(|log| log.refused_call = Some(call.to_owned())).await;
        let reason = format!("`{call}` has changed");
        let request = FailTask {
            is_refusal: true,
            ..FailTask::new(self.claim.key.clone(), self.claim.token, reason, false, "{}".to_owned())
        };
        self.client.run(request).await.expect("claimed").status
    }

    pub(crate) async fn steps(&self) -> Vec<SavedStep> {
        self.client.store().saved_steps(&self.id).await.expect("readable")
    }
}

impl Scene {
    pub(crate) async fn status(&self, key: &str) -> TaskStatus {
        self.task(key).await.status
    }

    /// Returns how many of these tasks have a status.
    pub(crate) async fn count_with_status(&self, keys: &[String], status: TaskStatus) -> usize {
        let records = self.store().task_records(keys).await.expect("readable");
        records.iter().flatten().filter(|task| task.status == status).count()
    }

    pub(crate) async fn approval_status(&self, key: &str) -> ApprovalStatus {
        self.store()
            .approvals()
            .find(&id_prefix(key))
            .await
            .expect("it exists")
            .status
    }

    /// Returns when a task's wait for subtasks is due to be rechecked.
    pub(crate) async fn next_check(&self, key: &str, name: &str) -> Option<u64> {
        let keys = [format!("{key}/subtasks/{name}")];
        let stored = self.store().engine().fetch(Table::Wait, &keys).await.expect("readable");
        decode::<WaitRecord>(stored[0].as_ref()?, name)
            .expect("a wait")
            .check_at
    }

    pub(crate) async fn list_unread(&self, run: &Run<'_>) -> Vec<String> {
        let unread = self.store().unread_messages(&run.id).await.expect("readable");
        unread.into_iter().map(|message| message.json).collect()
    }

    pub(crate) async fn has_blob(&self, name: &str) -> bool {
        self.store().engine().blobs(&[name.to_owned()]).await.expect("readable")[0].is_some()
    }
}

pub(crate) fn numbered_tasks(count: usize) -> Vec<NewTask> {
    (0..count)
        .map(|number| NewTask::titled(format!("part {number}")))
        .collect()
}
