//! Casts and verifies people's votes. Votes that don't count are refused and recorded in the audit log.

use std::fmt;
use std::time::SystemTime;

use agentcoord_core::approval::{
    Approval, ApprovalRef, ApprovalStatus, CastVote, ConsumeApproval, Consumed, Reply, RequestApproval, Verdict, Vote,
    digest_reply,
};
use agentcoord_core::audit::AppendAudit;
use agentcoord_core::engine::Channel;
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::op::Actor;
use agentcoord_core::principal::Principal;
use agentcoord_core::time::{WallMs, millis};
use agentcoord_core::workflow::Origin;
use agentcoord_core::{Error, Result, boxed};
use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;

use super::Connection;
use super::consumer::Consumer;
use super::subscription::Subscription;
use crate::approver::{Doubt, Roll, Tally, Terms, add_reply};
use crate::backend::audit_entry::Entry;

/// A person's vote, before it is cast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ballot {
    /// Whether to approve or reject.
    pub verdict: Verdict,
    /// The reason, which is required for a rejection.
    pub note: Option<String>,
    /// The armored signature over its [`statement`](Ballot::statement).
    pub signature: Option<String>,
    /// The reply to a [question](crate::Task::ask), as JSON text. Without one, an approval accepts the payload.
    pub reply: Option<String>,
}

impl Ballot {
    /// Creates a vote to approve, without a signature.
    #[must_use]
    pub fn approve() -> Self {
        Self {
            verdict: Verdict::Approve,
            note: None,
            signature: None,
            reply: None,
        }
    }

    /// Creates a vote that answers a [question](crate::Task::ask), without a signature.
    ///
    /// # Errors
    /// `Invalid` if the reply can't be encoded as JSON.
    pub fn reply(reply: impl Serialize) -> Result<Self> {
        Ok(Self {
            reply: Some(agentcoord_core::json::encode("reply", &reply)?),
            ..Self::approve()
        })
    }

    /// Returns the exact text that a person signs to cast this vote. Unlike
    /// [`statement`](crate::approval::approver::statement), it covers the reply.
    #[must_use]
    pub fn statement(&self, namespace: &str, approval: &Approval) -> String {
        let statement = crate::approver::statement(namespace, approval, self.verdict);
        add_reply(statement, self.reply.as_deref().map(digest_reply).as_deref())
    }

    /// Creates a vote to reject, without a signature.
    pub fn reject(reason: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Reject,
            note: Some(reason.into()),
            signature: None,
            reply: None,
        }
    }

    /// Adds a signature.
    #[must_use]
    pub fn signed(self, signature: impl Into<String>) -> Self {
        Self {
            signature: Some(signature.into()),
            ..self
        }
    }
}

/// A requested approval, as its requester knows it.
#[derive(Clone)]
pub struct Asked {
    key: String,
    idempotency_key: Option<String>,
    /// The short ID of the task that has requested it.
    task: Option<String>,
    /// The request's digest, if the requester knows it.
    digest: Option<String>,
    /// The request's terms. If `None`, they're read from the backend and checked against the digest.
    terms: Option<Terms>,
    consumer: Consumer,
}

impl fmt::Debug for Asked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Asked").field("id", &self.key).finish_non_exhaustive()
    }
}

impl Asked {
    /// Refers to an approval by its ID, or by any prefix that `approve` accepts.
    #[must_use]
    pub fn known_as(id: impl Into<String>) -> Self {
        Self {
            key: id.into(),
            idempotency_key: None,
            task: None,
            digest: None,
            terms: None,
            consumer: Consumer::default(),
        }
    }

    /// Refers to an approval that a task has requested, on any worker.
    pub(crate) fn by_task(id: String, task: &str, digest: String) -> Self {
        Self {
            task: Some(task.to_owned()),
            digest: Some(digest),
            ..Self::known_as(id)
        }
    }

    fn from_request(request: RequestApproval, reply: ApprovalRef) -> Self {
        // If the idempotency key was used before, the approval is an earlier record with its own terms.
        let terms = (!reply.duplicate).then(|| Terms::from(&request));
        Self {
            key: reply.key,
            idempotency_key: request.key,
            task: None,
            digest: Some(request.digest),
            terms,
            consumer: Consumer::default(),
        }
    }

    /// Returns the short ID to pass to `agentcoord approve`.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.key
    }

    /// Prepares a verdict for the caller. Only the first one that's reported counts as having consumed the approval.
    pub(crate) fn report(&self, decision: Consumed) -> Consumed {
        let consumed = decision.status == ApprovalStatus::Approved && self.consumer.take_credit();
        Consumed { consumed, ..decision }
    }
}

