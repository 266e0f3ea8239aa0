//! What only Windows has: its paths, its programs, and the events that coding agents have sent there.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader};
use std::os::windows::fs::OpenOptionsExt;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::repository::{PROGRAM, Repository, answer, assert_refused};

/// Lets other programs read and write a file, but not delete or replace it.
const NO_DELETE: u32 = 3;

#[test]
fn names_that_only_windows_knows_can_be_locked() {
    let repository = Repository::new();
    repository.said("ann", &["locks", "acquire", "SRC/A.RS", "aux.txt", "src/con"]);
    let listed = repository.said("bob", &["locks"]);
    for name in ["src/a.rs", "aux.txt", "src/con"] {
        assert!(listed.contains(name), "{name}: {listed}");
    }
}

#[test]
fn spellings_that_only_windows_knows_are_one_lock() {
    let repository = Repository::new();
    repository.said("bob", &["locks", "acquire", "src/a.rs"]);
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
fn edits_and_commands_of_each_program_lock_a_free_file_and_leave_a_held_one() {
    for (program, sender, tools) in [
        ("claude-code", "claude", ["Edit", "PowerShell"]),
        ("claude-code", "copilot", ["Edit", "Bash"]),
        ("codex", "codex", ["apply_patch", "Bash"]),
    ] {
        for tool in tools {
            let repository = Repository::new();
            let hook = |event: &str| repository.event(program, &format!("windows/{sender}-{event}.json"));
            repository.said("bob", &["locks", "acquire", "src/a.rs"]);
            assert!(hook("SessionStart").contains("bob"), "{sender}");
            assert_refused(&hook(&format!("PreToolUse-{tool}")));
            repository.said("bob", &["locks", "release", "src/a.rs"]);
            assert_eq!(hook(&format!("PreToolUse-{tool}")), "");
            let held = repository.said("bob", &["locks"]);
            assert!(
                held.contains(&format!("src/a.rs  {sender}-")) && held.lines().count() == 2,
                "{tool}: {held}"
            );
        }
    }
}

#[test]
fn paths_of_git_bash_lead_to_their_files() {
    let repository = Repository::new();
    repository.said("bob", &["locks", "acquire", "src/a.rs"]);
    let root = repository.root.to_str().unwrap();
    let of_bash = format!("/{}{}", root[..1].to_lowercase(), root[2..].replace('\\', "/"));
    let mut event: Value = serde_json::from_str(&repository.recorded("claude-PreToolUse-Bash.json")).unwrap();
    for command in [
        &format!("cd '{of_bash}/src' && echo > a.rs"),
        &format!("rm '{of_bash}'/src/*.rs"),
        &format!(r#"sed -i s/a/b/ "{root}\src\a.rs""#),
        "Git.exe restore ~/'my shop/src/a.rs'",
    ] {
        event["tool_input"] = json!({"command": command});
        assert_refused(&answer(
            repository.agent("").args(["hook", "claude-code"]),
            &event.to_string(),
        ));
    }
}

#[test]
fn locks_of_a_coding_agent_end_with_its_process() {
    let repository = Repository::new();
    let claude = repository.root.with_file_name("claude.exe");
    fs::copy(std::env::var_os("COMSPEC").unwrap(), &claude).unwrap();
    let event = repository.recorded("windows/claude-PreToolUse-Edit.json");
    answer(
        repository
            .program(claude)
            .args(["/c", "agentcoord", "hook", "claude-code"]),
        &event,
    );
    let told = repository.event("codex", "windows/codex-PreToolUse-apply_patch.json");
    assert!(told.contains("exited without finishing"), "{told}");
}

#[test]
fn script_that_loses_its_lock_ends_with_the_programs_that_it_has_started() {
    let repository = Repository::new();
    repository.write("../npm.cmd", &format!("@\"{PROGRAM}\" serve --address 127.0.0.1:0\r\n"));
    let mut command = repository.agent("ann");
    command.args(["locks", "run", "src/a.rs", "--on-loss", "kill", "--", "npm", "start"]);
    let mut run = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(run.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("http://")));
    repository.said("", &["locks", "revoke", "src/a.rs", "-m", "enough"]);
    // The pipe ends with the last process that has it.
    assert!(lines.collect::<String>().contains("was lost"));
    assert_eq!(run.wait().unwrap().code(), Some(143));
    let log = repository.said("", &["audit"]);
    assert!(log.contains(&std::env::var("USERNAME").unwrap()), "{log}");
}

#[test]
fn work_goes_on_while_a_virus_scanner_has_the_state_open_and_a_purge_follows() {
    let repository = Repository::new();
    let said = |name: &str, words: &[&str]| repository.said(name, &[&["--namespace", "shop"], words].concat());
    said("", &["tasks", "add", "Rotate the keys"]);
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
    assert!(said("bob", &["tasks", "claim"]).contains("Rotate the keys"));
    said("bob", &["agents", "deregister"]);
    drop(open);
    said("", &["store", "purge", "--yes"]);
    assert!(!state.join("namespaces/shop").exists());
}
