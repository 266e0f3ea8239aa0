//! Asks people once, and waits for their decision.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use agentcoord_core::approval::{ApprovalDetail, ApprovalStatus, RequestApproval, Vote, digest_reply};
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::WaitCause;
use agentcoord_core::time::{NEVER, millis};
use agentcoord_core::workflow::{AskApproval, SavedStep, StepKind, StoredKind, Subject};
use agentcoord_core::{Error, Result, Store, boxed, json};
use futures_util::future::BoxFuture;
use serde::Serialize;
use tokio::time::Instant;

use super::approval_changes::require_same_request;
use super::wait::is_reopened;
use crate::backend::connection::Asked;
use crate::failure::{Failure, FailureCause};
use crate::replay::{Event, History, Method, PendingWait};
use crate::run::Call;
use crate::task::Task;
use crate::workflow::{ApprovalOutcome, WorkflowError};

impl Task {
    /// Asks people to approve an action, and waits for their decision, in the way that [`Task::sleep`] describes.
    ///
    /// The task only asks once, however often its handler runs. `name` is also the request's kind of action. Make the
    /// payload in a [step](Task::step), because it has to be the same on every run. To limit the wait, use
    /// [`expires_in`](TaskApprovalBuilder::expires_in). Dropping it cancels the request.
    ///
    /// ```no_run
    /// # async fn write_draft() -> std::io::Result<String> { Ok(String::new()) }
    /// # async fn handle(task: agentcoord::Task) -> Result<(), agentcoord::Failure> {
    /// let draft = task.step("draft", write_draft).await?;
    /// let review = task.approval("publish", "Publish the report").payload(&draft);
    /// let outcome = review.expires_in(std::time::Duration::from_secs(86_400)).await?;
    /// println!("Approved, with the note {:?}", outcome.note());
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - `Denied` if the request is rejected, expires or is cancelled.
    /// - `Fatal` if the payload, the diff, the voting policy or a number in the description differs from what people were asked, or if approvers are
    ///   configured and the votes' signatures aren't valid.
    /// - Otherwise, the same as [`Task::sleep`].
    pub fn approval(&self, name: impl Into<String>, description: impl Into<String>) -> TaskApprovalBuilder<'_> {
        TaskApprovalBuilder {
            task: self,
            request: RequestApproval {
                expires_in: agentcoord_core::limits::WORKFLOW_APPROVAL_EXPIRY,
                ..RequestApproval::new(name, description)
            },
            payload: None,
        }
    }

    /// Carries out [`Task::approval`], but returns a denial like any other outcome.
    ///
    /// `defaults` has a JSON Pointer for each field of the payload that nothing has set. A deploy may add those.
    #[doc(hidden)]
    #[boxed]
    pub async fn run_approval(
        &self,
        call: &Call,
        request: RequestApproval,
        defaults: &[String],
    ) -> Result<ApprovalOutcome, WorkflowError> {
        self.run_wait(call, self.ask_once(call, request, defaults)).await
    }

    /// Like [`Task::run_approval`], for a Rust handler.
    pub(super) async fn require_approval(
        &self,
        call: &Call,
        request: RequestApproval,
    ) -> Result<ApprovalOutcome, WorkflowError> {
        let outcome = call.run_cancellable(self.run_approval(call, request, &[])).await?;
        if outcome.status == ApprovalStatus::Approved {
            return Ok(outcome);
        }
        let source = FailureCause(Failure::fatal(&outcome).with_cause_ids(vec![outcome.id.clone()]));
        Err(WorkflowError::Denied { outcome, source })
    }

    async fn ask_once(
        &self,
        call: &Call,
        request: RequestApproval,
        defaults: &[String],
    ) -> Result<ApprovalOutcome, WorkflowError> {
        // For the handler, all the rounds of a question are one wait.
        if request
            .question
            .as_ref()
            .is_some_and(|question| question.previous.is_some())
        {
            self.run().replay().record_reopening();
        }

        let saved = self.prepare_wait(call).await?;
        let outcome = match saved.as_deref() {
            Some(saved) if self.run().replay().is_wait_over(call.name()) => {
                self.replay_verdict(call, saved, request, defaults).await?
            }
            Some(saved) if saved.is_open() && !is_reopened(saved) => {
                self.wait_for_votes(call, &saved.targets.concat()).await?;
                self.check_request(call, saved, &request, defaults).await?
            }
            saved => self.reopen_or_ask(call, saved, request, defaults).await?,
        };

        call.record(Event::Decided {
            id: &outcome.id,
            status: outcome.status,
        });
        // This only records that the task has moved on. Each replay verifies the votes again.
        if call.has_ended() {
            let status = json::encode("status", &outcome.status)?;
            let request = self.save_request(call, StepKind::Approval);
            self.save_outcome(call, request, status).await?;
        }
        Ok(outcome)
    }

    /// Returns the outcome that an earlier run has got. Unless there are signatures to verify, a worker remembers it for
    /// as long as the request stays the same.
    async fn replay_verdict(
        &self,
        call: &Call,
        saved: &SavedStep,
        request: RequestApproval,
        defaults: &[String],
    ) -> Result<ApprovalOutcome, WorkflowError> {
        let (task, kind, request) = (&self.detail().task.id, StoredKind::Approval, request.seal());
        let decode = |json: &str| serde_json::from_str::<(String, ApprovalOutcome)>(json).ok();
        let known = self
            .run()
            .known
            .lock()
            .outcomes(task, kind, &saved.name)
            .and_then(decode);
        if let Some((_, outcome)) = known.filter(|(digest, _)| *digest == request.digest) {
            return Ok(outcome);
        }

        let outcome = self.check_request(call, saved, &request, defaults).await?;
        if self.client().connection().config().approvers.is_none() {
            let json = json::encode("outcome", &(&request.digest, &outcome))?;
            self.run().known.lock().keep_outcomes(task, kind, &saved.name, &json);
        }
        Ok(outcome)
    }

    /// Asks, unless a reopened wait's earlier request still stands.
    #[boxed]
    async fn reopen_or_ask<'a>(
        &'a self,
        call: &'a Call,
        saved: Option<&'a SavedStep>,
        mut request: RequestApproval,
        defaults: &'a [String],
    ) -> Result<ApprovalOutcome, WorkflowError> {
        if let Some(saved) = saved
            && let Some(outcome) = self.find_standing_request(call, saved, &request, defaults).await?
        {
            if saved.value.is_some() {
                return Ok(outcome);
            }
            let begin = self.save_request(call, StepKind::Approval);
            self.send_for_wait(call, self.patient_client(), begin).await?;
            self.wait_for_votes(call, &outcome.id).await?;
            return self.check_request(call, saved, &request, defaults).await;
        }

        let client = self.creating_client();
        request.signed |= client.connection().config().approvers.is_some();
        let approval = request.seal();
        let (digest, is_question) = (approval.digest.clone(), approval.question.is_some());
        let ask = AskApproval {
            key: self.short_id().to_owned(),
            token: self.token(),
            step: (call.name() != approval.action_type).then(|| call.name().to_owned()),
            approval,
        };

        let id = self.send_for_wait(call, client, ask).await?.key;
        self.wait_for_votes(call, &id).await?;
        let stored = if is_question {
            Some(self.read_request(&id).await?)
        } else {
            None
        };
        Ok(self.read_verdict(id, digest, stored).await?)
    }

    async fn wait_for_votes(&self, call: &Call, approval: &str) -> Result<(), WorkflowError> {
        let wait = PendingWait {
            cause: WaitCause::Approval(approval.to_owned()),
            subject: Some(Subject::new(StoredKind::Approval, call.name())),
            deadline: NEVER.into(),
            is_fresh: false,
        };
        self.wait_for_ending(call, wait).await.map(drop)
    }

    /// Uses the approval if it has been granted. An earlier run may have done so already, which counts just the same.
    /// A question's reply comes from `stored`.
    #[boxed]
    async fn read_verdict(
        &self,
        id: String,
        digest: String,
        stored: Option<ApprovalDetail>,
    ) -> Result<ApprovalOutcome> {
        let client = self.patient_client();
        let asked = Asked::by_task(id, self.short_id(), digest.clone());
        let now = Some(Instant::now());
        let decision = client.connection().verdict(client.actor(), &asked, now).await?;

        let question = stored.filter(|stored| stored.approval.question.is_some());
        let reply = match question {
            Some(stored) if stored.approval.status == ApprovalStatus::Approved => {
                read_reply(stored, &digest, decision.votes.last())?
            }
            _ => None,
        };
        Ok(ApprovalOutcome {
            id: decision.key,
            status: decision.status,
            votes: decision.votes,
            reply: reply.map(Into::into),
        })
    }

    /// Returns the verdict on the request that an earlier run made, provided that this run makes the same one.
    #[boxed]
    async fn check_request(
        &self,
        call: &Call,
        saved: &SavedStep,
        request: &RequestApproval,
        defaults: &[String],
    ) -> Result<ApprovalOutcome, WorkflowError> {
        let stored = self.read_request(&saved.targets.concat()).await?;
        require_same_request(call, saved, &stored, request, defaults)?;
        Ok(self
            .read_verdict(stored.approval.key.clone(), stored.digest(), Some(stored))
            .await?)
    }

    /// Like [`Task::check_request`], for a reopened wait. Returns `None` if the task should ask again, because the request
    /// was withdrawn, or went badly before someone retried the task.
    async fn find_standing_request(
        &self,
        call: &Call,
        saved: &SavedStep,
        request: &RequestApproval,
        defaults: &[String],
    ) -> Result<Option<ApprovalOutcome>, WorkflowError> {
        if saved.targets.is_empty() {
            return Ok(None);
        }
        let check = async {
            let stored = self.read_request(&saved.targets.concat()).await?;
            let was_withdrawn = saved.withdrawn_after.is_some() && stored.approval.status == ApprovalStatus::Cancelled;
            if was_withdrawn || was_denied_before_retry(saved, &stored) {
                return Ok(None);
            }
            self.check_request(call, saved, request, defaults).await.map(Some)
        };

        match check.await {
            Err(WorkflowError::Backend(Error::NotFound { .. } | Error::Refused { .. })) => Ok(None),
            standing => standing,
        }
    }

    async fn read_request(&self, id: &str) -> Result<ApprovalDetail> {
        let id = IdPrefix::parse("approval", id)?;
        self.patient_client().store().await?.approvals().show(&id).await
    }
}

