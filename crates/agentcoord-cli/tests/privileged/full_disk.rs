//! A full disk: writes fail immediately with the cause, unless they're willing to wait. Reads work, so agents still see
//! which files are held.

use std::fs::read_dir;
use std::path::Path;

use crate::terminal::Repository;

/// Moves a repository to a small disk, fills the disk, and runs commands. Only this process and its children
/// see the mount.
const ON_FULL_DISK: &str = r#"
    full=$PWD/full
    try() { "$0" "$@" 2>&1; echo "[exit $?]"; }
    mkdir "$full" && mount -t tmpfs -o size=3m tmpfs "$full" && mv repo "$full" && cd "$full/repo" || exit 9
    dd if=/dev/zero of="$full/fill" bs=1k 2> /dev/null
    try locks
    try --as ben locks acquire a.rs --wait 1s
    try tasks add Build
    try store
    try inbox
    rm "$full/fill"
    try --as ben locks acquire b.rs
"#;

#[test]
fn full_disk_is_reported_immediately_and_locks_stay_readable() {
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
        let stdout = String::from_utf8(output.stdout).unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.success(),
            "this test needs user namespaces, or root: {stdout} {stderr}"
        );

        let exits: Vec<&str> = stdout.lines().filter(|line| line.starts_with("[exit")).collect();
        assert_eq!(
            exits,
            ["[exit 0]", "[exit 7]", "[exit 7]", "[exit 0]", "[exit 0]", "[exit 0]"],
            "{is_closed} {stdout}"
        );

        let causes = stdout
            .lines()
            .filter(|line| line.contains("the disk is full; free some space for /"));
        assert_eq!(causes.count(), 2, "{stdout}");
        assert!(stdout.lines().any(|line| line.starts_with("a.rs  ann")), "{stdout}");
        assert!(stdout.contains("is full, so nothing can be recorded"), "{stdout}");
        assert!(stdout.contains("there's no space for /"), "{stdout}");
    }
}

/// Edits files before and after the state directory's disk fills up. Only this script and its children see the disk.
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
fn only_the_holder_can_edit_a_locked_file_on_a_full_disk() {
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
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "this test needs user namespaces, or root: {stdout}"
    );

    let responses: Vec<&str> = stdout.split_inclusive("rs]\n").skip(2).collect();
    let refused: Vec<bool> = responses.iter().map(|response| response.contains("\"deny\"")).collect();
    assert_eq!(refused, [false, false, false, true, true], "{stdout}");
    assert!(
        responses[3].contains("a.rs is locked by ann, and AgentCoord's backend can't record anything"),
        "{stdout}"
    );
}

/// Fills up the state directory's disk. Only this script and its children see the disk.
const DOCTOR: &str = "mkdir .git/agentcoord && mount -t tmpfs -o size=8m,mode=700 tmpfs .git/agentcoord && \
     agentcoord tasks add x && ! cat /dev/zero >.git/agentcoord/fill && agentcoord status && agentcoord doctor";

#[test]
fn doctor_reports_a_full_disk() {
    let repository = Repository::new();
    for folder in [".claude", ".codex"] {
        std::fs::create_dir(repository.root().join(folder)).unwrap();
    }
    let bin = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let terminal = repository
        .bare()
        .variable("PATH", &format!("{}:/usr/bin:/bin", bin.display()));

    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    std::fs::remove_dir_all(repository.root().join(".git/agentcoord")).unwrap_or_default();
    let output = terminal
        .program("unshare")
        .args(["--mount", "--map-root-user", "sh", "-c", DOCTOR])
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap();
    assert!(
        text.contains("guard   off for locks") && text.contains("locks        the disk is full"),
        "{text}"
    );
}

/// The first task fills the disk, which stays full until the worker has noticed.
const WORKER: &str = r#"
    mkdir .git/agentcoord && mount -t tmpfs -o size=8m,mode=700 tmpfs .git/agentcoord || exit 9
    for title in first second third; do "$0" tasks add "$title" > /dev/null; done
    task='[ -e filled ] || { touch filled; cat /dev/zero > .git/agentcoord/fill; true; }'
    "$0" --as amber tasks work --until-empty -- sh -c "$task" > log 2>&1 &
    until grep -q 'disk is full' log || ! kill -0 $!; do sleep 0.1; done
    rm .git/agentcoord/fill
    wait $! || { cat log; exit 1; }
    "$0" -o id tasks --status completed | wc -l
"#;

#[test]
fn worker_waits_out_a_full_disk() {
    let repository = Repository::new();
    let program = env!("CARGO_BIN_EXE_agentcoord");
    let mut command = repository.terminal().program("unshare");
    command.args(["--mount", "--map-root-user", "sh", "-c", WORKER, program]);

    assert_eq!(String::from_utf8(command.output().unwrap().stdout).unwrap(), "3\n");
}

/// Starts commands that wait while the disk is full, and makes room once each of them has said that it's still waiting.
const WAITS: &str = r#"
    mkdir .git/agentcoord && mount -t tmpfs -o size=8m,mode=700 tmpfs .git/agentcoord || exit 9
    "$0" tasks add Build > /dev/null
    for name in ann ben; do "$0" --as $name locks acquire $name.rs > /dev/null; done
    cat /dev/zero > .git/agentcoord/fill 2> /dev/null
    start() {
        log=$1.log; shift
        "$0" "$@" > $log 2>&1 &
        pids="$pids $!"
        until grep -q 'disk is full' $log || ! kill -0 $!; do sleep 0.1; done
    }
    start lock --as ann locks acquire a.rs --wait 10m
    start claim --as ben tasks claim --wait 10m
    start newcomer --as cy locks acquire c.rs --wait 10m
    start run locks run d.rs -- true
    start approval --as ann approvals request deploy Ship --wait 10m
    rm .git/agentcoord/fill
    until id=$("$0" -o id approvals) && [ "$id" ] || ! kill -0 $!; do sleep 0.1; done
    "$0" approve "$id" > /dev/null
    for pid in $pids; do wait $pid || cat *.log; done
    echo finished
"#;

#[test]
fn commands_that_wait_also_wait_for_space() {
    let repository = Repository::new();
    let program = env!("CARGO_BIN_EXE_agentcoord");
    let mut command = repository.terminal().program("unshare");
    command.args(["--mount", "--map-root-user", "sh", "-c", WAITS, program]);

    assert_eq!(
        String::from_utf8(command.output().unwrap().stdout).unwrap(),
        "finished\n"
    );
}