impl Connection {
    /// Requests an approval. If approvers are configured, every vote on it must be signed.
    ///
    /// # Errors
    /// The same as for [`Connection::run`].
    #[doc(hidden)]
    pub async fn request_approval(&self, actor: &Actor, mut body: RequestApproval) -> Result<Asked> {
        body.signed |= self.config().approvers.is_some();
        let mut body = body.seal();

        let mut reply = self.run(actor, body.clone()).await;
        if reply.as_ref().is_err_and(Error::is_key_reused)
            && self.store().await?.align_repeated_approval(&mut body).await?
        {
            reply = self.run(actor, body.clone()).await;
        }
        Ok(Asked::from_request(body, reply?))
    }

    /// Casts a person's vote on an approval as it was shown to them, and writes it to the audit log.
    ///
    /// If approvers are configured, a vote that wouldn't count is refused here. That includes a vote that's unsigned, a
    /// signature over something else, and a key that's someone else's, not currently valid, or revoked. Refused votes
    /// are written to the audit log too.
    ///
    /// ```
    /// use agentcoord::approval::{ApprovalStatus, Ballot, Decision};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let approval = coord.request_approval("deploy", "Deploy v2").await?;
    ///
    /// for pending in coord.store().await?.approvals().list(Some(ApprovalStatus::Pending)).await? {
    ///     coord.connection().vote("ada", &pending, Ballot::approve()).await?;
    /// }
    /// assert_eq!(approval.decision().await?, Decision::Approved);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Refused`, with the reason, if the vote doesn't count. `Invalid` if the list of approvers can't be read.
    /// Otherwise the same as for [`Connection::run`].
    pub async fn vote(&self, name: &str, approval: &Approval, ballot: Ballot) -> Result<ApprovalRef> {
        let actor = Actor::Human(name.to_owned());
        let outcome = self.cast_vote(&actor, name, approval, &ballot).await;

        // The backend keeps no record of a refused vote, so this entry is the only trace.
        if let Err(Error::Refused { policy, reason }) = &outcome {
            let mut entry = Entry::new(
                Principal::Person(name).to_string(),
                "vote_refused",
                audit_context(approval),
                reason,
            );
            entry.details = Some(json!({
                "approval": approval.id, "verdict": ballot.verdict, "digest": approval.digest, "policy": policy,
            }));
            self.run(&actor, AppendAudit::new(entry.encode()?)).await?;
        }
        outcome
    }

    #[boxed]
    async fn cast_vote(&self, actor: &Actor, name: &str, approval: &Approval, ballot: &Ballot) -> Result<ApprovalRef> {
        let voter = Principal::Person(name).to_string();
        check_reply(approval, ballot)?;
        self.check_ballot(&voter, approval, ballot)?;

        let (default_reason, needed) = match ballot.verdict {
            Verdict::Approve => ("approved", approval.quorum),
            Verdict::Reject => ("rejected", approval.rejections),
        };
        let earlier = approval.votes.iter().filter(|vote| vote.verdict == ballot.verdict);
        let needs_more = earlier.count() + 1 < needed as usize;
        let default_reason = if needs_more {
            "more votes are needed"
        } else {
            default_reason
        };
        let reason = ballot.note.as_deref().unwrap_or(default_reason);
        let mut entry = Entry::new(voter, "approval", audit_context(approval), reason);
        let mut details = json!({
            "approval": approval.id,
            "verdict": ballot.verdict,
            "digest": approval.digest,
            "requested_by": approval.requested_by,
            "signed": ballot.signature.is_some(),
            "signature": ballot.signature,
        });
        if let Some(reply) = &ballot.reply {
            details["reply_digest"] = digest_reply(reply).into();
        }
        if needs_more {
            details["needs_more_votes"] = true.into();
        }
        if let Some(Origin { task: id, .. }) = approval.origin() {
            let task = self
                .store()
                .await?
                .task_records(&[id.to_owned()])
                .await?
                .pop()
                .flatten();
            details["task"] = json!({ "id": id, "title": task.map(|task| task.title) });
        }
        entry.details = Some(details);

        let body = CastVote {
            approval: approval.key.clone(),
            verdict: ballot.verdict,
            digest: Some(approval.digest.clone()),
            note: ballot.note.clone(),
            signature: ballot.signature.clone(),
            audit: entry.encode()?,
            reply: ballot.reply.clone().map(|json| Reply::new(approval.id.clone(), json)),
        };
        self.run(actor, body).await
    }

