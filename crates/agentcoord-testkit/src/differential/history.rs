//! Random prunes and outcomes.

use agentcoord_core::history::{PruneHistory, RecordOutcome};
use agentcoord_core::limits;
use agentcoord_core::op::Actor;

use super::operations::{Asked, Generator};

impl Generator {
    /// Returns one of a few outcomes, so that repeats are common.
    pub(super) fn record_outcome(&mut self) -> Asked {
        let actor = self.actor();
        let body = RecordOutcome {
            subject: ["agent:ada/refused", "human:zoë/landing"][self.random.below(2)].to_owned(),
            text: ["{}", "{\"path\":\"ü\"}"][self.random.below(2)].to_owned(),
            fold: self.random.one_in(2),
        };
        self.ask(actor, body)
    }

    /// Returns a prune by age or by count, usually sent by AgentCoord itself.
    pub(super) fn prune(&mut self) -> Asked {
        let actor = if self.random.one_in(8) {
            self.actor()
        } else {
            Actor::System
        };
        let (age, keep) = (self.random.number() % 120_000, self.random.number() % 100);
        let older_than = [0, age, limits::RETENTION][self.random.below(3)];
        self.ask(
            actor,
            PruneHistory {
                older_than,
                keep: if older_than == limits::RETENTION { keep } else { 1 << 40 },
            },
        )
    }
}
