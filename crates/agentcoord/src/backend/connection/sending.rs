//! Sends a mutation, and resends it under the same number until its outcome is known.

use std::any::Any;
use std::time::Instant;

use agentcoord_core::ids::{Epoch, RequestNo};
use agentcoord_core::op::{Actor, Call, Op, Verb, answer};
use agentcoord_core::{Error, Result, boxed};
use agentcoord_redis::is_out_of_memory;
use agentcoord_system::polling::keep_polling;

use super::Connection;
use crate::backend::engine::absent::is_tidying;
use crate::backend::engine::room::Occasion;

/// Any verb's reply. Its type is erased, so that the code that sends a call isn't compiled for every verb.
type AnyReply = Box<dyn Any + Send>;
type DecodeReply = fn(&[u8]) -> Result<AnyReply>;

/// Stands in for a request's number until one is free.
const UNNUMBERED: RequestNo = RequestNo(0);

#[doc(hidden)]
impl Connection {
    /// Runs one mutation and returns its outcome. Retries the request with the same number while the outcome is
    /// unknown, and waits out short backend outages.
    ///
    /// # Errors
    /// Any error that the verb can return. `Unavailable` means that the mutation didn't happen, and `OutcomeUnknown`
    /// means that the retries got no reply in time.
    ///
    /// # Cancel safety
    /// If the future is dropped before the reply arrives, the mutation may or may not happen.
    pub async fn run<V: Verb>(&self, actor: &Actor, body: V) -> Result<V::Reply> {
        let call = self.encode_call(UNNUMBERED, actor, body)?;
        self.number_and_send(call, decode_reply::<V>).await.map(downcast)
    }

    #[boxed]
    async fn number_and_send(&self, call: Call, decode: DecodeReply) -> Result<AnyReply> {
        let send = async move |this: &Self| {
            let guard = this.inner.shared.requests.next().await;
            let request = guard.number;
            this.retry_until_reply(Call { request, ..call }, decode).await
        };

        // A request that isn't being polled keeps its number, so those mustn't be able to take all of them.
        if self.inner.shared.requests.is_crowded() {
            let this = self.clone();
            return keep_polling(async move { send(&this).await }).await;
        }
        send(self).await
    }

    /// Runs a heartbeat or cancellation like [`Connection::run`], but never waits for other requests.
    pub(crate) async fn run_upkeep<V: Verb>(&self, actor: &Actor, body: V) -> Result<V::Reply> {
        let request = self.inner.shared.requests.next_for_upkeep().await;
        self.unfenced().send(request.number, actor, body).await
    }

    /// Returns a connection that doesn't wait for a full server to have room.
    pub(crate) fn failing_when_full(&self) -> Self {
        Self {
            waits_for_room: false,
            ..self.clone()
        }
    }

    /// Drops the fence, for requests that must succeed even after the lock is gone.
    pub(crate) fn unfenced(&self) -> Self {
        Self {
            fence: None,
            ..self.clone()
        }
    }

    pub(crate) async fn send<V: Verb>(&self, number: RequestNo, actor: &Actor, body: V) -> Result<V::Reply> {
        let call = self.encode_call(number, actor, body)?;
        self.retry_until_reply(call, decode_reply::<V>).await.map(downcast)
    }

    /// Resends a request that got no reply, with its original number. If it's refused now, the refusal also applies to
    /// the first copy.
    pub(crate) async fn resend<V: Verb>(&self, number: RequestNo, actor: &Actor, body: V) -> Result<V::Reply> {
        let call = Call {
            again: true,
            ..self.encode_call(number, actor, body)?
        };
        self.retry_until_reply(call, decode_reply::<V>).await.map(downcast)
    }

    pub(super) fn encode_call<V: Verb>(&self, number: RequestNo, actor: &Actor, body: V) -> Result<Call> {
        let fence = if is_fenced(V::NAME) { self.fence } else { None };

        Call::encode(&Op {
            // Each attempt fills in the current epoch.
            epoch: Epoch(0),
            client: self.client().clone(),
            request: number,
            actor: actor.clone(),
            fence,
            body,
        })
    }

    /// Retries a call until the backend replies or the retry limit is reached. Once a copy may have run, any failure
    /// other than a reply means that the outcome is unknown. `call.again` is set from that point on.
    #[boxed]
    async fn retry_until_reply(&self, mut call: Call, decode: DecodeReply) -> Result<AnyReply> {
        let mut retries = self.retry_limit();
        let mut has_trimmed = false;

        loop {
            let error = match self.send_once(&call).await {
                Ok(bytes) => match decode(&bytes) {
                    // The backend did reply, so the request may have run.
                    Err(error @ Error::Corrupt { .. }) => {
                        call.again = true;
                        error
                    }
                    outcome => return outcome,
                },
                Err(error) => error,
            };

            // A copy may still be in flight. To cover it, the backend stores the reply to a retry, even if it's a
            // refusal.
            if matches!(error, Error::OutcomeUnknown { .. }) {
                call.again = true;
            }

            // The first refusal trims the event log, which may be enough. A private server fails over instead.
            if !self.waits_for_room && is_out_of_memory(&error) {
                if has_trimmed && self.opened().await.is_ok_and(|opened| opened.serving.is_redis_only()) {
                    retries.give_up();
                }
                has_trimmed = true;
            }

            if let Err(error) = retries.wait_or_fail(error).await {
                if !call.again {
                    return Err(error);
                }
                return Err(Error::OutcomeUnknown {
                    request: call.request,
                    source: Some(error.into()),
                });
            }
        }
    }

    pub(super) async fn send_once(&self, call: &Call) -> Result<Vec<u8>> {
        self.inner.link.progress.record_write_attempt();
        if !is_tidying(call.verb) {
            self.begin_writing().await?;
        }

        let started = Instant::now();
        let opened = self.opened().await?;
        let call = Call {
            epoch: opened.epoch,
            ..call.clone()
        };
        let verb = call.verb;

        let _in_flight = self.inner.link.progress.begin_call(&opened);
        let outcome = opened.store.engine().step(call).await;
        if outcome.is_err() || may_take_claims_away(verb) {
            self.notifications().record_possible_loss();
        }

        match &outcome {
            Ok(_) => self.inner.link.report_reply(&opened, verb),
            Err(error) => {
                if is_out_of_memory(error) {
                    opened.make_room(self.host(), Occasion::Refusal).await;
                }
                self.report_failure(&opened, error, started).await;
            }
        }
        outcome
    }
}

fn decode_reply<V: Verb>(bytes: &[u8]) -> Result<AnyReply> {
    Ok(Box::new(answer::<V>(bytes)?))
}

fn downcast<R: 'static>(reply: AnyReply) -> R {
    *reply.downcast().expect("a reply is decoded for its own verb")
}

/// Returns whether a verb may end a claim without its holder knowing. Only a busy worker's own verbs are ruled out.
/// Creating a task isn't among them, because it may replace others.
fn may_take_claims_away(verb: &str) -> bool {
    !matches!(
        verb,
        "workflow/save"
            | "workflow/save_many"
            | "workflow/log"
            | "task/claim"
            | "task/confirm"
            | "task/progress"
            | "task/turn"
    )
}

/// Returns whether a verb is refused once its connection's lock is gone.
fn is_fenced(verb: &str) -> bool {
    // Even after a lock is gone, releasing it must work and its session must be able to continue.
    let is_lease_verb = verb.starts_with("lock/") || verb.starts_with("agent/");
    let is_upkeep = verb.ends_with("/withdraw") || verb == "audit/seal";
    !is_lease_verb && !is_upkeep
}
