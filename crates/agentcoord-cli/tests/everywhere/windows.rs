//! Windows paths and programs, and events that coding agents were recorded sending on Windows.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader};
use std::os::windows::fs::OpenOptionsExt;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::repository::{PROGRAM, Repository, assert_refused, run_with_input};

/// Lets other programs read and write a file, but not delete or replace it.
const NO_DELETE: u32 = 3;

#[test]
fn windows_specific_names_can_be_locked() {
    let repository = Repository::new();
    repository.run_ok("ann", &["locks", "acquire", "SRC/A.RS", "aux.txt", "src/con"]);
    let listed = repository.run_ok("bob", &["locks"]);
    for name in ["src/a.rs", "aux.txt", "src/con"] {
        assert!(listed.contains(name), "{name}: {listed}");
    }
}

#[test]
fn windows_specific_spellings_share_one_lock() {
    let repository = Repository::new();
    repository.run_ok("bob", &["locks", "acquire", "src/a.rs"]);
    let root = repository.root.to_str().unwrap();

    for spelling in [
        r".\src/a.rs.",
        &format!(r"\\?\{root}\src\a.rs"),
        &format!("{root}/src/a.rs").to_lowercase(),
    ] {
        let refused = repository.run("ann", &["locks", "acquire", spelling]);
        assert_eq!(refused.status.code(), Some(4), "{spelling}: {refused:?}");
    }
}

#[test]
fn each_coding_agents_tools_lock_free_files_and_are_refused_held_ones() {
    for (program, sender, tools) in [
        ("claude-code", "claude", ["Edit", "PowerShell"]),
        ("claude-code", "copilot", ["Edit", "Bash"]),
        ("codex", "codex", ["apply_patch", "Bash"]),
    ] {
        for tool in tools {
            let repository = Repository::new().without_snapshots();
            let hook = |event: &str| repository.send_event(program, &format!("windows/{sender}-{event}.json"));

            repository.run_ok("bob", &["locks", "acquire", "src/a.rs"]);
            assert!(hook("SessionStart").contains("bob"), "{sender}");
            assert_refused(&hook(&format!("PreToolUse-{tool}")));

            repository.run_ok("bob", &["locks", "release", "src/a.rs"]);
            assert_eq!(hook(&format!("PreToolUse-{tool}")), "");

            let held = repository.run_ok("bob", &["locks"]);
            assert!(
                held.contains(&format!("src/a.rs  {sender}-")) && held.lines().count() == 2,
                "{tool}: {held}"
            );
        }
    }
}

#[test]
fn git_bash_paths_resolve_to_their_files() {
    let repository = Repository::new();
    repository.run_ok("bob", &["locks", "acquire", "src/a.rs"]);
    let root = repository.root.to_str().unwrap();
    let bash_root = format!("/{}{}", root[..1].to_lowercase(), root[2..].replace('\\', "/"));
    let mut event: Value = serde_json::from_str(&repository.recorded_event("claude-PreToolUse-Bash.json")).unwrap();

    for command in [
        &format!("cd '{bash_root}/src' && echo > a.rs"),
        &format!("rm '{bash_root}'/src/*.rs"),
        &format!(r#"sed -i s/a/b/ "{root}\src\a.rs""#),
        "Git.exe restore ~/'my shop/src/a.rs'",
    ] {
        event["tool_input"] = json!({"command": command});
        assert_refused(&run_with_input(
            repository.agent("").args(["hook", "claude-code"]),
            &event.to_string(),
        ));
    }
}

#[test]
fn coding_agents_locks_expire_when_its_process_exits() {
    let repository = Repository::new();
    let claude = repository.root.with_file_name("claude.exe");
    fs::copy(std::env::var_os("COMSPEC").unwrap(), &claude).unwrap();

    let event = repository.recorded_event("windows/claude-PreToolUse-Edit.json");
    run_with_input(
        repository
            .program(claude)
            .args(["/c", "agentcoord", "hook", "claude-code"]),
        &event,
    );

    let response = repository.send_event("codex", "windows/codex-PreToolUse-apply_patch.json");
    assert!(response.contains("exited without finishing"), "{response}");
}

#[test]
fn script_that_loses_its_lock_is_killed_with_its_children() {
    let repository = Repository::new();
    repository.write("../npm.cmd", &format!("@\"{PROGRAM}\" serve --address 127.0.0.1:0\r\n"));
    let mut command = repository.agent("ann");
    command.args(["locks", "run", "src/a.rs", "--on-loss", "kill", "--", "npm", "start"]);
    let mut run = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(run.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("http://")));

    repository.run_ok("", &["locks", "revoke", "src/a.rs", "-m", "enough"]);
    // The pipe closes only once every process that inherited it has exited.
    assert!(lines.collect::<String>().contains("was lost"));
    assert_eq!(run.wait().unwrap().code(), Some(143));

    let log = repository.run_ok("", &["audit"]);
    assert!(log.contains(&std::env::var("USERNAME").unwrap()), "{log}");
}

#[test]
fn commands_work_while_a_virus_scanner_has_the_state_open() {
    let repository = Repository::new();
    let run_ok = |name: &str, args: &[&str]| repository.run_ok(name, &[&["--namespace", "shop"], args].concat());

    run_ok("", &["tasks", "add", "Rotate the keys"]);

    let state = repository.root.join(".git/agentcoord");
    let scan = |entry: walkdir::DirEntry| {
        OpenOptions::new()
            .read(true)
            .share_mode(NO_DELETE)
            .open(entry.path())
            .ok()
    };
    let open: Vec<File> = walkdir::WalkDir::new(&state)
        .into_iter()
        .flatten()
        .filter_map(scan)
        .collect();
    assert!(!open.is_empty());

    assert!(run_ok("bob", &["tasks", "claim"]).contains("Rotate the keys"));

    run_ok("bob", &["agents", "deregister"]);

    drop(open);
    run_ok("", &["store", "purge", "--yes"]);
    assert!(!state.join("namespaces/shop").exists());
}
