//! Decisions about the engine, from random rows and with random answers of Redis: each one ends, no epoch goes back, and
//! files take over only when they have everything.

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{
    Engines, Found, FoundMeta, Goal, Known, ModeEngine, ModeRow, Next, Phase, Probed, Question, decide,
};
use agentcoord_testkit::random::Random;

/// More steps than any decision takes.
const STEPS: usize = 24;

/// A host, and a Redis that answers as it likes.
struct World {
    random: Random,
    hosts: [Id; 2],
}

impl World {
    fn any<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.random.below(of.len())].clone()
    }

    fn word(&mut self, words: &[&str]) -> String {
        self.any(words).to_owned()
    }

    fn owner(&mut self) -> Option<Id> {
        let [own, other] = self.hosts.clone();
        self.any(&[Some(own.clone()), Some(own), Some(other), None])
    }

    fn found(&mut self) -> Found {
        let meta = (!self.random.one_in(4)).then(|| FoundMeta {
            epoch: Epoch(6 + self.random.number() % 4),
            instance: self.word(&["ours", "ours", "another"]),
            owner: self.owner(),
            closed: self.random.one_in(6),
            run: self.word(&["1", "2"]),
            generation: 1,
        });
        Found {
            run_id: self.word(&["1", "2"]),
            meta,
        }
    }

    fn row(&mut self) -> ModeRow {
        let engine = self.any(&[ModeEngine::Redis, ModeEngine::Files]);
        let phases = [Phase::Serving, Phase::Serving, Phase::Preparing, Phase::Returning];
        let phase = if engine == ModeEngine::Redis {
            Phase::Serving
        } else {
            self.any(&phases)
        };
        let owner = self.any(&[Some(self.hosts[0].clone()), None]);
        ModeRow {
            phase,
            run_id: Some("1".to_owned()),
            instance: Some("ours".to_owned()),
            replica_complete: self.random.one_in(2),
            right_to_take_over: owner.is_some(),
            owner,
            ..ModeRow::serving(Epoch(8), engine)
        }
    }

    fn goal(&mut self) -> Goal {
        let eve = || "human:eve".to_owned();
        let goals = [
            Goal::Serve,
            Goal::Recover,
            Goal::CheckRedis(Epoch(8)),
            Goal::UseFiles(eve()),
            Goal::UseRedis(Epoch(8), 2),
            Goal::Share,
            Goal::Protect(Epoch(8)),
            Goal::Withdraw("a process".to_owned()),
            Goal::Refill,
            Goal::Retire,
        ];
        self.any(&goals)
    }

    fn known(&mut self) -> Known {
        let row = (!self.random.one_in(3)).then(|| self.row());
        let last = self.row().word();
        Known {
            last: row
                .as_ref()
                .map(ModeRow::word)
                .or((!self.random.one_in(2)).then_some(last)),
            has_database: row.is_some() || self.random.one_in(2),
            row: row.clone(),
            engines: self.any(&[Engines::Files, Engines::Redis, Engines::Both]),
            host: self.hosts[0].clone(),
            reporter: "a process".to_owned(),
            new_instance: "new".to_owned(),
            now: 1,
            redis: None,
            has_lost: self.random.one_in(4),
            is_behind: self.random.one_in(4),
            was_interrupted: row.as_ref().is_some_and(|row| row.phase != Phase::Serving),
            has_gap: false,
            was_fetched: false,
            has_founded: false,
            is_unused: false,
            has_failed: false,
            answered: Vec::new(),
        }
    }

    /// Answers a question as a host does, with what Redis may say.
    fn answer(&mut self, known: &mut Known, question: Question) {
        let is_late = self.random.one_in(5);
        let meta = match (&mut known.redis, &question) {
            (Some(Probed::There(found)), _) => Some(found),
            _ => None,
        };
        match &question {
            Question::Probe => {
                let gone = self.random.one_in(4);
                known.redis = Some(if gone {
                    Probed::Gone("gone".to_owned())
                } else {
                    Probed::There(self.found())
                });
            }
            Question::Found(_) | Question::Raise(..) if is_late => {
                // Another host was faster.
                let there = FoundMeta {
                    epoch: Epoch(12),
                    closed: false,
                    ..self.there()
                };
                known.redis = Some(Probed::There(Found {
                    run_id: "1".to_owned(),
                    meta: Some(there),
                }));
            }
            Question::Found(epoch) => {
                let (instance, owner) = (known.new_instance.clone(), Some(known.host.clone()));
                let owner = owner.filter(|_| known.engines != Engines::Redis);
                if let Some(found) = meta {
                    let run = found.run_id.clone();
                    found.meta = Some(FoundMeta {
                        epoch: *epoch,
                        instance,
                        owner,
                        closed: false,
                        run,
                        generation: 1,
                    });
                }
                known.has_founded = true;
            }
            Question::Raise(epoch, owner) => {
                if let Some(found) = meta {
                    let run = found.run_id.clone();
                    found.meta = found.meta.take().map(|meta| FoundMeta {
                        epoch: *epoch,
                        owner: owner.clone(),
                        run,
                        ..meta
                    });
                }
            }
            Question::Clear => known.is_unused = self.random.one_in(2),
            Question::Install if self.random.one_in(3) => known.has_gap = true,
            Question::Install | Question::InstallPart => {
                known.row = known.row.as_ref().and_then(ModeRow::finish_failover);
            }
            Question::Fetch => known.was_fetched = self.random.one_in(2),
            Question::Close | Question::CopyRest | Question::Open => {
                let is_returning = known.row.as_ref().is_some_and(|row| row.phase == Phase::Returning);
                known.has_failed = is_returning && self.random.one_in(3);
            }
            Question::Join | Question::Convert => {}
        }
        known.answered.push(question);
    }

    fn there(&mut self) -> FoundMeta {
        loop {
            if let Some(meta) = self.found().meta {
                return meta;
            }
        }
    }
}

/// Takes all steps of a decision. Returns whether an engine serves at the end.
fn ends(seed: u64) -> bool {
    let hosts = ["1", "2"].map(|digit| digit.repeat(32).parse().expect("an id"));
    let mut world = World {
        random: Random::new(seed),
        hosts,
    };
    let (mut known, goal) = (world.known(), world.goal());
    let begun = format!("seed {seed}: {goal:?} {known:?}");
    for _ in 0..STEPS {
        match decide(&goal, &known) {
            Next::Serve => {
                assert_eq!(known.row.as_ref().map(|row| row.phase), Some(Phase::Serving), "{begun}");
                return true;
            }
            Next::Refuse(_) => return false,
            Next::Ask(question) => world.answer(&mut known, question),
            Next::Write(row) => {
                let before = known.row.as_ref();
                assert!(
                    before.is_none_or(|before| before.epoch <= row.epoch),
                    "{begun}: {row:?} after {before:?}"
                );
                let leaves =
                    before.filter(|before| before.engine == ModeEngine::Redis && row.engine == ModeEngine::Files);
                let is_by_hand = matches!(goal, Goal::UseFiles(_));
                assert!(
                    leaves.is_none_or(|before| before.is_journaled() || is_by_hand),
                    "{begun}: {row:?}"
                );
                known.row = Some(row);
            }
        }
    }
    panic!("no end, {begun}");
}

#[test]
fn decision_ends_whatever_redis_answers() {
    let served = (0..100_000).filter(|seed| ends(*seed)).count();
    assert!((10_000..90_000).contains(&served), "{served}");
}
