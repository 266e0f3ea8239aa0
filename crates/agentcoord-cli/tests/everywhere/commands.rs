//! Commands and hooks that need no other program.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::MAIN_SEPARATOR_STR;
use std::process::Stdio;

use crate::repository::{PROGRAM, Repository, answer, assert_refused};

#[test]
fn all_spellings_of_a_file_are_one_lock() {
    let repository = Repository::new();
    let native = ["src", "a.rs"].join(MAIN_SEPARATOR_STR);
    let whole = repository.root.join("src").join("a.rs");
    repository.said("ann", &["locks", "acquire", &native]);
    for spelling in ["src/a.rs", "src/../src/a.rs", &native, whole.to_str().unwrap()] {
        let refused = repository.run("bob", &["locks", "acquire", spelling]);
        assert_eq!(refused.status.code(), Some(4), "{spelling}: {refused:?}");
    }
    let listed = repository.said("bob", &["locks"]);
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

    repository.said("ann", &["locks", "acquire", "Notes/Plan.md"]);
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
    let long = ["a-directory-with-a-long-name"; 12].join("/");
    fs::create_dir_all(repository.root.join(&long)).unwrap();
    repository.said("ann", &["locks", "acquire", &format!("{long}/file")]);
    assert_eq!(
        repository
            .run("bob", &["locks", "acquire", &format!("{long}/file")])
            .status
            .code(),
        Some(4)
    );
}

#[test]
fn command_runs_under_a_lock_and_returns_its_code() {
    let repository = Repository::new();
    let under = |words: &[&str]| repository.run("ann", &[&["locks", "run", "src/a.rs", "--", PROGRAM], words].concat());
    let listed = under(&["locks"]);
    assert!(
        String::from_utf8_lossy(&listed.stdout).contains("src/a.rs"),
        "{listed:?}"
    );
    assert_eq!(under(&["tasks", "show", "ffffffff"]).status.code(), Some(3));
    assert_eq!(repository.said("ann", &["locks"]).trim(), "nothing is locked");
}

#[test]
fn hook_refuses_an_edit_of_a_locked_file() {
    let repository = Repository::new();
    repository.said("ann", &["init", "--host", "claude-code", "--yes"]);
    assert!(repository.root.join(".claude/settings.json").exists());
    assert_eq!(repository.event("claude-code", "claude-PreToolUse-Edit.json"), "");
    let held = repository.said("bob", &["locks"]);
    assert!(held.contains("src/a.rs"), "{held}");
    repository.event("claude-code", "claude-SessionEnd.json");
    repository.said("bob", &["locks", "acquire", "src/a.rs"]);
    for event in [
        "claude-PreToolUse-Edit.json",
        "windows/claude-PreToolUse-PowerShell.json",
    ] {
        assert_refused(&repository.event("claude-code", event));
    }
}

#[test]
fn tasks_go_from_one_agent_to_the_next() {
    let repository = Repository::new();
    repository.said("ann", &["tasks", "add", "Rotate the keys"]);
    let claimed = repository.said("bob", &["tasks", "claim"]);
    let id = claimed.split_whitespace().nth(1).unwrap();
    repository.said("bob", &["tasks", "done", id]);
    let status = repository.said("ann", &["status"]);
    assert!(status.contains("bob") && status.contains("1 done"), "{status}");
}

#[test]
fn page_is_served_to_those_who_sign_in() {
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
    let mut page = TcpStream::connect(&address).unwrap();
    write!(page, "GET / HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    page.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 401"), "{answer}");
    server.kill().unwrap();
    server.wait().unwrap();
}

#[test]
fn demo_proves_that_no_edit_is_lost_when_an_agent_is_killed() {
    let repository = Repository::new();
    let said = repository.said("", &["demo", "--agents", "3", "--tasks", "20"]);
    assert!(said.contains("every edit is in its file, exactly once"), "{said}");
}

#[test]
fn doctor_finds_the_command_and_the_hooks_whatever_their_line_ends_are() {
    let repository = Repository::new();
    repository.write("../.claude/found", "");
    repository.said("ann", &["init", "--yes"]);
    repository.said("ann", &["init", "--host", "opencode", "--yes"]);
    for file in [".claude/settings.json", ".opencode/plugins/agentcoord.js"] {
        repository.write(file, &repository.read(file).replace('\n', "\r\n"));
    }
    let said = repository.said("ann", &["doctor"]);
    for program in ["Claude Code", "opencode"] {
        assert!(
            said.lines()
                .any(|line| line.contains(program) && line.contains("the hooks work")),
            "{said}"
        );
    }
}

#[test]
fn answer_of_a_hook_ends_while_its_command_keeps_the_turn() {
    let repository = Repository::new();
    let event = repository
        .recorded("windows/claude-PreToolUse-PowerShell.json")
        .replace("Set-Content", "cargo test");
    let hook = |event: &str| answer(repository.agent("").args(["hook", "claude-code", "shell"]), event);
    assert_eq!(hook(&event), "");
    let status = repository.said("ann", &["status"]);
    assert!(
        status
            .lines()
            .any(|line| line.contains("@machine/build") && line.contains("cargo test")),
        "{status}"
    );
    hook(&event.replace("PreToolUse", "PostToolUse"));
}
