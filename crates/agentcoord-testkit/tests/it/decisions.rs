//! Fuzzes the choice of the active backend with random mode rows and random replies from Redis. Every decision must
//! terminate, the epoch must never decrease, and SQLite may only take over if it has all the data.

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{
    Engines, Found, FoundMeta, Goal, Known, ModeEngine, ModeRow, Next, Phase, Probed, Question, decide,
};
use agentcoord_testkit::random::Random;

/// More steps than any decision takes.
const MAX_STEPS: usize = 24;

/// A host, and a Redis server whose replies are random.
struct World {
    random: Random,
    hosts: [Id; 2],
}

impl World {
    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.below(choices.len())].clone()
    }

    fn pick_string(&mut self, choices: &[&str]) -> String {
        self.pick(choices).to_owned()
    }

    fn random_owner(&mut self) -> Option<Id> {
        let [own, other] = self.hosts.clone();
        self.pick(&[Some(own.clone()), Some(own), Some(other), None])
    }

    fn random_meta(&mut self) -> FoundMeta {
        FoundMeta {
            epoch: Epoch(6 + self.random.number() % 4),
            instance: self.pick_string(&["ours", "ours", "another"]),
            owner: self.random_owner(),
            closed: self.random.one_in(6),
            run: self.pick_string(&["1", "2"]),
            generation: 1,
        }
    }

    fn random_found(&mut self) -> Found {
        let meta = if self.random.one_in(4) {
            None
        } else {
            Some(self.random_meta())
        };
        Found {
            run_id: self.pick_string(&["1", "2"]),
            meta,
        }
    }

    /// Probes until the namespace exists, and returns its meta record.
    fn existing_meta(&mut self) -> FoundMeta {
        loop {
            if let Some(meta) = self.random_found().meta {
                return meta;
            }
        }
    }

    fn random_row(&mut self) -> ModeRow {
        let engine = self.pick(&[ModeEngine::Redis, ModeEngine::Sqlite]);
        let phases = [Phase::Serving, Phase::Serving, Phase::Preparing, Phase::Returning];
        let phase = if engine == ModeEngine::Redis {
            Phase::Serving
        } else {
            self.pick(&phases)
        };
        let owner = self.pick(&[Some(self.hosts[0].clone()), None]);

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

    fn random_goal(&mut self) -> Goal {
        let goals = [
            Goal::Serve,
            Goal::Recover,
            Goal::CheckRedis(Epoch(8)),
            Goal::UseFiles("human:eve".to_owned()),
            Goal::UseRedis(Epoch(8), 2),
            Goal::Share,
            Goal::Protect(Epoch(8)),
            Goal::Withdraw("a process".to_owned()),
            Goal::Refill,
            Goal::Retire,
        ];
        self.pick(&goals)
    }

    fn random_known(&mut self) -> Known {
        let row = if self.random.one_in(3) {
            None
        } else {
            Some(self.random_row())
        };
        let stale_word = self.random_row().word();
        let stale_word = if self.random.one_in(2) { None } else { Some(stale_word) };

        Known {
            last: row.as_ref().map(ModeRow::word).or(stale_word),
            has_database: row.is_some() || self.random.one_in(2),
            row: row.clone(),
            engines: self.pick(&[Engines::Sqlite, Engines::Redis, Engines::Both]),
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

    /// Answers a question the way a host would, using one of the replies that Redis might give.
    fn answer(&mut self, known: &mut Known, question: Question) {
        let lost_race = self.random.one_in(5);
        let probed = match &mut known.redis {
            Some(Probed::There(found)) => Some(found),
            _ => None,
        };

        match &question {
            Question::Probe => {
                let is_down = self.random.one_in(4);
                known.redis = Some(if is_down {
                    Probed::Gone("gone".to_owned())
                } else {
                    Probed::There(self.random_found())
                });
            }
            Question::Found(_) | Question::Raise(..) if lost_race => {
                // Another host was faster.
                let meta = FoundMeta {
                    epoch: Epoch(12),
                    closed: false,
                    ..self.existing_meta()
                };
                known.redis = Some(Probed::There(Found {
                    run_id: "1".to_owned(),
                    meta: Some(meta),
                }));
            }
            Question::Found(epoch) => {
                let instance = known.new_instance.clone();
                let owner = (known.engines != Engines::Redis).then(|| known.host.clone());
                if let Some(found) = probed {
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
                if let Some(found) = probed {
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
}

/// Runs a decision to completion, and returns whether a backend is active afterwards.
fn run_decision(seed: u64) -> bool {
    let hosts = ["1", "2"].map(|digit| digit.repeat(32).parse().expect("an id"));
    let mut world = World {
        random: Random::new(seed),
        hosts,
    };
    let mut known = world.random_known();
    let goal = world.random_goal();
    let context = format!("seed {seed}: {goal:?} {known:?}");

    for _ in 0..MAX_STEPS {
        match decide(&goal, &known) {
            Next::Serve => {
                assert_eq!(
                    known.row.as_ref().map(|row| row.phase),
                    Some(Phase::Serving),
                    "{context}"
                );
                return true;
            }
            Next::Refuse(_) => return false,
            Next::Ask(question) => world.answer(&mut known, question),
            Next::Write(row) => {
                let before = known.row.as_ref();
                assert!(
                    before.is_none_or(|before| before.epoch <= row.epoch),
                    "{context}: {row:?} after {before:?}"
                );

                let failed_over_from =
                    before.filter(|before| before.engine == ModeEngine::Redis && row.engine == ModeEngine::Sqlite);
                let is_manual = matches!(goal, Goal::UseFiles(_));
                assert!(
                    failed_over_from.is_none_or(|before| before.is_journaled() || is_manual),
                    "{context}: {row:?}"
                );

                known.row = Some(row);
            }
        }
    }

    panic!("the decision didn't terminate: {context}");
}

#[test]
fn decision_terminates_whatever_redis_replies() {
    let served = (0..100_000).filter(|seed| run_decision(*seed)).count();
    assert!((10_000..90_000).contains(&served), "{served}");
}
