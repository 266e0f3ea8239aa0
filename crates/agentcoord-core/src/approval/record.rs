//! Stored records for approvals.

use super::{ApprovalStatus, Question, Vote};
use crate::ids::Id;
use crate::table::{Counts, Entry, Record, Table, index, record};
use crate::task::facts::Origin;
use crate::time::{LeaseMs, WallMs};

record! {
    /// An approval.
    ApprovalRecord {
        /// Its ID.
        id: Id,
        /// Its position among all approvals.
        seq: u64,
        /// The kind of action.
        action_type: String,
        /// A description of the action.
        description: String,
        /// A digest of what's being approved. See [`digest`](super::digest).
        digest: String,
        /// Its status.
        status: ApprovalStatus,
        /// The requester: `agent:<name>` or `human:<name>`.
        requested_by: String,
        /// When it was requested.
        requested_at: WallMs,
        /// The deadline for a decision, as voters see and sign it.
        expires_at: WallMs,
        /// The same deadline on the lease clock. This is the one that's enforced.
        deadline: LeaseMs,
        /// The number of yes votes needed to approve it.
        quorum: u32,
        /// The number of no votes needed to reject it.
        rejections: u32,
        /// The eligible voters. If empty, any person can vote.
        eligible: Vec<String>,
        /// The votes so far.
        votes: Vec<Vote>;
        /// The session that requested it.
        session: Id,
        /// The request's idempotency key.
        key: String,
        /// Whether it has a payload blob.
        has_payload: bool,
        /// Whether it has a diff blob.
        has_diff: bool,
        /// Whether every vote must carry a signature.
        signed: bool,
        /// When it was decided.
        decided_at: WallMs,
        /// When it was consumed.
        consumed_at: WallMs,
        /// The short ID of the task whose step has requested it.
        #[doc(hidden)]
        parent: String,
        /// Whether the time during which the lease clock is paused doesn't count towards its deadline.
        #[doc(hidden)]
        outlasts_downtime: bool,
        /// The name of its task's step, unless that's its kind of action.
        #[doc(hidden)]
        parent_step: String,
        /// Set if it asks for a reply, and not just for a yes or a no.
        question: Question,
        /// Whether it has a blob with the reply's schema.
        #[doc(hidden)]
        has_schema: bool,
        /// Whether it has a reply blob.
        #[doc(hidden)]
        has_reply: bool
    }
}

impl ApprovalRecord {
    /// Returns the task and the step that have requested it, if any.
    #[must_use]
    pub fn origin(&self) -> Option<Origin<'_>> {
        Some(Origin {
            task: self.parent.as_ref()?,
            step: self.parent_step.as_ref().unwrap_or(&self.action_type),
        })
    }

    /// Returns the vote that decided the approval, or `None` if it's pending, cancelled or expired.
    #[must_use]
    pub fn deciding_vote(&self) -> Option<&Vote> {
        // A decided approval doesn't accept more votes, so the last one must have decided it.
        match self.status {
            ApprovalStatus::Approved | ApprovalStatus::Rejected => self.votes.last(),
            ApprovalStatus::Pending | ApprovalStatus::Expired | ApprovalStatus::Cancelled => None,
        }
    }
}

impl Record for ApprovalRecord {
    const TABLE: Table = Table::Approval;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::id(Table::Approval, key));
        out.push(index::approval(self.status.word(), self.seq, key));

        if self.status == ApprovalStatus::Pending {
            out.push(index::due(self.deadline, Table::Approval, key));
            if let Some(session) = &self.session {
                out.push(index::asks(session.as_str(), key));
            }
        } else if let Some(at) = self.decided_at {
            out.push(index::finished(Table::Approval, at, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        if self.status == ApprovalStatus::Pending {
            counts.approvals += sign;
        } else {
            counts.decided += sign;
        }
    }
}
