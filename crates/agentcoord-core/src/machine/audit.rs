//! Rules of the audit log, which only grows.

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

/// Appends an entry in the step of another verb, so that neither happens without the other.
pub(super) fn record(step: &mut Step<'_>, entry: String) -> Ruled<u64> {
    step.state.audit += 1;
    let (seq, at) = (step.state.audit, step.wall);
    step.put(&seq.to_string(), &AuditRecord { entry, at })?;
    Ok(seq)
}

/// Takes seals that continue the last ones and belong to existing entries.
pub(super) fn seal(step: &mut Step<'_>, body: SealAudit) -> Ruled<Sealed> {
    if matches!(step.call.actor, Actor::Session(_)) {
        return Err(Policy::SealedByNoAgent.into());
    }
    let upto = body.after + body.count();
    // Two processes may seal at the same time. The later one changes nothing, and learns where the seals end.
    if body.after == step.state.sealed && upto <= step.state.audit {
        // One record has the seals of a run. The request was checked not to go beyond one.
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
