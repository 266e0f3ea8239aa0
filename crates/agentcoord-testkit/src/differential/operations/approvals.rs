//! Random operations on approvals.

use agentcoord_core::approval::{CancelApproval, CastVote, ConsumeApproval, RequestApproval, Verdict};

use super::{Generator, PEOPLE, Request};

impl Generator {
    pub(super) fn approval_request(&mut self) -> Request {
        let (known, requester) = self.known.approvals.pick(&mut self.random).unzip();
        let approval = self.typed_id(known);

        match self.random.below(13) {
            0..4 => {
                let action = self.pick_string(&["deploy", "drop a table"]);
                let mut body = RequestApproval::new("deployment", action);
                body.id = self.random.id();
                body.eligible = if self.random.one_in(4) {
                    PEOPLE[..3].iter().map(|p| (*p).to_owned()).collect()
                } else {
                    Vec::new()
                };

                body.quorum = 1 + u32::try_from(self.random.below(3)).unwrap_or(0);
                body.rejections = 1 + u32::try_from(self.random.below(2)).unwrap_or(0);
                body.expires_in = 1 + self.random.number() % 40_000;
                let key = format!("key {}", self.random.below(6));
                body.key = self.maybe(4, key);
                body.signed = self.random.one_in(4);
                body.payload = self.maybe(3, "{}".to_owned());
                body.diff = self.maybe(3, "+ a line".to_owned());

                let body = body.seal();
                self.known.digests.push(body.digest.clone());
                let actor = self.pick_actor();
                self.encode(actor, body)
            }
            4..9 => {
                let actor = self.mostly_human(8);
                let verdict = if self.random.one_in(3) {
                    Verdict::Reject
                } else {
                    Verdict::Approve
                };

                let digest = self.known.digests.pick(&mut self.random);
                let digest = digest.filter(|_| self.random.one_in(3));
                let is_signed = digest.is_some() && self.random.one_in(2);
                let has_note = verdict == Verdict::Reject || self.random.one_in(2);

                let body = CastVote {
                    approval,
                    verdict,
                    digest,
                    note: has_note.then(|| "because".to_owned()),
                    signature: is_signed.then(|| "signed".to_owned()),
                    audit: "{\"decision_type\":\"approval_vote\"}".to_owned(),
                    reply: None,
                };
                self.encode(actor, body)
            }
            9..10 => {
                let actor = match requester {
                    Some(requester) if !self.random.one_in(4) => requester,
                    _ => self.pick_actor(),
                };
                self.encode(actor, CancelApproval { approval })
            }
            _ => {
                let actor = match requester {
                    Some(requester) if !self.random.one_in(4) => requester,
                    _ => self.pick_actor(),
                };
                let key = format!("key {}", self.random.below(6));
                let key = self.maybe(3, key);
                self.encode(
                    actor,
                    ConsumeApproval {
                        approval,
                        key,
                        task: None,
                    },
                )
            }
        }
    }
}
