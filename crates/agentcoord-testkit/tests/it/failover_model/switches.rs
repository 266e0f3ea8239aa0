//! The steps under `mode.lock`, each a write that other processes can see, and the faults of processes, Redis and the
//! network.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::mode::{Engines, Found, Goal, Known, ModeEngine, ModeRow, Next, Phase, Probed, Question, decide};
use agentcoord_core::replica::continuation;

use super::operations::number;
use super::state::{At, Begun, HOSTS, Late, Meta, Part, State, Step, Then, WriteBack, small};
use super::world::{Event, World};
use super::{Action, Guard, Loss, Scenario};

impl Scenario {
    /// Takes the free lock, reads the row and the word, and decides. `suspect` is the epoch in which a failure
    /// occurred.
    pub(super) fn lock(&self, state: &mut State, n: usize, suspect: Option<u8>) {
        if state.word != state.row.word() || state.row.phase != Phase::Serving {
            state.processes[n].at = At::Locked(Step::Publish(Then::AsTheRowSays));
            return;
        }
        let found = state.reaches(n).then(|| state.redis.found());
        let is_doubted = state.row.engine == ModeEngine::Redis && suspect == Some(state.epoch());
        let goal = suspect.map_or(Goal::Serve, |epoch| Goal::CheckRedis(Epoch(epoch.into())));
        let mut known = known(state, found);
        if let Some(row) = known.row.as_mut().filter(|_| !self.has(Guard::CompleteReplica)) {
            row.replica_complete = true;
        }
        match decide(&goal, &known) {
            Next::Serve => {
                if is_doubted {
                    state.processes[n].admitted = Some(state.redis.run);
                }
                self.resume(state, n);
            }
            Next::Write(row) if self.has(Guard::PhaseGate) => {
                state.row = Arc::new(row);
                state.processes[n].at = At::Locked(Step::Publish(Then::AsTheRowSays));
            }
            Next::Write(row) => {
                state.row = Arc::new(ModeRow {
                    phase: Phase::Serving,
                    ..row
                });
                state.processes[n].at = At::Locked(Step::Publish(Then::Install));
            }
            Next::Ask(_) | Next::Refuse(_) => state.processes[n].at = At::Unavailable,
        }
    }

    /// Writes the row with which a failback ends. `run` is that of the server that has opened the copy; none when
    /// the failback has failed.
    fn end_return(&self, state: &mut State, run: Option<u8>) -> Step {
        let found = Found {
            run_id: run.unwrap_or_default().to_string(),
            ..state.redis.found()
        };
        let answered = vec![Question::Close, Question::CopyRest, Question::Open];
        let known = Known {
            answered,
            has_failed: run.is_none(),
            ..known(state, Some(found))
        };
        let Next::Write(row) = decide(&Goal::UseRedis(Epoch(0), 1), &known) else {
            panic!("no failback")
        };
        let instance = state
            .redis
            .meta
            .filter(|_| run.is_some())
            .map(|meta| meta.instance.to_string());
        state.row = Arc::new(ModeRow {
            instance: instance.or(row.instance.clone()),
            ..row
        });
        Step::Publish(Then::AsTheRowSays)
    }

    pub(super) fn switch(&self, state: &mut State, n: usize, step: Step) {
        let next = match step {
            Step::Publish(then) => {
                state.word = state.row.word();
                let read = Step::Read {
                    journal: 0,
                    found: Vec::new(),
                };
                match (then, state.row.phase) {
                    (Then::Return, _) => {
                        let part = if self.has(Guard::CloseFirst) {
                            Part::Close
                        } else {
                            Part::Rings
                        };
                        Some(self.begin_writing(state, part))
                    }
                    (Then::Install, _) | (Then::AsTheRowSays, Phase::Preparing) => Some(read),
                    (Then::AsTheRowSays, Phase::Returning) => Some(Step::Stay),
                    (Then::AsTheRowSays, Phase::Serving) => None,
                }
            }
            Step::Read { journal, found } => Some(self.read(state, journal, found)),
            Step::Install { found } => self.install(state, &found),
            Step::WriteBack(part) => {
                let next = |which: Part| Step::WriteBack(WriteBack { part: which, ..part });
                let is_done = state.reaches(n) && self.write_back(state, &part);
                Some(match part.part {
                    _ if !is_done => Step::Stay,
                    Part::Close => next(Part::Rings),
                    Part::Rings => next(Part::Records),
                    Part::Records => next(Part::Open),
                    Part::Open => Step::Arrive { run: part.run },
                })
            }
            Step::Arrive { run } => Some(self.end_return(state, Some(run))),
            Step::Stay => Some(self.end_return(state, None)),
        };
        match next {
            Some(step) => state.processes[n].at = At::Locked(step),
            None if state.ghost.gap => state.processes[n].at = At::Unavailable,
            None => self.resume(state, n),
        }
    }

