//! Devices and named pipes in place of regular files.
//!
//! This isn't a unit test because it starts a process. Until that process calls `exec`, it shares every open file, so a
//! lock that a concurrent unit test has just dropped would still look held.

use std::path::Path;
use std::process::Command;

use agentcoord_fs::notes::Note;
use agentcoord_fs::open::read_user_file;

#[test]
fn devices_and_pipes_are_refused_and_do_not_block() {
    assert!(read_user_file(Path::new("/dev/zero"), 5).is_err());

    let dir = tempfile::tempdir().unwrap();
    let pipe = dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());

    assert!(read_user_file(&pipe, 5).is_err(), "as a file that the user names");
    assert!(Note::open(&pipe).is_err(), "as a file in the state directory");
}
