//! Approvals of an agent: request them and wait for the decision.

use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::approval::{ApprovalStatus, CancelApproval, Consumed, RequestApproval};
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::store::Backend;
use agentcoord_core::{Result, boxed};
use tokio::time::Instant;

use crate::connection::Asked;
use crate::session::{CoordinationClient, Pending};
use agentcoord_core::time::millis;

/// Result of an approval. Each case is distinct: a time-out is never a person's refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Decision {
    /// Approved; this call has consumed the approval.
    Approved,
    /// Approved, but an earlier call has consumed the approval.
    ConsumedBefore,
    /// Rejected by people.
    Rejected,
    /// Not decided in time.
    Expired,
    /// Cancelled.
    Cancelled,
    /// Not decided yet.
    Pending,
}

impl From<&Consumed> for Decision {
    fn from(answer: &Consumed) -> Self {
        match answer.status {
            ApprovalStatus::Approved if answer.consumed => Self::Approved,
            ApprovalStatus::Approved => Self::ConsumedBefore,
            ApprovalStatus::Rejected => Self::Rejected,
            ApprovalStatus::Expired => Self::Expired,
            ApprovalStatus::Cancelled => Self::Cancelled,
            ApprovalStatus::Pending => Self::Pending,
        }
    }
}

impl CoordinationClient {
    /// Describes an approval of an action; awaiting it files the request. Then [`Approval::decision`] blocks.
    pub fn request_approval(
        &self,
        action_type: impl Into<String>,
        description: impl Into<String>,
    ) -> ApprovalBuilder<'_> {
        ApprovalBuilder {
            client: self,
            body: RequestApproval::new(action_type, description),
        }
    }

    /// Attaches to an approval by id, for example after a restart. The agent must have the same name as the one that
    /// requested it. To attach under any name, request it again with its idempotency key.
    #[must_use]
    pub fn approval(&self, id: impl Into<String>) -> Approval {
        Approval {
            client: self.clone(),
            asked: Asked::known_as(id),
        }
    }
}

/// An approval to be requested. Await it.
#[derive(Debug)]
#[must_use = "an approval is requested when it is awaited"]
pub struct ApprovalBuilder<'a> {
    client: &'a CoordinationClient,
    body: RequestApproval,
}

impl ApprovalBuilder<'_> {
    /// Sets the exact action, as JSON text; part of what is approved.
    pub fn payload(mut self, payload: impl Into<String>) -> Self {
        self.body.payload = Some(payload.into());
        self
    }

    /// Sets a diff to be shown to the voters; part of what is approved.
    pub fn diff(mut self, diff: impl Into<String>) -> Self {
        self.body.diff = Some(diff.into());
        self
    }

    /// Sets how many people must approve. Default: one.
    pub fn quorum(mut self, quorum: u32) -> Self {
        self.body.quorum = quorum;
        self
    }

    /// Sets how many people must reject to end it. Default: one.
    pub fn rejections(mut self, rejections: u32) -> Self {
        self.body.rejections = rejections;
        self
    }

    /// Adds a person that may vote; may be called several times. Default: every person may vote.
    pub fn eligible(mut self, name: impl Into<String>) -> Self {
        self.body.eligible.push(name.into());
        self
    }

    /// Sets how long it can be decided. Default: an hour.
    pub fn expires_in(mut self, expiry: Duration) -> Self {
        self.body.expires_in = millis(expiry);
        self
    }

    /// Sets an idempotency key: a request with the same key attaches to the same approval.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.body.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for ApprovalBuilder<'a> {
    type Output = Result<Approval>;
    type IntoFuture = Pending<'a, Approval>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let asked = self
                .client
                .connection()
                .request_approval(self.client.actor(), self.body)
                .await?;
            Ok(Approval {
                client: self.client.clone(),
                asked,
            })
        })
    }
}

/// A requested approval. It is durable: it outlives this handle, the process and the engine's restarts.
#[derive(Debug)]
pub struct Approval {
    client: CoordinationClient,
    asked: Asked,
}

impl Approval {
    /// Returns the short id, for `agentcoord approve`.
    #[must_use]
    pub fn id(&self) -> &str {
        self.asked.id()
    }

    /// Reads the approval as it is stored now.
    ///
    /// # Errors
    /// `NotFound` for an unknown approval; `Unavailable` when the engine cannot be reached.
    pub async fn look(&self) -> Result<agentcoord_core::approval::Approval> {
        let id = IdPrefix::parse("approval", self.id())?;
        self.client.connection().store().await?.approvals().find(&id).await
    }

    /// Blocks until the approval is decided, has expired or is cancelled.
    ///
    /// With approvers configured, a verdict is returned only when enough votes for it have valid signatures.
    ///
    /// # Errors
    /// `NotFound` for an unknown approval; `Refused` for one that another agent has requested, and for a verdict
    /// without enough valid signatures; `Unavailable` when the engine cannot be reached.
    ///
    /// # Cancel safety
    /// Cancel-safe: ask again.
    pub async fn decision(&self) -> Result<Decision> {
        self.decision_until(None).await
    }

    /// Blocks for at most `wait`; then returns [`Decision::Pending`]. `Duration::MAX` is without limit.
    ///
    /// # Errors
    /// As [`Approval::decision`].
    pub async fn decision_within(&self, wait: Duration) -> Result<Decision> {
        self.decision_until(Instant::now().checked_add(wait)).await
    }

    #[boxed]
    async fn decision_until(&self, deadline: Option<Instant>) -> Result<Decision> {
        let answer = self
            .client
            .connection()
            .verdict(self.client.actor(), &self.asked, deadline)
            .await?;
        Ok(Decision::from(&answer))
    }

    /// Cancels the approval. Calls that wait for it return [`Decision::Cancelled`].
    ///
    /// # Errors
    /// `WrongState` when it is decided already.
    pub async fn cancel(self) -> Result<()> {
        let body = CancelApproval {
            approval: self.asked.id().to_owned(),
        };
        self.client.run(body).await.map(drop)
    }
}
