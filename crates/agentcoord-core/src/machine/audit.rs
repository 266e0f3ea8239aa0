//! The rules for the append-only audit log.

use crate::audit::{AppendAudit, Appended, DataLoss, SealAudit, Sealed};
use crate::error::Policy;
use crate::limits::SEAL_RUN;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::op::Actor;
use crate::record::{AuditRecord, SealRecord};
use crate::time::NEVER;

pub(super) fn append(txn: &mut Transaction<'_>, request: AppendAudit) -> TransactionResult<Appended> {
    if matches!(txn.call.actor, Actor::Session(_)) {
        txn.require_actor()?;
    }
    if let Some(reason) = request.loss {
        txn.put_typed("", &DataLoss { at: txn.wall, reason }, NEVER)?;
    }
    let seq = append_entry(txn, request.entry)?;
    Ok(Appended { seq })
}

/// Appends an entry as part of another verb's transaction, so that neither happens without the other.
pub(super) fn append_entry(txn: &mut Transaction<'_>, entry: String) -> TransactionResult<u64> {
    txn.state.audit += 1;
    let seq = txn.state.audit;
    txn.put(&seq.to_string(), &AuditRecord { entry, at: txn.wall })?;
    Ok(seq)
}

/// Stores seals, provided that they follow on from the last ones and cover existing entries.
pub(super) fn seal(txn: &mut Transaction<'_>, request: SealAudit) -> TransactionResult<Sealed> {
    if matches!(txn.call.actor, Actor::Session(_)) {
        return Err(Policy::SealedByNoAgent.into());
    }

    let last_sealed = request.after + request.count();
    // If two processes seal at the same time, the later one changes nothing and learns where the seals end.
    if request.after == txn.state.sealed && last_sealed <= txn.state.audit {
        // One record holds a run's seals. The request has already been checked to stay within one run.
        let key = (request.after / SEAL_RUN + 1).to_string();
        let (hashes, labels) = match txn.get::<SealRecord>(&key)? {
            Some(seal) => (seal.hashes, seal.labels.unwrap_or_default()),
            None => Default::default(),
        };

        let seal = SealRecord {
            hashes: hashes + &request.hashes,
            labels: Some(labels + &request.labels),
        };
        txn.put(&key, &seal)?;
        txn.state.sealed = last_sealed;
    }

    Ok(Sealed {
        sealed: txn.state.sealed,
    })
}
