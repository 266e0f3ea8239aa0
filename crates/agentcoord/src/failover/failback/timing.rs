//! Decides when to fail back to Redis, which must have been healthy for a while.

use std::time::{Duration, Instant};

use agentcoord_core::agent::ProcessIdentity;
use agentcoord_core::mode::{Goal, ModeEngine, ModeRow, Phase};
use agentcoord_core::time::millis;
use agentcoord_core::{Result, boxed};
use agentcoord_fs::RedisHealth;
use agentcoord_fs::process::{self, Liveness};
use agentcoord_fs::sessions::LeaderLock;

use super::is_ready;
use crate::config::BackendChoice;
use crate::host::Host;
use crate::host::outage_report::reporting_process;
use crate::mode;

/// The largest database that a command will copy back, in bytes.
const SMALL: u64 = 64 << 20;
/// The hold-off is multiplied by this while the process that reported the outage is alive.
const PATIENCE: u32 = 6;
/// The hold-off doubles at most this many times.
const DOUBLINGS: u32 = 6;

/// The leader's record of Redis's health while SQLite is active.
#[derive(Debug, Default)]
pub(crate) struct FailbackTimer {
    healthy_since: Option<Instant>,
    /// The time of the last failback, and how many times the hold-off has doubled because failbacks came in quick
    /// succession.
    last: Option<Instant>,
    doubled: u32,
}

impl FailbackTimer {
    /// Probes Redis and returns whether it's time to fail back.
    ///
    /// # Errors
    /// Fails if the mode can't be read.
    pub(crate) async fn is_due(&mut self, host: &Host) -> Result<bool> {
        let Some(row) = waits_for_redis(host)? else {
            self.healthy_since = None;
            return Ok(false);
        };
        if !is_ready(host, &row).await? {
            self.healthy_since = None;
            return Ok(false);
        }
        let since = *self.healthy_since.get_or_insert_with(Instant::now);
        let hold_off = hold_off(host, &row).map(|hold_off| hold_off * 2u32.pow(self.doubled.min(DOUBLINGS)));
        Ok(hold_off.is_some_and(|hold_off| since.elapsed() >= hold_off))
    }

    /// Records a failed failback. Redis must then stay healthy for the whole hold-off again.
    pub(crate) fn has_failed(&mut self) {
        self.healthy_since = None;
    }

    /// Records a failback. The hold-off doubles if the previous failback was recent, and is reset otherwise.
    pub(crate) fn has_failed_back(&mut self, host: &Host) {
        let calm = host.config().return_after * 10;
        let flaps = self.last.is_some_and(|last| last.elapsed() < calm);
        self.doubled = if flaps { self.doubled + 1 } else { 0 };
        self.last = Some(Instant::now());
        self.healthy_since = None;
    }
}

/// Returns the leader lock if this command should fail back to Redis, which is when there's no leader, Redis has been
/// healthy for long enough, and the database is small. Only probes Redis occasionally.
///
/// # Errors
/// Fails if the mode can't be read.
pub(crate) async fn is_due_for_command(host: &Host) -> Result<Option<LeaderLock>> {
    let (namespace, now) = (host.namespace(), host.clock().read());
    let Some(row) = waits_for_redis(host)? else {
        return Ok(None);
    };
    let Some(hold_off) = hold_off(host, &row) else {
        return Ok(None);
    };
    let before = RedisHealth::read(namespace, &now);
    let pause = millis(probe_interval(host.config().return_after));
    // Commands can run in quick succession, and each probe costs a round trip.
    if before.is_some_and(|before| now.boot < before.looked.saturating_add(pause)) {
        return Ok(None);
    }
    // If there's a leader, it handles the failback.
    let Some(leadership) = LeaderLock::take_if_free(namespace) else {
        return Ok(None);
    };
    let healthy = is_ready(host, &row).await?;
    let since = healthy.then(|| before.and_then(|before| before.since).unwrap_or(now.boot));
    RedisHealth {
        looked: now.boot,
        since,
    }
    .write(namespace, &now)?;
    let is_time = since.is_some_and(|since| now.boot - since >= millis(hold_off));
    Ok((is_time && namespace.size() <= SMALL).then_some(leadership))
}

/// Withdraws this process's outage report if Redis looks healthy again, so that the report doesn't delay a failback.
///
/// # Errors
/// Fails if the mode can't be read or written.
#[boxed]
pub(crate) async fn withdraw_outage_report(host: &Host) -> Result<()> {
    let is_own = |row: &ModeRow| row.reported_by.as_deref() == Some(host.reporter());
    let Some(row) = waits_for_redis(host)?.filter(is_own) else {
        return Ok(());
    };
    if !is_ready(host, &row).await? {
        return Ok(());
    }
    mode::reach(host, Goal::Withdraw(host.reporter().to_owned()))
        .await
        .map(drop)
}

/// Returns the mode row if SQLite is standing in for a Redis that only this host uses.
///
/// # Errors
/// Fails if the row can't be read.
fn waits_for_redis(host: &Host) -> Result<Option<ModeRow>> {
    let Some(row) = host.namespace().row()? else {
        return Ok(None);
    };
    let serves = row.engine == ModeEngine::Files && row.phase == Phase::Serving;
    Ok((serves && host.choice() == BackendChoice::Fallback).then_some(row))
}

/// Returns how long Redis must be healthy before a failback, or `None` after a manual switch, which only a person can
/// undo. The wait is longer while the process that reported the outage is alive and hasn't confirmed the recovery.
fn hold_off(host: &Host, row: &ModeRow) -> Option<Duration> {
    let usual = host.config().return_after;
    let Some(who) = row.reported_by.as_deref() else {
        return Some(usual);
    };
    let process = reporting_process(who)?;
    let has_recovered = who == host.reporter() || has_ended(&process);
    Some(if has_recovered { usual } else { usual * PATIENCE })
}

/// Returns whether a process on this host has exited, including because of a reboot.
fn has_ended(process: &ProcessIdentity) -> bool {
    process.boot_id != process::own_identity().boot_id || process::is_alive(process) == Liveness::Dead
}

/// Returns how often Redis is probed while SQLite is active.
pub(crate) fn probe_interval(return_after: Duration) -> Duration {
    (return_after / 10).clamp(Duration::from_millis(20), Duration::from_secs(1))
}
