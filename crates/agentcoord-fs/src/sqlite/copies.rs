//! Copies of a database that stay beside it when its content is replaced. A person can restore one like a backup.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use agentcoord_system::files::replace;
use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{Connection, params};

use super::statements;
use crate::error::Fault;
use crate::{layout, open};

/// Writes a copy of the database, in place of an earlier copy of that name. `doing` says why in an error.
pub(crate) fn write(conn: &Connection, to: &Path, doing: &'static str) -> Result<(), Fault> {
    let draft = layout::draft(to);
    let create = || {
        // SQLite writes into an empty file, which only the user can read.
        open::file(&draft)?.set_len(0).map_err(Fault::io("write", &draft))?;
        let path = ToSqlOutput::Borrowed(ValueRef::Text(draft.as_os_str().as_encoded_bytes()));
        conn.execute(statements::COPY, params![path])
            .map_err(Fault::sqlite(doing))?;
        replace(&draft, to).map_err(Fault::io("write", to))
    };
    let created = create();
    if created.is_err() {
        // SQLite leaves its journal when the disk is full.
        let mut journal = draft.clone().into_os_string();
        journal.push("-journal");
        drop((fs::remove_file(journal), fs::remove_file(&draft)));
    }
    created
}

/// Deletes a copy, or another file beside the database. Returns whether there was one.
pub(crate) fn delete(path: &Path) -> Result<bool, Fault> {
    match fs::remove_file(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(false),
        removed => removed.map(|()| true).map_err(Fault::io("delete", path)),
    }
}
