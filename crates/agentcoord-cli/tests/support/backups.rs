//! Backs up a SQLite database, and removes its files.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::terminal::{Repository, Terminal};

/// Returns the paths of the database, its WAL and the WAL index.
pub(crate) fn database_files(repository: &Repository) -> [PathBuf; 3] {
    let namespaces = repository.root().join(".git/agentcoord/namespaces");
    let dir = fs::read_dir(namespaces).unwrap().next().unwrap().unwrap().path();
    ["", "-wal", "-shm"].map(|suffix| dir.join(format!("agentcoord.db{suffix}")))
}

/// Makes a backup the way a user would, with `VACUUM INTO`.
pub(crate) fn back_up(repository: &Repository) -> PathBuf {
    let backup = repository.root().join("backup.db");
    let database = rusqlite::Connection::open(&database_files(repository)[0]).unwrap();
    database.execute("VACUUM INTO ?1", [backup.to_str().unwrap()]).unwrap();
    backup
}

pub(crate) fn acquire(terminal: &Terminal, path: &str) -> u64 {
    terminal.data(&["locks", "acquire", path])["token"].as_u64().unwrap()
}

pub(crate) fn locked_paths(terminal: &Terminal) -> Vec<Value> {
    terminal.data(&["locks"])["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|lock| lock["path"].clone())
        .collect()
}

pub(crate) fn remove_files(files: &[PathBuf]) {
    // SQLite may have removed the WAL already.
    for file in files.iter().filter(|file| file.exists()) {
        fs::remove_file(file).unwrap();
    }
}
