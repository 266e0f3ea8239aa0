//! The steps of an operation, on Redis and on SQLite.

use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{Finding, Loss, ModeEngine, Phase};

use super::state::{Packet, Record, RequestStart, Stage, State, epoch_byte};
use super::world::{Answer, Call, Event, Reply, Verb, request};
use super::{Action, Guard, Scenario};

impl Scenario {
    /// Adds the steps that a process can take, and those of Redis and the network that concern it.
    pub(super) fn add_steps(&self, state: &State, index: usize, actions: &mut Vec<Action>) {
        let id = process_id(index);
        match &state.processes[index].stage {
            Stage::Start => {
                let waits_for = match self.verb(state, index) {
                    Some(Verb::Void(target)) => Some(&state.processes[usize::from(target)].stage),
                    _ => None,
                };
                if waits_for.is_none_or(|stage| matches!(stage, Stage::Dead | Stage::Done | Stage::Unavailable)) {
                    actions.push(Action::Step(id));
                }
            }
            Stage::Waiting(packet) => {
                let arrives = state.redis.is_up && state.redis.run == packet.run;
                if arrives {
                    actions.push(Action::Execute(id));
                }
                if !arrives || !state.can_reach_redis(index) {
                    actions.push(Action::Fail(id));
                }
            }
            Stage::Replied { .. } => {
                actions.push(Action::Step(id));
                if !state.can_reach_redis(index) {
                    actions.push(Action::Fail(id));
                }
            }
            Stage::AwaitingLock { .. } if state.is_locked() => {}
            Stage::Done | Stage::Dead | Stage::Unavailable => {}
            Stage::AwaitingLock { .. }
            | Stage::Locked(_)
            | Stage::Intended { .. }
            | Stage::Appended { .. }
            | Stage::Checked { .. }
            | Stage::BeforeCommit { .. } => {
                actions.push(Action::Step(id));
            }
        }

        if self.may_fail_back(state, index) {
            actions.push(Action::Failback(id));
        }
    }

    pub(super) fn step_process(&self, state: &mut State, index: usize) {
        match state.processes[index].stage.clone() {
            Stage::Start => self.start(state, index),
            Stage::Intended { epoch, known } => {
                let known = if self.has_guard(Guard::KnownBeforeWord) {
                    known
                } else {
                    self.last_known_csn(state, epoch)
                };
                state.processes[index].stage = self.send(state, index, epoch, known);
            }
            Stage::Replied { epoch, answer, events } if self.has_guard(Guard::AppendFirst) => {
                let is_empty = events.is_empty();
                self.append(state, index, epoch, &events);
                state.processes[index].stage = Stage::Appended { epoch, answer };
                if is_empty {
                    self.final_check(state, index, epoch, answer);
                }
            }
            Stage::Replied { epoch, answer, events } => {
                let is_active = state.word.epoch.0 == u64::from(epoch) && state.word.phase == Phase::Serving;
                state.processes[index].stage = if is_active {
                    Stage::Checked { epoch, answer, events }
                } else {
                    Stage::Start
                };
            }
            Stage::Checked { epoch, answer, events } => {
                self.append(state, index, epoch, &events);
                self.acknowledge(state, index, answer);
            }
            Stage::Appended { epoch, answer } => self.final_check(state, index, epoch, answer),
            Stage::BeforeCommit { epoch } => self.commit_locally(state, index, epoch),
            Stage::AwaitingLock { epoch } => self.take_mode_lock(state, index, epoch),
            Stage::Locked(step) => self.step_switch(state, index, step),
            Stage::Waiting(_) | Stage::Unavailable | Stage::Done | Stage::Dead => {}
        }
    }

    /// Reads the word and sends the request to the active backend. The intent is in the journal before anything is
    /// sent.
    fn start(&self, state: &mut State, index: usize) {
        let verb = self.verb(state, index).expect("a request");
        if let Verb::Void(target) = verb
            && (state.processes[usize::from(target)].stage != Stage::Dead
                || state.processes[usize::from(target)].started.is_none())
        {
            return self.advance(state, index);
        }

        let ghost = state.ghost;
        let process = &mut state.processes[index];
        if process.started.is_none() {
            process.started = Some(RequestStart {
                observed: ghost.observed,
                fence: ghost.fence,
                was_sent: false,
            });
        }
        if verb == Verb::Release {
            process.held_fence = None;
        }

        let word = state.word;
        let epoch = epoch_byte(word.epoch);
        let known = self.last_known_csn(state, epoch);
        let stage = match (word.phase, word.engine) {
            (Phase::Serving, ModeEngine::Sqlite) => Stage::BeforeCommit { epoch },
            (Phase::Serving, ModeEngine::Redis) if self.pauses_before_send => Stage::Intended { epoch, known },
            (Phase::Serving, ModeEngine::Redis) => self.send(state, index, epoch, known),
            _ => Stage::AwaitingLock { epoch: None },
        };
        state.processes[index].stage = stage;
    }

