//! Moves the state that a repository on a foreign file system has to a disk of this machine.
//!
//! Each database is copied while its locks are held. Then one without tables takes its place, which older programs
//! refuse: from that moment the copy counts. All other files are copied after that, when no process can write to them
//! any more, as often as it takes. So a process that is killed anywhere here loses nothing, and the next one goes on.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use agentcoord_core::{Result, failpoint};

use crate::error::Fault;
use crate::ipc::fair_file_lock::FairFileLock;
use crate::layout::{self, Files};
use crate::namespace::Namespace;
use crate::open;
use crate::sqlite::schema;
use crate::state_dir::host_id;

/// Copies the state into a new state directory, if this machine has used it last. The state of another machine stays
/// where it is, because agents there may work with it.
pub(super) fn adopt(beside: &Path, dir: &Path) -> Result<()> {
    if host_id::last_path(beside)?.is_none() {
        return Ok(());
    }
    tracing::warn!(from = %beside.display(), to = %dir.display(), "moving the state to a disk of this machine");
    open::directory(beside)?;
    for directory in open::entries(&layout::namespaces(beside))? {
        let name = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // Directories with other names are those of namespaces that were deleted.
        if let Ok(new) = layout::namespace(dir, &name) {
            move_database(&Files::of(directory), &Files::of(new))?;
        }
    }
    copy(beside, dir)?;
    // An older program that finds the place of another path there would set all data aside as a copy, and begin anew.
    remove(&layout::host(beside))
}

fn move_database(old: &Files, new: &Files) -> Result<()> {
    let mode = FairFileLock::new("the mode lock", vec![old.mode_lock.clone()]);
    let writers = FairFileLock::new("the store", vec![old.queue_lock.clone(), old.writer_lock.clone()]);
    let (_mode, _turn) = (mode.lock()?, writers.lock()?);
    open::directory(&new.directory)?;
    if old.database.exists() && schema::empty_log(&old.database)? {
        copy_file(&old.database, &new.database)?;
        failpoint::reached("relocation/copied");
        close(old, new)?;
        failpoint::reached("relocation/closed");
    }
    // A process that has the mode open sees that it is gone, and acknowledges nothing more.
    copy_file(&old.mode, &new.mode)?;
    remove(&old.mode)
}

/// Copies all other files of a directory.
fn copy(from: &Path, to: &Path) -> Result<()> {
    open::directory(to)?;
    let Files {
        database, database_log, ..
    } = Files::of(from.to_owned());
    let stays = [layout::host(from), database]
        .into_iter()
        .chain(database_log)
        .collect::<Vec<_>>();
    for path in open::entries(from)? {
        let name = path.file_name().unwrap_or_default();
        let meta = path
            .symlink_metadata()
            .map_err(Fault::io("read the properties of", &path))?;
        if meta.is_dir() && path != layout::elsewhere(from) {
            copy(&path, &to.join(name))?;
        } else if meta.is_file() && !stays.contains(&path) {
            copy_file(&path, &to.join(name))?;
        }
    }
    Ok(())
}

fn copy_file(from: &Path, to: &Path) -> Result<()> {
    open::existing(from)?.map_or(Ok(()), |file| Ok(open::replace_from(to, file)?))
}

fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Fault::io("delete", path)(e).into()),
        _ => Ok(()),
    }
}

/// Puts a database without tables in the place that older programs use for a namespace, unless there is one. They
/// refuse it, and ask for an update.
///
/// # Errors
/// `Unavailable` on I/O errors.
pub fn refuse_older(beside: &Path, namespace: &Namespace) -> Result<()> {
    let old = Files::of(layout::namespace(beside, namespace.name())?);
    if old.database.exists() || !open::is_foreign(beside) {
        return Ok(());
    }
    fs::create_dir_all(&old.directory).map_err(Fault::io("create", &old.directory))?;
    close(&old, namespace.files())?;
    let own = layout::own_namespace(beside);
    if own.exists() {
        Ok(())
    } else {
        Ok(open::replace(&own, namespace.name())?)
    }
}

/// Replaces the database of a namespace by one without tables. It is made on a disk of this machine, where SQLite
/// works.
fn close(old: &Files, new: &Files) -> Result<()> {
    let closed = layout::draft(&new.database);
    schema::create_closed(&closed)?;
    copy_file(&closed, &old.database)?;
    remove(&closed)?;
    old.database_log.iter().try_for_each(|path| remove(path))
}

// Windows keeps a database in its place that a process has open.
#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::cell::Cell;
    use std::panic::catch_unwind;

    use agentcoord_core::ids::Epoch;
    use agentcoord_core::mode::{ModeEngine, ModeRow};

    use super::*;
    use crate::failover::mode::ModeLock;
    use crate::state_dir::StateDir;

    thread_local!(static END: Cell<&'static str> = const { Cell::new("") });

    fn open(dir: &Path) -> Namespace {
        Namespace::open(&StateDir::open(dir).unwrap(), "shop").unwrap()
    }

    #[test]
    fn state_moves_whole_wherever_it_is_interrupted() {
        failpoint::hook(|place| assert!(END.get() != place, "interrupted at {place}"));
        let row = ModeRow::serving(Epoch(7), ModeEngine::Files);
        for place in ["", "relocation/copied", "relocation/closed"] {
            let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let namespace = open(old.path());
            ModeLock::take(&namespace).unwrap().write(&row).unwrap();
            let kept = [
                "namespaces/shop/audit.head",
                "namespaces/shop/agentcoord.db.earlier",
                "callers/1",
            ];
            for file in kept {
                fs::create_dir_all(old.path().join(file).parent().unwrap()).unwrap();
                fs::write(old.path().join(file), file).unwrap();
            }
            END.set(place);
            let moved = catch_unwind(|| adopt(old.path(), new.path()).unwrap());
            assert_eq!(moved.is_ok(), place.is_empty());
            END.set("");
            adopt(old.path(), new.path()).unwrap();
            let moved = open(new.path());
            assert_eq!(
                (moved.row().unwrap(), moved.word()),
                (Some(row.clone()), Some(row.word())),
                "{place}"
            );
            for file in kept {
                assert_eq!(fs::read_to_string(new.path().join(file)).unwrap(), file, "{place}");
            }
            assert!(
                namespace.row().is_err() && namespace.word().is_none(),
                "{place}: a running process has lost it"
            );
            let version = rusqlite::Connection::open(old.path().join("namespaces/shop/agentcoord.db")).unwrap();
            let version: u32 = version
                .pragma_query_value(None, "user_version", |row| row.get(0))
                .unwrap();
            assert!(
                version > agentcoord_core::record::SCHEMA_AFTER_FIRST,
                "older programs refuse it"
            );
        }
    }
}