    /// Fails if approvers are configured and the vote wouldn't count.
    fn check_ballot(&self, voter: &str, approval: &Approval, ballot: &Ballot) -> Result<()> {
        let Some(approvers) = &self.config().approvers else {
            return Ok(());
        };

        let roll = approvers.read()?;
        let terms = Terms::from(approval);
        let mut tally = self.start_tally(&roll, &terms, approval);
        for earlier in &approval.votes {
            // Earlier votes that don't count are ignored.
            drop(tally.add(earlier));
        }

        // The signature covers neither the note nor the time.
        let vote = Vote {
            by: voter.to_owned(),
            verdict: ballot.verdict,
            note: None,
            at: 0,
            signature: ballot.signature.clone(),
            reply_digest: ballot.reply.as_deref().map(digest_reply),
        };
        if let Err(doubt) = tally.add(&vote) {
            return Err(Error::Refused {
                policy: doubt.word(),
                reason: format!("the vote does not count: {doubt}"),
            });
        }
        Ok(())
    }

    /// Returns an empty tally for a stored approval.
    fn start_tally<'a>(&'a self, roll: &'a Roll, terms: &'a Terms, approval: &'a Approval) -> Tally<'a> {
        Tally::new(
            roll,
            self.namespace(),
            terms,
            approval.expires_at,
            approval.requested_by.as_str(),
            wall_time(),
        )
    }

    /// Returns, for each vote on an approval in order, why it doesn't count, or `None` if it does. The outer `Option`
    /// is `None` if no approvers are configured.
    ///
    /// # Errors
    /// `Invalid` if the list of approvers can't be read.
    #[doc(hidden)]
    pub fn doubts(&self, approval: &Approval) -> Result<Option<Vec<Option<Doubt>>>> {
        let Some(approvers) = &self.config().approvers else {
            return Ok(None);
        };

        let roll = approvers.read()?;
        let terms = Terms::from(approval);
        let mut tally = self.start_tally(&roll, &terms, approval);

        let doubts = approval.votes.iter().map(|vote| tally.add(vote).err()).collect();
        Ok(Some(doubts))
    }

    /// Waits until `deadline` for the verdict on an approval, and consumes the approval if it's granted.
    ///
    /// The result is `Pending` if the deadline comes first. If approvers are configured, the stored status isn't
    /// enough: a verdict is only returned if enough votes for it have valid signatures.
    ///
    /// # Errors
    /// `Refused` if another agent requested the approval, if the verdict lacks enough valid signatures, or if the
    /// content was changed. Otherwise the same as for [`Connection::run`].
    ///
    /// # Cancel safety
    /// This method is cancel safe. If a dropped call consumed the approval, the next call with the same `asked` says so.
    #[doc(hidden)]
    pub async fn verdict(&self, actor: &Actor, asked: &Asked, deadline: Option<Instant>) -> Result<Consumed> {
        Ok(asked.report(self.unreported_verdict(actor, asked, deadline).await?))
    }

    /// Like [`Connection::verdict`], but `consumed` means nothing until the result has gone through [`Asked::report`].
    pub(crate) async fn unreported_verdict(
        &self,
        actor: &Actor,
        asked: &Asked,
        deadline: Option<Instant>,
    ) -> Result<Consumed> {
        let connection = self.waiting_until(deadline);
        let Some(approvers) = &self.config().approvers else {
            return connection.wait_for_decision(actor, asked, deadline).await;
        };

        // Check this before the wait consumes the approval, so that it stays unused if its content was changed.
        let terms = connection.resolve_terms(asked).await?;
        let decision = connection.wait_for_decision(actor, asked, deadline).await?;

        // The keys are read after the wait, so that a key revoked in the meantime doesn't count.
        let roll = approvers.read()?;
        connection.verify_votes(actor, &terms, &decision, &roll).await?;
        Ok(decision)
    }

    /// Returns the approval's terms. If the requester doesn't know them, they're read from the backend and checked
    /// against the digest.
    #[boxed]
    async fn resolve_terms(&self, asked: &Asked) -> Result<Terms> {
        if let Some(terms) = &asked.terms {
            return Ok(terms.clone());
        }

        let store = self.store().await?;
        let id = IdPrefix::parse("approval", &asked.key)?;
        let stored = store.approvals().show(&id).await?;

        let digest = stored.digest();
        if digest != stored.approval.digest || asked.digest.as_ref().is_some_and(|known| *known != digest) {
            return Err(Error::Refused {
                policy: "digest_mismatch",
                reason: format!("the stored content of approval {} differs from the request", asked.key),
            });
        }
        Ok(Terms::from(&stored.approval))
    }

