//! Random registrations and evictions.

use agentcoord_core::agent::{
    EndedRun, EvictAgent, HandlerReport, Heartbeat, ProcessIdentity, Register, RunEnding, SessionKind, TagRuns,
    WorkerReport,
};
use agentcoord_core::ids::Token;
use agentcoord_core::op::Actor;
use agentcoord_core::owner::Owner;

use super::{CAPABILITIES, Generator, Request};

const NAMES: [&str; 4] = ["ada", "bob", "grace hopper", "ada-2"];

impl Generator {
    pub(super) fn report_handlers(&mut self) -> Request {
        let actor = self.pick_agent();
        // Mostly a few handlers that keep coming up, and sometimes more than are stored.
        let (most, tokens) = if self.random.one_in(4) { (64, 200) } else { (4, 5) };

        let mut body = Heartbeat::default();
        body.is_complete = self.random.one_in(3);
        for _ in 0..self.random.below(most) {
            let mut report = HandlerReport::new(Token(self.random.number() % tokens), self.random.number() % 60_000);
            report.busy_for = self.random.one_in(3).then(|| self.random.number() % 60_000);
            report.is_waiting = self.random.one_in(3);
            report.step = self.random.one_in(2).then(|| "fetch".to_owned());
            report.step_for = report.step.as_ref().map(|_| report.quiet_for * 2);
            report.limiter = self.random.one_in(3).then(|| "sonnet".to_owned());
            report.limited_for = report.quiet_for;
            body.handlers.push(report);
        }
        let tags = ["", "mail", "a/b"].into_iter().filter(|_| self.random.one_in(3));
        body.tags = tags.map(str::to_owned).collect();
        body.is_service = self.random.one_in(2);

        let mut worker = WorkerReport::default();
        worker.quiet_for = self.random.number() % 60_000;
        worker.is_stopping = self.random.one_in(4);
        body.worker = self.random.one_in(2).then_some(worker);
        for tag in ["", "mail", "a/b"] {
            if self.random.one_in(3) {
                body.runs.push(self.report_runs(tag));
            }
        }
        self.encode(actor, body)
    }

    fn report_runs(&mut self, tag: &str) -> TagRuns {
        let mut runs = TagRuns::default();
        tag.clone_into(&mut runs.tag);
        for time in [
            &mut runs.completed_at,
            &mut runs.advanced_at,
            &mut runs.failing_since,
            &mut runs.reported_at,
        ] {
            *time = self
                .random
                .one_in(2)
                .then(|| 1_800_000_000_000 + self.random.number() % 5);
        }
        for _ in 0..self.random.below(20) {
            let ending = [RunEnding::Completed, RunEnding::TimedOut][self.random.below(2)];
            let at = 1_800_000_000_000 + self.random.number() % 60_000;
            runs.runs
                .push(EndedRun::from((at, ending, "3fa85f64".to_owned(), at % 100)));
        }
        runs
    }

    pub(super) fn evict(&mut self) -> Request {
        let actor = match self.random.below(4) {
            0 => self.pick_actor(),
            1 => Actor::System,
            _ => self.pick_human(),
        };

        let known = self.known.sessions.pick(&mut self.random);
        let agent = self.known.agents.pick(&mut self.random);
        let session = known.filter(|_| self.random.one_in(2));
        let agent = session.is_none().then(|| self.typed_id(agent));

        let body = EvictAgent {
            session,
            agent,
            reason: "it hangs".to_owned(),
            audit: "{\"decision_type\":\"eviction\"}".to_owned(),
        };
        self.encode(actor, body)
    }

    pub(super) fn register(&mut self) -> Request {
        let shell = self.random.one_in(3);
        let known = self.known.sessions.pick(&mut self.random);
        let fresh = self.random.id();
        let process = ProcessIdentity {
            pid: 42,
            started: 7,
            boot_id: "boot-1".to_owned(),
            pid_namespace: 1 << 40,
        };
        let parent = Owner {
            session: known.clone().unwrap_or_else(|| fresh.clone()),
            lane: self.pick_lane(),
        };

        let mut body = Register {
            agent: self.random.id(),
            session: if self.random.one_in(12) {
                known.clone().unwrap_or(fresh)
            } else {
                fresh
            },
            name: self.pick_string(&NAMES),
            key: if shell {
                self.pick_string(&["", "tty-1", "tty-2"])
            } else {
                String::new()
            },
            role: self.pick_string(&["Engineer", "Reviewer"]),
            working_on: self.maybe(2, "locks".to_owned()),
            capabilities: self.pick_strings(&CAPABILITIES, 3),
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
            parent: self.maybe(3, parent),
            resume: shell && !self.random.one_in(4),
            metadata: self.maybe(4, "{}".to_owned()),
            is_generated: false,
            former_name: None,
        };

        let actor = self.pick_actor();
        if shell && self.random.one_in(2) {
            return self.encode(
                actor,
                Register {
                    is_generated: true,
                    ..body
                },
            );
        }

        let former_name = format!("{}{}", body.name, self.pick_string(&["", "-2", "-3"]));
        body.former_name = self.maybe(4, former_name);
        self.encode(actor, body)
    }
}
