//! A full disk: writes fail at once with the cause, and reads go on, so that agents still see which files are held.

use std::fs::read_dir;
use std::path::Path;

use crate::terminal::Repository;

/// Moves a repository to a small disk, fills the disk, and runs commands. The mount is seen by this process and its
/// children only.
const ON_FULL_DISK: &str = r#"
    full=$PWD/full
    try() { "$0" "$@" 2>&1; echo "[exit $?]"; }
    mkdir "$full" && mount -t tmpfs -o size=3m tmpfs "$full" && mv repo "$full" && cd "$full/repo" || exit 9
    dd if=/dev/zero of="$full/fill" bs=1k 2> /dev/null
    try locks
    try --as ben locks acquire a.rs --wait 10h
    try tasks add Build
    try store
    rm "$full/fill"
    try --as ben locks acquire b.rs
"#;

#[test]
fn full_disk_is_named_at_once_and_locks_can_be_read() {
    for is_closed in [false, true] {
        let repository = Repository::new();
        repository.terminal().agent("ann").data(&["locks", "acquire", "a.rs"]);
        if is_closed {
            // The last program that closes the database may delete its log, and reads would need space for a new one.
            let namespaces = read_dir(repository.root().join(".git/agentcoord/namespaces")).unwrap();
            let database = namespaces
                .map(|dir| dir.unwrap().path().join("agentcoord.db"))
                .next()
                .unwrap();
            rusqlite::Connection::open(&database)
                .unwrap()
                .execute_batch("SELECT * FROM mode")
                .unwrap();
            assert!(!database.with_extension("db-wal").exists());
        }
        let mut command = repository.terminal().directory("..").program("unshare");
        command.args([
            "--mount",
            "--map-root-user",
            "sh",
            "-c",
            ON_FULL_DISK,
            env!("CARGO_BIN_EXE_agentcoord"),
        ]);
        let output = command.output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        let failed = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.success(),
            "this test needs user namespaces, or root: {said} {failed}"
        );
        let exits: Vec<&str> = said.lines().filter(|line| line.starts_with("[exit")).collect();
        assert_eq!(
            exits,
            ["[exit 0]", "[exit 7]", "[exit 7]", "[exit 0]", "[exit 0]"],
            "{is_closed} {said}"
        );
        let causes = said
            .lines()
            .filter(|line| line.contains("the disk is full; free some space for /"));
        assert_eq!(causes.count(), 2, "{said}");
        assert!(said.lines().any(|line| line.starts_with("a.rs  ann")), "{said}");
        assert!(said.contains("is full, so nothing can be recorded"), "{said}");
    }
}

/// Edits files before and after the disk with the state is full. Only this script and its children see the disk.
const EDITS: &str = r#"
    mkdir .git/agentcoord && mount -t tmpfs -o size=8m,mode=700 tmpfs .git/agentcoord || exit 9
    edit() {
        printf '{"hook_event_name":"PreToolUse","session_id":"%s","cwd":"%s","tool_name":"Edit"%s,
            "tool_input":{"file_path":"%s/%s"}}' "$1" "$PWD" "$3" "$PWD" "$4" | AGENTCOORD_AGENT=$2 "$0" hook claude-code
        echo "[$1 $4]"
    }
    below=',"agent_id":"a1","agent_type":"explore"'
    edit one ann '' a.rs
    edit one ann "$below" b.rs
    cat /dev/zero > .git/agentcoord/fill 2> /dev/null
    edit one ann '' a.rs
    edit one ann "$below" b.rs
    edit one ann "$below" a.rs
    edit two ben '' a.rs
    edit one ann '' b.rs
"#;

#[test]
fn agent_edits_on_a_full_disk_what_it_has_locked_and_others_do_not() {
    let repository = Repository::new();
    let mut command = repository.terminal().program("unshare");
    command.args([
        "--mount",
        "--map-root-user",
        "sh",
        "-c",
        EDITS,
        env!("CARGO_BIN_EXE_agentcoord"),
    ]);
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "this test needs user namespaces, or root: {said}"
    );
    let answers: Vec<&str> = said.split_inclusive("rs]\n").skip(2).collect();
    let refused: Vec<bool> = answers.iter().map(|answer| answer.contains("\"deny\"")).collect();
    assert_eq!(refused, [false, false, false, true, true], "{said}");
    assert!(
        answers[3].contains("a.rs is locked by ann, and AgentCoord's backend can't record anything"),
        "{said}"
    );
}

/// Fills the disk with the state directory. Only the processes of this script see that disk.
const DOCTOR: &str = "mkdir .git/agentcoord && mount -t tmpfs -o size=8m,mode=700 tmpfs .git/agentcoord && \
     agentcoord tasks add x && ! cat /dev/zero >.git/agentcoord/fill && agentcoord status && agentcoord doctor";

#[test]
fn doctor_names_a_full_disk() {
    let repository = Repository::new();
    for folder in [".claude", ".codex"] {
        std::fs::create_dir(repository.root().join(folder)).unwrap();
    }
    let programs = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let terminal = repository
        .bare()
        .variable("PATH", &format!("{}:/usr/bin:/bin", programs.display()));

    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    std::fs::remove_dir_all(repository.root().join(".git/agentcoord")).unwrap_or_default();
    let said = terminal
        .program("unshare")
        .args(["--mount", "--map-root-user", "sh", "-c", DOCTOR])
        .output()
        .unwrap();
    let text = String::from_utf8(said.stdout).unwrap() + &String::from_utf8(said.stderr).unwrap();
    assert!(
        text.contains("guard   off for locks") && text.contains("locks        the disk is full"),
        "{text}"
    );
}
