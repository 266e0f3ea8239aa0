//! Approvals: ask a person before you do something risky.
//!
//! [`CoordinationClient::request_approval`] returns an [`Approval`], which waits for the [`Decision`]. In a worker's
//! handler, use [`Task::approval`](crate::Task::approval), which frees the worker meanwhile.
//!
//! People vote with the CLI, the dashboard or [`Connection::vote`](crate::backend::Connection::vote). To list requests,
//! use the [`ApprovalWorkflow`].

use std::fmt;
use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::approval::{CancelApproval, Consumed, RequestApproval};
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::time::millis;
use agentcoord_core::{Result, boxed};
use tokio::time::Instant;

use crate::backend::connection::Asked;
use crate::session::{BuilderFuture, CoordinationClient};

/// Approvers' OpenSSH keys, and the statement that they sign when they vote.
pub mod approver {
    pub use crate::approver::{Approvers, KeyList, SIGNATURE_NAMESPACE, statement};
    #[doc(hidden)]
    pub use crate::approver::{Doubt, Roll, read_named};
}

pub use crate::backend::connection::Ballot;
#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    approval::{Approval as ApprovalInfo, ApprovalDetail, ApprovalStatus, ApprovalWorkflow},
    approval::{ApprovalRecord, ApprovalRef, Question, Verdict, Vote},
};

/// The outcome of an approval request. A timeout is never reported as a rejection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Decision {
    /// The request was approved, and this call consumed the approval.
    Approved,
    /// The request was approved, but an earlier call already consumed the approval.
    ///
    /// The action may be half done. Continue if it's safe to repeat, and otherwise ask again with another key.
    ConsumedBefore,
    /// The request was rejected.
    Rejected,
    /// The request expired before it was decided.
    Expired,
    /// The request was cancelled.
    Cancelled,
    /// The request hasn't been decided yet.
    Pending,
}

impl From<&Consumed> for Decision {
    fn from(reply: &Consumed) -> Self {
        match reply.status {
            ApprovalStatus::Approved if reply.consumed => Self::Approved,
            ApprovalStatus::Approved => Self::ConsumedBefore,
            ApprovalStatus::Rejected => Self::Rejected,
            ApprovalStatus::Expired => Self::Expired,
            ApprovalStatus::Cancelled => Self::Cancelled,
            ApprovalStatus::Pending => Self::Pending,
        }
    }
}

impl CoordinationClient {
    /// Asks a person to approve an action.
    ///
    /// Await the builder to submit the request, then call [`Approval::decision`] to wait for the outcome. People vote
    /// with the `agentcoord` command or on its dashboard. To record a vote from a test or from your own UI, call
    /// [`Connection::vote`](crate::backend::Connection::vote).
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use agentcoord::approval::Decision;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let approval = coord
    ///     .request_approval("deploy", "Deploy v2 to production")
    ///     .payload(r#"{"version": 2}"#)
    ///     .expires_in(Duration::from_secs(600))
    ///     .await?;
    /// println!("To approve this, run `agentcoord approve {}`", approval.id());
    /// # coord.connection().vote("ada", &approval.look().await?, agentcoord::approval::Ballot::approve()).await?;
    ///
    /// match approval.decision().await? {
    ///     Decision::Approved => println!("Deploying"),
    ///     other => println!("Not deploying: {other:?}"),
    /// }
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn request_approval(
        &self,
        action_type: impl Into<String>,
        description: impl Into<String>,
    ) -> ApprovalBuilder<'_> {
        ApprovalBuilder {
            client: self,
            request: RequestApproval::new(action_type, description),
        }
    }

    /// Returns a handle to an existing approval, for example after a restart.
    ///
    /// This agent must have the same name as the one that requested it. To pick up an approval under a different name,
    /// request it again with the same idempotency key.
    #[must_use]
    pub fn approval(&self, id: impl Into<String>) -> Approval {
        Approval {
            client: self.clone(),
            asked: Asked::known_as(id),
        }
    }
}

/// Builds an approval request. Await it to submit the request.
#[derive(Debug)]
#[must_use = "an approval is requested when it is awaited"]
pub struct ApprovalBuilder<'a> {
    client: &'a CoordinationClient,
    request: RequestApproval,
}