/// Returns the reply to an approved question, provided that it's the one that the vote is for.
fn read_reply(stored: ApprovalDetail, digest: &str, vote: Option<&Vote>) -> Result<Option<String>> {
    let voted = vote.and_then(|vote| vote.reply_digest.clone());
    if stored.digest() != digest || stored.reply.as_deref().map(digest_reply) != voted {
        return Err(Error::Refused {
            policy: "digest_mismatch",
            reason: format!(
                "the stored reply to approval {} isn't the one that was voted for",
                stored.approval.key
            ),
        });
    }
    Ok(stored.reply.or(stored.payload))
}

/// Finds out which of the unfinished approvals have been granted.
pub(super) async fn read_verdicts(store: &Store, history: &mut History) -> Result<()> {
    let steps = history.list_unread_verdicts();
    if steps.is_empty() {
        return Ok(());
    }

    let keys = steps.iter().map(|step| step.targets.concat()).collect();
    let mut approvals = store.approvals_by_key(keys).await?;
    approvals.retain(|approval| approval.status == ApprovalStatus::Approved);
    let granted: HashSet<String> = approvals.into_iter().map(|approval| approval.key).collect();
    for step in steps {
        history.record_verdict(&step.name, granted.contains(&step.targets.concat()));
    }
    Ok(())
}

