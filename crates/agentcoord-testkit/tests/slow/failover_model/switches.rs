//! The steps under `mode.lock`, each a write that other processes can see, and the faults of processes, Redis and the
//! network.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::mode::{Engines, Found, Goal, Known, ModeEngine, ModeRow, Next, Phase, Probed, Question, decide};
use agentcoord_core::replica::continuation;

use super::operations::process_id;
use super::state::{
    AfterPublish, DelayedMessage, HOSTS, Meta, Part, RequestStart, Stage, State, Step, WriteBack, epoch_byte,
};
use super::world::{BackendState, Event};
use super::{Action, Guard, Loss, Scenario};

impl Scenario {
    /// Takes the free lock, reads the row and the word, and decides. `suspect` is the epoch in which a failure
    /// occurred.
    pub(super) fn take_mode_lock(&self, state: &mut State, index: usize, suspect: Option<u8>) {
        if state.word != state.row.word() || state.row.phase != Phase::Serving {
            state.processes[index].stage = Stage::Locked(Step::Publish(AfterPublish::FollowRow));
            return;
        }

        let found = state.can_reach_redis(index).then(|| state.redis.probe());
        let is_suspected = state.row.engine == ModeEngine::Redis && suspect == Some(state.epoch());
        let goal = suspect.map_or(Goal::Serve, |epoch| Goal::CheckRedis(Epoch(epoch.into())));
        let mut known = host_knowledge(state, found);
        if !self.has_guard(Guard::CompleteReplica)
            && let Some(row) = &mut known.row
        {
            row.replica_complete = true;
        }

        match decide(&goal, &known) {
            Next::Serve => {
                if is_suspected {
                    state.processes[index].admitted = Some(state.redis.run);
                }
                self.resume(state, index);
            }
            Next::Write(row) if self.has_guard(Guard::PhaseGate) => {
                state.row = Arc::new(row);
                state.processes[index].stage = Stage::Locked(Step::Publish(AfterPublish::FollowRow));
            }
            Next::Write(row) => {
                state.row = Arc::new(ModeRow {
                    phase: Phase::Serving,
                    ..row
                });
                state.processes[index].stage = Stage::Locked(Step::Publish(AfterPublish::Install));
            }
            Next::Ask(_) | Next::Refuse(_) => state.processes[index].stage = Stage::Unavailable,
        }
    }

    /// Writes the row with which a failback ends. `run` identifies the server that opened the copy, and is `None` if
    /// the failback failed.
    fn finish_failback(&self, state: &mut State, run: Option<u8>) -> Step {
        let found = Found {
            run_id: run.unwrap_or_default().to_string(),
            ..state.redis.probe()
        };
        let answered = vec![Question::Close, Question::CopyRest, Question::Open];
        let known = Known {
            answered,
            has_failed: run.is_none(),
            ..host_knowledge(state, Some(found))
        };
        let Next::Write(row) = decide(&Goal::UseRedis(Epoch(0), 1), &known) else {
            panic!("no failback is in progress")
        };

        let instance = match (run, state.redis.meta) {
            (Some(_), Some(meta)) => Some(meta.instance.to_string()),
            _ => row.instance.clone(),
        };
        state.row = Arc::new(ModeRow { instance, ..row });
        Step::Publish(AfterPublish::FollowRow)
    }

