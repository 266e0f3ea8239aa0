//! Moves a repository's existing state from a foreign file system to a local disk.
//!
//! Each database is copied while its locks are held, and then replaced with an empty one that older releases refuse to
//! open. From that moment on, the copy is authoritative. The remaining files are copied afterwards, when no process can
//! write to them, and that step can safely be repeated. So a process can be killed at any point without losing data,
//! and the next one finishes the job.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use agentcoord_core::{Result, failpoint};

use crate::error::Fault;
use crate::ipc::fair_file_lock::FairFileLock;
use crate::layout::{self, Files};
use crate::open;
use crate::sqlite::schema;
use crate::state_dir::host_id;

/// Copies the state to a new state directory, if this machine was the last to use it. Another machine's state is left
/// where it is, because agents there may still be using it.
pub(super) fn adopt(default_dir: &Path, dir: &Path) -> Result<()> {
    if host_id::last_path(default_dir)?.is_none() {
        return Ok(());
    }

    tracing::warn!(from = %default_dir.display(), to = %dir.display(), "moving the state to a local disk");
    open::ensure_private_directory(default_dir)?;

    for directory in open::list_directory(&layout::namespaces_dir(default_dir))? {
        let name = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // A directory with an invalid name is left over from a deleted namespace.
        if let Ok(new) = layout::namespace_dir(dir, layout::namespace_name(&name)) {
            move_database(&Files::new(directory), &Files::new(new.with_file_name(&name)))?;
        }
    }

    copy_remaining(default_dir, dir)?;
    // If an older release found another path recorded there, it would mistake the data for a copy, set it aside and
    // start from scratch.
    remove(&layout::host_id_file(default_dir))
}

fn move_database(old: &Files, new: &Files) -> Result<()> {
    let mode_lock = FairFileLock::new("the mode lock", vec![old.mode_lock.clone()]);
    let write_lock = FairFileLock::new("the database", vec![old.queue_lock.clone(), old.writer_lock.clone()]);
    let _mode_guard = mode_lock.lock()?;
    let _write_guard = write_lock.lock()?;

    open::ensure_private_directory(&new.directory)?;
    if old.database.exists() && schema::checkpoint_fully(&old.database)? {
        copy_file(&old.database, &new.database)?;
        failpoint::reached("relocation/copied");
        replace_with_placeholder(old, new)?;
        failpoint::reached("relocation/closed");
    }

    // A process that has the mode file open will see that it's gone, and stop acknowledging writes.
    copy_file(&old.mode, &new.mode)?;
    remove(&old.mode)
}

/// Copies the remaining files in a directory.
fn copy_remaining(from: &Path, to: &Path) -> Result<()> {
    open::ensure_private_directory(to)?;

    let files = Files::new(from.to_owned());
    let mut excluded = vec![layout::host_id_file(from), files.database];
    excluded.extend(files.database_log);

    for path in open::list_directory(from)? {
        let name = path.file_name().unwrap_or_default();
        let meta = path
            .symlink_metadata()
            .map_err(Fault::io("read the metadata of", &path))?;

        if meta.is_dir() && path != layout::relocation_index(from) {
            copy_remaining(&path, &to.join(name))?;
        } else if meta.is_file() && !excluded.contains(&path) {
            copy_file(&path, &to.join(name))?;
        }
    }
    Ok(())
}

fn copy_file(from: &Path, to: &Path) -> Result<()> {
    if let Some(file) = open::existing_file(from)? {
        open::replace_from(to, file)?;
    }
    Ok(())
}

fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Fault::io("delete", path)(e).into()),
        _ => Ok(()),
    }
}

/// Replaces a namespace's database with one that has no tables. The new one is created on a local disk, where SQLite
/// works reliably.
fn replace_with_placeholder(old: &Files, new: &Files) -> Result<()> {
    let placeholder = layout::temp_file(&new.database);
    schema::create_placeholder(&placeholder)?;
    copy_file(&placeholder, &old.database)?;
    remove(&placeholder)?;
    old.database_log.iter().try_for_each(|path| remove(path))
}

// Windows can't replace a database while a process has it open.
#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::cell::Cell;
    use std::panic::catch_unwind;

    use agentcoord_core::ids::Epoch;
    use agentcoord_core::mode::{ModeEngine, ModeRow};

    use super::*;
    use crate::failover::mode::ModeLock;
    use crate::namespace::Namespace;
    use crate::state_dir::StateDir;

    thread_local!(static INTERRUPT_AT: Cell<&'static str> = const { Cell::new("") });

    fn open(dir: &Path) -> Namespace {
        Namespace::open(&StateDir::open(dir).unwrap(), "shop").unwrap()
    }

    #[test]
    fn interrupted_move_loses_no_state() {
        failpoint::hook(|point| assert!(INTERRUPT_AT.get() != point, "interrupted at {point}"));
        let row = ModeRow::serving(Epoch(7), ModeEngine::Sqlite);

        for point in ["", "relocation/copied", "relocation/closed"] {
            let old = tempfile::tempdir().unwrap();
            let new = tempfile::tempdir().unwrap();
            let namespace = open(old.path());
            ModeLock::take(&namespace).unwrap().write(&row).unwrap();
            let additional = namespace.create_additional("redis://localhost").unwrap();
            ModeLock::take(&additional).unwrap().write(&row).unwrap();

            let kept = [
                "namespaces/shop/audit.head",
                "namespaces/shop/agentcoord.db.earlier",
                "callers/1",
            ];
            for file in kept {
                fs::create_dir_all(old.path().join(file).parent().unwrap()).unwrap();
                fs::write(old.path().join(file), file).unwrap();
            }

            INTERRUPT_AT.set(point);
            let moved = catch_unwind(|| adopt(old.path(), new.path()).unwrap());
            assert_eq!(moved.is_ok(), point.is_empty());

            INTERRUPT_AT.set("");
            adopt(old.path(), new.path()).unwrap();

            let moved = open(new.path());
            assert_eq!(
                (moved.mode_row().unwrap(), moved.mode_word()),
                (Some(row.clone()), Some(row.word())),
                "{point}"
            );
            let moved_additional = moved.open_additional().unwrap();
            assert_eq!(moved_additional[0].mode_row().unwrap(), Some(row.clone()), "{point}");
            for file in kept {
                assert_eq!(fs::read_to_string(new.path().join(file)).unwrap(), file, "{point}");
            }
            assert!(
                namespace.mode_row().is_err() && namespace.mode_word().is_none(),
                "{point}: a running process must notice the move"
            );

            let placeholder = rusqlite::Connection::open(old.path().join("namespaces/shop/agentcoord.db")).unwrap();
            let version: u32 = placeholder
                .pragma_query_value(None, "user_version", |row| row.get(0))
                .unwrap();
            assert!(
                version > agentcoord_core::record::SCHEMA,
                "older releases must refuse it"
            );
        }
    }
}
