//! Repositories on file systems with unreliable locking, such as NFS, 9p or FUSE, keep their state on a local disk.
//!
//! A ramfs stands in for them, because every kernel has it and it isn't on the list of known-good file systems.

use crate::terminal::{Repository, Terminal};

/// Moves the repository to a foreign file system that only this process and its children see, and runs a script there.
const ON_FOREIGN_DISK: &str = r#"
    foreign=$PWD/"a foreign dïsk"
    mkdir "$foreign" && mount -t ramfs ramfs "$foreign" && mv repo "$foreign" && cd "$foreign/repo" || exit 9
    try() { "$agentcoord" "$@" 2>&1; echo "[exit $?]"; }
    eval "$1"
"#;

/// Runs a script on the foreign file system, and returns its stdout.
fn run_on_foreign_disk(terminal: &Terminal, script: &str) -> String {
    let terminal = terminal
        .clone()
        .directory("..")
        .variable("agentcoord", env!("CARGO_BIN_EXE_agentcoord"));
    let mut command = terminal.program("unshare");
    let output = command
        .args(["--mount", "--map-root-user", "sh", "-c", ON_FOREIGN_DISK, "sh", script])
        .output()
        .unwrap();

    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "this test needs user namespaces, or root: {stdout} {stderr}"
    );

    stdout
}

#[test]
fn every_path_to_a_repository_finds_its_relocated_state() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("ann").data(&["locks", "acquire", "a.rs"]);

    let script = r#"
        try --as ben locks acquire a.rs
        mkdir .git/worktrees .git/worktrees/linked ../linked
        echo ../.. > .git/worktrees/linked/commondir
        cp .git/HEAD .git/worktrees/linked
        echo "gitdir: $PWD/.git/worktrees/linked" > ../linked/.git
        (cd ../linked && try --as ben locks acquire a.rs)
        mv ../repo ../moved && cd ../moved && try --as ben locks acquire a.rs
        cp -r ../moved ../copy && (cd ../copy && try --as ben locks acquire a.rs)
        try --as ben locks acquire a.rs
        mv ../moved "$HOME" && cd "$HOME/moved" && try --as ben locks acquire a.rs
    "#;

    let stdout = run_on_foreign_disk(&terminal, script);
    let exits: Vec<&str> = stdout.lines().filter(|line| line.starts_with("[exit")).collect();
    let held = "[exit 4]";
    let free = "[exit 0]";
    assert_eq!(
        exits,
        [held, held, held, free, held, held],
        "only the copy is another repository: {stdout}"
    );
}

#[test]
fn output_warns_that_other_machines_cannot_see_the_state() {
    let repository = Repository::new();
    let stdout = run_on_foreign_disk(
        &repository.terminal(),
        "try --as ann locks acquire a.rs; try status; try store",
    );

    let notes = stdout
        .lines()
        .filter(|line| line.contains("other machines that use this repository do not see"));
    assert_eq!(notes.count(), 3, "{stdout}");

    let home = repository.root().with_file_name("home/.local/state/agentcoord");
    assert!(stdout.contains(&format!("state dir  {}/", home.display())), "{stdout}");
}

#[test]
fn state_directory_on_a_foreign_file_system_is_refused_with_advice() {
    for script in [
        "try --state-dir state tasks",
        "export HOME=$PWD/home; try tasks",
        "unset HOME; try tasks",
    ] {
        let repository = Repository::new();
        let stdout = run_on_foreign_disk(&repository.terminal(), script);
        let expected = ["invalid state-dir", "local disk", "AGENTCOORD_STATE_DIR", "[exit 2]"];
        assert!(expected.iter().all(|part| stdout.contains(part)), "{script}: {stdout}");
    }
}
