//! Commands and hooks that need no other program.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{MAIN_SEPARATOR_STR, PathBuf};
use std::process::Stdio;
use std::{env, fs};

use crate::repository::{PROGRAM, Repository, assert_refused, run_with_input};

#[test]
fn all_spellings_of_a_path_share_one_lock() {
    let repository = Repository::new();
    let native = ["src", "a.rs"].join(MAIN_SEPARATOR_STR);
    let absolute = repository.root.join("src").join("a.rs");
    repository.run_ok("ann", &["locks", "acquire", &native]);

    for spelling in ["src/a.rs", "src/../src/a.rs", &native, absolute.to_str().unwrap()] {
        let refused = repository.run("bob", &["locks", "acquire", spelling]);
        assert_eq!(refused.status.code(), Some(4), "{spelling}: {refused:?}");
    }

    let listed = repository.run_ok("bob", &["locks"]);
    assert!(listed.contains("src/a.rs") && listed.lines().count() == 2, "{listed}");
}

#[test]
fn letter_case_matters_to_locks_only_if_it_matters_to_the_file_system() {
    let repository = Repository::new();
    let ignores_case = repository.root.join("SRC").exists();
    let is_refused = |path| {
        let attempt = repository.run("bob", &["locks", "run", "--wait=0s", path, "--", PROGRAM, "--version"]);
        !attempt.status.success()
    };

    repository.run_ok("ann", &["locks", "acquire", "Notes/Plan.md"]);
    assert_eq!(["notes/plan.md", "NOTES/"].map(is_refused), [ignores_case; 2]);

    fs::create_dir(repository.root.join("notes")).unwrap();
    repository.write("notes/PLAN.md", "new");
    assert_eq!(is_refused("notes/PLAN.md"), ignores_case);

    let release = repository.run("ann", &["locks", "release", "notes/PLAN.md"]);
    assert_eq!(release.status.success(), ignores_case, "{release:?}");
    assert!(!is_refused("notes/PLAN.md"));
}

#[test]
fn file_with_a_long_path_can_be_locked() {
    let repository = Repository::new();
    let directory = ["a-directory-with-a-long-name"; 12].join("/");
    fs::create_dir_all(repository.root.join(&directory)).unwrap();
    let path = format!("{directory}/file");

    repository.run_ok("ann", &["locks", "acquire", &path]);

    let refused = repository.run("bob", &["locks", "acquire", &path]);
    assert_eq!(refused.status.code(), Some(4));
}

#[test]
fn command_runs_under_a_lock_and_returns_its_exit_code() {
    let repository = Repository::new();
    let run_locked =
        |args: &[&str]| repository.run("ann", &[&["locks", "run", "src/a.rs", "--", PROGRAM], args].concat());

    let listed = run_locked(&["locks"]);
    assert!(
        String::from_utf8_lossy(&listed.stdout).contains("src/a.rs"),
        "{listed:?}"
    );

    assert_eq!(run_locked(&["tasks", "show", "ffffffff"]).status.code(), Some(3));
    assert_eq!(repository.run_ok("ann", &["locks"]).trim(), "nothing is locked");
}

#[test]
fn hook_refuses_an_edit_of_a_locked_file() {
    let repository = Repository::new().without_snapshots();
    repository.run_ok("ann", &["init", "--host", "claude-code", "--yes"]);
    assert!(repository.root.join(".claude/settings.json").exists());
    assert_eq!(repository.send_event("claude-code", "claude-PreToolUse-Edit.json"), "");

    let held = repository.run_ok("bob", &["locks"]);
    assert!(held.contains("src/a.rs"), "{held}");

    repository.send_event("claude-code", "claude-SessionEnd.json");
    repository.run_ok("bob", &["locks", "acquire", "src/a.rs"]);

    for event in [
        "claude-PreToolUse-Edit.json",
        "windows/claude-PreToolUse-PowerShell.json",
    ] {
        assert_refused(&repository.send_event("claude-code", event));
    }
}

