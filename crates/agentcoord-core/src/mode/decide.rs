//! The decision which engine serves a workspace.
//!
//! [`decide`] is all of it. From what a host knows, it returns the row to write or the question to ask next. The host does
//! that, adds what it has learned, and calls again, until the row serves. A host that is killed in between leaves a row
//! from which the next one goes on. The client runs it in `mode/`, and the failover model of the testkit runs it too.

use super::{Finding, Found, FoundMeta, Loss, ModeEngine, ModeRow, ModeWord, Phase, epoch_at, next_epoch};
use crate::ids::{Epoch, Id};

/// The reason in the row when a person has moved the workspace to files.
const BY_HAND: &str = "moved manually";

/// What a host wants.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Goal {
    /// An engine that serves.
    Serve,
    /// To know whether the Redis of this epoch is lost, because it does not answer as the row says.
    CheckRedis(Epoch),
    /// An engine that serves, although the database was lost.
    Recover,
    /// Files, because this person wants them.
    UseFiles(String),
    /// Redis, with a copy of the files that was begun in this epoch, in this generation.
    UseRedis(Epoch, u64),
    /// Redis for several hosts, because a person wants that.
    Share,
    /// Files that can take over. They were filled while Redis served in this epoch.
    Protect(Epoch),
    /// Files that are filled anew before they take over, if they lack changes that neither Redis nor the journals have.
    Refill,
    /// A failback that does not wait for this process, which has reported the outage.
    Withdraw(String),
    /// That the files do not take over, because the workspace is being deleted.
    Retire,
}

/// The engines that may serve a workspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Engines {
    /// Files only.
    Files,
    /// Redis only: other hosts may share it.
    Redis,
    /// Redis, and files while it is lost. One host owns the workspace.
    Both,
}

/// What a host knows when it decides.
#[derive(Clone, Debug)]
pub struct Known {
    /// The row in force. There is none before an engine was chosen, and when the database is lost or was set back.
    pub row: Option<ModeRow>,
    /// What has served last according to the word.
    pub last: Option<ModeWord>,
    /// Whether there is a database, which may be an earlier backup.
    pub has_database: bool,
    /// The engines that may serve.
    pub engines: Engines,
    /// This host.
    pub host: Id,
    /// This process, in a form for [`ModeRow::reported_by`].
    pub reporter: String,
    /// A new random id, for a state that has never been in Redis.
    pub new_instance: String,
    /// Seconds since 2025.
    pub now: u64,
    /// What Redis has last said; none before it was probed.
    pub redis: Option<Probed>,
    /// Whether Redis has lost changes in the epoch of the row that this host has seen.
    pub has_lost: bool,
    /// Whether the files lack changes that Redis has dropped from its log.
    pub is_behind: bool,
    /// Whether the row was in the middle of a switch when this decision began.
    pub was_interrupted: bool,
    /// Whether [`Question::Install`] has found that the journals do not continue the files.
    pub has_gap: bool,
    /// Whether Redis had the whole state when [`Question::Fetch`] asked for it.
    pub was_fetched: bool,
    /// Whether this decision has founded the namespace in Redis.
    pub has_founded: bool,
    /// Whether [`Question::Clear`] has found that the namespace in Redis has no change.
    pub is_unused: bool,
    /// Whether a question of a failback has failed.
    pub has_failed: bool,
    /// The questions that were answered.
    pub answered: Vec<Question>,
}

/// The answer to [`Question::Probe`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Probed {
    /// Redis takes writes.
    There(Found),
    /// Redis is gone, for this reason. Waiting does not help.
    Gone(String),
}

/// The next step of a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The row is in force, and nothing is left to do.
    Serve,
    /// Write this row.
    Write(ModeRow),
    /// Ask this, and do what it says.
    Ask(Question),
    /// It cannot be done. The row stays.
    Refuse(Refusal),
}

/// What a host asks or does between two rows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Question {
    /// What does Redis say about itself and the namespace?
    Probe,
    /// May this clone of the repository use the namespace?
    Join,
    /// Which host has founded the namespace? If it does not exist, found it in this epoch.
    Found(Epoch),
    /// Is the state in Redis that of an earlier release? If so, convert it.
    Convert,
    /// Which epoch is in force in Redis? Begin this one, for this owner, if it is still as it was seen.
    Raise(Epoch, Option<Id>),
    /// Is the namespace in Redis without any change? If so, empty the files, which then have all of it.
    Clear,
    /// Do the journals continue the files? If so, let the files serve with them.
    Install,
    /// Does Redis have the whole state? If so, copy it into the files.
    Fetch,
    /// Let the files serve without the changes that are lost.
    InstallPart,
    /// Is Redis closed for the failback? No step runs there any more.
    Close,
    /// Are the last changes copied to the other engine?
    CopyRest,
    /// Has Redis opened the copy?
    Open,
}

