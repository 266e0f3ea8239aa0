//! Chooses the active backend. It calls [`decide`] in a loop, answering its questions and writing the mode row, until
//! there's nothing left to do.
//!
//! This is the only module that changes the row. It holds the mode lock, and always writes the row before the mode
//! word.

mod answers;
mod errors;
mod refusals;
mod sqlite_takeover;

use std::time::{Duration, Instant, SystemTime};

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{
    Engines, FIRST_EPOCH, Goal, Known, ModeEngine, ModeRow, Next, Phase, Probed, Question, decide,
};
use agentcoord_core::replica::Gap;
use agentcoord_core::{Error, Result, boxed, failpoint};
use agentcoord_fs::ModeLock;
use agentcoord_redis::{ProbeResult, ServerInfo};
pub(crate) use errors::{ensure_safe_to_create, foreign_namespace_error};
use futures_util::future::BoxFuture;
use refusals::refusal_error;

use crate::backend::config::BackendChoice;
use crate::backend::host::{Host, error_reason, missing_mode_error, run_on_own_thread, upgrade};

/// If waiting for the mode lock takes longer than this, Redis is probed again.
const MAX_PROBE_AGE: Duration = Duration::from_millis(50);
/// The delay between probes while Redis isn't responding.
const PROBE_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Where a workspace turned out to be.
pub(crate) enum Located {
    /// On the backend that this row names.
    Active(ModeRow),
    /// It belongs on this server, but isn't there. This process has only read so far, so it hasn't created it.
    Absent(ServerInfo),
}

/// Finds the workspace. Only takes the mode lock if there's work to do, such as finishing an interrupted switch.
pub(crate) async fn locate(host: &Host) -> Result<Located> {
    upgrade::follow_shared(host).await?;

    let word = host.namespace().mode_word();
    match host.namespace().mode_row()? {
        Some(row) if row.phase == Phase::Serving && word == Some(row.word()) => Ok(Located::Active(row)),
        _ => {
            let host = host.clone();
            run_on_own_thread(move || async move {
                let lock = host.lock_mode().await?;
                Decision::begin(&host, &lock, Goal::Serve)?.locate().await
            })
            .await
        }
    }
}

/// Finds out why Redis isn't responding the way `row` says it should, and where the workspace is now.
///
/// # Errors
/// `Unavailable` if the outage isn't confirmed yet or SQLite isn't allowed to take over. `Refused` if Redis holds
/// another workspace's state, or a newer state of this one.
#[boxed]
pub(crate) async fn check_redis(host: &Host, row: &ModeRow) -> Result<Located> {
    let goal = Goal::CheckRedis(row.epoch);
    let mut known = Known {
        row: Some(row.clone()),
        ..gather_facts(host, Some(row))?
    };

    // Redis may be slow to respond. The first probe runs without the lock, so that other processes don't have to wait
    // for it.
    let (probed, server) = probe_until_certain(host, &goal, &known).await?;
    let probed_at = Instant::now();
    known.redis = Some(probed);

    if decide(&goal, &known) == Next::Serve {
        host.detector().clear(row.epoch);
        return Ok(Located::Active(row.clone()));
    }

    // Recheck even a refusal: other processes may have failed over and back since this row was read.
    let lock = host.lock_mode().await?;
    let mut decision = Decision::begin(host, &lock, goal)?;

    // Probing a hung Redis a second time would double the failover time.
    if probed_at.elapsed() <= MAX_PROBE_AGE {
        decision.known.redis = known.redis;
        decision.record_server(server);
    }
    decision.locate().await
}

/// Marks the SQLite replica as incomplete, because it lacks changes that neither Redis nor the journals still have. It
/// won't be used until it has been refilled. Returns the current mode row.
///
/// # Errors
/// `Unavailable` if the mode can't be read or written.
pub(crate) async fn mark_replica_incomplete(host: &Host, gap: Gap) -> Result<ModeRow> {
    let lock = host.lock_mode().await?;
    let mut decision = Decision::begin(host, &lock, Goal::Refill)?;
    // Another process may have updated the replica in the meantime.
    decision.known.is_behind = host.namespace().csn()? < gap.from;
    decision.run().await
}

/// Takes the mode lock and runs every step needed to reach `goal`. Returns the resulting mode row.
pub(crate) async fn reach_goal(host: &Host, goal: Goal) -> Result<ModeRow> {
    let lock = host.lock_mode().await?;
    reach_goal_locked(host, &lock, goal).await
}

/// Like [`reach_goal`], for a caller that already holds the mode lock.
pub(crate) async fn reach_goal_locked(host: &Host, lock: &ModeLock, goal: Goal) -> Result<ModeRow> {
    Decision::begin(host, lock, goal)?.run().await
}

