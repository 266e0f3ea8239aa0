//! Random registrations and evictions.

use agentcoord_core::agent::{EvictAgent, ProcessIdentity, Register, RegisterAgent, SessionKind};
use agentcoord_core::op::Actor;
use agentcoord_core::owner::Owner;

use super::{Asked, CAPABILITIES, Generator};

const NAMES: [&str; 4] = ["ada", "bob", "grace hopper", "ada-2"];

impl Generator {
    pub(super) fn evict(&mut self) -> Asked {
        let actor = match self.random.below(4) {
            0 => self.actor(),
            1 => Actor::System,
            _ => self.human(),
        };
        let known = self.known.sessions.pick(&mut self.random);
        let agent = self.known.agents.pick(&mut self.random);
        let session = known.filter(|_| self.random.one_in(2));
        let agent = session.is_none().then(|| self.typed(agent));
        let audit = "{\"decision_type\":\"eviction\"}".to_owned();
        self.ask(
            actor,
            EvictAgent {
                session,
                agent,
                reason: "it hangs".to_owned(),
                audit,
            },
        )
    }

    pub(super) fn register(&mut self) -> Asked {
        let shell = self.random.one_in(3);
        let known = self.known.sessions.pick(&mut self.random);
        let fresh = self.random.id();
        let process = ProcessIdentity {
            pid: 42,
            started: 7,
            boot_id: "boot-1".to_owned(),
            pid_namespace: 1 << 40,
        };
        let above = Owner {
            session: known.clone().unwrap_or_else(|| fresh.clone()),
            lane: self.lane(),
        };
        let body = Register {
            agent: self.random.id(),
            session: if self.random.one_in(12) {
                known.clone().unwrap_or(fresh)
            } else {
                fresh
            },
            name: self.one(&NAMES),
            key: if shell {
                self.one(&["", "tty-1", "tty-2"])
            } else {
                String::new()
            },
            role: self.one(&["Engineer", "Reviewer"]),
            working_on: self.maybe(2, "locks".to_owned()),
            capabilities: self.some(&CAPABILITIES, 3),
            host: "host".to_owned(),
            process: self.maybe(2, process),
            kind: if shell {
                SessionKind::Shell
            } else {
                SessionKind::Process
            },
            ttl: if self.random.one_in(4) {
                1 + self.random.number() % 5_000
            } else {
                600_000
            },
            parent: self.maybe(3, above),
            resume: shell && !self.random.one_in(4),
            metadata: self.maybe(4, "{}".to_owned()),
        };
        let actor = self.actor();
        if shell && self.random.one_in(2) {
            return self.ask(actor, RegisterAgent::generated(body));
        }
        self.ask(actor, body)
    }
}