/// Why a decision cannot be carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The database is lost, although this word is on record.
    DatabaseLost(ModeWord),
    /// Redis does not answer, and files may not serve instead.
    Away(String),
    /// The namespace in Redis belongs to another host.
    OwnedElsewhere,
    /// Redis has another namespace of this name.
    Foreign,
    /// Redis has a later state than this host: its directory is an old copy.
    Newer,
    /// The namespace is closed, because it is being deleted.
    Closed,
    /// Another host has moved the workspace to its files.
    MovedAway,
    /// Redis does not have the workspace.
    NotThere,
    /// Redis has a state that this host may not write over.
    NotOurs,
    /// The workspace uses files.
    OnFiles,
    /// Redis or the row has changed meanwhile.
    Changed,
    /// A move by hand was interrupted, and only a person can finish it.
    Interrupted,
    /// A question has failed; the host knows the error.
    Failed,
}

/// Chooses the next step towards a goal. Each answer and each written row leads to another call.
#[must_use]
pub fn decide(goal: &Goal, known: &Known) -> Next {
    match next(goal, known) {
        // What is in force is not written again.
        Next::Write(row) if known.row.as_ref() == Some(&row) => Next::Serve,
        next => next,
    }
}

fn next(goal: &Goal, known: &Known) -> Next {
    // The owner may be a host that is gone, so sharing must also work without a row here.
    if *goal == Goal::Share {
        return share(known);
    }
    let Some(row) = &known.row else {
        return begin(*goal == Goal::Recover, known);
    };
    match (row.phase, row.engine) {
        (Phase::Serving, ModeEngine::Redis) => on_redis(goal, known, row),
        (Phase::Serving, ModeEngine::Files) => on_files(goal, known, row),
        (Phase::Preparing, _) => continue_failover(goal, known, row),
        (Phase::Returning, _) => continue_failback(goal, known, row),
    }
}

/// Chooses the first engine, or the next one after the database was lost or set back to a backup.
fn begin(is_new: bool, known: &Known) -> Next {
    // A backup goes on where it was. A new beginning uses what Redis has.
    let last = known.last.map(|word| word.engine);
    let is_backup = known.last.is_some() && !is_new;
    let files = |reason| {
        let row = ModeRow::serving(known.later_than(None), ModeEngine::Files);
        Next::Write(ModeRow { reason, ..row })
    };
    match (known.last, &known.redis) {
        // An empty database would give locks to new holders while the old ones still work. Only a person may begin one.
        (Some(word), _) if is_backup && !known.has_database => Next::Refuse(Refusal::DatabaseLost(word)),
        _ if known.engines == Engines::Files || is_backup && last == Some(ModeEngine::Files) => files(None),
        (_, None) => Next::Ask(Question::Probe),
        // If Redis has served last, its data must not be left behind.
        (_, Some(Probed::Gone(reason))) if known.engines == Engines::Redis || last == Some(ModeEngine::Redis) => {
            Next::Refuse(Refusal::Away(reason.clone()))
        }
        (_, Some(Probed::Gone(reason))) => files(Some(reason.clone())),
        // Redis has served last and has lost the workspace: the backup is what is left.
        (_, Some(Probed::There(found))) if is_backup && found.meta.is_none() && known.engines == Engines::Both => {
            files(None)
        }
        (_, Some(Probed::There(found))) => bind(known, found),
    }
}

fn on_redis(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    match goal {
        // In a later epoch, another process has dealt with the outage already.
        Goal::CheckRedis(epoch) if *epoch == row.epoch => check_redis(known, row),
        // Files that lack changes cannot take over. They get the state of Redis first.
        Goal::UseFiles(by) => Next::Write(row.begin_failover(by, BY_HAND).unwrap_or_else(|| row.leave_redis(by))),
        Goal::Protect(since) => protect(known, row, *since),
        // Another process has returned to Redis with its own copy.
        Goal::UseRedis(..) if !known.has_asked(&Question::Open) => Next::Refuse(Refusal::Changed),
        Goal::Refill if known.is_behind && row.is_journaled() => Next::Write(row.incomplete()),
        Goal::Retire if row.is_journaled() => Next::Write(ModeRow {
            right_to_take_over: false,
            ..row.clone()
        }),
        _ => Next::Serve,
    }
}

