//! Decides which backend is active for a workspace.
//!
//! All of the logic is in [`decide`]. Given what a host knows, it returns the row to write or the question to ask next.
//! The host does that, adds what it learned and calls again, until the row names an active backend. If a process is
//! killed along the way, the next one continues from the row that it left. Both the library and the testkit's
//! failover model run this function.

mod bind;
mod terms;

use self::bind::bind_to_redis;
pub use self::terms::{Engines, Goal, Known, Next, Probed, Question, Refusal};
use super::{Finding, Found, FoundMeta, Loss, ModeEngine, ModeRow, Phase, next_epoch};
use crate::ids::{Epoch, Id};

/// The reason stored in the row when a person moves the workspace to SQLite.
const MANUAL_SWITCH_REASON: &str = "moved manually";

/// Chooses the next step toward a goal. Call it again after each answer and each written row.
#[must_use]
pub fn decide(goal: &Goal, known: &Known) -> Next {
    match next_step(goal, known) {
        // Don't rewrite a row that's already in effect.
        Next::Write(row) if known.row.as_ref() == Some(&row) => Next::Serve,
        next => next,
    }
}

fn next_step(goal: &Goal, known: &Known) -> Next {
    // The owner may be a host that no longer exists, so sharing has to work without a local row.
    if *goal == Goal::Share {
        return share_namespace(known);
    }

    let Some(row) = &known.row else {
        return choose_initial_backend(*goal == Goal::Recover, known);
    };
    match (row.phase, row.engine) {
        (Phase::Serving, ModeEngine::Redis) => decide_on_redis(goal, known, row),
        (Phase::Serving, ModeEngine::Sqlite) => decide_on_sqlite(goal, known, row),
        (Phase::Preparing, _) => continue_failover(goal, known, row),
        (Phase::Returning, _) => continue_failback(goal, known, row),
    }
}

/// Chooses the first backend, or the next one after the database was lost or restored from a backup.
fn choose_initial_backend(is_fresh_start: bool, known: &Known) -> Next {
    let use_sqlite = |reason| {
        let row = ModeRow::serving(known.new_epoch_after(None), ModeEngine::Sqlite);
        Next::Write(ModeRow { reason, ..row })
    };

    // A backup resumes where it left off. A fresh start uses whatever Redis has.
    let resume_from = if is_fresh_start { None } else { known.last };
    if let Some(word) = resume_from {
        // An empty database would grant locks to new holders while the old ones are still working, so only a person may
        // start one.
        if !known.has_database {
            return Next::Refuse(Refusal::DatabaseLost(word));
        }
        if word.engine == ModeEngine::Sqlite {
            return use_sqlite(None);
        }
    }
    if known.engines == Engines::Sqlite {
        return use_sqlite(None);
    }

    let was_on_redis = known.last.is_some_and(|word| word.engine == ModeEngine::Redis);
    let can_use_backup = resume_from.is_some() && known.engines == Engines::Both;
    match &known.redis {
        None => Next::Ask(Question::Probe),
        // If Redis was the last active backend, its data must not be abandoned.
        Some(Probed::Gone(reason)) if known.engines == Engines::Redis || was_on_redis => {
            Next::Refuse(Refusal::Away(reason.clone()))
        }
        Some(Probed::Gone(reason)) => use_sqlite(Some(reason.clone())),
        // Redis was last active but has lost the workspace, so the backup is all that's left.
        Some(Probed::There(found)) if found.meta.is_none() && can_use_backup => use_sqlite(None),
        Some(Probed::There(found)) => bind_to_redis(known, found),
    }
}

fn decide_on_redis(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    match goal {
        // If the epoch has moved on, another process has already dealt with the outage.
        Goal::CheckRedis(epoch) if *epoch == row.epoch => check_redis(known, row),
        // SQLite can't take over while it's missing changes, so it gets Redis's state first.
        Goal::UseFiles(by) => Next::Write(
            row.begin_failover(by, MANUAL_SWITCH_REASON)
                .unwrap_or_else(|| row.leave_redis(by)),
        ),
        Goal::Protect(since) => enable_failover(known, row, *since),
        // Another process has returned to Redis with its own copy.
        Goal::UseRedis(..) if !known.has_asked(&Question::Open) => Next::Refuse(Refusal::Changed),
        Goal::Refill if known.is_behind && row.is_journaled() => Next::Write(row.with_incomplete_replica()),
        Goal::Retire if row.is_journaled() => Next::Write(ModeRow {
            right_to_take_over: false,
            ..row.clone()
        }),
        _ => Next::Serve,
    }
}

