//! Asks people once, and waits for their decision.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use agentcoord_core::approval::{ApprovalDetail, ApprovalStatus, Consumed, RequestApproval};
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::WaitCause;
use agentcoord_core::time::millis;
use agentcoord_core::workflow::{AskApproval, SavedStep, StepKind};
use agentcoord_core::{Error, Result, Store, boxed, json};
use futures_util::future::BoxFuture;
use serde::Serialize;
use tokio::time::Instant;

use crate::backend::connection::Asked;
use crate::failure::{Failure, FailureCause};
use crate::replay::{Event, History, Method};
use crate::run::Call;
use crate::task::Task;
use crate::workflow::{ApprovalOutcome, WorkflowError};

impl Task {
    /// Asks people to approve an action, and waits for their decision, in the way that [`Task::sleep`] describes.
    ///
    /// The task only asks once, however often its handler runs. `name` is also the request's kind of action. Make the
    /// payload in a [step](Task::step), because it has to be the same on every run. Several approvals can be awaited at
    /// once, and are asked for in turn.
    ///
    /// In a worker, a Tokio timeout around this can't fire. Use [`expires_in`](TaskApprovalBuilder::expires_in)
    /// instead.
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
    /// - `Fatal` if the payload, diff or voting policy differs from what people were asked, or if approvers are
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

    async fn ask_once(
        &self,
        call: &Call,
        request: RequestApproval,
        defaults: &[String],
    ) -> Result<ApprovalOutcome, WorkflowError> {
        let saved = self.prepare_wait(call).await?;
        let standing = match &saved {
            Some(saved) => self.find_standing_request(call, saved, &request, defaults).await?,
            None => None,
        };
        let is_replay = standing.is_some() && saved.is_some_and(|saved| saved.value.is_some());

        let decision = match standing {
            Some((_, decision)) if decision.status != ApprovalStatus::Pending => decision,
            Some((asked, _)) => self.wait_for_votes(call, &asked).await?,
            None => self.wait_for_votes(call, &self.ask(call, request).await?).await?,
        };

        call.record(Event::Decided {
            id: &decision.key,
            status: decision.status,
        });

        // This only records that the task has moved on. Each replay verifies the votes again.
        if !is_replay {
            let status = json::encode("status", &decision.status)?;
            self.save_value(self.save_request(call, StepKind::Approval), status, 0)
                .await?;
        }
        Ok(ApprovalOutcome {
            id: decision.key,
            status: decision.status,
            votes: decision.votes,
        })
    }

    async fn ask(&self, call: &Call, mut request: RequestApproval) -> Result<Asked> {
        let client = self.creating_client();
        request.signed |= client.connection().config().approvers.is_some();
        let approval = request.seal();
        let digest = approval.digest.clone();
        let step = (call.name() != approval.action_type).then(|| call.name().to_owned());

        let reply = client
            .run(AskApproval {
                key: self.short_id().to_owned(),
                token: self.token(),
                approval,
                step,
            })
            .await?;
        Ok(Asked::by_task(reply.key, self.short_id(), digest))
    }

    #[boxed]
    async fn wait_for_votes(&self, call: &Call, asked: &Asked) -> Result<Consumed, WorkflowError> {
        call.record(Event::Saved);
        let awaited = WaitCause::Approval(asked.id().to_owned());
        self.wait_for(call, awaited, self.read_verdict(asked, None)).await
    }

    /// Uses the approval if it has been granted. An earlier run may have done so already, which counts just the same.
    #[boxed]
    async fn read_verdict(&self, asked: &Asked, deadline: Option<Instant>) -> Result<Consumed> {
        let client = self.patient_client();
        client.connection().verdict(client.actor(), asked, deadline).await
    }