fn on_files(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    match goal {
        // The row names the person, so that no process begins a failback by itself.
        Goal::UseFiles(by) if row.reported_by.as_ref() != Some(by) || row.reason.as_deref() != Some(BY_HAND) => {
            let (reported_by, reason) = (Some(by.clone()), Some(BY_HAND.to_owned()));
            Next::Write(ModeRow {
                reported_by,
                reason,
                ..row.clone()
            })
        }
        Goal::Withdraw(process) if row.reported_by.as_ref() == Some(process) => Next::Write(ModeRow {
            reported_by: None,
            ..row.clone()
        }),
        // This decision has begun the failback and given it up, so it must not begin it again.
        Goal::UseRedis(..) if known.has_failed => Next::Refuse(Refusal::Failed),
        // The copy in Redis was begun in an epoch that is over, so it may lack changes.
        Goal::UseRedis(since, _) if row.epoch != *since => Next::Refuse(Refusal::Changed),
        Goal::UseRedis(..) => match &known.redis {
            None => Next::Ask(Question::Probe),
            Some(Probed::Gone(reason)) => Next::Refuse(Refusal::Away(reason.clone())),
            Some(Probed::There(found)) if row.may_replace(found, known.engines, &known.host) => {
                let epoch = found.meta.as_ref().map(|meta| meta.epoch);
                let owned = row.owned(known.engines, &known.host);
                owned
                    .begin_failback(epoch, &known.new_instance)
                    .map_or(Next::Refuse(Refusal::Changed), Next::Write)
            }
            Some(Probed::There(_)) => Next::Refuse(Refusal::NotOurs),
        },
        _ => Next::Serve,
    }
}

