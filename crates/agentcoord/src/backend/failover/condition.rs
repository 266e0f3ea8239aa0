//! The status of a workspace's two backends, for display.

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::mode::{Finding, Loss, ModeEngine, ModeRow, Phase};
use agentcoord_core::{Result, boxed};
use agentcoord_fs::journal;
use agentcoord_redis::{ProbeResult, Risk};

use crate::backend::config::BackendChoice;
use crate::backend::failover::mode::may_fail_back;
use crate::backend::host::outage_report::reporting_process;
use crate::backend::host::{Host, clones, error_reason, relevant_risks, upgrade};

/// Which backend is active, and whether the other one is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The active backend.
    pub engine: EngineKind,
    /// The epoch in which this backend was chosen.
    pub epoch: Epoch,
    /// `serving`, or the phase of a switch in progress.
    pub phase: &'static str,
    /// Whether SQLite is active even though Redis is configured or was active before.
    pub degraded: bool,
    /// Whether Redis is active and could fail without any data being lost.
    pub protected: bool,
    /// Whether Redis is shared by several hosts, in which case SQLite never takes over.
    pub shared: bool,
    /// Why SQLite is active.
    pub reason: Option<String>,
    /// The process that reported the Redis outage, or the person who moved the workspace manually.
    pub reported_by: Option<String>,
    /// Whether a person moved the workspace to SQLite, where it stays until it's moved back manually.
    pub by_hand: bool,
    /// The status of Redis.
    pub redis: RedisNow,
    /// The active Redis server's settings that could make it lose acknowledged changes.
    pub risks: Vec<Risk>,
    /// The last change that this host knows about, and the last change in the SQLite replica. `None` if SQLite is
    /// active or can't take over.
    pub replica: Option<(Csn, Csn)>,
    /// The total size of the journals, in bytes.
    pub journal_bytes: u64,
    /// The number of journals. Each process has its own.
    pub journals: usize,
}

impl Condition {
    /// Describes the workspace that the first write will create in Redis.
    pub(crate) fn before_creation(epoch: Epoch, has_fallback: bool, risks: Vec<Risk>) -> Self {
        Self {
            engine: EngineKind::Redis,
            epoch,
            phase: Phase::Serving.word(),
            degraded: false,
            protected: has_fallback,
            shared: !has_fallback,
            reason: None,
            reported_by: None,
            by_hand: false,
            redis: RedisNow::Serves,
            risks,
            replica: has_fallback.then_some((Csn(0), Csn(0))),
            journal_bytes: 0,
            journals: 0,
        }
    }
}

/// The status of Redis from a workspace's point of view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RedisNow {
    /// Redis is not configured for this workspace.
    NotAsked,
    /// Redis is the active backend.
    Serves,
    /// Redis is healthy, and the workspace can move back to it.
    Ready,
    /// Redis responds, but this workspace can't use it, for the given reason.
    Other(String),
    /// Redis isn't responding, or isn't accepting writes.
    Away(String),
}

/// Returns the workspace's status, even while neither backend is active. Returns `None` if no backend has been chosen
/// yet.
///
/// # Errors
/// `Unavailable` if the state directory can't be read.
#[boxed]
pub(crate) async fn read_condition(host: &Host) -> Result<Option<Condition>> {
    upgrade::follow_shared(host).await?;

    let Some(row) = host.namespace().mode_row()? else {
        return Ok(None);
    };
    let wants_redis = host.backend_choice() != BackendChoice::Sqlite;
    let is_redis = row.engine == ModeEngine::Redis;

    let (journal_bytes, journals) = journal::size(host.namespace());
    let last_in_replica = host.namespace().csn()?;
    let last_journaled = journal::high_watermark(host.namespace(), row.epoch).unwrap_or(last_in_replica);
    // The journals can lag behind the replica.
    let last_known = last_journaled.max(last_in_replica);
    let has_replica = is_redis && row.owner.is_some();

    let mut risks = Vec::new();
    let mut redis = RedisNow::NotAsked;
    if is_redis || wants_redis {
        let probe = host.probe().await?;
        if is_redis && let ProbeResult::Ready(server) = &probe {
            risks = relevant_risks(row.is_journaled(), server.risks.clone());
        }
        redis = classify_redis(host, &row, probe).await;
    }

    let reporter = row.reported_by.as_deref();
    let is_reported_by_person = reporter.is_some_and(|name| reporting_process(name).is_none());

    Ok(Some(Condition {
        engine: row.engine.into(),
        epoch: row.epoch,
        phase: row.phase.word(),
        degraded: !is_redis && wants_redis,
        protected: row.is_journaled() && row.phase == Phase::Serving,
        shared: is_redis && row.owner.is_none(),
        reason: if wants_redis { row.reason.clone() } else { None },
        reported_by: reporter.map(describe_reporter),
        by_hand: !is_redis && is_reported_by_person,
        redis,
        risks,
        replica: has_replica.then_some((last_known, last_in_replica)),
        journal_bytes,
        journals,
    }))
}

async fn classify_redis(host: &Host, row: &ModeRow, probe: ProbeResult) -> RedisNow {
    let server = match probe {
        ProbeResult::Ready(server) => server,
        ProbeResult::Down(error) | ProbeResult::Unresponsive(error) | ProbeResult::Replica(error) => {
            return RedisNow::Away(error_reason(&error));
        }
        ProbeResult::Unusable(error) => return RedisNow::Other(error_reason(&error)),
    };

    let problem = match row.compare(&server.to_found()) {
        Finding::Same => return RedisNow::Serves,
        // Whatever Redis holds, it's no obstacle if a failback may replace it.
        _ if row.engine == ModeEngine::Sqlite && may_fail_back(host, row, &server) => {
            return classify_failback_target(host, row).await;
        }
        Finding::Lost(Loss::Restarted) => "it was restarted",
        Finding::Lost(Loss::Empty) => "it does not have this workspace",
        Finding::Closed => "the workspace is closed because it is being deleted",
        Finding::Lost(Loss::Older) => "it has an outdated copy of this workspace",
        Finding::Newer => "it has newer data than this state directory",
        Finding::Shared => "the workspace there is now shared by other hosts",
        Finding::Foreign => "it has an unrelated namespace with the same name",
    };
    RedisNow::Other(problem.to_owned())
}

/// Returns the status of a Redis whose contents may be replaced. A workspace that has never been there must also not
/// conflict with the repository's other clones.
async fn classify_failback_target(host: &Host, row: &ModeRow) -> RedisNow {
    if row.instance.is_some() {
        return RedisNow::Ready;
    }

    match clones::check(host).await {
        Ok(()) => RedisNow::Ready,
        Err(error) => RedisNow::Other(error.to_string()),
    }
}

fn describe_reporter(reporter: &str) -> String {
    match reporting_process(reporter) {
        Some(process) => format!("process {}", process.pid),
        None => reporter.to_owned(),
    }
}