/// Like [`reach_goal_locked`], for a goal that moves data. `copy_rest` copies the last changes to the other backend,
/// and is only polled while neither backend is active.
pub(crate) async fn reach_goal_with_copy(
    host: &Host,
    lock: &ModeLock,
    goal: Goal,
    copy_rest: BoxFuture<'_, Result<()>>,
) -> Result<ModeRow> {
    let mut decision = Decision::begin(host, lock, goal)?;
    decision.copy_rest = Some(copy_rest);
    decision.run().await
}

/// Returns whether the state in SQLite may replace what's in Redis.
pub(crate) fn may_fail_back(host: &Host, row: &ModeRow, server: &ServerInfo) -> bool {
    row.may_replace(&server.to_found(), allowed_backends(host), host.state_dir().host_id())
}

pub(crate) fn epoch_age(epoch: Epoch) -> Duration {
    // An epoch's number is the second in which it began.
    Duration::from_secs(epoch_clock().saturating_sub(epoch.0))
}

/// Returns the number of seconds since the start of 2025.
fn epoch_clock() -> u64 {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or(Duration::ZERO)
        .as_secs();
    now.saturating_sub(FIRST_EPOCH)
}

fn allowed_backends(host: &Host) -> Engines {
    match host.backend_choice() {
        BackendChoice::Sqlite => Engines::Sqlite,
        BackendChoice::Redis => Engines::Redis,
        BackendChoice::Auto | BackendChoice::Fallback => Engines::Both,
    }
}

/// Returns what's known before any question is asked, leaving out the row.
fn gather_facts(host: &Host, row: Option<&ModeRow>) -> Result<Known> {
    let epoch = row.map_or(Epoch(0), |row| row.epoch);
    let detector = host.detector();
    let is_behind = match detector.gap(epoch) {
        // Another process may have updated the replica in the meantime.
        Some(gap) => host.namespace().csn()? < gap.from,
        None => false,
    };

    Ok(Known {
        row: None,
        last: host.namespace().mode_word(),
        has_database: true,
        engines: allowed_backends(host),
        host: host.state_dir().host_id().clone(),
        reporter: host.reporter().to_owned(),
        new_instance: Id::random().to_string(),
        now: epoch_clock(),
        redis: None,
        has_lost: detector.has_found_loss(epoch),
        is_behind,
        was_interrupted: row.is_some_and(|row| row.phase != Phase::Serving),
        has_gap: false,
        was_fetched: false,
        has_founded: false,
        is_unused: false,
        has_failed: false,
        answered: Vec::new(),
    })
}

/// A decision in progress. The mode lock is held throughout.
struct Decision<'a> {
    host: &'a Host,
    lock: &'a ModeLock,
    goal: Goal,
    known: Known,
    /// Whether the workspace may be created in Redis.
    may_create: bool,
    /// The server that responded most recently.
    server: Option<ServerInfo>,
    /// The changes that are missing from the journals.
    gap: Option<Gap>,
    /// Why a question failed, or why Redis is unavailable.
    failure: Option<Error>,
    /// Answers `Question::CopyRest`, which a decision asks at most once.
    copy_rest: Option<BoxFuture<'a, Result<()>>>,
}

impl<'a> Decision<'a> {
    fn begin(host: &'a Host, lock: &'a ModeLock, goal: Goal) -> Result<Self> {
        let row = lock.publish()?;
        let has_database = row.is_some() || lock.read_row()?.is_some();

        let mut known = gather_facts(host, row.as_ref())?;
        known.has_database = has_database;
        known.row = row;

        Ok(Self {
            host,
            lock,
            goal,
            known,
            may_create: host.is_writer(),
            server: None,
            gap: None,
            failure: None,
            copy_rest: None,
        })
    }

    /// Carries out a decision that needs an active backend.
    async fn run(&mut self) -> Result<ModeRow> {
        self.may_create = true;
        match self.locate().await? {
            Located::Active(row) => Ok(row),
            Located::Absent(_) => Err(missing_mode_error()),
        }
    }

    /// Takes the steps that [`decide`] asks for, until it either settles on a backend or refuses.
    #[boxed]
    async fn locate(&mut self) -> Result<Located> {
        loop {
            match decide(&self.goal, &self.known) {
                Next::Serve => {
                    if let Goal::CheckRedis(epoch) = self.goal {
                        self.host.detector().clear(epoch);
                    }
                    let row = self.known.row.take().ok_or_else(missing_mode_error)?;
                    return Ok(Located::Active(row));
                }
                Next::Write(row) => self.write(row)?,
                Next::Refuse(refusal) => {
                    return Err(refusal_error(self.host, &self.goal, refusal, self.failure.take()));
                }
                // The next step would create the workspace, which a reader mustn't do. Stopping is always safe, because
                // a process could just as well have been killed here.
                Next::Ask(Question::Found(_)) if !self.may_create => {
                    let server = self.server.take().ok_or_else(|| errors::changed_error("Redis"))?;
                    return Ok(Located::Absent(server));
                }
                Next::Ask(question) => match self.answer(&question).await {
                    Ok(()) => self.known.answered.push(question),
                    // A failed failback has to be undone so that SQLite stays active, so the decision continues.
                    Err(error) if self.is_failing_back() => {
                        self.known.has_failed = true;
                        self.failure = Some(error);
                    }
                    Err(error) => return Err(error),
                },
            }
        }
    }