    /// Returns the request that an earlier run made, with its current verdict. Returns `None` if the task should ask
    /// again, because the request went badly and someone has retried the task since.
    async fn find_standing_request(
        &self,
        call: &Call,
        saved: &SavedStep,
        request: &RequestApproval,
        defaults: &[String],
    ) -> Result<Option<(Asked, Consumed)>, WorkflowError> {
        let check = async {
            let stored = self.read_request(saved).await?;
            if was_denied_before_retry(saved, &stored) {
                return Ok(None);
            }
            if let Some(difference) = find_difference(&stored, request, defaults) {
                return Err(refuse_changed_request(call, saved, &difference).into());
            }
            // Without a payload or a diff, the description is all that people saw.
            if request.payload.is_none() && request.diff.is_none() && request.description != stored.approval.description
            {
                return Err(call.fail_task(format!(
                    "its description differs from the one that people saw in approval {}; make the details in a step, \
                     and pass them as the payload. To ask again, run {}",
                    stored.approval.key,
                    call.redo_command()
                )));
            }

            let asked = Asked::by_task(stored.approval.key.clone(), self.short_id(), stored.digest());
            let decision = self.read_verdict(&asked, Some(Instant::now())).await?;
            Ok(Some((asked, decision)))
        };

        match check.await {
            Err(WorkflowError::Backend(Error::NotFound { .. } | Error::Refused { .. }))
                if saved.retried_at.is_some() =>
            {
                Ok(None)
            }
            standing => standing,
        }
    }

    async fn read_request(&self, saved: &SavedStep) -> Result<ApprovalDetail> {
        let id = IdPrefix::parse("approval", &saved.targets.concat())?;
        self.patient_client().store().await?.approvals().show(&id).await
    }
}

/// Finds out which of the unfinished approvals have been granted.
pub(super) async fn read_verdicts(store: &Store, history: &mut History) -> Result<()> {
    for step in history.list_unread_verdicts() {
        let id = IdPrefix::parse("approval", &step.targets.concat())?;
        let is_approved = match store.approvals().find(&id).await {
            Err(Error::NotFound { .. }) => false,
            approval => approval?.status == ApprovalStatus::Approved,
        };
        history.record_verdict(&step.name, is_approved);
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

fn refuse_changed_request(call: &Call, saved: &SavedStep, difference: &str) -> Error {
    // An ordinary retry doesn't reopen a wait that the handler has been past.
    let reason = match saved.value {
        None => format!("{difference}. A retry will ask again"),
        Some(_) => format!(
            "{difference}. If a deploy has changed it, undo that. To ask again, and repeat everything after it, run {}",
            call.redo_command()
        ),
    };
    Error::Refused {
        policy: "digest_mismatch",
        reason,
    }
}

/// Says how a request differs from what people were asked. A deploy may reword the description, or change the expiry.
fn find_difference(stored: &ApprovalDetail, request: &RequestApproval, defaults: &[String]) -> Option<String> {
    let approval = &stored.approval;
    let additions = match (&stored.payload, &request.payload) {
        (Some(shown), Some(given)) => json::list_additions(shown, given),
        (None, None) => Some(Vec::new()),
        _ => None,
    };
    let has_same_policy = approval.quorum == request.quorum
        && approval.rejections == request.rejections
        && approval.eligible == request.eligible;

    // Even a new null can be another action, since it deletes something in a patch. JSON alone can't rule that out.
    let defaults: HashSet<&String> = defaults.iter().collect();
    if let Some(field) = additions.iter().flatten().find(|field| !defaults.contains(field)) {
        return Some(format!(
            "its payload differs from the one in approval {}, which doesn't have `{field}`; leave a new field unset \
             in Python, or give it `skip_serializing_if` in Rust",
            approval.key
        ));
    }

    let difference = if additions.is_none() {
        "payload"
    } else if stored.diff != request.diff {
        "diff"
    } else if !has_same_policy {
        "voting policy"
    } else {
        return None;
    };
    Some(format!(
        "its {difference} differs from the one in approval {}; make it in a step so that it's the same on every run, \
         and sort any set in it",
        approval.key
    ))
}

/// Builds a task's request for approval. Await it to ask, and to wait for the decision.
#[must_use = "an approval is requested when it is awaited"]
pub struct TaskApprovalBuilder<'a> {
    task: &'a Task,
    request: RequestApproval,
    /// If the payload couldn't be encoded, the error is returned when the request is awaited.
    payload: Option<Result<String>>,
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

            let outcome = call.watch(task.run_approval(&call, request, &[])).await?;
            if outcome.status == ApprovalStatus::Approved {
                return Ok(outcome);
            }
            let source = FailureCause(Failure::fatal(&outcome).with_cause_ids(vec![outcome.id.clone()]));
            Err(WorkflowError::Denied { outcome, source })
        };
        Box::pin(async move { task.call_in_rust(Method::Approval, &name, ask).await })
    }
}