/// A request that was still open at the time of the retry stands, however it's decided afterwards.
fn was_denied_before_retry(saved: &SavedStep, stored: &ApprovalDetail) -> bool {
    let (Some(retried_at), Some(decided_at)) = (saved.retried_at, stored.approval.decided_at) else {
        return false;
    };
    let was_seen = saved.value.is_some();
    stored.approval.status != ApprovalStatus::Approved && (was_seen || decided_at <= retried_at)
}

/// Builds a task's request for approval. Await it to ask, and to wait for the decision.
#[must_use = "an approval is requested when it is awaited"]
pub struct TaskApprovalBuilder<'a> {
    pub(super) task: &'a Task,
    pub(super) request: RequestApproval,
    /// If the payload couldn't be encoded, the error is returned when the request is awaited.
    pub(super) payload: Option<Result<String>>,
}

impl fmt::Debug for TaskApprovalBuilder<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskApprovalBuilder")
            .field("task", &self.task.short_id())
            .finish_non_exhaustive()
    }
}

impl TaskApprovalBuilder<'_> {
    /// Sets the exact action to approve, which is encoded as JSON and shown to the voters.
    ///
    /// If a deploy adds an optional field, give it `#[serde(skip_serializing_if = "Option::is_none")]`. Otherwise, the
    /// payloads of waiting tasks gain a `null` that nobody has approved, and those tasks fail.
    pub fn payload(mut self, payload: impl Serialize) -> Self {
        self.payload = Some(json::encode("payload", &payload));
        self
    }

    /// Attaches a diff for the voters to review.
    pub fn diff(mut self, diff: impl Into<String>) -> Self {
        self.request.diff = Some(diff.into());
        self
    }

    /// Sets how many people must approve. Defaults to one.
    pub fn quorum(mut self, quorum: u32) -> Self {
        self.request.quorum = quorum;
        self
    }

    /// Sets how many people must vote against the request to reject it. Defaults to one.
    pub fn rejections(mut self, rejections: u32) -> Self {
        self.request.rejections = rejections;
        self
    }

    /// Adds a person to the list of eligible voters. By default, any person can vote.
    pub fn eligible(mut self, name: impl Into<String>) -> Self {
        self.request.eligible.push(name.into());
        self
    }

    /// Sets how long the request stays open. Defaults to seven days.
    pub fn expires_in(mut self, expiry: Duration) -> Self {
        self.request.expires_in = millis(expiry);
        self
    }
}

impl<'a> IntoFuture for TaskApprovalBuilder<'a> {
    type Output = Result<ApprovalOutcome, WorkflowError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self {
            task,
            mut request,
            payload,
        } = self;

        let name = request.action_type.clone();
        let ask = move |call: Call| async move {
            request.payload = payload.transpose().map_err(|error| call.fail_task(error))?;
            task.require_approval(&call, request).await
        };
        Box::pin(async move { task.call_in_rust(Method::Approval, &name, ask).await })
    }
}
