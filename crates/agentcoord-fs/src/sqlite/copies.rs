//! Copies that are kept next to a database when its contents are replaced. They can be restored like any backup.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use agentcoord_system::files::{remove, replace};
use rusqlite::{Connection, params};

use super::statements;
use crate::error::Fault;
use crate::{layout, open};

/// Copies the database, replacing any earlier copy with that name. `action` describes the action in error messages.
pub(crate) fn write(conn: &Connection, to: &Path, action: &'static str) -> Result<(), Fault> {
    let temp_file = layout::temp_file(to);
    let create = || {
        // Create an empty file for SQLite to write to, so that only the user can read the copy.
        open::file(&temp_file)?
            .set_len(0)
            .map_err(Fault::io("write", &temp_file))?;
        let path = temp_file.as_os_str().as_encoded_bytes();
        conn.execute(statements::COPY, params![path])
            .map_err(Fault::sqlite(action))?;
        replace(&temp_file, to).map_err(Fault::io("write", to))
    };

    let created = create();
    if created.is_err() {
        // SQLite leaves its journal behind if the disk is full.
        let mut journal = temp_file.clone().into_os_string();
        journal.push("-journal");
        drop((fs::remove_file(journal), fs::remove_file(&temp_file)));
    }
    created
}

/// Deletes a copy, or any other file next to the database. Returns whether it existed.
pub(crate) fn delete(path: &Path) -> Result<bool, Fault> {
    match remove(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(false),
        removed => removed.map(|()| true).map_err(Fault::io("delete", path)),
    }
}
