//! Counts the votes that have valid signatures and meet the terms of the request.

use agentcoord_core::approval::{Approval, ApprovalRecord, RequestApproval, Verdict, Vote, same_name};
use agentcoord_core::ids::Id;
use agentcoord_core::principal::Principal;
use agentcoord_core::time::WallMs;

use super::{Doubt, Roll, add_reply, format_statement};

/// The terms of an approval request. A requester that knows them uses its own copy rather than trusting the backend's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Terms {
    pub(crate) id: Id,
    pub(crate) digest: String,
    pub(crate) quorum: u32,
    pub(crate) rejections: u32,
    pub(crate) eligible: Vec<String>,
}

impl From<&Approval> for Terms {
    fn from(approval: &Approval) -> Self {
        let ApprovalRecord {
            id,
            digest,
            quorum,
            rejections,
            eligible,
            ..
        } = approval.record.clone();

        Self {
            id,
            digest,
            quorum,
            rejections,
            eligible,
        }
    }
}

impl From<&RequestApproval> for Terms {
    fn from(request: &RequestApproval) -> Self {
        let RequestApproval {
            id,
            digest,
            quorum,
            rejections,
            eligible,
            ..
        } = request.clone();

        Self {
            id,
            digest,
            quorum,
            rejections,
            eligible,
        }
    }
}

/// A person whose vote has been counted.
#[derive(Debug)]
struct Voter {
    name: String,
    /// The fingerprint of the key that signed the vote.
    key: String,
}

/// A running tally of votes, in which each person and each key counts once.
#[derive(Debug)]
pub(crate) struct Tally<'a> {
    roll: &'a Roll,
    namespace: &'a str,
    terms: &'a Terms,
    expires_at: WallMs,
    requested_by: &'a str,
    now: WallMs,
    voters: Vec<Voter>,
    approvals: u32,
    rejections: u32,
}

impl<'a> Tally<'a> {
    pub(crate) fn new(
        roll: &'a Roll,
        namespace: &'a str,
        terms: &'a Terms,
        expires_at: WallMs,
        requested_by: &'a str,
        now: WallMs,
    ) -> Self {
        Self {
            roll,
            namespace,
            terms,
            expires_at,
            requested_by,
            now,
            voters: Vec::new(),
            approvals: 0,
            rejections: 0,
        }
    }

    /// Counts a vote, or returns why it doesn't count.
    pub(crate) fn add(&mut self, vote: &Vote) -> Result<(), Doubt> {
        let Terms {
            id, digest, eligible, ..
        } = self.terms;

        let name = Principal::parse_person(&vote.by).ok_or(Doubt::NotAPerson)?;
        let signature = vote.signature.as_deref().ok_or(Doubt::Unsigned)?;
        let statement = format_statement(self.namespace, id, digest, vote.verdict, self.expires_at);
        let statement = add_reply(statement, vote.reply_digest.as_deref());
        let key = self.roll.verify_signature(name, &statement, signature, self.now)?;

        // A person may have several names, but the key shows that it's the same person.
        if let Some(requester) = Principal::parse_person(self.requested_by)
            && (same_name(requester, name) || self.roll.is_key_of(&key, requester))
        {
            return Err(Doubt::OwnRequest);
        }
        if !eligible.is_empty() && !eligible.iter().any(|voter| same_name(voter, name)) {
            return Err(Doubt::NotEligible);
        }

        let is_same_voter = |voter: &Voter| same_name(&voter.name, name) || voter.key == key;
        if self.voters.iter().any(is_same_voter) {
            return Err(Doubt::VotedBefore);
        }

        self.voters.push(Voter {
            name: name.to_owned(),
            key,
        });
        match vote.verdict {
            Verdict::Approve => self.approvals += 1,
            Verdict::Reject => self.rejections += 1,
        }
        Ok(())
    }

    /// Returns the number of valid votes for a verdict.
    pub(crate) fn votes_for(&self, verdict: Verdict) -> u32 {
        match verdict {
            Verdict::Approve => self.approvals,
            Verdict::Reject => self.rejections,
        }
    }
}
