//! `run` and `locks run`: exit codes, signals, the command's environment, and cleanup after it exits.

use std::io::{BufRead, BufReader};

use rustix::process::Signal;
use serde_json::json;

use crate::support::terminal::Repository;

#[test]
fn run_returns_the_exit_code_of_its_command() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    std::fs::write(repository.root().join("plain"), "no program").unwrap();

    for prefix in [
        &["run", "--role", "R", "--name", "N"][..],
        &["locks", "run", "src/a.rs"],
    ] {
        let cases: [(&[&str], i32); 5] = [
            (&["true"], 0),
            (&["sh", "-c", "exit 42"], 42),
            (&["sh", "-c", "kill -KILL $$"], 137),
            (&["no-such-command"], 127),
            (&["./plain"], 126),
        ];
        for (command, code) in cases {
            let args = [prefix, &["--"], command].concat();
            let output = terminal.run(&args);
            assert_eq!(output.exit, code, "{args:?}: {}", output.stderr);
            assert_eq!(output.stdout, "", "{args:?}");
        }
    }

    assert_eq!(terminal.data(&["locks"])["items"], json!([]));
    assert_eq!(terminal.data(&["agents"])["items"], json!([]));
}

#[test]
fn locks_run_holds_the_lock_until_its_command_exits() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let mut running = ann.start(&[
        "locks",
        "run",
        "@git/index",
        "--",
        "sh",
        "-c",
        "echo $AGENTCOORD_FENCING_TOKEN; exec sleep 600",
    ]);

    let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
    let fence = lines.next().unwrap().unwrap();
    assert_eq!(ann.run(&["locks", "verify", "@git/index", "--token", &fence]).exit, 0);
    assert_eq!(
        ann.data(&["locks"])["items"][0]["holder"]["name"],
        "ann",
        "its child session is the same agent"
    );

    let ben = repository.terminal().agent("ben");
    assert_eq!(
        ben.run(&["locks", "run", "@git/index", "--wait", "0", "--", "true"])
            .exit,
        4
    );
    assert_eq!(
        ben.run(&["locks", "run", "@git/index", "--wait", "0", "-E", "75", "--", "true"])
            .exit,
        75
    );
    assert_eq!(
        ann.run(&["locks", "release", "--all"]).exit,
        0,
        "the agent's own session holds nothing"
    );
    assert_eq!(ann.run(&["locks", "verify", "@git/index", "--token", &fence]).exit, 0);

    running.signal(Signal::TERM);
    assert_eq!(running.finish().exit, 143);
    assert_eq!(ann.run(&["locks", "verify", "@git/index", "--token", &fence]).exit, 9);
    assert_eq!(
        ben.run(&["locks", "run", "@git/index", "--wait", "0", "--", "true"])
            .exit,
        0
    );
}

#[test]
fn locks_run_without_an_agent_is_named_after_its_command() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let binary = env!("CARGO_BIN_EXE_agentcoord");

    let output = terminal.run(&["locks", "run", "a", "--", binary, "--json", "locks"]);
    assert_eq!(output.exit, 0, "{}", output.stderr);

    let locks: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(locks["data"]["items"][0]["holder"]["name"], "agentcoord");
    assert_eq!(locks["data"]["items"][0]["holder"]["role"], "command");
}

#[test]
fn command_gets_its_agent_in_the_environment() {
    let repository = Repository::new();
    let script = "echo $AGENTCOORD_AGENT $AGENTCOORD_NAMESPACE $AGENTCOORD_STATE_DIR; expr length $AGENTCOORD_SESSION";
    let terminal = repository.terminal().flag("--namespace").flag("shop");

    let output = terminal.run(&["run", "--name", "N", "--", "sh", "-c", script]);
    let state = repository.root().join(".git/agentcoord");
    assert_eq!(output.stdout, format!("N shop {}\n32\n", state.display()));
}

#[test]
fn lock_only_fences_writes_in_its_own_namespace() {
    let repository = Repository::new();
    let terminal = repository.terminal().flag("--namespace").flag("shop");
    let write_under = |lock: &str| {
        terminal
            .clone()
            .variable("AGENTCOORD_LOCK", lock)
            .run(&["tasks", "add", "x"])
    };

    assert_eq!(write_under("shop/5").exit, 9, "no lock has that handle");
    assert_eq!(write_under("elsewhere/5").exit, 0);

    for malformed in ["5", "shop/", "shop/x"] {
        let output = write_under(malformed);
        assert!(
            output.exit == 2 && output.stderr.contains("unset it"),
            "{malformed}: {}",
            output.stderr
        );
    }
}

#[test]
fn revoked_lock_fences_writes_however_it_is_named() {
    let repository = Repository::new();
    let program = env!("CARGO_BIN_EXE_agentcoord");

    // The outer lock covers the inner lock's path, so they share a token.
    let flags = [
        "--under-lock $AGENTCOORD_LOCK",
        "--under-lock ${AGENTCOORD_LOCK##*/}",
        "--under-lock $AGENTCOORD_FENCING_TOKEN",
        "",
    ];
    for flag in flags {
        let write = format!("{program} {flag} tasks add x >/dev/null 2>&1; echo $?");
        let inner = format!("{write}; {program} locks revoke src/a.rs --reason over >/dev/null; {write}");
        let outer =
            format!("{program} locks run src/a.rs -- env -u AGENTCOORD_AGENT -u AGENTCOORD_SESSION sh -c '{inner}'");

        let output = repository
            .terminal()
            .run(&["locks", "run", "src/", "--", "sh", "-c", &outer]);
        assert_eq!(output.stdout, "0\n9\n", "{flag}: {}", output.stderr);
    }
}