    /// Reads one more journal, and the following ones to which no process can append any more.
    fn read(&self, state: &State, mut journal: u8, mut found: Vec<Event>) -> Step {
        let taken_over = state.row.epoch_taken_over().map_or(state.epoch() - 1, small);
        loop {
            let Some(process) = state.processes.get(usize::from(journal)) else {
                return Step::Install { found };
            };
            let of_epoch = process
                .journal
                .iter()
                .filter(|r| r.epoch == taken_over || !self.has(Guard::EpochInJournal));
            found.extend(of_epoch.map(|record| record.event));
            journal += 1;
            if state
                .processes
                .get(usize::from(journal))
                .is_some_and(|next| next.at.may_append())
            {
                return Step::Read { journal, found };
            }
        }
    }

    /// Runs one transaction that writes the events that continue the replica, and the row.
    fn install(&self, state: &mut State, found: &[Event]) -> Option<Step> {
        let found: BTreeMap<Csn, Event> = found.iter().map(|event| (event.after.csn(), *event)).collect();
        let Ok(events) = continuation(state.files.csn(), found) else {
            state.ghost.gap = true;
            return None;
        };
        for event in &events {
            state.files.apply(event, self.has(Guard::RingInEvents));
        }
        if self.has(Guard::PhaseGate) {
            state.row = Arc::new(state.row.finish_failover().expect("a failover"));
        }
        state.ghost.lost |= state.ghost.observed & !state.files.applied != 0;
        Some(Step::Publish(Then::AsTheRowSays))
    }

    pub(super) fn may_leave(&self, state: &State, n: usize) -> bool {
        let row = &state.row;
        let is_settled = state.word.serves(row.epoch, ModeEngine::Files) && row.word() == state.word;
        is_settled
            && row.attempt < self.returns
            && matches!(state.processes[n].at, At::Start | At::Done)
            && state.reaches(n)
            && !state.is_locked()
            && (row.may_replace(&state.redis.found(), Engines::Both, &HOSTS[0]) || !self.has(Guard::Instance))
    }

    /// Starts a failback.
    pub(super) fn leave(&self, state: &mut State, n: usize) {
        let known = known(state, Some(state.redis.found()));
        let row = match decide(&Goal::UseRedis(state.row.epoch, 1), &known) {
            Next::Write(row) => Some(row),
            // Without the guard, what Redis has does not matter.
            _ => state
                .row
                .begin_failback(state.redis.meta.map(|meta| Epoch(meta.epoch.into())), ""),
        };
        state.row = Arc::new(row.expect("files that serve"));
        state.processes[n].at = At::Locked(Step::Publish(Then::Return));
    }

    /// Returns the first part of a failback, addressed to the current run of Redis.
    fn begin_writing(&self, state: &State, part: Part) -> Step {
        let known = state
            .row
            .instance
            .as_ref()
            .and_then(|instance| instance.parse().ok())
            .expect("an instance");
        let is_new = state.redis.meta.is_none() && !self.has(Guard::SameInstance);
        Step::WriteBack(WriteBack {
            part,
            run: state.redis.run,
            epoch: state.epoch(),
            attempt: state.row.attempt,
            instance: if is_new { state.epoch() } else { known },
            world: state.files,
        })
    }

