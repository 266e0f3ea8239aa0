//! The model of a backend: its state, operations and events. Both backends run the same rules here, and the
//! differential test checks that the real ones do too.

use agentcoord_core::ids::Csn;

/// A set of requests.
pub(super) type Requests = u16;

const REQUESTS_PER_CLIENT: u8 = 5;

/// Returns a request of a client as a set. Requests are numbered from 1.
pub(super) fn request(client: u8, number: u8) -> Requests {
    assert!(
        (1..=REQUESTS_PER_CLIENT).contains(&number),
        "request {number} of client {client}"
    );
    1 << (client * REQUESTS_PER_CLIENT + number - 1)
}

/// An operation that a process requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Verb {
    /// Acquires the lock, unless a live process holds it.
    Acquire,
    /// Releases the lock. Refused when the process does not hold it.
    Release,
    /// An operation that must take effect once.
    Create,
    /// Completes a task.
    Complete,
    /// Claims a task that depends on the completed one. Refused until that is completed.
    Claim,
    /// A read whose result someone acts on.
    Read,
    /// Voids the last request of a dead process.
    Void(u8),
}

/// The result of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Reply {
    /// No reply, as in a tombstone.
    #[default]
    None,
    Done,
    /// The lock, with its fence.
    Granted(u8),
    Refused,
    /// The request to be voided had already been answered.
    Settled,
    /// The request is void and will never take effect.
    Voided,
}

/// A client's replay slot. Real clients have several, but in the model each has one request at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Slot {
    number: u8,
    answer: Answer,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Answer {
    pub(super) reply: Reply,
    /// The requests that had taken effect when the operation ran, including its own. Only for the properties.
    pub(super) seen: Requests,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct BackendState {
    pub(super) csn: u8,
    /// The counter of fences.
    sequence: u8,
    holder: Option<u8>,
    completed: bool,
    claimed: Option<u8>,
    pub(super) ring: [Slot; 3],
    /// The requests that have taken effect in this state. Only for the properties.
    pub(super) applied: Requests,
    /// Whether a request took effect twice. Only for the properties.
    pub(super) applied_twice: bool,
}

/// The record that an operation changes besides its client's replay slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Touched {
    Lock,
    Task,
    Dependent,
    Creation,
    SlotOf(u8),
    Nothing,
}

/// The records that a transaction changed, in their new form, and the shared state after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Event {
    client: u8,
    number: u8,
    touched: Touched,
    pub(super) after: BackendState,
}

/// A request with what the backend needs to run it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Call {
    pub(super) client: u8,
    pub(super) number: u8,
    pub(super) verb: Verb,
    pub(super) epoch: u8,
    /// Whether it may have been sent before.
    pub(super) again: bool,
}

/// What the backend knows about the processes.
#[derive(Clone, Copy)]
pub(super) struct Sessions {
    /// The processes with an ended session, as a bit set.
    pub(super) dead: u8,
    /// The last request of each process.
    pub(super) numbers: [u8; 3],
    /// Whether a voided request leaves a tombstone.
    pub(super) tombstones: bool,
}

impl BackendState {
    pub(super) fn csn(&self) -> Csn {
        Csn(u64::from(self.csn))
    }

    /// Runs a request, or returns the original reply if it's a repeat.
    pub(super) fn execute(&mut self, call: &Call, sessions: Sessions) -> (Answer, Option<Event>) {
        let slot = self.ring[usize::from(call.client)];
        if slot.number == call.number {
            return (slot.answer, None);
        }
        if slot.number > call.number {
            return (Answer::default(), None);
        }

        let Some((reply, touched)) = self.apply_rule(call, sessions) else {
            let answer = Answer {
                reply: Reply::Refused,
                seen: self.applied,
            };
            // A refusal is only recorded if an earlier copy of the request may still arrive.
            if !call.again {
                return (answer, None);
            }
            return (answer, Some(self.commit(call, answer.reply, Touched::Nothing)));
        };
        if touched == Touched::Nothing {
            let seen = self.applied;
            return (Answer { reply, seen }, None);
        }

        let event = self.commit(call, reply, touched);
        (self.ring[usize::from(call.client)].answer, Some(event))
    }

