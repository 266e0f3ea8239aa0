//! Binds a host to the state in Redis, by joining the epoch that it finds there or starting a new one.
//!
//! A Redis restart ends the epoch even if the data comes back, because the last acknowledged writes may be missing and
//! tokens must never repeat. The same goes if the data is gone. The first host to notice starts a new epoch, and the
//! others join it.

use super::terms::{Known, Next, Question, Refusal};
use crate::mode::{Finding, Found, FoundMeta, ModeRow};

/// Chooses the next step toward a row that makes this Redis active.
pub(super) fn bind_to_redis(known: &Known, found: &Found) -> Next {
    // Clones on several hosts would otherwise write to different namespaces, and lock the same file twice.
    if known.row.is_none() && !known.has_asked(&Question::Join) {
        return Next::Ask(Question::Join);
    }
    let Some(meta) = &found.meta else {
        return Next::Ask(Question::Found(known.new_epoch_after(None)));
    };

    if meta.owner.as_ref().is_some_and(|owner| *owner != known.host) {
        return Next::Refuse(Refusal::OwnedElsewhere);
    }
    if !is_our_namespace(known, meta) {
        return Next::Refuse(Refusal::Foreign);
    }

    // This comes before anything that changes the namespace. An interrupted conversion has also left it closed.
    if !known.has_founded && !known.has_asked(&Question::Convert) {
        return Next::Ask(Question::Convert);
    }
    if meta.closed {
        return Next::Refuse(if is_shared(meta) {
            Refusal::MovedAway
        } else {
            Refusal::Closed
        });
    }

    let matches_row = known
        .row
        .as_ref()
        .is_some_and(|row| row.compare(found) == Finding::Same);
    if matches_row && !known.has_lost {
        return Next::Serve;
    }
    enter_epoch(known, found, meta)
}

/// Joins the epoch in Redis or starts a new one, and then writes the row for it.
fn enter_epoch(known: &Known, found: &Found, meta: &FoundMeta) -> Next {
    // Another host may get there first, in which case this host joins its epoch.
    if !can_join_epoch(known, found, meta) && !known.has_raised() {
        let epoch = known.new_epoch_after(Some(meta.epoch));
        return Next::Ask(Question::Raise(epoch, meta.owner.clone()));
    }

    // Another server has taken over since.
    if has_seen_later_epoch(known, meta) {
        return Next::Refuse(Refusal::Changed);
    }

    // No process writes in this epoch until the row names it, so a namespace that's found unused stays unused until
    // then.
    if may_be_unused(known, meta) && !known.has_asked(&Question::Clear) {
        return Next::Ask(Question::Clear);
    }

    // The leader will copy any existing data. If the namespace has never been changed, SQLite is already complete.
    let is_empty = known.has_founded || known.is_unused;
    Next::Write(ModeRow {
        replica_complete: is_empty && !is_shared(meta),
        ..meta.served()
    })
}

/// Returns whether the namespace belongs to this workspace, rather than to another one with the same name.
fn is_our_namespace(known: &Known, meta: &FoundMeta) -> bool {
    // Without a row, there's nothing to compare it with.
    let Some(row) = &known.row else {
        return true;
    };
    if known.has_founded || row.instance.as_ref() == Some(&meta.instance) {
        return true;
    }

    // After Redis loses all its data, a process recreates the namespace as a new instance, and may exit before writing
    // the row. That process can only have been on another host if the namespace was shared.
    let was_shared = row.owner.is_none();
    let was_recreated_here = !is_shared(meta) && meta.epoch > row.epoch;
    was_shared || was_recreated_here
}

/// Returns whether an earlier process on this host may have created the namespace and exited before writing the row. In
/// that case SQLite is complete, unlike on a host that has lost its database.
fn may_be_unused(known: &Known, meta: &FoundMeta) -> bool {
    !is_shared(meta) && !known.has_founded
}

/// Returns whether this host can use the epoch that Redis is in, instead of starting a new one.
fn can_join_epoch(known: &Known, found: &Found, meta: &FoundMeta) -> bool {
    if known.has_founded {
        return true;
    }
    // A host that has lost its database starts a new epoch if it owns the namespace.
    if known.row.is_none() && !is_shared(meta) {
        return false;
    }
    if has_seen_later_epoch(known, meta) {
        return false;
    }

    let row = known.row.as_ref();
    let bound_to = row.map(|row| (row.epoch, row.run_id.as_deref().unwrap_or_default()));
    found.is_current(bound_to, known.has_lost)
}

fn has_seen_later_epoch(known: &Known, meta: &FoundMeta) -> bool {
    known.last_epoch().is_some_and(|last| last > meta.epoch)
}

fn is_shared(meta: &FoundMeta) -> bool {
    meta.owner.is_none()
}
