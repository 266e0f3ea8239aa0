//! Random operations on the audit log: entries, and seals that usually follow on from the previous ones.

use agentcoord_core::audit::chain::HASH_DIGITS;
use agentcoord_core::audit::label::LABEL_DIGITS;
use agentcoord_core::audit::{AppendAudit, SealAudit};
use agentcoord_core::limits::SEAL_RUN;

use super::{Generator, Request};

impl Generator {
    pub(super) fn audit_request(&mut self) -> Request {
        if self.random.one_in(2) {
            self.seal()
        } else {
            self.append()
        }
    }

    fn append(&mut self) -> Request {
        let actor = self.pick_actor();
        let body = AppendAudit {
            loss: self.random.one_in(8).then(|| "everything".to_owned()),
            entry: format!("{{\"reason\":\"{}\"}}", self.random.number() % 100),
        };
        self.encode(actor, body)
    }

    fn seal(&mut self) -> Request {
        let actor = self.mostly_system(8);

        let after = if self.random.one_in(8) {
            self.random.number() % 300
        } else {
            self.known.sealed
        };

        let open = self.known.entries.saturating_sub(after).max(1);
        let wanted = if self.random.one_in(8) {
            1 + self.random.number() % 40
        } else {
            open
        };
        let count = wanted.min(SEAL_RUN - after % SEAL_RUN);

        let mut digits = |length| {
            (0..count)
                .map(|_| self.pick_string(&["a", "0", "7"]).repeat(length))
                .collect()
        };
        let hashes = digits(HASH_DIGITS);
        let labels = digits(LABEL_DIGITS);
        self.encode(actor, SealAudit { after, hashes, labels })
    }
}