#[test]
fn without_git_an_edit_is_locked_and_the_hook_warns_once_that_it_has_no_copy() {
    let repository = Repository::new();
    let event = repository.recorded_event("claude-PreToolUse-Edit.json");
    // The rest of the PATH stays, because Wine finds a library through it.
    let path = env::var_os("PATH").unwrap();
    let has_git = |dir: &PathBuf| dir.join("git").with_extension(env::consts::EXE_EXTENSION).exists();
    let path = env::join_paths(env::split_paths(&path).filter(|dir| !has_git(dir))).unwrap();
    let hook = || {
        run_with_input(
            repository.agent("").env("PATH", &path).args(["hook", "claude-code"]),
            &event,
        )
    };

    let response = hook();
    assert!(
        response.contains("needs git") && !response.contains("deny"),
        "{response}"
    );
    assert!(repository.run_ok("bob", &["locks"]).contains("src/a.rs"));
    assert_eq!(hook(), "");
}

#[test]
fn task_added_by_one_agent_is_completed_by_another() {
    let repository = Repository::new();
    repository.run_ok("ann", &["tasks", "add", "Rotate the keys"]);

    let claimed = repository.run_ok("bob", &["tasks", "claim"]);
    let id = claimed.split_whitespace().nth(1).unwrap();
    repository.run_ok("bob", &["tasks", "done", id]);

    let status = repository.run_ok("ann", &["status"]);
    assert!(status.contains("bob") && status.contains("1 done"), "{status}");
}

#[test]
fn dashboard_requires_signing_in() {
    let repository = Repository::new();
    let mut command = repository.agent("ann");
    let mut server = command
        .args(["serve", "--address", "127.0.0.1:0"])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(server.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap);
    let address = lines
        .find_map(|line| Some(line.split_once("http://")?.1.split('/').next()?.to_owned()))
        .unwrap();

    let mut connection = TcpStream::connect(&address).unwrap();
    write!(
        connection,
        "GET / HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 401"), "{response}");

    server.kill().unwrap();
    server.wait().unwrap();
}

#[test]
fn demo_proves_that_no_edit_is_lost_when_an_agent_is_killed() {
    let repository = Repository::new();
    let stdout = repository.run_ok("", &["demo", "--agents", "3", "--tasks", "20"]);
    assert!(stdout.contains("every edit is in its file, exactly once"), "{stdout}");
}

#[test]
fn doctor_finds_the_command_and_the_hooks_with_crlf_line_endings() {
    let repository = Repository::new();
    repository.write("../.claude/found", "");
    repository.run_ok("ann", &["init", "--yes"]);
    repository.run_ok("ann", &["init", "--host", "opencode", "--yes"]);
    for file in [".claude/settings.json", ".opencode/plugins/agentcoord.js"] {
        repository.write(file, &repository.read(file).replace('\n', "\r\n"));
    }

    let stdout = repository.run_ok("ann", &["doctor"]);
    for program in ["Claude Code", "opencode"] {
        assert!(
            stdout
                .lines()
                .any(|line| line.contains(program) && line.contains("the hooks work")),
            "{stdout}"
        );
    }
}

#[test]
fn hook_returns_while_its_command_keeps_the_build_slot() {
    let repository = Repository::new().without_snapshots();
    let event = repository
        .recorded_event("windows/claude-PreToolUse-PowerShell.json")
        .replace("Set-Content", "cargo test");
    let hook = |event: &str| run_with_input(repository.agent("").args(["hook", "claude-code", "shell"]), event);
    assert_eq!(hook(&event), "");

    let status = repository.run_ok("ann", &["status"]);
    assert!(
        status
            .lines()
            .any(|line| line.contains("@machine/build") && line.contains("cargo test")),
        "{status}"
    );

    hook(&event.replace("PreToolUse", "PostToolUse"));
}
