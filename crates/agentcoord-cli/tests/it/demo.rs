//! The demo's output matches the files that its agents have edited.

use std::path::Path;

use crate::support::demo::demo_terminal;
use crate::support::http::Server;
use crate::support::terminal::Repository;

#[test]
fn killed_workflow_resumes_without_repeating_its_step() {
    let repository = Repository::new();
    let terminal = demo_terminal(&repository).variable("PATH", "/nowhere");

    let data = terminal.data(&["demo", "--agents", "2", "--tasks", "1"]);

    let directory = data["directory"].as_str().unwrap();
    let notes = std::fs::read_to_string(Path::new(directory).join("release-notes.txt")).unwrap();
    assert_eq!(notes.lines().count(), 1);

    let read = |args: &[&str]| terminal.data(&[&["-C", directory, "--state-dir", "state"], args].concat());
    let releases = read(&["tasks", "--status", "completed", "--tag", "release"]);
    let task = read(&["tasks", "show", releases["items"][0]["id"].as_str().unwrap()])["task"].take();
    assert_eq!(task["result"], true, "{task}");
    assert_eq!(task["failed_attempts"][0]["crashed"], true, "{task}");
}

#[test]
fn story_matches_what_is_in_the_workspace() {
    let repository = Repository::new();
    let terminal = demo_terminal(&repository);

    let data = terminal.data(&["demo", "--agents", "2", "--tasks", "3"]);

    let story = data["story"].as_array().unwrap();
    let steps: Vec<_> = story.iter().map(|scene| scene["step"].as_str().unwrap()).collect();
    let count = |step: &str| steps.iter().filter(|other| **other == step).count();
    assert_eq!(["ask", "fix", "land", "branch"].map(count), [1, 2, 3, 1], "{data}");
    assert_eq!(steps[..6], ["plan", "claim", "refuse", "crash", "recover", "work"]);
    let ending = ["message", "workflow", "resume", "approve", "release", "audit"];
    assert!(steps.ends_with(&ending), "{data}");
    assert!(
        story[2]["text"].as_str().unwrap().ends_with("agent-1 holds the lock"),
        "{data}"
    );

    // Earlier releases printed these options, so they must keep working.
    let directory = data["directory"].as_str().unwrap();
    let read = |args: &[&str]| {
        terminal.data(&[&["-C", directory, "--state-dir", "state", "--backend", "sqlite"], args].concat())["items"]
            .take()
    };

    assert_eq!(read(&["board"])[0]["posted_by"], "agent:agent-2");
    assert_eq!(
        read(&["approvals", "--status", "approved"])[0]["decided_by"],
        "human:reviewer"
    );
    assert_eq!(
        read(&["tasks", "--status", "completed"]).as_array().unwrap().len(),
        3 + 3 + 1
    );
}

#[test]
fn suggested_commands_work_when_pasted() {
    let installed = Path::new(env!("CARGO_BIN_EXE_agentcoord"))
        .parent()
        .unwrap()
        .to_str()
        .unwrap();

    for (name, value) in [
        ("PATH", "/nowhere"),
        ("PATH", installed),
        ("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1"),
    ] {
        let repository = Repository::new();
        let terminal = demo_terminal(&repository).variable(name, value);
        let output = terminal.run(&["demo", "--agents", "2", "--tasks", "3"]);
        assert_eq!(output.exit, 0, "{}", output.stderr);

        let (_, commands) = output.stdout.split_once("To explore it:").unwrap();
        let pasted = terminal.program("/bin/sh").args(["-ec", commands]).output().unwrap();

        let stdout = String::from_utf8(pasted.stdout).unwrap();
        assert_eq!(
            (pasted.status.code(), String::from_utf8(pasted.stderr).unwrap().as_str()),
            (Some(0), "")
        );
        assert!(
            stdout.contains("Edit #3: file-3.txt") && stdout.contains("Ready to release"),
            "{stdout}"
        );
    }
}

#[test]
fn dashboard_command_shows_the_demos_workspace() {
    let repository = Repository::new();
    let terminal = demo_terminal(&repository).variable("PATH", "/nowhere");
    let data = terminal.data(&["demo", "--agents", "2", "--tasks", "3"]);

    let args: Vec<&str> = data["dashboard"].as_str().unwrap().split(' ').skip(1).collect();
    let server = Server::run(&terminal, &[&args[..], &["--address", "127.0.0.1:0"]].concat());

    assert!(server.get("/tasks").body.contains("Edit #3: file-3.txt"));
}

#[test]
fn invalid_demo_size_is_refused_and_leaves_no_files() {
    let repository = Repository::new();
    let terminal = demo_terminal(&repository);

    for args in [["--agents", "1"], ["--agents", "65"], ["--tasks", "0"]] {
        assert_eq!(terminal.run(&[&["demo"][..], &args].concat()).exit, 2);
    }

    assert_eq!(std::fs::read_dir(repository.root().join("scratch")).unwrap().count(), 0);
}