impl ApprovalBuilder<'_> {
    /// Sets the exact action to approve, as JSON text. The approval covers this payload.
    pub fn payload(mut self, payload: impl Into<String>) -> Self {
        self.request.payload = Some(payload.into());
        self
    }

    /// Attaches a diff for the voters to review. The approval covers this diff.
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

    /// Adds a person to the list of eligible voters. Call it once for each person. By default, any person can vote.
    pub fn eligible(mut self, name: impl Into<String>) -> Self {
        self.request.eligible.push(name.into());
        self
    }

    /// Sets how long the request stays open. Defaults to an hour.
    pub fn expires_in(mut self, expiry: Duration) -> Self {
        self.request.expires_in = millis(expiry);
        self
    }

    /// Sets an idempotency key. A later request with the same key returns the same approval, so a program that's
    /// interrupted while it waits doesn't ask twice. The key lasts for 24 hours.
    ///
    /// If the program had already used the approval, it then gets [`Decision::ConsumedBefore`]. In a task's handler, use
    /// [`Task::approval`](crate::Task::approval) instead.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.request.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for ApprovalBuilder<'a> {
    type Output = Result<Approval>;
    type IntoFuture = BuilderFuture<'a, Approval>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, request } = self;

        Box::pin(async move {
            let _call = client.begin_call();
            let asked = client.connection().request_approval(client.actor(), request).await?;
            Ok(Approval {
                client: client.clone(),
                asked,
            })
        })
    }
}

/// A handle to an approval request. The request is durable, so it outlives this handle and this process, and survives
/// backend restarts.
pub struct Approval {
    client: CoordinationClient,
    asked: Asked,
}

impl fmt::Debug for Approval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Approval")
            .field("id", &self.id())
            .finish_non_exhaustive()
    }
}

impl Approval {
    /// Returns the short ID to pass to `agentcoord approve`. In a listing of approvals, this is the `key` field.
    #[must_use]
    pub fn id(&self) -> &str {
        self.asked.id()
    }

    /// Returns the same handle for a later session of the same agent.
    #[doc(hidden)]
    #[must_use]
    pub fn with_client(&self, client: CoordinationClient) -> Self {
        Self {
            client,
            asked: self.asked.clone(),
        }
    }

    /// Fetches the approval's current state.
    ///
    /// # Errors
    /// `NotFound` if the approval doesn't exist, or `Unavailable` if the backend is unreachable.
    pub async fn look(&self) -> Result<agentcoord_core::approval::Approval> {
        let id = IdPrefix::parse("approval", self.id())?;
        self.client.connection().store().await?.approvals().find(&id).await
    }

    /// Waits until the approval is decided, expires or is cancelled.
    ///
    /// If approvers are configured, a decision is only returned if enough of its votes have valid signatures.
    ///
    /// # Errors
    /// - `NotFound` if the approval doesn't exist.
    /// - `Refused` if another agent requested it, or if the decision doesn't have enough valid signatures.
    /// - `Stale` if the session has ended.
    /// - `Unavailable` if the backend is unreachable.
    ///
    /// # Cancel safety
    /// This method is cancel safe. Call it again on the same handle to keep waiting. If the dropped call had already
    /// consumed the approval, the next one returns [`Decision::Approved`] in its place.
    pub async fn decision(&self) -> Result<Decision> {
        self.decision_within(Duration::MAX).await
    }

    /// Like [`Approval::decision`], but returns [`Decision::Pending`] if there's no decision within `wait`. Pass
    /// `Duration::MAX` to wait indefinitely.
    ///
    /// # Errors
    /// The same as [`Approval::decision`].
    ///
    /// # Cancel safety
    /// The same as [`Approval::decision`].
    pub async fn decision_within(&self, wait: Duration) -> Result<Decision> {
        Ok(self.report(self.unreported_decision(wait).await?))
    }

    /// The first half of [`Approval::decision_within`], for callers that can be cancelled after it has returned.
    #[doc(hidden)]
    pub async fn unreported_decision(&self, wait: Duration) -> Result<Consumed> {
        self.wait_for_verdict(Instant::now().checked_add(wait)).await
    }

    /// The second half of [`Approval::decision_within`], which only returns [`Decision::Approved`] once.
    #[doc(hidden)]
    pub fn report(&self, reply: Consumed) -> Decision {
        Decision::from(&self.asked.report(reply))
    }

    #[boxed]
    async fn wait_for_verdict(&self, deadline: Option<Instant>) -> Result<Consumed> {
        let connection = self.client.connection();
        let mut closing = self.client.close_signal();

        let _call = self.client.begin_call();
        let verdict = connection.unreported_verdict(self.client.actor(), &self.asked, deadline);
        closing
            .run_until_closed(verdict)
            .await
            .unwrap_or_else(|| Err(closing.error()))
    }

    /// Cancels the request. Any calls that are waiting for it return [`Decision::Cancelled`].
    ///
    /// # Errors
    /// `WrongState` if it has already been decided.
    pub async fn cancel(self) -> Result<()> {
        let request = CancelApproval {
            approval: self.asked.id().to_owned(),
        };
        self.client.run(request).await.map(drop)
    }
}
