//! The pure rules: synchronous functions over a small row port, without I/O and without clocks.
//!
//! The same rules stand in `lua/` for Redis. This dialect runs in the memory engine and in the file engine and is the
//! oracle of the differential test.

pub mod rows;

mod agent;
mod approval;
mod audit;
mod board;
mod ends;
mod history;
mod lock;
mod reap;
mod request;
mod step;
mod task;
mod work;

use crate::error::{Error, Refusal, Result};
use crate::limits;
use crate::op::{Answer, Call, Verb, decode, encode};
use crate::time::Reading;
use crate::verbs::with_all_verbs;

pub(crate) use lock::{overlapping, overlapping_holders};
use reap::reap;
use rows::Rows;
pub use step::Stepped;
use step::{EncodeAnswer, Ruled, Step, Stop};

/// Runs one call as one step. The caller owns the transaction: commit it when this returns `Ok`, else roll back.
///
/// A refusal is an answer too, and then nothing that the verb did is written.
pub fn run(rows: &mut dyn Rows, call: &Call, reading: &Reading) -> Result<Stepped> {
    macro_rules! dispatch {
        ($($noun:ident/$verb:ident: $request:ident $(($flag:ident))?,)+) => {
            match call.verb {
                $(<crate::$noun::$request>::NAME => run_step(rows, call, reading, |step| apply::<crate::$noun::$request>(step, $noun::$verb)),)+
                other => Err(Error::unavailable(format!("this version knows no verb {other}"))),
            }
        };
    }
    with_all_verbs!(dispatch)
}

/// Decodes the request and applies its rule. This is the only part of a step that's compiled for each verb.
fn apply<V: Verb>(step: &mut Step<'_>, rule: fn(&mut Step<'_>, V) -> Ruled<V::Reply>) -> Ruled<EncodeAnswer> {
    let body = decode(&step.call.body, V::NAME)?;
    let reply = rule(step, body)?;
    Ok(Box::new(move |csn| encode(&Answer::Done { csn, reply })))
}

fn run_step(
    rows: &mut dyn Rows,
    call: &Call,
    reading: &Reading,
    apply_rule: fn(&mut Step<'_>) -> Ruled<EncodeAnswer>,
) -> Result<Stepped> {
    let mut framed = || -> Ruled<Stepped> {
        let mut step = Step::begin(rows, call, reading)?;
        // A repeat gets the first answer even when its session or its lock has ended since, so nothing else is checked
        // before.
        if let Some(answer) = step.replay()? {
            return Ok(Stepped {
                answer,
                wakes: Vec::new(),
            });
        }
        // No timer runs in a store: only steps end what is over. The rule then finds the paths of an expired lock free.
        reap(&mut step, limits::REAP_PER_STEP)?;
        lock::check_fence(&mut step)?;
        let answer = apply_rule(&mut step)?;
        // Rules only note the paths that they free. The waiters get them in the same step, so no later request comes
        // first.
        lock::hand_over(&mut step)?;
        step.commit(answer)
    };
    match framed() {
        Ok(stepped) => Ok(stepped),
        Err(Stop::Refused(refusal)) => {
            // These refusals are about the replay slot. Storing one of them would replace the answer that the slot has.
            let of_replay = matches!(refusal, Refusal::TooOld { .. } | Refusal::Reused { .. });
            let answer = encode(&Answer::<()>::Refused(refusal))?;
            // A first refusal is not kept, because the same request may succeed later. Of a repeat, an earlier copy can
            // still arrive. It must not succeed, because its caller has been told that it was refused.
            if call.again && !of_replay {
                settled(rows, call, reading, answer)
            } else {
                Ok(Stepped {
                    answer,
                    wakes: Vec::new(),
                })
            }
        }
        Err(Stop::Failed(error)) => Err(error),
    }
}

/// Makes a refusal final: an earlier copy of the request that arrives later gets it too.
fn settled(rows: &mut dyn Rows, call: &Call, reading: &Reading, answer: Vec<u8>) -> Result<Stepped> {
    let refused = || -> Ruled<Stepped> {
        // The refused step has changed records in memory, so it cannot be committed.
        let mut step = Step::begin(rows, call, reading)?;
        // The texts are named after records that the request did not change. The result of a lost claim would otherwise
        // stay when another worker completes the task, because files never replace a stored text.
        step.refused_blobs.extend(0..call.blobs.len());
        step.commit(Box::new(|_| Ok(answer)))
    };
    match refused() {
        Ok(stepped) => Ok(stepped),
        Err(Stop::Failed(error)) => Err(error),
        Err(Stop::Refused(refusal)) => Err(refusal.into()),
    }
}
