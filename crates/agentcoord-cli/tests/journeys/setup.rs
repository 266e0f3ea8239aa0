//! `init` and `doctor` set up coding agents.

use crate::support::doctor::{report_line, set_up};
use crate::support::init::{CLAUDE_SETTINGS, CODEX_HOOKS, read_file};
use crate::support::terminal::{Repository, Transcript, hook};

#[test]
fn init_installs_hooks_for_the_coding_agents_it_finds() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.bare().variable("PATH", "/nowhere");
    let mut transcript = Transcript::new(&repository);

    transcript.run("", &terminal, &["init"]);

    std::fs::create_dir(root.join(".codex")).unwrap();
    std::fs::create_dir(repository.root().with_file_name("home").join(".claude")).unwrap();
    transcript.run("", &terminal, &["init"]);
    transcript.run("", &terminal, &["init", "--dry-run"]);
    assert!(!root.join(CLAUDE_SETTINGS).exists() && !root.join(CODEX_HOOKS).exists());

    transcript.run("", &terminal, &["init", "--yes"]);
    let written = [CLAUDE_SETTINGS, CODEX_HOOKS].map(|file| read_file(&root, file));
    transcript.run("", &terminal, &["init", "--yes"]);
    assert_eq!(
        [CLAUDE_SETTINGS, CODEX_HOOKS].map(|file| read_file(&root, file)),
        written,
        "a second run changes nothing"
    );

    transcript.run("", &terminal, &["init", "--remove", "--yes"]);
    assert!(
        !root.join(".claude").exists() && !root.join(CODEX_HOOKS).exists(),
        "nothing is left"
    );

    transcript.run("", &terminal, &["init", "--host", "emacs"]);
    transcript.check("init");

    // If this text changes, Codex skips the hooks until each user trusts them again.
    insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
        insta::assert_snapshot!("hooks_of_codex", written[1]);
    });
}

#[test]
fn missing_configuration_is_reported_and_fixed() {
    let (repository, terminal) = set_up();

    let output = terminal.run(&["doctor"]);
    assert_eq!(output.exit, 8);
    assert!(
        report_line(&output, "Claude Code").contains("not set up in .claude/settings.json, .mcp.json"),
        "{}",
        output.stdout
    );

    let output = terminal.run(&["doctor", "--fix"]);
    assert_eq!(output.exit, 0, "{}", output.stdout);
    assert!(
        report_line(&output, "Claude Code").starts_with("ok"),
        "{}",
        output.stdout
    );

    // Codex says nothing about hooks that it skips.
    assert!(
        report_line(&output, "Codex").contains("not called yet") && output.stdout.contains("type /hooks"),
        "{}",
        output.stdout
    );

    hook(
        &terminal,
        &["hook", "codex"],
        br#"{"hook_event_name":"Stop","session_id":"one","cwd":"."}"#,
    );
    let output = terminal.run(&["doctor"]);
    assert!(
        report_line(&output, "Codex").contains("last call just now"),
        "{}",
        output.stdout
    );
    assert_eq!(
        terminal.data(&["agents"])["items"].as_array().unwrap().len(),
        1,
        "doctor registers no agent"
    );

    std::fs::write(repository.root().join(".mcp.json"), "{").unwrap();
    assert!(
        report_line(&terminal.run(&["doctor", "--fix"]), "Claude Code").contains(".mcp.json: "),
        "{}",
        output.stdout
    );
}