    /// Executes a part of a failback in Redis, each in one script. Returns false when Redis refuses it. After the first
    /// part Redis refuses all other requests. The state is written in two pieces.
    fn write_back(&self, state: &mut State, part: &WriteBack) -> bool {
        let (epoch, instance, attempt) = (part.epoch, part.instance, part.attempt);
        let closed = Meta {
            epoch,
            instance,
            is_ours: true,
            is_closed: true,
            attempt,
        };
        let meta = state.redis.meta;
        if !state.redis.is_up || state.redis.run != part.run {
            return false;
        }
        let is_of_attempt = meta == Some(closed) || !self.has(Guard::CloseFirst);
        let before = state.redis.world();
        match part.part {
            Part::Close => {
                let may = meta.is_none_or(|meta| meta.is_ours && meta.instance == instance && meta.epoch <= epoch);
                if !may && self.has(Guard::Instance) {
                    return false;
                }
                state.ghost.trespass |= meta.is_some_and(|meta| !meta.is_ours);
                state.redis.meta = Some(closed);
            }
            Part::Rings | Part::Records if !is_of_attempt && self.has(Guard::AttemptInWrites) => return false,
            Part::Rings => state.redis.restart_log(before.with_ring_of(&part.world)),
            Part::Records => state.redis.restart_log(part.world.with_ring_of(&before)),
            Part::Open if !is_of_attempt => return false,
            Part::Open => {
                state.redis.meta = Some(Meta {
                    is_closed: false,
                    ..closed
                });
            }
        }
        true
    }

    /// Adds the faults that can happen to a process.
    pub(super) fn mishaps_of(&self, state: &State, n: usize, actions: &mut Vec<Action>) {
        let (name, faults, at) = (number(n), &state.faults, &state.processes[n].at);
        if faults.kills > 0 && !matches!(at, At::Done | At::Dead | At::Unavailable) {
            actions.push(Action::Kill(name));
        }
        if faults.lost_answers > 0 && matches!(at, At::Answered { .. }) {
            actions.push(Action::LoseAnswer(name));
        }
        let sent_to = match at {
            At::Waiting(packet) => Some(packet.run),
            At::Locked(Step::WriteBack(part)) if state.reaches(n) => Some(part.run),
            _ => None,
        };
        if faults.delays > 0 && state.redis.is_up && sent_to == Some(state.redis.run) {
            actions.push(Action::Delay(name));
        }
        if faults.cuts > 0 && state.reaches(n) {
            actions.push(Action::Cut(name));
        }
    }

    /// Adds the faults of Redis and the network, and the steps of the replicator.
    pub(super) fn events_around(&self, state: &State, actions: &mut Vec<Action>) {
        let redis = &state.redis;
        if state.faults.crashes > 0 && redis.is_up {
            let can = |loss: &&Loss| **loss != Loss::Tail || !redis.log.is_empty();
            actions.extend(self.losses.iter().filter(can).map(|loss| Action::Crash(*loss)));
        }
        if !redis.is_up {
            actions.push(Action::Restart);
        }
        if state.cut != 0 {
            actions.push(Action::Heal);
        }
        if state.faults.foundings > 0 && redis.is_up && redis.meta.is_none() {
            actions.push(Action::Found);
        }
        if state.batch.is_some() {
            actions.push(Action::Replicate);
        } else if state.faults.fetches > 0 && redis.is_up && state.row.is_journaled() && self.admits(state) {
            let csn = state.files.csn;
            if redis.events_after(csn).is_some_and(|events| !events.is_empty()) {
                actions.push(Action::Fetch);
            }
        }
    }