    /// Verifies a verdict against its votes, and records any votes that don't count in the audit log.
    #[boxed]
    async fn verify_votes(&self, actor: &Actor, terms: &Terms, decision: &Consumed, roll: &Roll) -> Result<()> {
        let (verdict, needed) = match decision.status {
            ApprovalStatus::Approved => (Verdict::Approve, terms.quorum),
            ApprovalStatus::Rejected => (Verdict::Reject, terms.rejections),
            ApprovalStatus::Pending | ApprovalStatus::Expired | ApprovalStatus::Cancelled => return Ok(()),
        };

        // Requesters can't vote. A tampered record could name a different requester, so for a person, use their own
        // name instead.
        let requester = match actor {
            Actor::Human(name) => Principal::Person(name).to_string(),
            Actor::Session(_) | Actor::System => decision.requested_by.clone(),
        };
        let mut tally = Tally::new(
            roll,
            self.namespace(),
            terms,
            decision.expires_at,
            &requester,
            wall_time(),
        );

        let mut problems = Vec::new();
        for vote in &decision.votes {
            if let Err(doubt) = tally.add(vote) {
                problems.push(format!("vote by {}: {doubt}", vote.by));
                self.log_refused_vote(actor, terms, decision, vote, &doubt).await?;
            }
        }

        let counted = tally.votes_for(verdict);
        if counted >= needed {
            return Ok(());
        }

        let status = decision.status.word();
        let problems = problems.join("; ");
        let reason = format!(
            "the approval is marked {status}, but only {counted} of {needed} required votes are valid ({problems})"
        );
        Err(Error::Refused {
            policy: "votes_not_verified",
            reason,
        })
    }

    async fn log_refused_vote(
        &self,
        actor: &Actor,
        terms: &Terms,
        decision: &Consumed,
        vote: &Vote,
        doubt: &Doubt,
    ) -> Result<()> {
        let context = format!("the vote of {} on approval {}", vote.by, decision.key);
        let mut entry = Entry::new(
            decision.requested_by.as_str(),
            "vote_refused",
            context,
            doubt.to_string(),
        );
        entry.details = Some(json!({
            "approval": terms.id, "by": vote.by, "verdict": vote.verdict, "digest": terms.digest, "policy": doubt.word(),
        }));

        self.run(actor, AppendAudit::new(entry.encode()?)).await.map(drop)
    }

    #[boxed]
    async fn wait_for_decision(&self, actor: &Actor, asked: &Asked, deadline: Option<Instant>) -> Result<Consumed> {
        // An approval that's already decided needs no subscription.
        let mut subscription = None;

        loop {
            let body = ConsumeApproval {
                approval: asked.key.clone(),
                key: asked.idempotency_key.clone(),
                task: asked.task.clone(),
            };
            let decision = asked.consumer.try_consume(self, actor, body, deadline).await?;

            if decision.status != ApprovalStatus::Pending || deadline.is_some_and(|at| at <= Instant::now()) {
                // Each approval has its own channel. Without this, an agent would stay subscribed to every approval it
                // ever requested.
                if let Some(subscription) = subscription {
                    Subscription::unsubscribe(subscription).await;
                }
                return Ok(decision);
            }

            let subscribe = || Subscription::new(self, [Channel::Approval(decision.key.clone())]);
            subscription.get_or_insert_with(subscribe).wait(deadline).await?;
        }
    }
}

/// Fails if a vote has a reply that nobody has asked for, or lacks one that's needed.
fn check_reply(approval: &Approval, ballot: &Ballot) -> Result<()> {
    let is_question = approval.question.is_some();
    if ballot.reply.is_some() && !is_question {
        let allowed = format!(
            "no reply, because approval {} only asks for a yes or a no",
            approval.key
        );
        return Err(Error::invalid("reply", "a value", allowed));
    }

    let needs_reply = is_question && ballot.verdict == Verdict::Approve && approval.has_payload.is_none();
    if needs_reply && ballot.reply.is_none() && approval.status == ApprovalStatus::Pending {
        return Err(Error::missing(
            "reply",
            "the answer to the question, which has no draft to accept",
        ));
    }
    Ok(())
}

fn audit_context(approval: &Approval) -> String {
    format!("{}: {}", approval.action_type, approval.description)
}

fn wall_time() -> WallMs {
    millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}