    fn is_failing_back(&self) -> bool {
        self.known.row.as_ref().is_some_and(|row| row.phase == Phase::Returning)
    }

    fn record_server(&mut self, server: Result<ServerInfo>) {
        match server {
            Ok(server) => self.server = Some(server),
            Err(error) => self.failure = Some(error),
        }
    }

    fn write(&mut self, row: ModeRow) -> Result<()> {
        let previous_phase = self.known.row.as_ref().map(|row| row.phase);
        let is_redis = row.engine == ModeEngine::Redis;

        if is_redis || row.phase == Phase::Returning {
            // Save the URL for processes that aren't given one.
            self.host.save_url()?;
        }
        self.lock.write(&row)?;

        match row.phase {
            Phase::Preparing => {
                tracing::info!(epoch = %row.epoch, reason = row.reason, "taking over from Redis");
                failpoint::reached("failover/preparing");
            }
            Phase::Returning => failpoint::reached("failback/leaving"),
            Phase::Serving if is_redis && previous_phase == Some(Phase::Returning) => {
                tracing::warn!("moved the workspace from SQLite to Redis");
                failpoint::reached("failback/arrived");
            }
            Phase::Serving => {}
        }

        self.known.row = Some(row);
        Ok(())
    }
}

/// Why Redis is being probed, which determines how much it takes to declare it gone.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbePurpose {
    /// The workspace has no backend yet. The probe is repeated until the failure detector confirms an outage.
    FirstBackend,
    /// SQLite may take over from this epoch. Until the failure detector confirms an outage, the probe returns an error
    /// and the caller retries.
    Failover(Epoch),
    /// No automatic failover depends on the result, so one failed probe is enough.
    Other,
}

impl ProbePurpose {
    fn classify(goal: &Goal, known: &Known) -> Self {
        match (&known.row, goal) {
            (None, _) => Self::FirstBackend,
            (Some(row), Goal::CheckRedis(_)) if row.is_journaled() => Self::Failover(row.epoch),
            (Some(_), _) => Self::Other,
        }
    }
}

/// Probes Redis until it responds or is known to be down, since a server that's merely slow may still have this
/// workspace. Returns the server's info, or the error from the last probe.
#[boxed]
async fn probe_until_certain(host: &Host, goal: &Goal, known: &Known) -> Result<(Probed, Result<ServerInfo>)> {
    let deadline = Instant::now() + host.config().patience;
    let purpose = ProbePurpose::classify(goal, known);

    // A full Redis only counts as down if the workspace can use SQLite instead.
    let can_use_sqlite = match purpose {
        ProbePurpose::FirstBackend => known.engines == Engines::Both,
        ProbePurpose::Failover(_) => true,
        ProbePurpose::Other => known.row.as_ref().is_some_and(|row| row.engine == ModeEngine::Sqlite),
    };

    loop {
        let result = if can_use_sqlite {
            host.probe().await?
        } else {
            host.probe_allowing_full().await?
        };

        let error = match result {
            ProbeResult::Ready(server) => return Ok((Probed::There(server.to_found()), Ok(server))),
            ProbeResult::Down(error) => return Ok((Probed::Gone(error_reason(&error)), Err(error))),
            ProbeResult::Unusable(error) => return Err(error),
            // There's no failover in progress that could explain a replica.
            ProbeResult::Replica(error) if purpose == ProbePurpose::FirstBackend => {
                return Err(Error::Refused {
                    policy: "redis_replica",
                    reason: error_reason(&error),
                });
            }
            ProbeResult::Unresponsive(error) | ProbeResult::Replica(error) => error,
        };

        let window = host.config().detection;
        let is_outage_confirmed = match purpose {
            ProbePurpose::FirstBackend => host.detector().record_failed_probe(Epoch(0), window),
            ProbePurpose::Failover(epoch) => host.detector().record_failed_probe(epoch, window),
            ProbePurpose::Other => true,
        };
        if is_outage_confirmed {
            return Ok((Probed::Gone(error_reason(&error)), Err(error)));
        }

        let should_probe_again = purpose == ProbePurpose::FirstBackend && Instant::now() < deadline;
        if !should_probe_again {
            return Err(errors::unconfirmed_outage_error(&known.row, error));
        }
        tokio::time::sleep(PROBE_RETRY_DELAY).await;
    }
}
