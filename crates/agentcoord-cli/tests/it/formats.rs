//! The four output formats, and what goes to stdout and stderr.

use std::fs::File;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::terminal::{Repository, Transcript};

/// Every command with its own output type, and its exit code. The arguments work after `ann` has acquired `a`.
const COMMANDS: &[(&[&str], i32)] = &[
    (&["status"], 0),
    (&["locks"], 0),
    (&["locks", "list"], 0),
    (&["locks", "acquire", "a"], 0),
    (&["locks", "show", "a"], 0),
    (&["locks", "verify", "a", "--token", "1"], 9),
    (&["locks", "renew", "--all"], 0),
    (&["agents"], 0),
    (&["agents", "list", "--all"], 0),
    (&["agents", "register"], 0),
    (&["agents", "heartbeat"], 0),
    (&["agents", "update", "--status", "well"], 0),
    (&["agents", "show", "ann"], 0),
    (&["hung"], 0),
    (&["hung", "--threshold", "1ms", "--check"], 8),
    (&["config", "show"], 0),
    (&["config"], 0),
    (&["version"], 0),
    (&["help", "agents"], 0),
    (&["help", "locks", "acquire"], 0),
    (&["completions", "bash"], 0),
    (&["locks", "release", "--all"], 0),
    (&["agents", "deregister"], 0),
];

#[test]
fn every_command_supports_every_output_format() {
    for format in ["table", "json", "jsonl", "id"] {
        let repository = Repository::new();
        let ann = repository.terminal().agent("ann").flag("-o").flag(format);

        ann.run(&["locks", "acquire", "a"]);
        for (args, code) in COMMANDS {
            let output = ann.run(args);
            assert_eq!((output.exit, output.stderr.as_str()), (*code, ""), "{format}: {args:?}");

            match format {
                "table" => assert!(!output.stdout.trim().is_empty(), "{args:?}"),
                "json" => {
                    let envelope: Value = serde_json::from_str(&output.stdout).unwrap();
                    assert_eq!((&envelope["v"], &envelope["ok"]), (&json!(1), &json!(true)), "{args:?}");
                    assert!(
                        envelope["data"].is_object() && envelope["meta"]["now"].is_string(),
                        "{args:?}"
                    );
                    assert_eq!(output.stdout.lines().count(), 1);
                }
                "jsonl" => {
                    for line in output.stdout.lines() {
                        serde_json::from_str::<Value>(line).unwrap();
                    }
                }
                _ => {}
            }
        }
    }
}

#[test]
fn output_matches_the_snapshot_in_every_format() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let mut transcript = Transcript::new(&repository);

    transcript.run("ann", &ann, &["status"]);
    transcript.run("ann", &ann, &["locks", "acquire", "src/a.rs", "-m", "why", "-o", "id"]);
    for format in ["table", "json", "jsonl", "id"] {
        transcript.run("ann", &ann, &["-o", format, "locks"]);
    }

    transcript.run("ann", &ann, &["--json", "status"]);
    transcript.run("ann", &ann, &["--json", "locks", "verify", "src/a.rs", "--token", "7"]);
    transcript.run("ann", &ann, &["--json", "locks", "acquire", "--wat"]);
    transcript.run(
        "ann",
        &ann.clone().variable("AGENTCOORD_OUTPUT", "json"),
        &["agents", "show", "nobody"],
    );

    transcript.check("forms");
}

#[test]
fn help_matches_the_snapshot() {
    let repository = Repository::new();
    let mut transcript = Transcript::new(&repository);

    for args in [
        &["--help"][..],
        &["help", "--all"],
        &["help", "agents"],
        &["help", "lokcs"],
        &["locks", "acquire", "--help"],
        &[],
    ] {
        transcript.run("", &repository.terminal().variable("COLUMNS", "80"), args);
    }

    transcript.check("help");
}

#[test]
fn overview_fits_a_screen() {
    let help = Repository::new().terminal().variable("COLUMNS", "80").run(&["--help"]);

    assert!(help.stdout.lines().count() <= 45);
    assert!(help.stdout.lines().all(|line| line.len() <= 80));
}

#[test]
fn only_the_full_help_lists_the_global_options() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    assert!(terminal.run(&["help", "--all"]).stdout.contains("--state-dir"));
    for args in [
        &["locks", "-h"][..],
        &["locks", "run", "--help"],
        &["help", "tasks", "work"],
    ] {
        let help = terminal.run(args).stdout;
        assert!(
            !help.contains("--state-dir") && help.contains("Global options: agentcoord help --all"),
            "{help}"
        );
    }
}

#[test]
fn closed_pipe_is_not_an_error() {
    let repository = Repository::new();
    let mut child = repository
        .terminal()
        .command(&["completions", "bash"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    // The script is larger than a pipe, and the reader is gone.
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(String::from_utf8(output.stderr).unwrap(), "");
}

#[test]
fn failed_output_reports_what_is_held_and_how_to_release_it() {
    let repository = Repository::new();
    let terminal = repository.terminal().flag("--as").flag("ann");

    let id = terminal.data(&["tasks", "add", "build it"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    let locked = "however, a.rs, b c.rs are locked".to_owned();
    let cases = [
        (&["locks", "acquire", "a.rs", "b c.rs"][..], locked),
        (&["tasks", "claim"], format!("however, {id} \"build it\" is claimed")),
    ];

    for (args, expected) in cases {
        let full = || Stdio::from(File::options().write(true).open("/dev/full").unwrap());
        let closed = || Stdio::from(std::io::pipe().unwrap().1);

        for stdout in [full(), closed()] {
            let output = terminal.command(args).stdout(stdout).output().unwrap();
            let stderr = String::from_utf8(output.stderr).unwrap();
            assert_eq!(output.status.code(), Some(1), "{stderr}");
            assert!(stderr.contains(&expected), "{stderr}");

            let (_, undo) = stderr.split_once("undo this   agentcoord ").unwrap();
            let output = repository.terminal().run(&undo.split_whitespace().collect::<Vec<_>>());
            assert_eq!(output.exit, 0, "{}", output.stderr);
        }
    }

    assert_eq!(terminal.data(&["locks"])["items"], json!([]));
    assert_eq!(terminal.data(&["tasks", "show", &id])["task"]["status"], "pending");
}

#[test]
fn piped_tables_are_coloured_only_on_request() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    ann.data(&["locks", "acquire", "a"]);
    assert!(!ann.run(&["locks"]).stdout.contains('\u{1b}'));
    assert!(ann.run(&["--color", "always", "locks"]).stdout.contains("\u{1b}[1m"));
}

#[test]
fn tables_on_a_terminal_are_coloured_unless_no_color_is_set() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann").variable("TERM", "xterm");
    ann.data(&["locks", "acquire", "a.rs"]);

    for (terminal, is_styled) in [(ann.clone(), true), (ann.variable("NO_COLOR", "1"), false)] {
        let (_running, mut screen) = terminal.on_screen((100, 24), &["locks"]);
        screen.shows("a.rs");
        assert_eq!(screen.starts_in_bold(), is_styled);
    }
}