    pub(super) fn step_switch(&self, state: &mut State, index: usize, step: Step) {
        let next = match step {
            Step::Publish(then) => {
                state.word = state.row.word();
                let read = Step::Read {
                    journal: 0,
                    found: Vec::new(),
                };
                match (then, state.row.phase) {
                    (AfterPublish::Failback, _) => {
                        let part = if self.has_guard(Guard::CloseFirst) {
                            Part::Close
                        } else {
                            Part::Rings
                        };
                        Some(self.begin_write_back(state, part))
                    }
                    (AfterPublish::Install, _) | (AfterPublish::FollowRow, Phase::Preparing) => Some(read),
                    (AfterPublish::FollowRow, Phase::Returning) => Some(Step::AbortFailback),
                    (AfterPublish::FollowRow, Phase::Serving) => None,
                }
            }
            Step::Read { journal, found } => Some(self.read_journals(state, journal, found)),
            Step::Install { found } => self.install(state, &found),
            Step::WriteBack(part) => {
                let next = |next_part: Part| {
                    Step::WriteBack(WriteBack {
                        part: next_part,
                        ..part
                    })
                };
                let is_done = state.can_reach_redis(index) && self.write_back(state, &part);
                Some(match part.part {
                    _ if !is_done => Step::AbortFailback,
                    Part::Close => next(Part::Rings),
                    Part::Rings => next(Part::Records),
                    Part::Records => next(Part::Open),
                    Part::Open => Step::CompleteFailback { run: part.run },
                })
            }
            Step::CompleteFailback { run } => Some(self.finish_failback(state, Some(run))),
            Step::AbortFailback => Some(self.finish_failback(state, None)),
        };

        match next {
            Some(step) => state.processes[index].stage = Stage::Locked(step),
            None if state.ghost.gap => state.processes[index].stage = Stage::Unavailable,
            None => self.resume(state, index),
        }
    }

    /// Reads one more journal, along with any following ones that can't be appended to any more.
    fn read_journals(&self, state: &State, mut journal: u8, mut found: Vec<Event>) -> Step {
        let taken_over = state.row.epoch_taken_over().map_or(state.epoch() - 1, epoch_byte);
        loop {
            let Some(process) = state.processes.get(usize::from(journal)) else {
                return Step::Install { found };
            };
            let records = process
                .journal
                .iter()
                .filter(|record| record.epoch == taken_over || !self.has_guard(Guard::EpochInJournal));
            found.extend(records.map(|record| record.event));
            journal += 1;
            if state
                .processes
                .get(usize::from(journal))
                .is_some_and(|next| next.stage.may_append())
            {
                return Step::Read { journal, found };
            }
        }
    }

    /// Runs one transaction that writes the events that continue the replica, and the row.
    fn install(&self, state: &mut State, found: &[Event]) -> Option<Step> {
        let found: BTreeMap<Csn, Event> = found.iter().map(|event| (event.after.csn(), *event)).collect();
        let Ok(events) = continuation(state.sqlite.csn(), found) else {
            state.ghost.gap = true;
            return None;
        };

        for event in &events {
            state.sqlite.apply(event, self.has_guard(Guard::RingInEvents));
        }
        if self.has_guard(Guard::PhaseGate) {
            state.row = Arc::new(state.row.finish_failover().expect("a failover"));
        }

        state.ghost.lost |= state.ghost.observed & !state.sqlite.applied != 0;
        Some(Step::Publish(AfterPublish::FollowRow))
    }

    pub(super) fn may_fail_back(&self, state: &State, index: usize) -> bool {
        let row = &state.row;
        let is_settled = state.word.serves(row.epoch, ModeEngine::Sqlite) && row.word() == state.word;
        is_settled
            && row.attempt < self.failbacks
            && matches!(state.processes[index].stage, Stage::Start | Stage::Done)
            && state.can_reach_redis(index)
            && !state.is_locked()
            && (row.may_replace(&state.redis.probe(), Engines::Both, &HOSTS[0]) || !self.has_guard(Guard::Instance))
    }

    /// Starts a failback.
    pub(super) fn begin_failback(&self, state: &mut State, index: usize) {
        let known = host_knowledge(state, Some(state.redis.probe()));
        let row = match decide(&Goal::UseRedis(state.row.epoch, 1), &known) {
            Next::Write(row) => Some(row),
            // Without the guard, what Redis has does not matter.
            _ => state
                .row
                .begin_failback(state.redis.meta.map(|meta| Epoch(meta.epoch.into())), ""),
        };
        state.row = Arc::new(row.expect("SQLite is active"));
        state.processes[index].stage = Stage::Locked(Step::Publish(AfterPublish::Failback));
    }

