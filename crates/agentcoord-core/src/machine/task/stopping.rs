//! Makes other tasks wait for a cancelled run that may still be going. Mirrors `lua/stopping.lua`.
//!
//! Each of them is delayed until the run's time is up, and its worker ends that early. The task also keeps its place in
//! its group.

use crate::agent::PulseRecord;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::StoppingRun;

/// Records that a task is being cancelled in the middle of a run. Only a worker says when its run has stopped, and
/// anyone else would hold up the others for nothing.
pub(super) fn begin(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    let (Some(session), Some(token)) = (&task.session, task.token) else {
        return Ok(());
    };
    let pulse = txn.get::<PulseRecord>(session.as_str())?;
    if pulse.and_then(|pulse| pulse.worker).is_none() {
        return Ok(());
    }

    let run = StoppingRun {
        token: token.0,
        ends: txn.now + limits::STOP_TIMEOUT,
        ..StoppingRun::default()
    };
    txn.put_typed(key, &run, run.ends)
}

/// Delays a task while the run of the task `cancelled` is stopping, and returns whether it is. The caller then enqueues
/// the task.
pub(super) fn wait_for_run(
    txn: &mut Transaction<'_>,
    cancelled: &str,
    key: &str,
    task: &mut TaskRecord,
) -> TransactionResult<bool> {
    let Some(mut run) = txn.get_typed::<StoppingRun>(cancelled)? else {
        return Ok(false);
    };

    task.retry_at = task.retry_at.max(Some(run.ends));
    if run.followers.len() < limits::RUN_FOLLOWERS {
        run.followers.push(key.to_owned());
        txn.put_typed(cancelled, &run, run.ends)?;
    }
    Ok(true)
}

/// Keeps a stopping run from saving another step, because its task is starting over.
pub(in crate::machine) fn outdate_run(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut run) = txn.get_typed::<StoppingRun>(key)? else {
        return Ok(());
    };
    run.is_outdated = true;
    txn.put_typed(key, &run, run.ends)
}