    /// Sends a request to Redis. Admits the connection first if necessary.
    fn send(&self, state: &mut State, index: usize, epoch: u8, known: u8) -> Stage {
        let run = state.redis.run;
        let is_admitted =
            state.processes[index].admitted == Some(run) || (state.epoch() == epoch && self.admits(state));
        if !state.can_reach_redis(index) || !is_admitted {
            state.processes[index].admitted = None;
            return Stage::AwaitingLock { epoch: Some(epoch) };
        }

        if self.is_trimmed {
            let csn = state.sqlite.csn;
            let current_epoch = state.epoch();
            let phase = state.row.phase;
            let is_needed = |record: &Record| {
                if record.epoch == current_epoch {
                    record.event.after.csn > csn
                } else {
                    phase != Phase::Serving && self.has_guard(Guard::TrimAfterInstall)
                }
            };
            state.processes[index].journal.retain(is_needed);
        }

        let process = &mut state.processes[index];
        process.admitted = Some(run);
        let started = process.started.as_mut().expect("a started request");
        let again = std::mem::replace(&mut started.was_sent, true);
        Stage::Waiting(Packet {
            client: process_id(index),
            number: process.finished + 1,
            epoch,
            known,
            run,
            again,
        })
    }

    /// Returns the sequence number up to which this host has an epoch's events, in a journal or in the replica.
    fn last_known_csn(&self, state: &State, epoch: u8) -> u8 {
        let (marked_epoch, marked_csn) = state.watermark;
        if marked_epoch == epoch || !self.has_guard(Guard::EpochOfWatermark) {
            state.sqlite.csn.max(marked_csn)
        } else {
            state.sqlite.csn
        }
    }

    /// Returns whether a connection to Redis may be used.
    pub(super) fn admits(&self, state: &State) -> bool {
        match state.row.compare(&state.redis.probe()) {
            Finding::Same => true,
            Finding::Lost(Loss::Restarted) => !self.has_guard(Guard::RunAdmission),
            _ => false,
        }
    }

    /// Executes a request in Redis. Returns the reply and the events that come with it, or `None` if Redis refuses.
    pub(super) fn execute(&self, state: &mut State, packet: Packet) -> Option<(Answer, Vec<Event>)> {
        let meta = state.redis.meta?;
        if !meta.is_ours || meta.is_closed || meta.epoch != packet.epoch || packet.known < state.redis.base.csn {
            return None;
        }

        let verb = self.scripts[usize::from(packet.client)][usize::from(packet.number) - 1];
        let call = Call {
            client: packet.client,
            number: packet.number,
            verb,
            epoch: packet.epoch,
            again: packet.again && self.has_guard(Guard::FinalRefusals),
        };

        let mut world = state.redis.world();
        let (answer, event) = world.execute(&call, self.sessions(state));
        state.redis.log.extend(event);

        let mut events = state.redis.events_after(packet.known)?;
        if event.is_none() && !self.has_guard(Guard::PrefixOfReads) {
            events.clear();
        }
        if event.is_some() && !self.has_guard(Guard::PrefixOfWrites) {
            events = event.into_iter().collect();
        }
        Some((answer, events))
    }

    pub(super) fn execute_pending(&self, state: &mut State, index: usize) {
        let Stage::Waiting(packet) = state.processes[index].stage else {
            return;
        };
        let epoch = packet.epoch;
        state.processes[index].stage = match self.execute(state, packet) {
            Some((answer, events)) => {
                if !self.has_guard(Guard::WatermarkAfterAppend) {
                    Self::raise_watermark(state, epoch, &events);
                }
                Stage::Replied { epoch, answer, events }
            }
            None => Stage::AwaitingLock { epoch: Some(epoch) },
        };
    }

