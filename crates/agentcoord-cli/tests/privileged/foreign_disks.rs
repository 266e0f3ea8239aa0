//! Repositories on file systems where two agents could get the same lock, such as NFS, 9p or FUSE: their state is on a disk
//! of this machine.
//!
//! A ramfs stands for them, because every kernel has it and it is none of the file systems that are known to be good.

use crate::terminal::{Repository, Terminal};

/// Moves the repository to a foreign file system that only this process and its children see, and runs a script there.
const ELSEWHERE: &str = r#"
    foreign=$PWD/"a foreign dïsk"
    mkdir "$foreign" && mount -t ramfs ramfs "$foreign" && mv repo "$foreign" && cd "$foreign/repo" || exit 9
    try() { "$agentcoord" "$@" 2>&1; echo "[exit $?]"; }
    eval "$1"
"#;

/// Returns what a script has printed there.
fn elsewhere(terminal: &Terminal, script: &str) -> String {
    let terminal = terminal
        .clone()
        .directory("..")
        .variable("agentcoord", env!("CARGO_BIN_EXE_agentcoord"));
    let mut command = terminal.program("unshare");
    let output = command
        .args(["--mount", "--map-root-user", "sh", "-c", ELSEWHERE, "sh", script])
        .output()
        .unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    let failed = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "this test needs user namespaces, or root: {said} {failed}"
    );
    said
}

#[test]
fn all_ways_to_a_repository_lead_to_the_state_that_has_moved_to_this_machine() {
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
    let said = elsewhere(&terminal, script);
    let exits: Vec<&str> = said.lines().filter(|line| line.starts_with("[exit")).collect();
    let (held, free) = ("[exit 4]", "[exit 0]");
    assert_eq!(
        exits,
        [held, held, held, free, held, held],
        "only the copy is another repository: {said}"
    );
}

#[test]
fn people_and_agents_read_that_other_machines_do_not_see_the_state() {
    let repository = Repository::new();
    let said = elsewhere(
        &repository.terminal(),
        "try --as ann locks acquire a.rs; try status; try store",
    );
    let notes = said
        .lines()
        .filter(|line| line.contains("other machines that use this repository do not see"));
    assert_eq!(notes.count(), 3, "{said}");
    let home = repository.root().with_file_name("home/.local/state/agentcoord");
    assert!(said.contains(&format!("state dir  {}/", home.display())), "{said}");
}

#[test]
fn directory_on_a_foreign_file_system_is_refused_with_the_way_out() {
    for script in [
        "try --state-dir state tasks",
        "export HOME=$PWD/home; try tasks",
        "unset HOME; try tasks",
    ] {
        let repository = Repository::new();
        let said = elsewhere(&repository.terminal(), script);
        let expected = ["invalid state-dir", "local disk", "AGENTCOORD_STATE_DIR", "[exit 2]"];
        assert!(expected.iter().all(|part| said.contains(part)), "{script}: {said}");
    }
}
