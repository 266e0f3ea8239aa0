//! Bad input is refused with a clear message and the documented exit code, and changes nothing.

use crate::support::terminal::{Repository, Transcript};

#[test]
fn bad_input_is_refused_and_nothing_is_written() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let mut transcript = Transcript::new(&repository);

    let long_path = "x".repeat(5_000);
    let paths: Vec<String> = (0..65).map(|n| format!("f{n}")).collect();
    let mut too_many_paths = vec!["locks", "acquire"];
    too_many_paths.extend(paths.iter().map(String::as_str));

    let calls: [&[&str]; 26] = [
        &["locks", "acquire", ""],
        &["locks", "acquire", "../outside"],
        &["locks", "acquire", "/etc/passwd"],
        &["locks", "acquire", "."],
        &["locks", "acquire", "a\nb"],
        &["locks", "acquire", "@"],
        &["locks", "acquire"],
        &["locks", "acquire", "a", "--wait", "-5"],
        &["locks", "acquire", "a", "--ttl", "-1h"],
        &["locks", "acquire", "a", "--ttl", "0"],
        &["locks", "acquire", "a", "--wait", "soon"],
        &["locks", "acquire", "a", "--wait", "99999d"],
        &["locks", "release"],
        &["locks", "release", "a", "--all"],
        &["locks", "release", "a"],
        &["locks", "verify", "a"],
        &["locks", "verify", "a", "--token", "-1"],
        &["locks", "run", "a"],
        &["locks", "stael"],
        &["agents", "show", "nobody"],
        &["agents", "register", "  "],
        &["agents", "update", "--busy-for", "-1"],
        &["hung", "--threshold", "0"],
        &["hung", "--threshold", "-5m"],
        &["--backend", "postgres", "status"],
        &["-o", "yaml", "status"],
    ];

    for call in calls {
        let output = transcript.run("ann", &ann, call);
        assert!(
            output.exit == 2 || output.exit == 3,
            "{call:?} exits with {}",
            output.exit
        );
        assert_eq!(output.stdout, "", "{call:?}");
    }

    for call in [&["locks", "acquire", &long_path][..], &too_many_paths] {
        let output = ann.run(call);
        assert_eq!((output.exit, output.stdout.as_str()), (2, ""), "{}", output.stderr);
    }

    assert_eq!(
        repository.terminal().data(&["agents", "list", "--all"])["items"],
        serde_json::json!([])
    );

    transcript.check("bad_input");
}

#[test]
fn unknown_caller_gets_a_suggestion_for_a_similar_name() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("brave-heron").data(&["agents", "register"]);

    let mut transcript = Transcript::new(&repository);
    transcript.run("", &terminal.agent("brave-herno"), &["locks", "release", "--all"]);
    transcript.run("", &terminal.agent("zzz"), &["--json", "locks", "renew", "--all"]);
    transcript.run("", &terminal, &["agents", "heartbeat"]);

    transcript.check("unknown_caller");
}

#[test]
fn unusable_state_directory_is_refused() {
    let repository = Repository::new();
    let file = repository.root().join("file");
    std::fs::write(&file, "").unwrap();

    let mut transcript = Transcript::new(&repository);
    for dir in ["file", "file/below"] {
        transcript.run("", &repository.terminal(), &["--state-dir", dir, "status"]);
    }
    transcript.run("", &repository.terminal(), &["-C", "missing", "status"]);

    transcript.check("state_directory");
}

#[test]
fn unreachable_redis_backend_does_not_fall_back_to_sqlite() {
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .flag("--redis-url")
        .flag("redis://:s3cret@127.0.0.1:1/");

    let output = terminal.clone().flag("--backend").flag("redis").run(&["status"]);
    assert_eq!((output.exit, output.stdout.as_str()), (7, ""), "{}", output.stderr);
    assert!(!output.stderr.contains("s3cret"), "{}", output.stderr);
}

#[test]
fn new_workspace_falls_back_to_sqlite_with_one_warning() {
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .flag("--redis-url")
        .flag("redis://:s3cret@127.0.0.1:1/");

    let output = terminal.run(&["--json", "status"]);
    assert_eq!(output.exit, 0, "{}", output.stderr);

    let envelope: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(
        (&envelope["meta"]["backend"], &envelope["meta"]["degraded"]),
        (&"sqlite".into(), &true.into())
    );

    let warnings: Vec<&str> = output.stderr.lines().collect();
    assert!(
        warnings.len() == 1 && warnings[0].starts_with("warning: using SQLite until Redis is back"),
        "{}",
        output.stderr
    );
    assert!(!output.stderr.contains("s3cret"), "{}", output.stderr);
    assert_eq!(terminal.flag("-q").run(&["status"]).stderr, "");
}

#[test]
fn missing_git_or_home_directory_is_explained() {
    let repository = Repository::new();
    let without_git = repository.terminal().agent("ann").variable("PATH", "/nowhere");
    assert_eq!(without_git.run(&["locks", "acquire", "a"]).exit, 0);

    std::fs::write(repository.root().join("a"), "text").unwrap();
    let output = without_git.run(&["commit", "-m", "a"]);
    assert_eq!(
        (output.exit, output.stderr.contains("this needs git")),
        (1, true),
        "{}",
        output.stderr
    );

    let without_home = repository
        .terminal()
        .variable("HOME", "")
        .directory(repository.root().parent().unwrap());
    let output = without_home.run(&["status"]);
    assert_eq!(
        (
            output.exit,
            output.stderr.contains("a directory in AGENTCOORD_STATE_DIR")
        ),
        (2, true),
        "{}",
        output.stderr
    );
}
