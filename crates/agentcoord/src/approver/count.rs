//! Counts the votes that have valid signatures and meet the terms of the request.

use agentcoord_core::approval::{Approval, ApprovalRecord, RequestApproval, Verdict, Vote, same_name};
use agentcoord_core::ids::Id;
use agentcoord_core::time::WallMs;

use super::{Doubt, Roll, spell};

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

/// A running tally of votes, in which each person and each key counts once.
#[derive(Debug)]
pub(crate) struct Counting<'a> {
    pub(crate) roll: &'a Roll,
    pub(crate) namespace: &'a str,
    pub(crate) terms: &'a Terms,
    pub(crate) expires_at: WallMs,
    pub(crate) requested_by: &'a str,
    pub(crate) now: WallMs,
    /// The names and key fingerprints counted so far.
    seen: Vec<(String, String)>,
    yes: u32,
    no: u32,
}

impl<'a> Counting<'a> {
    pub(crate) fn new(
        roll: &'a Roll,
        namespace: &'a str,
        terms: &'a Terms,
        (expires_at, requested_by): (WallMs, &'a str),
        now: WallMs,
    ) -> Self {
        Self {
            roll,
            namespace,
            terms,
            expires_at,
            requested_by,
            now,
            seen: Vec::new(),
            yes: 0,
            no: 0,
        }
    }

    pub(crate) fn add(&mut self, vote: &Vote) -> Result<(), Doubt> {
        let Terms {
            id, digest, eligible, ..
        } = self.terms;
        let name = vote.by.strip_prefix("human:").ok_or(Doubt::NotAPerson)?;
        let signature = vote.signature.as_deref().ok_or(Doubt::Unsigned)?;
        let text = spell(self.namespace, id, digest, vote.verdict, self.expires_at);
        let key = self.roll.check(name, &text, signature, self.now)?;
        let asked = self.requested_by.strip_prefix("human:");
        // A person may have several names, but the key shows that it is the same person.
        if asked.is_some_and(|asked| same_name(asked, name) || self.roll.is_key_of(&key, asked)) {
            return Err(Doubt::OwnRequest);
        }
        if !eligible.is_empty() && !eligible.iter().any(|known| same_name(known, name)) {
            return Err(Doubt::NotEligible);
        }
        if self
            .seen
            .iter()
            .any(|(known, with)| same_name(known, name) || *with == key)
        {
            return Err(Doubt::VotedBefore);
        }
        self.seen.push((name.to_owned(), key));
        match vote.verdict {
            Verdict::Approve => self.yes += 1,
            Verdict::Reject => self.no += 1,
        }
        Ok(())
    }

    /// Returns the number of votes for and against.
    pub(crate) fn result(&self) -> (u32, u32) {
        (self.yes, self.no)
    }
}
