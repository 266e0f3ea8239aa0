//! Random prunes and outcomes.

use agentcoord_core::history::{EraseRecord, PruneHistory, RecordOutcome};
use agentcoord_core::limits;

use super::operations::{Generator, Request};

impl Generator {
    /// Returns one of a few outcomes, so that repeats are common.
    pub(super) fn record_outcome(&mut self) -> Request {
        let actor = self.pick_actor();
        let body = RecordOutcome {
            subject: ["agent:ada/refused", "human:zoë/landing"][self.random.below(2)].to_owned(),
            text: ["{}", "{\"path\":\"ü\"}"][self.random.below(2)].to_owned(),
            fold: self.random.one_in(2),
        };
        self.encode(actor, body)
    }

    pub(super) fn erase(&mut self) -> Request {
        let actor = self.mostly_system(8);
        let body = match self.known.approvals.pick(&mut self.random) {
            Some((key, _)) if self.random.one_in(3) => EraseRecord::approval(key),
            _ => EraseRecord::task(self.pick_task()),
        };
        self.encode(actor, body)
    }

    /// Returns a prune by age or by count, usually sent by AgentCoord itself.
    pub(super) fn prune(&mut self) -> Request {
        let actor = self.mostly_system(8);
        let age = self.random.number() % 120_000;
        let keep = self.random.number() % 100;
        let older_than = [0, age, limits::RETENTION][self.random.below(3)];
        let keep = if older_than == limits::RETENTION { keep } else { 1 << 40 };

        self.encode(actor, PruneHistory { older_than, keep })
    }
}
