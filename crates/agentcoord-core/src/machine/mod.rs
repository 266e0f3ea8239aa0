//! The rules, as pure synchronous functions over a small storage interface, with no I/O and no clocks.
//!
//! The same rules are implemented in `lua/` for Redis. This version runs in the in-memory and SQLite backends, and is
//! the oracle for the differential test.

pub mod rows;

mod agent;
mod approval;
mod audit;
mod board;
mod calendar;
mod history;
mod limiter;
mod lock;
mod reap;
mod request;
mod schedule;
mod session;
mod succession;
mod task;
mod transaction;
mod work;
mod workers;
mod workflow;

use crate::error::{Error, Refusal, Result};
use crate::limits;
use crate::op::{Answer, Call, Verb, decode, encode};
use crate::time::Reading;
use crate::verbs::with_all_verbs;

pub(crate) use lock::{overlapping_holder_ranges, overlapping_ranges};
use reap::reap;
use rows::Rows;
pub use transaction::StepOutput;
use transaction::{EncodeAnswer, Transaction, TransactionError, TransactionResult};

/// Runs a call as a single transaction. The caller should commit what was written to `rows` if this returns `Ok`, and
/// roll it back otherwise.
///
/// A refusal is also an `Ok` reply, but none of the verb's changes are written.
pub fn run(rows: &mut dyn Rows, call: &Call, reading: &Reading) -> Result<StepOutput> {
    macro_rules! dispatch {
        ($($noun:ident/$verb:ident: $request:ident $(($flag:ident))?,)+) => {
            match call.verb {
                $(<crate::$noun::$request>::NAME => run_transaction(rows, call, reading, |txn| apply::<crate::$noun::$request>(txn, $noun::$verb)),)+
                other => Err(Error::unavailable(format!("this version does not support the operation {other}"))),
            }
        };
    }
    with_all_verbs!(dispatch)
}

/// Decodes the request and applies its rule. This is the only part of a transaction that's compiled for each verb.
fn apply<V: Verb>(
    txn: &mut Transaction<'_>,
    rule: fn(&mut Transaction<'_>, V) -> TransactionResult<V::Reply>,
) -> TransactionResult<EncodeAnswer> {
    let request = decode(&txn.call.body, V::NAME)?;
    let reply = rule(txn, request)?;
    Ok(Box::new(move |csn| encode(&Answer::Done { csn, reply })))
}

fn run_transaction(
    rows: &mut dyn Rows,
    call: &Call,
    reading: &Reading,
    apply_rule: fn(&mut Transaction<'_>) -> TransactionResult<EncodeAnswer>,
) -> Result<StepOutput> {
    let refusal = match try_transaction(rows, call, reading, apply_rule) {
        Ok(output) => return Ok(output),
        Err(TransactionError::Failed(error)) => return Err(error),
        Err(TransactionError::Refused(refusal)) => refusal,
    };

    // These refusals are about the replay slot itself. Storing one would overwrite the reply that's in the slot.
    let is_replay_error = matches!(refusal, Refusal::TooOld { .. } | Refusal::Reused { .. });
    let answer = encode(&Answer::<()>::Refused(refusal))?;

    // A first attempt's refusal isn't stored, because the same request may succeed later. But if this is a retry, an
    // earlier copy may still arrive, and it must not succeed after the caller has seen a refusal.
    if call.again && !is_replay_error {
        return store_refusal(rows, call, reading, answer).map_err(|error| match error {
            TransactionError::Failed(error) => error,
            TransactionError::Refused(refusal) => refusal.into(),
        });
    }
    Ok(StepOutput {
        answer,
        wakes: Vec::new(),
    })
}

fn try_transaction(
    rows: &mut dyn Rows,
    call: &Call,
    reading: &Reading,
    apply_rule: fn(&mut Transaction<'_>) -> TransactionResult<EncodeAnswer>,
) -> TransactionResult<StepOutput> {
    let mut txn = Transaction::begin(rows, call, reading)?;

    // A retry gets the original reply even if its session or lock has since expired, so this check comes first.
    if let Some(answer) = txn.replay()? {
        return Ok(StepOutput {
            answer,
            wakes: Vec::new(),
        });
    }

    // Backends have no timers, so things only expire during a transaction. Reap first, so that the rule finds an
    // expired lock's paths free.
    reap(&mut txn, limits::REAP_PER_STEP)?;
    lock::check_fence(&mut txn)?;
    let answer = apply_rule(&mut txn)?;
    workflow::follow_cues(&mut txn)?;

    // Rules only record the paths that they free. Waiters get them in the same transaction, so a later request can't
    // jump the queue.
    lock::hand_over_paths(&mut txn)?;
    txn.commit(answer)
}

/// Makes a refusal permanent, so that an earlier copy of the request that arrives late is refused too.
fn store_refusal(
    rows: &mut dyn Rows,
    call: &Call,
    reading: &Reading,
    answer: Vec<u8>,
) -> TransactionResult<StepOutput> {
    // The refused transaction changed records in memory, so it can't be committed.
    let mut txn = Transaction::begin(rows, call, reading)?;

    // The blobs are named after records that the request didn't change. If they were stored, a lost claim's result
    // would overwrite the result that another worker completed the task with.
    txn.refused_blobs.extend(0..call.blobs.len());
    txn.commit(Box::new(|_| Ok(answer)))
}
