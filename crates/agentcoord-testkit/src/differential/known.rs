//! What the generator remembers from earlier responses, so that later operations can refer to existing records.

use agentcoord_core::agent::{Beat, Deregistered, Evicted, Registered, Ticked};
use agentcoord_core::approval::{ApprovalRef, Consumed, RequestApproval};
use agentcoord_core::audit::{Appended, Sealed};
use agentcoord_core::board::{InboxRead, Inherited, Posted};
use agentcoord_core::error::Refusal;
use agentcoord_core::history::{OutcomeRecorded, Pruned};
use agentcoord_core::ids::{Id, RequestNo, Ticket, Token};
use agentcoord_core::limiter::{CallsAdmitted, ChargeCorrected, QuotaAdjusted};
use agentcoord_core::lock::{Acquire, Grant, Released, Revoked};
use agentcoord_core::op::{Actor, Answer, Call, Verb};
use agentcoord_core::record::Event;
use agentcoord_core::request::Voided;
use agentcoord_core::schedule::ScheduleChanged;
use agentcoord_core::task::{
    Cancelling, Claim, ClaimRef, Created, Pause, Prolonged, Swept, TaskChanged, TaskScope, Turned, Withdrawn,
};
use agentcoord_core::workflow::{AskApproval, Sent, StepSaved};

use super::known_workflows::Workflows;
use crate::cleanup_ledger::CleanupLedger;
use crate::random::Random;

/// How many of the newest records are remembered. Older ones are mostly gone.
const MAX_REMEMBERED: usize = 60;

/// The name of every step that's saved after its task was cancelled.
pub(super) const LATE_STEP: &str = "late";

/// A list that drops its oldest items.
#[derive(Clone, Debug)]
pub(super) struct Recent<T>(Vec<T>);

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Clone> Recent<T> {
    pub(super) fn push(&mut self, item: T) {
        if self.0.len() == MAX_REMEMBERED {
            self.0.remove(0);
        }
        self.0.push(item);
    }

    /// Returns a random item, biased toward newer ones.
    pub(super) fn pick(&self, random: &mut Random) -> Option<T> {
        if self.0.is_empty() {
            return None;
        }
        // Taking the higher of two random positions favors newer items.
        let index = random.below(self.0.len()).max(random.below(self.0.len()));
        Some(self.0[index].clone())
    }

    pub(super) fn find(&self, predicate: impl Fn(&T) -> bool) -> Option<T> {
        self.0.iter().rev().find(|item| predicate(item)).cloned()
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn keep_newest(&mut self, newest: usize) {
        self.0.drain(..self.0.len().saturating_sub(newest));
    }
}

/// A process that sends requests.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) id: Id,
    pub(super) next: u64,
}

/// A claim that got a response.
#[derive(Clone, Debug)]
pub(super) struct Claimed {
    pub(super) key: String,
    pub(super) token: Token,
    pub(super) session: Option<Id>,
}

/// A request for a lock or a task that may be withdrawn.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub(super) client: Id,
    pub(super) request: RequestNo,
    pub(super) ticket: Option<Ticket>,
    pub(super) session: Option<Id>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Known {
    pub(super) sessions: Recent<Id>,
    pub(super) agents: Recent<String>,
    pub(super) locks: Recent<(Token, Option<Id>)>,
    pub(super) lock_requests: Recent<PendingRequest>,
    pub(super) task_requests: Recent<PendingRequest>,
    pub(super) tasks: Recent<String>,
    /// Tasks with many dependents.
    pub(super) hubs: Recent<String>,
    /// Tasks that may have been snoozed.
    pub(super) snoozed: Recent<String>,
    /// Full task IDs, used for results and for IDs longer than the key.
    pub(super) task_ids: Recent<Id>,
    pub(super) claims: Recent<Claimed>,
    pub(super) workflows: Workflows,
    pub(super) cleanups: CleanupLedger,
    pub(super) late_steps: usize,
    pub(super) pauses: Vec<TaskScope>,
    pub(super) threads: Recent<String>,
    pub(super) approvals: Recent<(String, Actor)>,
    pub(super) digests: Recent<String>,
    /// The number of the last audit entry, and how many entries are sealed.
    pub(super) entries: u64,
    pub(super) sealed: u64,
}

