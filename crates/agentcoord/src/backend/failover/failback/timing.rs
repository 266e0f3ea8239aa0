//! Decides when to fail back to Redis, which must have been healthy for a while. That time is the *hold-off*.
//!
//! The leader keeps track of it in memory, with a [`FailbackTimer`]. If there's no leader, commands and new sessions keep
//! track of it between them, in the [`RedisHealth`] file.

use std::time::{Duration, Instant};

use agentcoord_core::agent::ProcessIdentity;
use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{Goal, ModeEngine, ModeRow, Phase};
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::RedisHealth;
use agentcoord_fs::process::{self, Liveness};
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_fs::upgrade::has_left_redis_to_convert;

use super::is_redis_ready;
use crate::backend::config::BackendChoice;
use crate::backend::failover::mode;
use crate::backend::host::outage_report::reporting_process;
use crate::backend::host::{Host, servers};

/// The largest database that a command will copy back, in bytes.
const MAX_COMMAND_COPY_BYTES: u64 = 64 << 20;
/// The hold-off is multiplied by this while the process that reported the outage is alive.
const LIVE_REPORTER_FACTOR: u32 = 6;
/// The hold-off doubles at most this many times.
const MAX_DOUBLINGS: u32 = 6;

/// The leader's record of Redis's health while SQLite is active.
#[derive(Debug, Default)]
pub(crate) struct FailbackTimer {
    healthy_since: Option<Instant>,
    last_failback: Option<Instant>,
    /// How many times the hold-off has doubled, because failbacks came in quick succession.
    doublings: u32,
    /// Whether the last failback failed.
    has_failed: bool,
}

impl FailbackTimer {
    /// Probes Redis and returns whether it's time to fail back.
    ///
    /// # Errors
    /// Fails if the mode can't be read.
    pub(crate) async fn is_due(&mut self, host: &Host) -> Result<bool> {
        let Some(row) = read_fallback_row(host)? else {
            self.healthy_since = None;
            return Ok(false);
        };
        if !is_redis_ready(host, &row).await? {
            self.healthy_since = None;
            return Ok(false);
        }

        let healthy_since = *self.healthy_since.get_or_insert_with(Instant::now);
        let backoff = 2u32.pow(self.doublings.min(MAX_DOUBLINGS));
        Ok(hold_off(host, &row).is_some_and(|hold_off| healthy_since.elapsed() >= hold_off * backoff))
    }

    /// Records a failed failback. Redis must then stay healthy for the whole hold-off again.
    pub(crate) fn record_failure(&mut self, error: &Error) {
        if !std::mem::replace(&mut self.has_failed, true) {
            tracing::warn!(%error, "could not move the workspace to Redis, so it's staying on SQLite for now");
        }
        self.healthy_since = None;
    }

    /// Records a failback. The hold-off doubles if the previous failback was recent, and is reset otherwise.
    pub(crate) fn record_failback(&mut self, host: &Host) {
        let flap_window = host.config().return_after * 10;
        let is_flapping = self.last_failback.is_some_and(|last| last.elapsed() < flap_window);

        self.doublings = if is_flapping { self.doublings + 1 } else { 0 };
        self.has_failed = false;
        self.last_failback = Some(Instant::now());
        self.healthy_since = None;
    }
}