    /// Breaks a connection. The request or its reply is lost.
    pub(super) fn break_connection(state: &mut State, index: usize) {
        let process = &mut state.processes[index];
        if let Stage::Waiting(Packet { epoch, .. }) | Stage::Replied { epoch, .. } = process.stage {
            process.admitted = None;
            process.stage = Stage::AwaitingLock { epoch: Some(epoch) };
        }
    }

    /// Appends the events to the journal, and then raises the watermark.
    fn append(&self, state: &mut State, index: usize, epoch: u8, events: &[Event]) {
        let journal = &mut state.processes[index].journal;
        for event in events {
            let record = Record { epoch, event: *event };
            if !journal.contains(&record) {
                journal.push(record);
            }
        }
        Self::raise_watermark(state, epoch, events);
    }

    fn raise_watermark(state: &mut State, epoch: u8, events: &[Event]) {
        if let Some(last) = events.last() {
            state.watermark = state.watermark.max((epoch, last.after.csn));
        }
    }

    /// Checks the word for the last time. A reply only counts if the word still has its epoch. Otherwise, the
    /// request is repeated.
    fn final_check(&self, state: &mut State, index: usize, epoch: u8, answer: Answer) {
        let is_active = state.word.serves(Epoch(epoch.into()), ModeEngine::Redis);
        if is_active || !self.has_guard(Guard::FinalCheck) {
            self.acknowledge(state, index, answer);
        } else {
            state.processes[index].stage = Stage::Start;
        }
    }

    /// Runs one SQLite transaction, which checks the mode row and the replay slot, and then runs the operation.
    fn commit_locally(&self, state: &mut State, index: usize, epoch: u8) {
        let is_active = state.row.word().serves(Epoch(epoch.into()), ModeEngine::Sqlite);
        if !is_active && self.has_guard(Guard::RowInSqliteTransactions) {
            state.processes[index].stage = Stage::AwaitingLock { epoch: None };
            return;
        }

        let process = &state.processes[index];
        let again = process.started.is_some_and(|started| started.was_sent) && self.has_guard(Guard::FinalRefusals);
        let verb = self.verb(state, index).expect("a request");
        let call = Call {
            client: process_id(index),
            number: process.finished + 1,
            verb,
            epoch,
            again,
        };

        let sessions = self.sessions(state);
        let (answer, _) = state.sqlite.execute(&call, sessions);
        self.acknowledge(state, index, answer);
    }

    /// Returns the reply to the caller.
    fn acknowledge(&self, state: &mut State, index: usize, answer: Answer) {
        let verb = self.verb(state, index).expect("a request");
        let started = state.processes[index].started.expect("a started request");

        let ghost = &mut state.ghost;
        ghost.lost |= started.observed & !answer.seen != 0;
        ghost.observed |= answer.seen;
        ghost.acked_after_failback |= state.row.attempt > 0 && state.row.engine == ModeEngine::Redis;

        if let Reply::Granted(fence) = answer.reply {
            ghost.fence_regressed |= fence <= started.fence;
            ghost.fence = ghost.fence.max(fence);
            state.processes[index].held_fence = Some(fence);
        }
        if answer.reply == Reply::Refused {
            ghost.refused |= request(process_id(index), state.processes[index].finished + 1);
        }
        if let (Verb::Void(target), Reply::Voided) = (verb, answer.reply) {
            ghost.voided |= request(target, state.processes[usize::from(target)].finished + 1);
        }

        self.advance(state, index);
    }

    /// Continues with the next request. Skips a release when the process holds no lock.
    fn advance(&self, state: &mut State, index: usize) {
        let process = &mut state.processes[index];
        process.finished += 1;
        process.started = None;
        while self.scripts[index].get(usize::from(process.finished)) == Some(&Verb::Release)
            && process.held_fence.is_none()
        {
            process.finished += 1;
        }
        self.resume(state, index);
    }

    /// Returns to the requests of the process.
    pub(super) fn resume(&self, state: &mut State, index: usize) {
        let is_done = self.verb(state, index).is_none();
        let process = &mut state.processes[index];
        process.stage = if is_done { Stage::Done } else { Stage::Start };
        if is_done {
            // Clear what it won't need again, so that equivalent states compare equal.
            process.admitted = None;
        }
    }
}

/// Converts a process's index to one byte, which keeps states small.
pub(super) fn process_id(index: usize) -> u8 {
    u8::try_from(index).expect("few processes")
}