fn decide_on_sqlite(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    match goal {
        // Name the person in the row, so that no process starts a failback on its own.
        Goal::UseFiles(by)
            if row.reported_by.as_ref() != Some(by) || row.reason.as_deref() != Some(MANUAL_SWITCH_REASON) =>
        {
            Next::Write(ModeRow {
                reported_by: Some(by.clone()),
                reason: Some(MANUAL_SWITCH_REASON.to_owned()),
                ..row.clone()
            })
        }
        Goal::Withdraw(process) if row.reported_by.as_ref() == Some(process) => Next::Write(ModeRow {
            reported_by: None,
            ..row.clone()
        }),
        // This decision already started the failback and aborted it, so it must not start it again.
        Goal::UseRedis(..) if known.has_failed => Next::Refuse(Refusal::Failed),
        // The copy in Redis was started in an earlier epoch, so it may be missing changes.
        Goal::UseRedis(since, _) if row.epoch != *since => Next::Refuse(Refusal::Changed),
        Goal::UseRedis(..) => match &known.redis {
            None => Next::Ask(Question::Probe),
            Some(Probed::Gone(reason)) => Next::Refuse(Refusal::Away(reason.clone())),
            Some(Probed::There(found)) if row.may_replace(found, known.engines, &known.host) => {
                let epoch = found.meta.as_ref().map(|meta| meta.epoch);
                row.with_owner(known.engines, &known.host)
                    .begin_failback(epoch, &known.new_instance)
                    .map_or(Next::Refuse(Refusal::Changed), Next::Write)
            }
            Some(Probed::There(_)) => Next::Refuse(Refusal::NotOurs),
        },
        _ => Next::Serve,
    }
}

/// Finds out whether the active Redis is lost. If so, SQLite takes over, provided that it has everything Redis
/// acknowledged. Otherwise this host waits for Redis, and starts a new epoch if the server may have lost changes.
fn check_redis(known: &Known, row: &ModeRow) -> Next {
    let fail_over = |reason: &str| {
        row.begin_failover(&known.reporter, reason)
            .map_or(Next::Refuse(Refusal::Changed), Next::Write)
    };

    let found = match &known.redis {
        None => return Next::Ask(Question::Probe),
        Some(Probed::Gone(reason)) if row.is_journaled() => return fail_over(reason),
        Some(Probed::Gone(reason)) => return Next::Refuse(Refusal::Away(reason.clone())),
        Some(Probed::There(found)) => found,
    };

    // This host can't take over, so it continues with whatever Redis has.
    if !row.is_journaled() {
        return bind_to_redis(known, found);
    }

    match row.compare(found) {
        Finding::Same if !known.has_lost && !known.is_behind => Next::Serve,
        // A proxy can hide a restart. The server then looks the same, but has less than this host has seen.
        Finding::Same if known.has_lost => fail_over("Redis has lost changes that it had acknowledged"),
        // Redis trimmed changes from its log before SQLite had them.
        Finding::Same => Next::Write(row.with_incomplete_replica()),
        Finding::Lost(Loss::Restarted) => fail_over("Redis was restarted"),
        Finding::Lost(Loss::Empty) => fail_over("Redis no longer has this workspace"),
        Finding::Lost(Loss::Older) => fail_over("Redis came back with older data"),
        // A person has shared the namespace with other hosts.
        Finding::Shared => Next::Write(ModeRow {
            replica_complete: false,
            right_to_take_over: false,
            owner: None,
            ..row.clone()
        }),
        Finding::Closed => Next::Refuse(Refusal::Closed),
        Finding::Newer => Next::Refuse(Refusal::Newer),
        Finding::Foreign => Next::Refuse(Refusal::Foreign),
    }
}

/// Shares the Redis namespace with other hosts, which disables failover to SQLite.
fn share_namespace(known: &Known) -> Next {
    let row = known.row.as_ref();
    match (row, &known.redis) {
        // Finish an interrupted switch first.
        (Some(row), _) if row.phase != Phase::Serving => next_step(&Goal::Serve, known),
        (Some(row), _) if row.engine == ModeEngine::Sqlite => Next::Refuse(Refusal::OnFiles),
        (Some(row), _) if row.owner.is_none() => Next::Serve,
        (_, None) => Next::Ask(Question::Probe),
        (_, Some(Probed::Gone(reason))) => Next::Refuse(Refusal::Away(reason.clone())),
        (_, Some(Probed::There(found))) => {
            let is_ours = |meta: &&FoundMeta| row.is_none_or(|row| row.instance.as_ref() == Some(&meta.instance));
            match found.meta.as_ref().filter(is_ours) {
                None => Next::Refuse(Refusal::NotThere),
                Some(meta) if !known.has_raised() => {
                    Next::Ask(Question::Raise(known.new_epoch_after(Some(meta.epoch)), None))
                }
                Some(meta) if meta.owner.is_none() => Next::Write(meta.served()),
                Some(_) => Next::Refuse(Refusal::Changed),
            }
        }
    }
}