    /// Returns the first part of a failback, addressed to the current run of Redis.
    fn begin_write_back(&self, state: &State, part: Part) -> Step {
        let current_instance = state
            .row
            .instance
            .as_ref()
            .and_then(|instance| instance.parse().ok())
            .expect("an instance");
        let is_new = state.redis.meta.is_none() && !self.has_guard(Guard::SameInstance);
        Step::WriteBack(WriteBack {
            part,
            run: state.redis.run,
            epoch: state.epoch(),
            attempt: state.row.attempt,
            instance: if is_new { state.epoch() } else { current_instance },
            world: state.sqlite,
        })
    }

    /// Executes a part of a failback in Redis, each in one script. Returns `false` if Redis refuses it. After the first
    /// part, Redis refuses all other requests. The state is written in two pieces.
    fn write_back(&self, state: &mut State, part: &WriteBack) -> bool {
        if !state.redis.is_up || state.redis.run != part.run {
            return false;
        }

        let WriteBack {
            epoch,
            instance,
            attempt,
            ..
        } = *part;
        let closed = Meta {
            epoch,
            instance,
            is_ours: true,
            is_closed: true,
            attempt,
        };
        let meta = state.redis.meta;
        let is_same_attempt = meta == Some(closed) || !self.has_guard(Guard::CloseFirst);
        let before = state.redis.world();

        match part.part {
            Part::Close => {
                let may_close =
                    meta.is_none_or(|meta| meta.is_ours && meta.instance == instance && meta.epoch <= epoch);
                if !may_close && self.has_guard(Guard::Instance) {
                    return false;
                }
                state.ghost.overwrote_foreign |= meta.is_some_and(|meta| !meta.is_ours);
                state.redis.meta = Some(closed);
            }
            Part::Rings | Part::Records if !is_same_attempt && self.has_guard(Guard::AttemptInWrites) => return false,
            Part::Rings => state.redis.restart_log(before.with_ring_of(&part.world)),
            Part::Records => state.redis.restart_log(part.world.with_ring_of(&before)),
            Part::Open if !is_same_attempt => return false,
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
    pub(super) fn add_process_faults(&self, state: &State, index: usize, actions: &mut Vec<Action>) {
        let id = process_id(index);
        let faults = &state.faults;
        let stage = &state.processes[index].stage;

        if faults.kills > 0 && !matches!(stage, Stage::Done | Stage::Dead | Stage::Unavailable) {
            actions.push(Action::Kill(id));
        }
        if faults.lost_replies > 0 && matches!(stage, Stage::Replied { .. }) {
            actions.push(Action::LoseReply(id));
        }

        let sent_to = match stage {
            Stage::Waiting(packet) => Some(packet.run),
            Stage::Locked(Step::WriteBack(part)) if state.can_reach_redis(index) => Some(part.run),
            _ => None,
        };
        if faults.delays > 0 && state.redis.is_up && sent_to == Some(state.redis.run) {
            actions.push(Action::Delay(id));
        }
        if faults.cuts > 0 && state.can_reach_redis(index) {
            actions.push(Action::Cut(id));
        }
    }

    /// Adds the faults of Redis and the network, and the steps of the replicator.
    pub(super) fn add_environment_actions(&self, state: &State, actions: &mut Vec<Action>) {
        let redis = &state.redis;
        if state.faults.crashes > 0 && redis.is_up {
            let is_possible = |loss: &&Loss| **loss != Loss::Tail || !redis.log.is_empty();
            actions.extend(self.losses.iter().filter(is_possible).map(|loss| Action::Crash(*loss)));
        }
        if !redis.is_up {
            actions.push(Action::Restart);
        }
        if state.partitioned != 0 {
            actions.push(Action::Heal);
        }
        if state.faults.foreign_creations > 0 && redis.is_up && redis.meta.is_none() {
            actions.push(Action::CreateNamespace);
        }

        if state.batch.is_some() {
            actions.push(Action::Replicate);
        } else if state.faults.fetches > 0 && redis.is_up && state.row.is_journaled() && self.admits(state) {
            let csn = state.sqlite.csn;
            if redis.events_after(csn).is_some_and(|events| !events.is_empty()) {
                actions.push(Action::Fetch);
            }
        }
    }

    pub(super) fn apply_environment_action(&self, state: &mut State, action: Action) {
        match action {
            Action::Kill(index) => {
                state.faults.kills -= 1;
                let process = &mut state.processes[usize::from(index)];
                match process.stage {
                    Stage::Waiting(packet) => state.late.push(DelayedMessage::Request(packet)),
                    Stage::Locked(Step::WriteBack(part)) => state.late.push(DelayedMessage::WriteBack(part)),
                    _ => {}
                }
                process.stage = Stage::Dead;
                process.admitted = None;
                process.held_fence = None;
                process.started = process.started.map(|_| RequestStart::default());
            }
            Action::LoseReply(index) => {
                state.faults.lost_replies -= 1;
                Self::break_connection(state, index.into());
            }
            Action::Delay(index) => {
                state.faults.delays -= 1;
                let process = &mut state.processes[usize::from(index)];
                match process.stage {
                    Stage::Waiting(packet) => state.late.push(DelayedMessage::Request(packet)),
                    Stage::Locked(Step::WriteBack(part)) => {
                        state.late.push(DelayedMessage::WriteBack(part));
                        process.stage = Stage::Locked(Step::AbortFailback);
                    }
                    _ => {}
                }
                Self::break_connection(state, index.into());
            }
            Action::ExecuteLate(index) => match state.late.remove(index.into()) {
                DelayedMessage::Request(packet) => drop(self.execute(state, packet)),
                DelayedMessage::WriteBack(part) => drop(self.write_back(state, &part)),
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
                    Loss::Everything | Loss::Flushed => {
                        state.redis.meta = None;
                        state.redis.restart_log(BackendState::default());
                    }
                    Loss::OldDump => {
                        state.redis.meta = Some(Meta::INITIAL);
                        state.redis.restart_log(BackendState::default());
                    }
                }
            }
            Action::Restart => {
                state.redis.is_up = true;
                state.redis.run += 1;
            }
            Action::Cut(index) => {
                state.faults.cuts -= 1;
                state.partitioned |= 1 << index;
            }
            Action::Heal => state.partitioned = 0,
            Action::CreateNamespace => {
                state.faults.foreign_creations -= 1;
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
                let events = state.redis.events_after(state.sqlite.csn).unwrap_or_default();
                state.batch = Some((state.epoch(), events));
            }
            Action::Replicate => self.replicate(state),
            Action::Step(_) | Action::Execute(_) | Action::Fail(_) | Action::Failback(_) => {}
        }
    }

    /// Runs one transaction that applies the batch, if the row still has its epoch and the batch continues the replica.
    fn replicate(&self, state: &mut State) {
        let Some((epoch, events)) = state.batch.take() else {
            return;
        };
        let serves = state.row.word().serves(Epoch(epoch.into()), ModeEngine::Redis);
        if !serves && self.has_guard(Guard::RowInReplicator) {
            return;
        }

        let found = events.into_iter().map(|event| (event.after.csn(), event)).collect();
        for event in continuation(state.sqlite.csn(), found).unwrap_or_default() {
            state.sqlite.apply(&event, self.has_guard(Guard::RingInEvents));
        }
    }
}

/// Returns what the host knows. `found` is the result of probing Redis, or `None` if it's unreachable.
fn host_knowledge(state: &State, found: Option<Found>) -> Known {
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
