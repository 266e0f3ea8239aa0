//! What real programs do while they use the library: read their own repository, open its database, and fork.

use std::ffi::CString;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, OpenFlags};

use crate::random::Random;

/// How many children a process leaves behind at most.
const MAX_FORKS: usize = 2;

/// Starts a thread that disturbs the state under `dir` at random, until the process exits.
pub fn start(dir: &Path, seed: u64) {
    let dir = dir.to_owned();
    let mut random = Random::new(seed);
    let mut forks = 0;
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(Duration::from_millis(random.below(100) as u64));
            match random.below(3) {
                0 if forks < MAX_FORKS => {
                    fork_idle_child(&dir);
                    forks += 1;
                }
                1 => query_databases(&dir),
                _ => read_all_files(&dir),
            }
        }
    });
}

/// Reads every file under `dir`, as a search tool would.
pub fn read_all_files(dir: &Path) {
    for file in list_files(dir) {
        // Files come and go.
        drop(fs::read(file));
    }
}

/// Reads every database under `dir` with SQLite's own locks.
pub fn query_databases(dir: &Path) {
    for file in list_files(dir).iter().filter(|file| file.ends_with("agentcoord.db")) {
        let opened = Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY);
        // The database may be busy, or not have its tables yet.
        drop(opened.and_then(|database| database.execute_batch("SELECT count(*) FROM sqlite_schema")));
    }
}

/// Forks a child that keeps whatever it inherits, and does nothing until `dir` is deleted.
#[allow(unsafe_code, reason = "std can't fork")]
pub fn fork_idle_child(dir: &Path) {
    let dir = CString::new(dir.as_os_str().as_bytes()).expect("a path has no NUL");
    // SAFETY: the child only makes system calls.
    unsafe {
        let child = libc::fork();
        assert!(child >= 0, "could not fork");
        if child > 0 {
            return;
        }

        // The test may be waiting for the parent's pipes to close.
        for stream in 0..3 {
            libc::close(stream);
        }
        libc::alarm(600);
        while libc::access(dir.as_ptr(), libc::F_OK) == 0 {
            // A long run leaves thousands of these children, and frequent checks would starve the test itself.
            libc::sleep(2);
        }
        libc::_exit(0);
    }
}

fn list_files(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => files.extend(list_files(&entry.path())),
            Ok(kind) if kind.is_file() => files.push(entry.path()),
            _ => {}
        }
    }
    files
}