    pub(super) fn happen(&self, state: &mut State, action: Action) {
        match action {
            Action::Kill(n) => {
                state.faults.kills -= 1;
                let process = &mut state.processes[usize::from(n)];
                match process.at {
                    At::Waiting(packet) => state.late.push(Late::Request(packet)),
                    At::Locked(Step::WriteBack(part)) => state.late.push(Late::WriteBack(part)),
                    _ => {}
                }
                (process.at, process.admitted, process.holds) = (At::Dead, None, None);
                process.begun = process.begun.map(|_| Begun::default());
            }
            Action::LoseAnswer(n) => {
                state.faults.lost_answers -= 1;
                Self::fail(state, n.into());
            }
            Action::Delay(n) => {
                state.faults.delays -= 1;
                let process = &mut state.processes[usize::from(n)];
                match process.at {
                    At::Waiting(packet) => state.late.push(Late::Request(packet)),
                    At::Locked(Step::WriteBack(part)) => {
                        state.late.push(Late::WriteBack(part));
                        process.at = At::Locked(Step::Stay);
                    }
                    _ => {}
                }
                Self::fail(state, n.into());
            }
            Action::ExecuteLate(which) => match state.late.remove(which.into()) {
                Late::Request(packet) => drop(self.execute(state, packet)),
                Late::WriteBack(part) => drop(self.write_back(state, &part)),
            },
            Action::Crash(loss) => {
                state.faults.crashes -= 1;
                if loss != Loss::Flushed {
                    state.redis.is_up = false;
                    state.late.clear();
                }
                match loss {
                    Loss::Nothing => {}
                    Loss::Tail => drop(state.redis.log.pop()),
                    Loss::Everything | Loss::Flushed => state.redis.meta = None,
                    Loss::OldDump => {
                        let first = Meta {
                            epoch: 1,
                            instance: 0,
                            is_ours: true,
                            is_closed: false,
                            attempt: 0,
                        };
                        state.redis.meta = Some(first);
                    }
                }
                if matches!(loss, Loss::Everything | Loss::OldDump | Loss::Flushed) {
                    state.redis.base = World::default();
                    state.redis.log.clear();
                }
            }
            Action::Restart => {
                state.redis.is_up = true;
                state.redis.run += 1;
            }
            Action::Cut(n) => {
                state.faults.cuts -= 1;
                state.cut |= 1 << n;
            }
            Action::Heal => state.cut = 0,
            Action::Found => {
                state.faults.foundings -= 1;
                state.redis.meta = Some(Meta {
                    epoch: 1,
                    instance: 99,
                    is_ours: false,
                    is_closed: false,
                    attempt: 0,
                });
            }
            Action::Fetch => {
                state.faults.fetches -= 1;
                let events = state.redis.events_after(state.files.csn).unwrap_or_default();
                state.batch = Some((state.epoch(), events));
            }
            Action::Replicate => self.replicate(state),
            Action::Step(_) | Action::Execute(_) | Action::Fail(_) | Action::Return(_) => {}
        }
    }

    /// Runs one transaction that applies the batch, if the row still has its epoch and the batch continues the replica.
    fn replicate(&self, state: &mut State) {
        let Some((epoch, events)) = state.batch.take() else {
            return;
        };
        let serves = state.row.word().serves(Epoch(epoch.into()), ModeEngine::Redis);
        if !serves && self.has(Guard::RowInReplicator) {
            return;
        }
        let found = events.into_iter().map(|event| (event.after.csn(), event)).collect();
        for event in continuation(state.files.csn(), found).unwrap_or_default() {
            state.files.apply(&event, self.has(Guard::RingInEvents));
        }
    }
}

/// Returns what the host knows, with what Redis says; none when it is not reached.
fn known(state: &State, found: Option<Found>) -> Known {
    Known {
        row: Some((*state.row).clone()),
        last: Some(state.word),
        has_database: true,
        engines: Engines::Both,
        host: HOSTS[0].clone(),
        reporter: "a process".to_owned(),
        new_instance: String::new(),
        now: 0,
        redis: Some(found.map_or_else(|| Probed::Gone("gone".to_owned()), Probed::There)),
        has_lost: false,
        is_behind: false,
        was_interrupted: false,
        has_gap: false,
        was_fetched: false,
        has_founded: false,
        is_unused: false,
        has_failed: false,
        // The model has one format.
        answered: vec![Question::Convert],
    }
}
