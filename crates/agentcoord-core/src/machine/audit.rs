//! The rules for the append-only audit log.

use crate::audit::{AppendAudit, Appended, SealAudit, Sealed};
use crate::error::Policy;
use crate::limits::SEAL_RUN;
use crate::machine::step::{Ruled, Step};
use crate::op::Actor;
use crate::record::{AuditRecord, SealRecord};

pub(super) fn append(step: &mut Step<'_>, body: AppendAudit) -> Ruled<Appended> {
    if matches!(step.call.actor, Actor::Session(_)) {
        step.acting()?;
    }
    let seq = record(step, body.entry)?;
    Ok(Appended { seq })
}

/// Appends an entry as part of another verb's step, so that neither happens without the other.
pub(super) fn record(step: &mut Step<'_>, entry: String) -> Ruled<u64> {
    step.state.audit += 1;
    let (seq, at) = (step.state.audit, step.wall);
    step.put(&seq.to_string(), &AuditRecord { entry, at })?;
    Ok(seq)
}

/// Stores seals, provided that they follow on from the last ones and cover existing entries.
pub(super) fn seal(step: &mut Step<'_>, body: SealAudit) -> Ruled<Sealed> {
    if matches!(step.call.actor, Actor::Session(_)) {
        return Err(Policy::SealedByNoAgent.into());
    }
    let upto = body.after + body.count();
    // If two processes seal at the same time, the later one changes nothing and learns where the seals end.
    if body.after == step.state.sealed && upto <= step.state.audit {
        // One record holds a run's seals. The request has already been checked to stay within one run.
        let key = (body.after / SEAL_RUN + 1).to_string();
        let before = step.get::<SealRecord>(&key)?;
        let (hashes, labels) =
            before.map_or_else(Default::default, |seal| (seal.hashes, seal.labels.unwrap_or_default()));
        step.put(
            &key,
            &SealRecord {
                hashes: hashes + &body.hashes,
                labels: Some(labels + &body.labels),
            },
        )?;
        step.state.sealed = upto;
    }
    Ok(Sealed {
        sealed: step.state.sealed,
    })
}