/// Enables failover once SQLite has been filled while Redis was active. No process can write while the last changes are
/// copied, because all the others are in an epoch that has ended.
fn enable_failover(known: &Known, row: &ModeRow, since: Epoch) -> Next {
    if row.is_journaled() {
        return Next::Serve;
    }
    if row.epoch != since {
        return Next::Refuse(Refusal::Changed);
    }

    let found = match &known.redis {
        None => return Next::Ask(Question::Probe),
        Some(Probed::Gone(reason)) => return Next::Refuse(Refusal::Away(reason.clone())),
        Some(Probed::There(found)) => found,
    };

    // Every other process is in the old epoch. Once that ends, Redis refuses their writes.
    let epoch = next_epoch(since);
    if !known.has_raised() && row.compare(found) == Finding::Same {
        return Next::Ask(Question::Raise(epoch, row.owner.clone()));
    }

    let is_raised = known.has_raised() && found.meta.as_ref().is_some_and(|meta| meta.epoch == epoch);
    if !is_raised {
        return Next::Refuse(Refusal::Changed);
    }
    if !known.has_asked(&Question::CopyRest) {
        return Next::Ask(Question::CopyRest);
    }

    // The new epoch only becomes active with this row. A process that opened Redis in it any earlier would run without
    // a journal.
    Next::Write(ModeRow {
        epoch,
        replica_complete: true,
        ..row.clone()
    })
}

/// Continues a switch to SQLite.
fn continue_failover(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    // A failover starts from a complete replica. Otherwise, a person is moving the workspace without one.
    let is_failover = row.epoch_taken_over().is_some();

    // Try the journals first. They don't need Redis, and they have every acknowledged change unless the disk lost some.
    if is_failover && !known.has_gap {
        return Next::Ask(Question::Install);
    }
    // Report the gap first. A person may then ask again.
    if is_failover && !known.was_interrupted {
        return Next::Refuse(Refusal::Failed);
    }

    match goal {
        // Redis may still have what the journals are missing.
        Goal::UseFiles(_) if !known.has_asked(&Question::Fetch) => Next::Ask(Question::Fetch),
        Goal::UseFiles(_) if known.was_fetched => Next::Write(ModeRow {
            phase: Phase::Serving,
            ..row.clone()
        }),
        // The changes after the gap are lost. The person has been warned and wants to continue.
        Goal::UseFiles(_) if is_failover => Next::Ask(Question::InstallPart),
        Goal::UseFiles(_) => Next::Refuse(Refusal::NotThere),
        _ if is_failover => Next::Refuse(Refusal::Failed),
        // Only Redis has the state. SQLite may be empty or stale, and must not become active.
        _ => Next::Refuse(Refusal::Interrupted),
    }
}

/// Continues a failback or aborts it. Aborting is safe, because its epoch was never used and SQLite still has
/// everything.
fn continue_failback(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    let next = match goal {
        // Only the process that started a failback can finish it, because the row doesn't record which questions were
        // answered.
        Goal::UseRedis(_, generation) if !known.has_failed && !known.was_interrupted => {
            let steps = [Question::Close, Question::CopyRest, Question::Open];
            if let Some(step) = steps.into_iter().find(|step| !known.has_asked(step)) {
                return Next::Ask(step);
            }
            match &known.redis {
                Some(Probed::There(found)) => row.finish_failback(&found.run_id, *generation),
                _ => None,
            }
        }
        _ => row.abort_failback(),
    };

    next.map_or(Next::Refuse(Refusal::Changed), Next::Write)
}

impl FoundMeta {
    /// Builds the row that makes Redis active for this namespace. SQLite is assumed to be incomplete.
    #[must_use]
    pub fn served(&self) -> ModeRow {
        ModeRow {
            run_id: Some(self.run.clone()),
            instance: Some(self.instance.clone()),
            generation: self.generation,
            right_to_take_over: self.owner.is_some(),
            owner: self.owner.clone(),
            ..ModeRow::serving(self.epoch, ModeEngine::Redis)
        }
    }
}

impl ModeRow {
    /// Marks SQLite as incomplete, so that it has to be refilled before it can take over.
    fn with_incomplete_replica(&self) -> Self {
        Self {
            replica_complete: false,
            ..self.clone()
        }
    }

    /// Starts a move to a SQLite database that has none of Redis's state.
    fn leave_redis(&self, by: &str) -> Self {
        Self {
            epoch: next_epoch(self.epoch),
            engine: ModeEngine::Sqlite,
            phase: Phase::Preparing,
            reported_by: Some(by.to_owned()),
            reason: Some(MANUAL_SWITCH_REASON.to_owned()),
            replica_complete: false,
            ..self.clone()
        }
    }

    /// Sets the owner of the state that this host will write to Redis. A workspace that has been in Redis before keeps
    /// its owner, so a shared one stays shared.
    fn with_owner(&self, engines: Engines, host: &Id) -> Self {
        let owner = match &self.instance {
            Some(_) => self.owner.clone(),
            None => (engines != Engines::Redis).then(|| host.clone()),
        };
        Self { owner, ..self.clone() }
    }

    /// Returns whether SQLite's state may replace what's in Redis, which must be either nothing or an earlier state of
    /// this workspace.
    #[must_use]
    pub fn may_replace(&self, found: &Found, engines: Engines, host: &Id) -> bool {
        self.with_owner(engines, host).compare(found).may_be_written_over()
    }
}