/// Finds out whether the Redis that serves is lost. Files take over then if they have everything that it has
/// acknowledged. Otherwise this host waits for Redis, and begins a new epoch when the server may have lost changes.
fn check_redis(known: &Known, row: &ModeRow) -> Next {
    let lost = |reason: &str| {
        row.begin_failover(&known.reporter, reason)
            .map_or(Next::Refuse(Refusal::Changed), Next::Write)
    };
    let found = match &known.redis {
        None => return Next::Ask(Question::Probe),
        Some(Probed::Gone(reason)) if row.is_journaled() => return lost(reason),
        Some(Probed::Gone(reason)) => return Next::Refuse(Refusal::Away(reason.clone())),
        Some(Probed::There(found)) => found,
    };
    match row.compare(found) {
        // This host cannot take over, so it goes on with what Redis has.
        _ if !row.is_journaled() => bind(known, found),
        Finding::Same if !known.has_lost && !known.is_behind => Next::Serve,
        // A proxy can hide a restart. The server then seems to be the same, but has less than this host has seen.
        Finding::Same if known.has_lost => lost("Redis has lost changes that it had acknowledged"),
        // Redis has dropped changes from its log before the files had them.
        Finding::Same => Next::Write(row.incomplete()),
        Finding::Lost(Loss::Restarted) => lost("Redis was restarted"),
        Finding::Lost(Loss::Empty) => lost("Redis no longer has this workspace"),
        Finding::Lost(Loss::Older) => lost("Redis came back with older data"),
        // A person has opened the namespace for other hosts.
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

/// Binds this host to the state in Redis.
///
/// A restart of Redis ends the epoch even when the data are back: the last acknowledged writes may be missing, and tokens
/// must not repeat. The same holds when the data are gone. The first host that notices it begins an epoch, and all others
/// enter it.
fn bind(known: &Known, found: &Found) -> Next {
    let row = known.row.as_ref();
    // Clones on several hosts would otherwise write to different namespaces, and lock the same file twice.
    if row.is_none() && !known.has_asked(&Question::Join) {
        return Next::Ask(Question::Join);
    }
    let Some(meta) = &found.meta else {
        return Next::Ask(Question::Found(known.later_than(None)));
    };
    let is_shared = meta.owner.is_none();
    if !is_shared && meta.owner.as_ref() != Some(&known.host) {
        return Next::Refuse(Refusal::OwnedElsewhere);
    }
    // After a loss of all data, a process founds the namespace anew, and can end before it has written the row. Only in a
    // shared namespace may the process belong to another host.
    let is_founded_anew = |row: &ModeRow| row.owner.is_none() || !is_shared && meta.epoch > row.epoch;
    let is_ours = row.is_none_or(|row| row.instance.as_ref() == Some(&meta.instance) || is_founded_anew(row));
    if !is_ours && !known.has_founded {
        return Next::Refuse(Refusal::Foreign);
    }
    // An earlier process of this host can have founded the namespace, and ended before it has written the row. The files
    // are complete then, unlike those of a host that has lost its database.
    let may_be_unused = !is_shared && !known.has_founded;
    // A first bind to a shared namespace takes no further round trips: the first request finds an earlier format, and
    // comes back here. A conversion that was interrupted has closed the namespace.
    if (row.is_some() || meta.closed || may_be_unused) && !known.has_asked(&Question::Convert) {
        return Next::Ask(Question::Convert);
    }
    if meta.closed {
        return Next::Refuse(if is_shared { Refusal::MovedAway } else { Refusal::Closed });
    }
    if !known.has_lost && row.is_some_and(|row| row.compare(found) == Finding::Same) {
        return Next::Serve;
    }
    let entered = row.map(|row| (row.epoch, row.run_id.as_deref().unwrap_or_default()));
    // A host that has lost its database begins an epoch in a namespace that is its own.
    let may_enter = (is_shared || row.is_some()) && known.last_epoch().is_none_or(|last| meta.epoch >= last);
    let is_current = known.has_founded || may_enter && found.is_current(entered, known.has_lost);
    // Another host may be faster. Its epoch is then in force, and this host enters it.
    if !is_current && !known.has_raised() {
        return Next::Ask(Question::Raise(known.later_than(Some(meta.epoch)), meta.owner.clone()));
    }
    // Another server has taken over since.
    if known.last_epoch().is_some_and(|last| meta.epoch < last) {
        return Next::Refuse(Refusal::Changed);
    }
    // No process writes in this epoch before the row names it. So what is found to be unused stays so until then.
    if may_be_unused && !known.has_asked(&Question::Clear) {
        return Next::Ask(Question::Clear);
    }
    // The leader copies what is there. Of a namespace without any change, the files have everything.
    let is_empty = known.has_founded || known.is_unused;
    Next::Write(ModeRow {
        replica_complete: is_empty && !is_shared,
        ..meta.served()
    })
}

/// Opens the namespace in Redis for other hosts: no files take over any more.
fn share(known: &Known) -> Next {
    let row = known.row.as_ref();
    match (row, &known.redis) {
        // A switch that was interrupted comes to its end first.
        (Some(row), _) if row.phase != Phase::Serving => next(&Goal::Serve, known),
        (Some(row), _) if row.engine == ModeEngine::Files => Next::Refuse(Refusal::OnFiles),
        (Some(row), _) if row.owner.is_none() => Next::Serve,
        (_, None) => Next::Ask(Question::Probe),
        (_, Some(Probed::Gone(reason))) => Next::Refuse(Refusal::Away(reason.clone())),
        (_, Some(Probed::There(found))) => {
            let is_ours = |meta: &&FoundMeta| row.is_none_or(|row| row.instance.as_ref() == Some(&meta.instance));
            match found.meta.as_ref().filter(is_ours) {
                None => Next::Refuse(Refusal::NotThere),
                Some(meta) if !known.has_raised() => {
                    Next::Ask(Question::Raise(known.later_than(Some(meta.epoch)), None))
                }
                Some(meta) if meta.owner.is_none() => Next::Write(meta.served()),
                Some(_) => Next::Refuse(Refusal::Changed),
            }
        }
    }
}

/// Lets files take over that were filled while Redis served. No process writes while the last changes are copied,
/// because the epoch of all others is over.
fn protect(known: &Known, row: &ModeRow, since: Epoch) -> Next {
    let next = next_epoch(since);
    let found = match &known.redis {
        _ if row.is_journaled() => return Next::Serve,
        _ if row.epoch != since => return Next::Refuse(Refusal::Changed),
        None => return Next::Ask(Question::Probe),
        Some(Probed::Gone(reason)) => return Next::Refuse(Refusal::Away(reason.clone())),
        Some(Probed::There(found)) => found,
    };
    match &found.meta {
        // All other processes are in the old epoch. Once it is over, Redis refuses their writes.
        _ if !known.has_raised() && row.compare(found) == Finding::Same => {
            Next::Ask(Question::Raise(next, row.owner.clone()))
        }
        Some(meta) if known.has_raised() && meta.epoch == next => match known.has_asked(&Question::CopyRest) {
            false => Next::Ask(Question::CopyRest),
            // The new epoch serves only from this row on: a process that opened Redis in it earlier would work without a
            // journal.
            true => Next::Write(ModeRow {
                epoch: next,
                replica_complete: true,
                ..row.clone()
            }),
        },
        _ => Next::Refuse(Refusal::Changed),
    }
}

/// Goes on with a switch to files.
fn continue_failover(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    let is_failover = row.epoch_taken_over().is_some();
    match goal {
        // The journals come first: they need no Redis, and have every acknowledged change unless the disk has lost
        // some.
        _ if is_failover && !known.has_gap => Next::Ask(Question::Install),
        // A person hears of the gap first, and may then ask again.
        _ if is_failover && !known.was_interrupted => Next::Refuse(Refusal::Failed),
        // Redis may still have what the journals lack.
        Goal::UseFiles(_) if !known.has_asked(&Question::Fetch) => Next::Ask(Question::Fetch),
        Goal::UseFiles(_) if known.was_fetched => Next::Write(ModeRow {
            phase: Phase::Serving,
            ..row.clone()
        }),
        // The changes behind the gap are lost. The person has heard of that, and wants to go on.
        Goal::UseFiles(_) if is_failover => Next::Ask(Question::InstallPart),
        Goal::UseFiles(_) => Next::Refuse(Refusal::NotThere),
        _ if is_failover => Next::Refuse(Refusal::Failed),
        // Only Redis has the state: the files may be empty or old, and must not serve.
        _ => Next::Refuse(Refusal::Interrupted),
    }
}

/// Goes on with a failback, or gives it up: its epoch was never used, and the files still have everything.
fn continue_failback(goal: &Goal, known: &Known, row: &ModeRow) -> Next {
    let next = match goal {
        // Only the process that began a failback can finish it: the row does not tell which questions were answered.
        Goal::UseRedis(_, generation) if !known.has_failed && !known.was_interrupted => {
            let parts = [Question::Close, Question::CopyRest, Question::Open];
            if let Some(part) = parts.into_iter().find(|part| !known.has_asked(part)) {
                return Next::Ask(part);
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

impl Known {
    fn has_asked(&self, question: &Question) -> bool {
        self.answered.contains(question)
    }

    fn has_raised(&self) -> bool {
        self.answered
            .iter()
            .any(|question| matches!(question, Question::Raise(..)))
    }

    fn last_epoch(&self) -> Option<Epoch> {
        self.row
            .as_ref()
            .map(|row| row.epoch)
            .or_else(|| self.last.map(|word| word.epoch))
    }

    /// Makes an epoch that begins now, above all that are known.
    fn later_than(&self, found: Option<Epoch>) -> Epoch {
        epoch_at(self.now, self.last_epoch().max(found))
    }
}

impl FoundMeta {
    /// Makes the row with which Redis serves this namespace. Without more facts, the files are incomplete.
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
    /// Marks the files as incomplete: they are filled anew before they can take over.
    fn incomplete(&self) -> Self {
        Self {
            replica_complete: false,
            ..self.clone()
        }
    }

    /// Begins a move to files that have nothing of what Redis has.
    fn leave_redis(&self, by: &str) -> Self {
        Self {
            epoch: next_epoch(self.epoch),
            engine: ModeEngine::Files,
            phase: Phase::Preparing,
            reported_by: Some(by.to_owned()),
            reason: Some(BY_HAND.to_owned()),
            replica_complete: false,
            ..self.clone()
        }
    }

    /// Sets the owner of what this host will write to Redis. A workspace that was there before keeps its owner, so a
    /// shared one stays shared.
    fn owned(&self, engines: Engines, host: &Id) -> Self {
        let owner = match &self.instance {
            Some(_) => self.owner.clone(),
            None => (engines != Engines::Redis).then(|| host.clone()),
        };
        Self { owner, ..self.clone() }
    }

    /// Checks whether the state of the files may replace what Redis has: nothing, or an earlier state of this
    /// workspace.
    #[must_use]
    pub fn may_replace(&self, found: &Found, engines: Engines, host: &Id) -> bool {
        self.owned(engines, host).compare(found).may_be_written_over()
    }
}
