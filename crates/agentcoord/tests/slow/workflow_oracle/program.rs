//! Generates a handler, as a list of statements for the interpreter.

use agentcoord_testkit::random::Random;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Program {
    pub(super) body: Vec<Statement>,
    /// The numbers of the opportunities at which the worker is killed.
    pub(super) kills: Vec<usize>,
    /// The numbers of the replayed results after which another task blocks the thread.
    pub(super) blocks: Vec<usize>,
    /// Whether its waits are only answered while the task is suspended.
    pub(super) is_answered_late: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Statement {
    Step(Call),
    /// Tries a step under the same name until it works.
    Retry(Call),
    /// Reports progress from a `select!` loop while a step runs.
    Progress(Call),
    /// A step that hangs, inside a Tokio timeout.
    Timeout(String),
    Select(Call, Call),
    Join(Vec<Statement>, Vec<Statement>),
    /// Runs steps side by side. With a `body`, each outcome goes to a step that's numbered by its arrival.
    FanOut {
        how: Combinator,
        calls: Vec<Call>,
        body: Option<String>,
    },
    /// Runs branches of several steps to their ends, whatever fails, and only then returns the first error.
    Batch {
        how: Combinator,
        branches: Vec<Vec<Statement>>,
        /// Whether each branch first takes one of two permits.
        has_semaphore: bool,
    },
    Nested(String, Vec<Statement>),
    Section(String, Vec<Statement>),
    Wait(Wait),
    /// Runs branches that each have a wait, and notes the order in which they finish. The first error drops the others.
    Together(Gathering, Vec<Vec<Statement>>),
    /// Takes the outcomes of the first `winners`, and drops the rest.
    Race {
        how: Gathering,
        waits: Vec<Wait>,
        winners: usize,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Wait {
    /// Unique in its handler. A wait for a message has this as its topic.
    pub(super) label: String,
    /// Its label, or a name that it shares with others of its kind.
    pub(super) name: String,
    pub(super) kind: WaitKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum WaitKind {
    Sleep {
        millis: u64,
    },
    /// A message is sent once the wait has begun.
    Message,
    /// It times out, because none is.
    Silence {
        millis: u64,
    },
    Approval(Verdict),
    /// A subtask that completes, or else sleeps until it's cancelled.
    Subtask {
        completes: bool,
    },
}

/// How a handler awaits several waits.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Gathering {
    /// The handler polls them all itself, so it can be suspended at once.
    SelectAll,
    FuturesUnordered,
    JoinSet,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Combinator {
    JoinAll,
    Buffered,
    BufferUnordered,
    JoinSet,
}

/// A step whose function fails a few times, and then works.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Call {
    pub(super) name: String,
    pub(super) millis: u64,
    pub(super) fails: usize,
    pub(super) fault: Fault,
    /// Whether the handler carries on after a failure.
    pub(super) is_caught: bool,
    /// Whether it then reports progress, before anything uses its outcome.
    pub(super) reports: bool,
    /// Whether it shares its name with other steps, and has a key.
    pub(super) has_key: bool,
    /// How many retries of its own it has.
    pub(super) retries: u32,
}

impl Call {
    pub(super) fn working(name: String) -> Self {
        Self {
            name,
            millis: 0,
            fails: 0,
            fault: Fault::Error,
            is_caught: false,
            reports: false,
            has_key: false,
            retries: 0,
        }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Fault {
    Error,
    Fatal,
    Snooze,
    Panic,
    /// Its own timeout ends the try.
    Hang,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Verdict {
    Approve,
    /// The handler carries on.
    Reject,
    /// That fails the task. After a retry by hand, the request is approved.
    RejectOnce,
    /// Nobody votes.
    Ignore,
    /// It's a question.
    Reply,
    /// The same, but the first reply doesn't fit.
    ReplyTwice,
}

/// A sleep that outlasts the test.
pub(super) const ENDLESS_MILLIS: u64 = 86_400_000;

pub(super) fn generate(seed: u64) -> Program {
    let mut generator = Generator {
        random: Random::new(seed),
        names: 0,
        catches_all: false,
    };
    let body = (0..generator.choose(&[2, 3, 4])).map(|_| generator.main_statement());
    Program {
        body: body.collect(),
        kills: (0..generator.choose(&[0, 0, 1, 2]))
            .map(|_| generator.random.below(30))
            .collect(),
        blocks: (0..generator.choose(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 2]))
            .map(|_| generator.random.below(12))
            .collect(),
        is_answered_late: generator.random.one_in(3),
    }
}

struct Generator {
    random: Random,
    names: usize,
    catches_all: bool,
}

impl Generator {
    fn choose<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.random.below(from.len())]
    }

    fn name(&mut self, kind: &str) -> String {
        self.names += 1;
        format!("{kind}-{}", self.names)
    }

    fn call(&mut self) -> Call {
        let mut call = Call {
            name: self.name("step"),
            millis: self.choose(&[0, 0, 1, 3, 8, 20]),
            fails: self.choose(&[0, 0, 0, 1, 1, 2]),
            fault: self.choose(&[Fault::Error, Fault::Error, Fault::Fatal, Fault::Snooze, Fault::Panic]),
            is_caught: self.catches_all || !self.random.one_in(4),
            reports: false,
            has_key: self.names.is_multiple_of(3),
            // Each of these takes a second.
            retries: self.names.is_multiple_of(7).into(),
        };
        if matches!(call.fault, Fault::Error) && call.millis == 0 && self.names.is_multiple_of(2) {
            call.fault = Fault::Hang;
        }
        call
    }

    fn reporting_call(&mut self) -> Call {
        Call {
            reports: self.random.one_in(3),
            ..self.call()
        }
    }

    /// Returns any statement. A wait is only beside caught failures, since a denial would make the others permanent.
    fn main_statement(&mut self) -> Statement {
        match self.random.below(9) {
            0 | 1 | 3 | 4 => self.waits(),
            8 => Statement::Section(self.name("section"), vec![self.main_statement(), self.main_statement()]),
            2 => {
                self.catches_all = true;
                let statement = Statement::Join(vec![self.waits()], self.block(1));
                self.catches_all = false;
                statement
            }
            _ => self.statement(0),
        }
    }

    fn waits(&mut self) -> Statement {
        use Gathering::{FuturesUnordered, JoinSet, SelectAll};
        let how = self.choose(&[SelectAll, SelectAll, SelectAll, FuturesUnordered, JoinSet]);
        match self.random.below(5) {
            0 => Statement::Wait(self.wait("wait", true, true)),
            1 | 2 => self.together(how),
            _ => self.race(how),
        }
    }

    fn together(&mut self, how: Gathering) -> Statement {
        // Only an error that stops the other branches at once can leave their waits open.
        let catches_all = self.catches_all || how == Gathering::JoinSet;
        let outer = std::mem::replace(&mut self.catches_all, catches_all);
        let has_steps = self.random.one_in(2);

        let branch = |generator: &mut Self| {
            // Waits can only share a name if they're always opened in the same order.
            let may_share = !has_steps && how != Gathering::JoinSet;
            let mut branch = vec![Statement::Wait(generator.wait("wait", may_share, !catches_all))];
            for _ in 0..generator.choose(&[0, 1, 2]) * usize::from(has_steps) {
                let place = generator.random.below(branch.len() + 1);
                branch.insert(place, Statement::Step(generator.call()));
            }
            if has_steps && generator.random.one_in(3) {
                branch.push(Statement::Wait(generator.wait("wait", false, false)));
            }
            branch
        };
        let branches = (0..self.choose(&[2, 3, 5])).map(|_| branch(self)).collect();
        self.catches_all = outer;
        Statement::Together(how, branches)
    }

    fn race(&mut self, how: Gathering) -> Statement {
        let (count, may_share) = (self.choose(&[2, 3, 5]), how != Gathering::JoinSet);
        let winners = self.choose(&[1, 1, 2]).min(count - 1);

        let mut waits = Vec::new();
        for number in 0..count {
            let mut wait = self.wait("race", may_share, false);
            if number >= winners && self.random.one_in(3) {
                wait.name.clone_from(&wait.label);
                wait.kind = self.choose(&[
                    WaitKind::Sleep { millis: ENDLESS_MILLIS },
                    WaitKind::Approval(Verdict::Ignore),
                    WaitKind::Subtask { completes: false },
                ]);
            }
            waits.insert(self.random.below(number + 1), wait);
        }
        Statement::Race { how, waits, winners }
    }

    /// Returns a wait that ends. With `may_share`, half the waits of each kind share a name.
    fn wait(&mut self, role: &str, may_share: bool, may_fail: bool) -> Wait {
        let millis = self.choose(&[0, 20, 20, 150]);
        let failing = if may_fail { Verdict::RejectOnce } else { Verdict::Reject };
        let verdict = self.choose(&[Verdict::Approve, Verdict::Reject, failing]);
        let reply = self.choose(&[Verdict::Reply, Verdict::ReplyTwice]);
        let (word, kind) = self.choose(&[
            ("sleep", WaitKind::Sleep { millis }),
            ("message", WaitKind::Message),
            ("silence", WaitKind::Silence { millis }),
            ("parts", WaitKind::Subtask { completes: true }),
            ("approval", WaitKind::Approval(verdict)),
            ("approval", WaitKind::Approval(verdict)),
            ("question", WaitKind::Approval(reply)),
        ]);

        let shared = format!("{role}-{word}");
        let label = self.name(&shared);
        let is_shared = may_share && self.random.one_in(2);
        let name = if is_shared { shared } else { label.clone() };
        Wait { label, name, kind }
    }

    fn combinator(&mut self) -> Combinator {
        self.choose(&[
            Combinator::JoinAll,
            Combinator::Buffered,
            Combinator::BufferUnordered,
            Combinator::BufferUnordered,
            Combinator::JoinSet,
        ])
    }

    fn branch(&mut self) -> Vec<Statement> {
        let length = self.choose(&[1, 2, 3]);
        (0..length).map(|_| Statement::Step(self.reporting_call())).collect()
    }

    fn block(&mut self, depth: usize) -> Vec<Statement> {
        (0..self.choose(&[1, 2])).map(|_| self.statement(depth)).collect()
    }

    /// Returns a statement without any waits.
    fn statement(&mut self, depth: usize) -> Statement {
        match self.random.below(if depth < 2 { 16 } else { 10 }) {
            0 => Statement::Step(self.call()),
            1 => Statement::Retry(Call {
                is_caught: true,
                ..self.call()
            }),
            2 => Statement::Progress(self.call()),
            3 => Statement::Timeout(self.name("hang")),
            4 => Statement::Select(self.call(), self.call()),
            5..10 => Statement::FanOut {
                how: self.combinator(),
                calls: (0..self.choose(&[2, 4, 7])).map(|_| self.reporting_call()).collect(),
                body: (!self.random.one_in(3)).then(|| self.name("body")),
            },
            10 => Statement::Nested(self.name("outer"), self.block(depth + 1)),
            11 => Statement::Section(self.name("section"), self.block(depth + 1)),
            12 | 13 => Statement::Batch {
                how: self.combinator(),
                branches: (0..self.choose(&[2, 5])).map(|_| self.branch()).collect(),
                has_semaphore: self.random.one_in(2),
            },
            _ => Statement::Join(self.block(depth + 1), self.block(depth + 1)),
        }
    }
}