/// Returns the leader lock if this process should fail back to Redis, which is when there's no leader, Redis has been
/// healthy for long enough, and the database is small. Only probes Redis occasionally.
///
/// A program, unlike a command, doesn't wait for a server that has never had the workspace. There's no flapping to
/// prevent yet, and a short program would be over before the hold-off. Nor does the first process after an upgrade wait,
/// because there has been no outage.
///
/// # Errors
/// Fails if the mode can't be read.
pub(crate) async fn take_leadership_if_due(host: &Host, is_program: bool) -> Result<Option<LeaderLock>> {
    let namespace = host.namespace();
    let now = host.clock().read();
    let Some(row) = read_fallback_row(host)? else {
        return Ok(None);
    };
    let Some(hold_off) = hold_off(host, &row) else {
        return Ok(None);
    };

    let previous = RedisHealth::read(namespace, &now);
    if !host.is_writer() && !may_reader_move(host, &row, previous)? {
        return Ok(None);
    }

    // Commands can run in quick succession, and each probe costs a round trip.
    let interval = millis(probe_interval(host.config().return_after));
    let is_first_after_upgrade = previous.is_none() && has_left_redis_to_convert(&row);
    let is_immediate = (is_program && row.instance.is_none()) || is_first_after_upgrade;
    if !is_immediate && previous.is_some_and(|previous| now.boot < previous.checked_at.saturating_add(interval)) {
        return Ok(None);
    }

    // If there's a leader, it handles the failback.
    let Some(leadership) = LeaderLock::try_take(namespace) else {
        return Ok(None);
    };

    let healthy_since = if is_redis_ready(host, &row).await? {
        // A healthy streak either continues from the previous check or starts now.
        let earlier_start = previous.and_then(|previous| previous.healthy_since);
        Some(earlier_start.unwrap_or(now.boot))
    } else {
        None
    };
    let health = RedisHealth {
        checked_at: now.boot,
        healthy_since,
    };
    health.write(namespace, &now)?;

    let is_due = healthy_since.is_some_and(|since| is_immediate || now.boot - since >= millis(hold_off));
    if !is_due || namespace.size() > MAX_COMMAND_COPY_BYTES {
        return Ok(None);
    }
    Ok(Some(leadership))
}

/// Returns whether a process that only reads may move the workspace to Redis. It can finish what a writer began, but
/// never sets out to claim a namespace on another server.
fn may_reader_move(host: &Host, row: &ModeRow, health: Option<RedisHealth>) -> Result<bool> {
    if row.instance.is_some() {
        return servers::remembers(host.namespace(), &host.url()?);
    }

    // Only a writer makes the first check of the server's health.
    let is_under_way = health.is_some();
    let was_written_during_outage = row.reason.is_some() && host.namespace().csn()? > Csn(0);
    Ok(is_under_way || was_written_during_outage)
}

/// Withdraws this process's outage report if Redis looks healthy again, so that the report doesn't delay a failback.
///
/// # Errors
/// Fails if the mode can't be read or written.
#[boxed]
pub(crate) async fn withdraw_outage_report(host: &Host) -> Result<()> {
    let is_own = |row: &ModeRow| row.reported_by.as_deref() == Some(host.reporter());
    let Some(row) = read_fallback_row(host)?.filter(is_own) else {
        return Ok(());
    };
    if !is_redis_ready(host, &row).await? {
        return Ok(());
    }

    mode::reach_goal(host, Goal::Withdraw(host.reporter().to_owned())).await?;
    Ok(())
}

/// Returns the mode row if SQLite is standing in for a Redis that only this host uses.
///
/// # Errors
/// Fails if the row can't be read.
fn read_fallback_row(host: &Host) -> Result<Option<ModeRow>> {
    let Some(row) = host.namespace().mode_row()? else {
        return Ok(None);
    };

    let is_sqlite_active = row.engine == ModeEngine::Sqlite && row.phase == Phase::Serving;
    Ok((is_sqlite_active && host.backend_choice_in(Some(&row)) == BackendChoice::Fallback).then_some(row))
}

/// Returns how long Redis must be healthy before a failback, or `None` after a manual switch, which only a person can
/// undo. The wait is longer while the process that reported the outage is alive and hasn't confirmed the recovery.
fn hold_off(host: &Host, row: &ModeRow) -> Option<Duration> {
    let base = host.config().return_after;
    let Some(reporter) = row.reported_by.as_deref() else {
        return Some(base);
    };

    // If the reporter isn't a process, it's the person who made the switch.
    let process = reporting_process(reporter)?;
    let has_recovered = reporter == host.reporter() || has_exited(&process);
    let factor = if has_recovered { 1 } else { LIVE_REPORTER_FACTOR };
    Some(base * factor)
}

/// Returns whether a process on this host has exited, including because of a reboot.
fn has_exited(process: &ProcessIdentity) -> bool {
    process.boot_id != process::own_identity().boot_id || process::is_alive(process) == Liveness::Dead
}

/// Returns how often Redis is probed while SQLite is active.
pub(crate) fn probe_interval(return_after: Duration) -> Duration {
    (return_after / 10).clamp(Duration::from_millis(20), Duration::from_secs(1))
}
