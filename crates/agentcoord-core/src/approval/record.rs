//! Records of approvals.

use super::{ApprovalStatus, Vote};
use crate::ids::Id;
use crate::table::{Counts, Entry, Record, Table, index, record};
use crate::time::{LeaseMs, WallMs};

record! {
    /// An approval.
    ApprovalRecord {
        /// Its id.
        id: Id,
        /// Its place among all approvals.
        seq: u64,
        /// The kind of action.
        action_type: String,
        /// What is to be done.
        description: String,
        /// What is approved, as a digest; see [`digest`](super::digest).
        digest: String,
        /// Its state.
        status: ApprovalStatus,
        /// The requester: `agent:<name>` or `human:<name>`.
        requested_by: String,
        /// When it was requested.
        requested_at: WallMs,
        /// The end of the time to decide, as voters see and sign it.
        expires_at: WallMs,
        /// The same time by the lease clock. The approval expires by this one.
        deadline: LeaseMs,
        /// Votes for yes that are needed.
        quorum: u32,
        /// Votes for no that end it.
        rejections: u32,
        /// Eligible voters; empty: every person.
        eligible: Vec<String>,
        /// The votes so far.
        votes: Vec<Vote>;
        /// The session that requested it.
        session: Id,
        /// Idempotency key of the request.
        key: String,
        /// Whether a payload is stored beside it.
        has_payload: bool,
        /// Whether a diff is stored beside it.
        has_diff: bool,
        /// Whether every vote must carry a signature.
        signed: bool,
        /// When it was decided.
        decided_at: WallMs,
        /// When it was consumed.
        consumed_at: WallMs
    }
}

impl ApprovalRecord {
    /// Finds the vote that decided it; none when it was cancelled or has expired.
    #[must_use]
    pub fn deciding_vote(&self) -> Option<&Vote> {
        // A decided approval takes no more votes, so the last one has decided it.
        matches!(self.status, ApprovalStatus::Approved | ApprovalStatus::Rejected)
            .then(|| self.votes.last())
            .flatten()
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
            out.push(index::last(Table::Approval, at, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        let is_pending = self.status == ApprovalStatus::Pending;
        *(if is_pending {
            &mut counts.approvals
        } else {
            &mut counts.decided
        }) += sign;
    }
}
