//! The rules for the append-only audit log.

use crate::audit::{AppendAudit, Appended, SealAudit, Sealed};
use crate::error::Policy;
use crate::limits::SEAL_RUN;
use crate::machine::step::{Step, StepResult};
use crate::op::Actor;
use crate::record::{AuditRecord, SealRecord};

pub(super) fn append(step: &mut Step<'_>, request: AppendAudit) -> StepResult<Appended> {
    if matches!(step.call.actor, Actor::Session(_)) {
        step.require_actor()?;
    }
    let seq = append_entry(step, request.entry)?;
    Ok(Appended { seq })
}

/// Appends an entry as part of another verb's step, so that neither happens without the other.
pub(super) fn append_entry(step: &mut Step<'_>, entry: String) -> StepResult<u64> {
    step.state.audit += 1;
    let seq = step.state.audit;
    step.put(&seq.to_string(), &AuditRecord { entry, at: step.wall })?;
    Ok(seq)
}

/// Stores seals, provided that they follow on from the last ones and cover existing entries.
pub(super) fn seal(step: &mut Step<'_>, request: SealAudit) -> StepResult<Sealed> {
    if matches!(step.call.actor, Actor::Session(_)) {
        return Err(Policy::SealedByNoAgent.into());
    }

    let last_sealed = request.after + request.count();
    // If two processes seal at the same time, the later one changes nothing and learns where the seals end.
    if request.after == step.state.sealed && last_sealed <= step.state.audit {
        // One record holds a run's seals. The request has already been checked to stay within one run.
        let key = (request.after / SEAL_RUN + 1).to_string();
        let (hashes, labels) = match step.get::<SealRecord>(&key)? {
            Some(seal) => (seal.hashes, seal.labels.unwrap_or_default()),
            None => Default::default(),
        };

        let seal = SealRecord {
            hashes: hashes + &request.hashes,
            labels: Some(labels + &request.labels),
        };
        step.put(&key, &seal)?;
        step.state.sealed = last_sealed;
    }

    Ok(Sealed {
        sealed: step.state.sealed,
    })
}