    /// Applies a request's rule and returns the reply, or `None` if the request is refused.
    fn apply_rule(&mut self, call: &Call, sessions: Sessions) -> Option<(Reply, Touched)> {
        let caller = Some(call.client);
        Some(match call.verb {
            Verb::Acquire => {
                let is_held = self.holder.is_some_and(|holder| sessions.dead & (1 << holder) == 0);
                if is_held {
                    return None;
                }
                self.holder = caller;
                self.sequence += 1;
                (Reply::Granted(call.epoch * 16 + self.sequence), Touched::Lock)
            }
            Verb::Release if self.holder == caller => {
                self.holder = None;
                (Reply::Done, Touched::Lock)
            }
            Verb::Release => return None,
            Verb::Create => (Reply::Done, Touched::Creation),
            Verb::Complete => {
                self.completed = true;
                (Reply::Done, Touched::Task)
            }
            Verb::Claim if self.completed => {
                self.claimed = caller;
                (Reply::Done, Touched::Dependent)
            }
            Verb::Claim => return None,
            Verb::Read => (Reply::Done, Touched::Nothing),
            Verb::Void(target) => {
                let slot = &mut self.ring[usize::from(target)];
                let number = sessions.numbers[usize::from(target)];
                if slot.number >= number {
                    (Reply::Settled, Touched::Nothing)
                } else if sessions.tombstones {
                    *slot = Slot {
                        number,
                        answer: Answer::default(),
                    };
                    (Reply::Voided, Touched::SlotOf(target))
                } else {
                    (Reply::Voided, Touched::Nothing)
                }
            }
        })
    }

    fn commit(&mut self, call: &Call, reply: Reply, touched: Touched) -> Event {
        self.csn += 1;
        self.mark_applied(call.client, call.number, touched);

        let answer = Answer {
            reply,
            seen: self.applied,
        };
        self.ring[usize::from(call.client)] = Slot {
            number: call.number,
            answer,
        };

        Event {
            client: call.client,
            number: call.number,
            touched,
            after: *self,
        }
    }

    fn mark_applied(&mut self, client: u8, number: u8, touched: Touched) {
        if touched != Touched::Nothing {
            let request = request(client, number);
            self.applied_twice |= self.applied & request != 0;
            self.applied |= request;
        }
    }

    /// Applies an event as a replica does: puts the changed records and the shared state.
    pub(super) fn apply(&mut self, event: &Event, with_ring: bool) {
        let after = &event.after;
        match event.touched {
            Touched::Lock => self.holder = after.holder,
            Touched::Task => self.completed = after.completed,
            Touched::Dependent => self.claimed = after.claimed,
            Touched::SlotOf(target) if with_ring => self.ring[usize::from(target)] = after.ring[usize::from(target)],
            Touched::SlotOf(_) | Touched::Creation | Touched::Nothing => {}
        }

        self.mark_applied(event.client, event.number, event.touched);
        if with_ring {
            self.ring[usize::from(event.client)] = after.ring[usize::from(event.client)];
        }
        self.csn = after.csn;
        self.sequence = after.sequence;
    }

    /// Returns a state with one earlier effect.
    pub(super) fn with_history() -> Self {
        Self {
            csn: 1,
            applied: Self::HISTORY,
            ..Self::default()
        }
    }

    /// The earlier effect of [`BackendState::with_history`].
    pub(super) const HISTORY: Requests = 1 << 15;

    /// Returns the same state with another state's replay slots.
    pub(super) fn with_ring_of(&self, other: &Self) -> Self {
        Self {
            ring: other.ring,
            ..*self
        }
    }
}