impl Known {
    /// Learns what a response doesn't say from the records that its transaction has changed.
    pub(super) fn observe(&mut self, event: &Event) {
        self.workflows.observe(event);
        for key in self.cleanups.apply(event) {
            self.task_ids.push(self.cleanups.tasks[&key].id.clone());
            self.tasks.push(key);
        }

        let mut stored = event.images.iter().filter(|image| !image.record.is_empty());
        self.late_steps += usize::from(stored.any(|image| image.key.ends_with(LATE_STEP)));

        if let Some((scope, pause)) = Pause::find_change(event) {
            self.pauses.retain(|other| *other != scope);
            if pause.is_some() {
                self.pauses.push(scope);
            }
        }
    }
}

/// A reply that the generator learns from.
pub(super) trait Observe {
    fn observe(self, call: &Call, known: &mut Known);
}

pub(super) fn observe_response<R: Observe + serde::de::DeserializeOwned>(bytes: &[u8], call: &Call, known: &mut Known) {
    if let Ok((Answer::Done { reply, .. }, _)) = Answer::<R>::read(bytes, call.verb) {
        reply.observe(call, known);
    }
}

fn calling_session(call: &Call) -> Option<Id> {
    match &call.actor {
        Actor::Session(id) => Some(id.clone()),
        _ => None,
    }
}

impl Observe for Registered {
    fn observe(self, _call: &Call, known: &mut Known) {
        known.sessions.push(self.session);
        known.agents.push(self.agent);
        known.sessions.keep_newest(8);
    }
}

impl Observe for Acquire {
    fn observe(self, call: &Call, known: &mut Known) {
        let ticket = match self {
            Self::Granted(lock) => {
                known.locks.push((lock.number, calling_session(call)));
                known.locks.keep_newest(12);
                None
            }
            Self::Queued { ticket, .. } => Some(ticket),
            Self::Contended { .. } | Self::Deadlock { .. } | Self::Lapsed { .. } | Self::Free => None,
        };
        known.lock_requests.push(PendingRequest {
            client: call.client.clone(),
            request: call.request,
            ticket,
            session: calling_session(call),
        });
    }
}

/// Learns which tasks a request has claimed.
fn observe_claims(claims: impl IntoIterator<Item = ClaimRef>, call: &Call, known: &mut Known) {
    for claim in claims {
        known.claims.push(Claimed {
            key: claim.key,
            token: claim.token,
            session: calling_session(call),
        });
    }
    known.claims.keep_newest(12);
}

impl Observe for Claim {
    fn observe(self, call: &Call, known: &mut Known) {
        let ticket = match self {
            Self::Claimed(claim) => {
                observe_claims([claim], call, known);
                None
            }
            Self::Queued { ticket, .. } => Some(ticket),
            Self::Nothing { .. } | Self::Lapsed { .. } => None,
        };
        known.task_requests.push(PendingRequest {
            client: call.client.clone(),
            request: call.request,
            ticket,
            session: calling_session(call),
        });
    }
}

impl Observe for Turned {
    fn observe(self, call: &Call, known: &mut Known) {
        observe_claims(self.claims, call, known);
    }
}

impl Observe for Created {
    fn observe(self, _call: &Call, known: &mut Known) {
        for item in self.items {
            known.tasks.push(item.key);
        }
    }
}

impl Observe for Posted {
    fn observe(self, _call: &Call, known: &mut Known) {
        known.threads.push(self.thread);
    }
}

impl Observe for ApprovalRef {
    fn observe(self, call: &Call, known: &mut Known) {
        if call.verb == RequestApproval::NAME || call.verb == AskApproval::NAME {
            known.approvals.push((self.key, call.actor.clone()));
            known.approvals.keep_newest(10);
        }
    }
}

impl Observe for Appended {
    fn observe(self, _call: &Call, known: &mut Known) {
        known.entries = known.entries.max(self.seq);
    }
}

impl Observe for Sealed {
    fn observe(self, _call: &Call, known: &mut Known) {
        known.sealed = known.sealed.max(self.sealed);
    }
}

macro_rules! ignore_replies {
    ($($reply:ty),+) => { $(impl Observe for $reply { fn observe(self, _call: &Call, _known: &mut Known) {} })+ };
}
ignore_replies!(
    Beat,
    Deregistered,
    Evicted,
    Ticked,
    Grant,
    TaskChanged,
    Released,
    Revoked,
    Withdrawn,
    Consumed,
    InboxRead,
    CallsAdmitted,
    ChargeCorrected,
    Inherited,
    OutcomeRecorded,
    Cancelling,
    Prolonged,
    Pruned,
    QuotaAdjusted,
    ScheduleChanged,
    Sent,
    StepSaved,
    Vec<Result<StepSaved, Refusal>>,
    Swept,
    Voided
);
